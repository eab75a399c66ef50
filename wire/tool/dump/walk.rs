//! Splits a packet into its fields, each with its value as text.
//!
//! The packet may be malformed. Bytes that cannot be a field become a part called `rest`.

use crate::version5;
use wire::MAGIC_ENCRYPTED;
use wire::SessionStatus;
use wire::address::address_of;
use wire::converted::{SHORT, ShortHeader, is_converted};
use wire::layout::Declared;
use wire::layout::{Field, Form, Parts, Struct, Tail, TailContent};
use wire::{BallotField, HEADER_LEN, Header, Kind, Role, flags};
use zerocopy::FromBytes;

/// The header, the body, a record of the tail, or the rest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PacketPart<'a> {
    /// As in `header`, `2a`, `entry 0`.
    pub title: String,
    pub pieces: Vec<FieldValue<'a>>,
}

/// A field with its value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FieldValue<'a> {
    /// The declared name. A field of a nested struct is called `room.space`.
    pub name: String,
    pub value: String,
    /// The offset in the packet.
    pub at: usize,
    pub bytes: &'a [u8],
    /// Whether the value shows the bytes themselves.
    pub raw: bool,
    /// Whether every packet of this version has the same value.
    pub constant: bool,
}

/// The parts of a packet, in order. Together they contain all its bytes.
pub(crate) fn walk(packet: &[u8]) -> Vec<PacketPart<'_>> {
    let header = Header::ref_from_prefix(packet).ok().map(|(header, _)| header);
    let proof = header.map_or(0, Header::trailer).min(packet.len().saturating_sub(HEADER_LEN));
    let (sent, length) = (packet.len() - proof, packet.len());
    let mut walker = Walker { packet: &packet[..sent], at: 0, parts: Vec::new() };
    let whole = match header {
        Some(header) if header.magic == MAGIC_ENCRYPTED => {
            walker.take("header".into(), &Header::LAYOUT);
            let at = walker.at;
            walker.take_bytes("encrypted".into(), "bytes", sent - at)
        }
        _ => walker.packet(),
    };
    if whole.is_none() || walker.at < sent {
        let at = walker.at;
        walker.take_bytes("rest".into(), "bytes", sent - at);
    }
    if proof > 0 {
        walker.packet = packet;
        let at = walker.at;
        walker.take_bytes("proof".into(), "bytes", length - at);
    }
    walker.parts
}

struct Walker<'a> {
    packet: &'a [u8],
    at: usize,
    parts: Vec<PacketPart<'a>>,
}

impl<'a> Walker<'a> {
    /// `None` if something does not fit.
    fn packet(&mut self) -> Option<()> {
        let header = self.take("header".into(), &Header::LAYOUT)?;
        let kind = Kind::from_wire(number(field(&Header::LAYOUT, header, "kind")?) as u8)?;
        let is_old = field(&Header::LAYOUT, header, "version")? == [version5::VERSION];
        let Parts { body, tails } = if is_old { version5::parts(kind)? } else { kind.parts() };
        let body = (body, self.take(kind.name().into(), body)?);
        tails.iter().try_for_each(|tail| self.tail(tail, body))
    }

    fn tail(&mut self, tail: &Tail, (body, bytes): (&Struct, &[u8])) -> Option<()> {
        if matches!(tail.what, TailContent::Padding) && self.at == self.packet.len() {
            return Some(());
        }
        if let TailContent::Extensions(known) = tail.what {
            return self.extensions(known);
        }
        let TailContent::Records { of, counted_by, then_bytes, .. } = tail.what else {
            return self.take_bytes(tail.name.into(), tail.name, self.packet.len() - self.at);
        };
        let count = match counted_by {
            Some(name) => number(field(body, bytes, name)?),
            None => u64::MAX,
        };
        for index in 0..count {
            if self.at == self.packet.len() && counted_by.is_none() {
                break;
            }
            let is_short = then_bytes.is_some() && is_converted(&self.packet[self.at..]);
            let of = if is_short { &ShortHeader::LAYOUT } else { of };
            let record = self.take(format!("{} {index}", tail.name), of)?;
            if let Some(name) = then_bytes {
                let length = usize::from(number(field(of, record, name)?) as u16 & !SHORT);
                let mut bytes = Vec::new();
                self.piece(&mut bytes, "bytes".into(), Form::Bytes, self.at, length)?;
                self.at += length;
                self.parts.last_mut()?.pieces.append(&mut bytes);
            }
        }
        Some(())
    }

    fn extensions(&mut self, known: &[(u8, &Struct)]) -> Option<()> {
        while self.at < self.packet.len() {
            let (tag, body) = wire::split_extension(&mut &self.packet[self.at..])?;
            self.take("extension".into(), &wire::ExtensionHeader::LAYOUT)?;
            match known.iter().find(|(known, of)| *known == tag && of.size == body.len()) {
                Some((_, of)) => _ = self.take(format!("tag {tag}"), of)?,
                None => self.take_bytes(format!("tag {tag}"), "bytes", body.len())?,
            }
        }
        Some(())
    }

    fn take(&mut self, title: String, of: &Struct) -> Option<&'a [u8]> {
        let bytes = self.packet.get(self.at..self.at + of.size)?;
        let mut pieces = Vec::with_capacity(of.fields.len());
        self.fields(&mut pieces, "", of, self.at)?;
        self.parts.push(PacketPart { title, pieces });
        self.at += of.size;
        Some(bytes)
    }

    fn take_bytes(&mut self, title: String, name: &str, length: usize) -> Option<()> {
        let mut pieces = Vec::new();
        self.piece(&mut pieces, name.into(), Form::Bytes, self.at, length)?;
        self.parts.push(PacketPart { title, pieces });
        self.at += length;
        Some(())
    }

    fn fields(&self, to: &mut Vec<FieldValue<'a>>, prefix: &str, of: &Struct, at: usize) -> Option<()> {
        of.fields.iter().try_for_each(|field| {
            let name = format!("{prefix}{}", field.name);
            match field.form {
                Form::Nested(inner) => self.fields(to, &format!("{name}."), inner, at + field.at),
                form => self.piece(to, name, form, at + field.at, field.length),
            }
        })
    }

    fn piece(
        &self,
        to: &mut Vec<FieldValue<'a>>,
        name: String,
        form: Form,
        at: usize,
        length: usize,
    ) -> Option<()> {
        let bytes = self.packet.get(at..)?.get(..length)?;
        let raw = matches!(form, Form::Bytes);
        let constant = matches!(form, Form::Zero) && bytes.iter().all(|byte| *byte == 0)
            || at == 0 && bytes == wire::MAGIC;
        to.push(FieldValue { name, value: value(form, bytes), at, bytes, raw, constant });
        Some(())
    }
}

/// The bytes of a field.
fn field<'a>(of: &Struct, bytes: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let Field { at, length, .. } = of.fields.iter().find(|field| field.name == name)?;
    bytes.get(*at..)?.get(..*length)
}

pub(crate) fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

pub(crate) fn value(form: Form, bytes: &[u8]) -> String {
    let unknown = |name: Option<&str>| name.map_or(format!("unknown {}", number(bytes)), Into::into);
    match form {
        Form::Number | Form::Count | Form::TailCount | Form::Round => number(bytes).to_string(),
        Form::Hex => format!("{:0width$x}", number(bytes), width = bytes.len() * 2),
        Form::Bits => format!("{:b}", number(bytes)),
        Form::Set => set(bytes),
        Form::Ballot => {
            BallotField::read_from_bytes(bytes).map_or(String::new(), |field| format!("{:#}", field.get()))
        }
        Form::Kind => unknown(Kind::from_wire(number(bytes) as u8).map(Kind::name)),
        Form::Role => unknown(Role::from_wire(number(bytes) as u8).map(Role::name)),
        Form::Status => unknown(
            SessionStatus::ALL.into_iter().find(|s| *s as u64 == number(bytes)).map(SessionStatus::name),
        ),
        Form::Flags => words(number(bytes) as u8),
        Form::Address if bytes.len() == 4 => core::net::Ipv4Addr::from(number(bytes) as u32).to_string(),
        Form::Address => {
            bytes.try_into().map_or_else(|_| String::new(), |field| address_of(field).to_string())
        }
        Form::Bytes => format!("\"{}\"", bytes.escape_ascii()),
        Form::Zero if bytes.iter().all(|byte| *byte == 0) => "0".into(),
        Form::Zero => format!("{} (not zero)", hex::encode(bytes)),
        // Its fields are printed one by one.
        Form::Nested(_) => String::new(),
    }
}

fn words(flags: u8) -> String {
    let words: Vec<&str> =
        flags::ALL.iter().filter(|flag| flags & flag.bit != 0).map(|flag| flag.word).collect();
    if words.is_empty() { "none".into() } else { words.join("+") }
}

/// `{0, 2..=7}`: the bits that are set.
fn set(bytes: &[u8]) -> String {
    let has = |bit: usize| bytes.get(bit / 8).is_some_and(|byte| byte & 1 << (bit % 8) != 0);
    let mut runs = Vec::new();
    let mut bit = 0;
    while bit < bytes.len() * 8 {
        let end = (bit..).find(|bit| !has(*bit)).unwrap_or(bit);
        match end - bit {
            0 => {}
            1 => runs.push(bit.to_string()),
            _ => runs.push(format!("{bit}..={}", end - 1)),
        }
        bit = end + 1;
    }
    format!("{{{}}}", runs.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::samples::examples;
    use wire::Packet;

    #[test]
    fn the_parts_hold_all_bytes_of_a_packet_once_and_in_order() {
        for mut packet in examples() {
            for length in (0..=packet.len()).rev() {
                packet.truncate(length);
                let parts = walk(&packet);
                let pieces = parts.iter().flat_map(|part| &part.pieces);
                let end = pieces.fold(0, |end, piece| {
                    assert_eq!(piece.at, end, "{parts:?}");
                    end + piece.bytes.len()
                });
                assert_eq!(end, length);
            }
        }
    }

    #[test]
    fn a_well_formed_packet_has_no_rest() {
        for packet in examples() {
            assert!(walk(&packet).iter().all(|part| part.title != "rest"), "{:?}", Packet::parse(&packet));
        }
    }

    #[test]
    fn what_proves_a_sealed_packet_is_a_part_of_its_own_and_what_is_encrypted_is_one() {
        let mut packet = examples().swap_remove(0);
        packet.extend_from_slice(&[7; wire::TRAILER_LEN]);
        let titles = |packet: &[u8]| walk(packet).into_iter().map(|part| part.title).collect::<Vec<_>>();
        packet[..2].copy_from_slice(b"PS");
        assert_eq!(titles(&packet), ["header", "hello", "proof"]);
        packet[..2].copy_from_slice(b"PE");
        assert_eq!(titles(&packet), ["header", "encrypted", "proof"]);
    }

    #[test]
    fn any_bytes_can_be_walked() {
        let mut numbers = crate::capture::samples::Numbers(7);
        for mut packet in examples().into_iter().cycle().take(20_000) {
            numbers.damage(&mut packet, 0);
            packet.truncate(numbers.below(packet.len() + 1));
            walk(&packet);
        }
    }

    #[test]
    fn a_set_tells_its_bits() {
        assert_eq!(set(&[0, 0]), "{}");
        assert_eq!(set(&[0b101, 0x80]), "{0, 2, 15}");
        assert_eq!(set(&[0xF0, 0xFF]), "{4..=15}");
    }
}
