//! What is known of a packet whose end was not captured, or whose key is missing: its first fields.

use super::capture::{CapturedDatagram, Direction, Truncated};
use super::version5;
use core::{fmt, iter};
use wire::MAGIC_ENCRYPTED;
use wire::{
    Ballot, Body, Bundle, BundledPacket, HEADER_LEN, Header, Kind, Packet, Phase2a, Piece, ProcessId,
    Refusal, Repair, Role, Submit, VERSION,
};
use zerocopy::FromBytes;

/// The first fields of a packet. It prints like the beginning of the whole packet. The tag covers
/// the whole packet, so damage to an incomplete one goes unnoticed.
#[derive(Clone, Copy, Debug)]
pub struct Outline<'a> {
    pub header: &'a Header,
    pub sender: ProcessId,
    pub kind: Kind,
    pub sequence: u64,
    pub front: Front,
    /// The bytes that the capture holds of the packet.
    pub bytes: &'a [u8],
}

/// The first fields of the body, for the kinds whose commands need them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Front {
    /// A submit that carries an entry.
    Submit {
        session: u64,
        number: u64,
    },
    Phase2a {
        ballot: Ballot,
        instance: u64,
        decided_until: u64,
    },
    Repair {
        ballot: Ballot,
        instance: u64,
    },
    Other,
}

/// The result of reading one packet of a datagram.
pub enum Part<'a> {
    Packet(Packet<'a>),
    /// The capture lacks its end. There is an outline if the header is complete.
    Cut((Truncated, Option<Outline<'a>>)),
    /// Its key is missing, so only the header can be read.
    Sealed(Outline<'a>, Refusal),
    Malformed(Refusal),
}

/// A packet of a datagram, with its bytes.
pub struct FoundPart<'a> {
    pub part: Part<'a>,
    pub bytes: &'a [u8],
    /// It has travelled within the last bundle before it.
    pub is_bundled: bool,
}

/// The packets of a datagram in order. Those of a bundle follow the bundle itself.
pub fn parts(datagram: &CapturedDatagram) -> impl Iterator<Item = FoundPart<'_>> {
    let opens_bundles = !repeats_bundled(datagram);
    let mut rest = datagram.bytes.len();
    wire::split(&datagram.bytes).enumerate().flat_map(move |(index, bytes)| {
        rest -= bytes.len();
        let parsed = match Packet::parse(bytes) {
            Err(Refusal::Version(version5::VERSION)) => {
                datagram.translated.parse(&datagram.bytes, index, bytes)
            }
            parsed => parsed,
        };
        let part = match (parsed, datagram.truncated) {
            (Err(_), Some(truncated)) if rest == 0 => Part::Cut((truncated, Outline::of(bytes))),
            (parsed, _) => Part::of(parsed, bytes),
        };
        let tail = match part {
            Part::Packet(Packet { body: Body::Bundle(_, tail), .. }) if opens_bundles => tail,
            _ => &[],
        };
        let bundled = Bundle::packets(tail).map(|BundledPacket { bytes, .. }| FoundPart {
            part: Part::of(Packet::parse(bytes), bytes),
            bytes,
            is_bundled: true,
        });
        iter::once(FoundPart { part, bytes, is_bundled: false }).chain(bundled)
    })
}

/// Whether the capture is the sender's trace, which shows each packet of a bundle before the bundle itself.
pub fn repeats_bundled(datagram: &CapturedDatagram) -> bool {
    datagram.note.process.is_some() && datagram.note.direction == Some(Direction::Out)
}

impl<'a> Part<'a> {
    /// Whether a key would show more of it.
    pub fn lacks_key(&self) -> bool {
        match self {
            Part::Cut((_, Some(outline))) => outline.header.magic == MAGIC_ENCRYPTED,
            part => matches!(part, Part::Sealed(..)),
        }
    }

    fn of(parsed: Result<Packet<'a>, Refusal>, bytes: &'a [u8]) -> Part<'a> {
        match parsed {
            Ok(packet) => Part::Packet(packet),
            Err(refusal @ Refusal::Sealed { .. }) => {
                Outline::of(bytes).map_or(Part::Malformed(refusal), |outline| Part::Sealed(outline, refusal))
            }
            Err(refusal) => Part::Malformed(refusal),
        }
    }
}

impl Outline<'_> {
    /// `None` if the header is incomplete, or is none that a process sends.
    pub fn of(bytes: &[u8]) -> Option<Outline<'_>> {
        let (header, body) = Header::ref_from_prefix(bytes).ok()?;
        if !header.is_ours() || ![VERSION, version5::VERSION].contains(&header.version) {
            return None;
        }
        let role = Role::from_wire(header.role)?;
        let sender = ProcessId { role, id: header.id.get(), incarnation: header.incarnation.get() };
        let kind = Kind::from_wire(header.kind).filter(|kind| kind.sent_by(role))?;
        let front =
            if header.magic == MAGIC_ENCRYPTED { None } else { Front::of(header, sender, kind, body) };
        let front = front.unwrap_or(Front::Other);
        Some(Outline { header, sender, kind, sequence: header.sequence(), front, bytes })
    }

    /// Whether it is a whole packet, or shows that it is the first fragment of one.
    pub fn begins_message(&self) -> bool {
        let piece_at = HEADER_LEN + self.kind.whole().parts().body.size;
        !self.kind.is_fragment() || self.bytes.get(piece_at + core::mem::offset_of!(Piece, index)) == Some(&0)
    }
}

impl Front {
    fn of(header: &Header, sender: ProcessId, kind: Kind, body: &[u8]) -> Option<Front> {
        let carried = usize::from(header.length.get()).saturating_sub(HEADER_LEN + header.trailer());
        // A fragment begins with the fixed body of the whole packet.
        Some(match kind.whole() {
            Kind::Submit if header.version == version5::VERSION => Front::Submit {
                session: sender.incarnation,
                number: u64::from_be_bytes(*body.first_chunk()?),
            },
            Kind::Submit => {
                let (body, _) = Submit::ref_from_prefix(body).ok()?;
                let has_entry = carried > size_of::<Submit>() || body.ends.get() != 0;
                has_entry.then(|| Front::Submit { session: body.session.get(), number: body.number() })?
            }
            Kind::Phase2a => {
                let (body, _) = Phase2a::ref_from_prefix(body).ok()?;
                let (ballot, instance) = (body.ballot(sender), body.instance.get());
                Front::Phase2a { ballot, instance, decided_until: body.decided_until.get() }
            }
            Kind::Repair => {
                let (body, _) = Repair::ref_from_prefix(body).ok()?;
                Front::Repair { ballot: body.ballot.get(), instance: body.instance.get() }
            }
            _ => return None,
        })
    }

    /// The instance and the ballot of a 2a or repair.
    pub fn proposal(self) -> Option<(u64, Ballot)> {
        match self {
            Front::Phase2a { ballot, instance, .. } | Front::Repair { ballot, instance } => {
                Some((instance, ballot))
            }
            Front::Submit { .. } | Front::Other => None,
        }
    }
}

impl fmt::Display for Outline<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sender, self.kind)?;
        match self.front {
            Front::Phase2a { ballot, instance, decided_until } => {
                write!(f, " {ballot} i{instance} decided<{decided_until}")
            }
            Front::Repair { instance, .. } => write!(f, " i{instance}"),
            Front::Submit { .. } | Front::Other => write!(f, " in packet {}", self.sequence),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::samples::packet;

    #[test]
    fn of_a_cut_packet_sender_and_kind_are_told_when_the_header_is_there() {
        let packet = packet(7);
        let told = |length: usize| Outline::of(&packet[..length]).map(|outline| outline.to_string());
        assert_eq!(told(HEADER_LEN).as_deref(), Some("A2 hello in packet 7"));
        assert_eq!((told(HEADER_LEN - 1), told(0)), (None, None));
    }

    #[test]
    fn of_another_version_nothing_is_told() {
        let mut packet = packet(7);
        packet[2] += 1;
        assert!(Outline::of(&packet).is_none());
    }
}
