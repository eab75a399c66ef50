//! A whole packet: [`Packet::parse`] reads it, [`encode`] writes it, and its `Display` prints it.

use crate::header::{MAGIC_ENCRYPTED, MAGIC_SEALED, TAG_AT, TRAILER_LEN, sequence_field};
use crate::kinds::{
    Body, FixedBody, HEARD_MAX, Heard, Kind, LISTENERS_MAX, Listener, Phase1b, Phase2a, Phase2b, RUNS_MAX,
    Repair, Roster, Run, Tally, flags,
};
use crate::{
    ENTRY_OVERHEAD, HEADER_LEN, Header, LIVES_MAX, MAGIC, ProcessId, RANGES_MAX, RangeRecord, Refusal, Role,
    VERSION, tag,
};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromBytes, IntoBytes};

/// Bytes of the longest packet: `mtu 9216` less the IP and UDP headers.
pub const PACKET_MAX: usize = 9216 - 28;
/// Bytes of a packet with the smallest `mtu` allowed, 1280. Every kind fits with a full tail of
/// ranges or runs.
pub const PACKET_MIN: usize = 1280 - 28;

const _: () = assert!(
    HEADER_LEN
        + size_of::<Phase2b>()
        + LIVES_MAX * size_of::<U64>()
        + RANGES_MAX * size_of::<RangeRecord>()
        + TRAILER_LEN
        <= PACKET_MIN
);
const _: () = assert!(
    HEADER_LEN
        + size_of::<Phase1b>()
        + LIVES_MAX * size_of::<U64>()
        + RUNS_MAX * size_of::<Run>()
        + TRAILER_LEN
        <= PACKET_MIN
);
const _: () = assert!(
    HEADER_LEN + size_of::<Roster>() + LISTENERS_MAX * size_of::<Listener>() + TRAILER_LEN <= PACKET_MIN
);
const _: () = assert!(HEADER_LEN + size_of::<Tally>() + HEARD_MAX * size_of::<Heard>() <= PACKET_MIN);
// A batch that was proposed must fit a repair, too: the same batch travels in 2a and in value
// packets.
const _: () = assert!(size_of::<Phase2a>() == size_of::<Repair>());

/// Where the batch of a 2a or value packet begins.
pub const BATCH_AT: usize = HEADER_LEN + size_of::<Phase2a>();

/// What all packets of a process have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Bytes of the longest packet, with its trailer.
    pub packet: usize,
    /// Hash of the part of the configuration that all processes must agree on.
    pub cluster: u32,
    /// Bytes behind each packet: [`TRAILER_LEN`] if packets are sealed, otherwise 0.
    pub trailer: usize,
}

impl Layout {
    /// Whether packets are sealed with a key.
    #[inline]
    pub const fn is_sealed(&self) -> bool {
        self.trailer > 0
    }

    /// Bytes of a 2a or value packet with a batch of `batch` bytes.
    #[inline]
    pub const fn batch_packet(&self, batch: usize) -> usize {
        BATCH_AT + batch + self.trailer
    }

    /// Bytes of the longest batch that fits in a packet.
    pub const fn batch_room(&self) -> usize {
        self.packet - self.batch_packet(0)
    }

    /// Bytes that fit in a packet behind a fixed body of this length.
    #[inline]
    pub const fn room_behind(&self, body: usize) -> usize {
        self.packet - HEADER_LEN - body - self.trailer
    }

    /// Bytes of the longest batch that fills whole [fragments](crate::Fragment). `None`: two of them would be too
    /// long, as with jumbo frames.
    pub const fn span_room(&self) -> Option<usize> {
        let stride = self.room_behind(size_of::<crate::Phase2aFragment>());
        if 2 * stride <= crate::SPAN_MAX { Some(crate::SPAN_MAX / stride * stride) } else { None }
    }

    /// Bytes of the longest entry that fits in a packet with no other entry.
    pub const fn entry_room(&self) -> usize {
        self.batch_room() - ENTRY_OVERHEAD
    }
}

/// A packet that passed every check.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// It also has the sequence number, the cluster, the log and the flags.
    pub header: &'a Header,
    /// The kind of `body`.
    pub kind: Kind,
    /// Who sent it, according to the header. Without a key, anybody can claim that.
    pub sender: ProcessId,
    /// What the packet says. It points into the bytes that were parsed.
    pub body: Body<'a>,
}

impl<'a> Packet<'a> {
    /// Checks `bytes` as a whole packet that is not sealed. For sealed packets, see
    /// [`crate::sealing`].
    ///
    /// # Errors
    /// The first [`Refusal`] found, in the order of the fields; the tag is checked before anything
    /// that depends on a kind.
    pub fn parse(bytes: &'a [u8]) -> Result<Packet<'a>, Refusal> {
        let (header, body) = whole(bytes)?;
        if header.is_sealed() {
            return Err(Refusal::Sealed { key: crate::sealing::key_of(header) });
        }
        if header.tag != tag(bytes) {
            return Err(Refusal::Tag);
        }
        Packet::proven(header, body)
    }

    /// Reads bytes again that [`Packet::parse`] has accepted before. The tag is not checked again.
    ///
    /// # Errors
    /// As [`Packet::parse`], of other bytes.
    pub fn parse_again(bytes: &'a [u8]) -> Result<Packet<'a>, Refusal> {
        let (header, body) = whole(bytes)?;
        Packet::proven(header, body)
    }

    /// Like [`Packet::parse_again`], also for a sealed packet that was opened in place.
    ///
    /// # Errors
    /// As [`Packet::parse`], of other bytes.
    #[inline]
    pub fn parse_opened(bytes: &'a [u8]) -> Result<Packet<'a>, Refusal> {
        let (header, body) = whole(bytes)?;
        let trailer = if header.is_sealed() { crate::TRAILER_LEN } else { 0 };
        Packet::proven(header, &body[..body.len().saturating_sub(trailer)])
    }

    /// Checks a packet whose tag or proof was right. `body` ends with its tail.
    #[doc(hidden)]
    pub fn proven(header: &'a Header, body: &'a [u8]) -> Result<Packet<'a>, Refusal> {
        let kind = Kind::from_wire(header.kind).ok_or(Refusal::Kind(header.kind))?;
        let role = Role::from_wire(header.role).ok_or(Refusal::Role(header.role))?;
        if !kind.sent_by(role) {
            return Err(Refusal::Sender { kind: kind.name(), role: role.name() });
        }
        if header.flags & !kind.flags() != 0 {
            return Err(Refusal::Reserved("flags"));
        }
        let sender = ProcessId { role, id: header.id.get(), incarnation: header.incarnation.get() };
        Ok(Packet { header, kind, sender, body: Body::parse(kind, body)? })
    }

    /// Whether this bit of [`crate::flags`] is set.
    #[inline]
    pub fn has(&self, flag: u8) -> bool {
        self.header.flags & flag != 0
    }
}

/// One line: who, what, and what it says. The same words in the log, in `wire dump` and in test
/// stories.
impl fmt::Display for Packet<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.sender, self.kind)?;
        self.body.print(f, self)?;
        self.extensions().fmt(f)?;
        if self.header.flags == 0 {
            return Ok(());
        }
        for flag in flags::ALL.iter().filter(|flag| self.has(flag.bit)) {
            write!(f, " ({})", flag.word)?;
        }
        Ok(())
    }
}

/// Splits a packet into its header and the rest, if it has the length that it states, and this
/// version.
#[inline]
pub(crate) fn whole(bytes: &[u8]) -> Result<(&Header, &[u8]), Refusal> {
    let length = bytes.len();
    if length > PACKET_MAX {
        return Err(Refusal::Long { length });
    }
    let Ok((header, rest)) = Header::ref_from_prefix(bytes) else {
        let ours = [MAGIC, MAGIC_SEALED, MAGIC_ENCRYPTED].iter().any(|magic| bytes.starts_with(magic));
        return Err(if ours { Refusal::Short { length } } else { Refusal::Magic });
    };
    if !header.is_ours() {
        return Err(Refusal::Magic);
    }
    if header.version != VERSION {
        return Err(Refusal::Version(header.version));
    }
    if usize::from(header.length.get()) != length {
        return Err(Refusal::Length { said: header.length.get().into(), came: length });
    }
    Ok((header, rest))
}

/// Writes a packet to the front of `buffer`: header, `body`, then the pieces of the tail. Returns
/// its length.
///
/// # Panics
/// If it does not fit in `buffer`.
pub fn encode<B: FixedBody>(
    buffer: &mut [u8],
    layout: Layout,
    sender: ProcessId,
    stamp: Stamp,
    body: &B,
    tail: &[&[u8]],
) -> usize {
    let length = put_tail::<B>(buffer, tail);
    compose(&mut buffer[..length], layout, sender, (stamp, MAGIC), body);
    put_tag(&mut buffer[..length]);
    length
}

/// Like [`encode`], but the tail is in `packet` already, behind room for header and body.
///
/// # Panics
/// If `packet` has no room for them, is longer than a packet may be, or the layout has a trailer.
pub fn encode_in_place<B: FixedBody>(
    packet: &mut [u8],
    layout: Layout,
    sender: ProcessId,
    stamp: Stamp,
    body: &B,
) {
    assert!(layout.trailer == 0);
    draft(packet, layout, sender, stamp, body);
    put_tag(packet);
}

/// Writes header and body of a packet whose tail is in place, with room for the trailer behind it. Only
/// [`Packet::parse_opened`] reads such a draft, until [`put_tag`] or [`Sealer::finish`](crate::sealing::Sealer::finish)
/// completes it.
///
/// # Panics
/// If `packet` has no room for them, or is longer than a packet may be.
#[inline]
pub fn draft<B: FixedBody>(packet: &mut [u8], layout: Layout, sender: ProcessId, stamp: Stamp, body: &B) {
    let (end, magic) = (packet.len() - layout.trailer, if layout.is_sealed() { MAGIC_SEALED } else { MAGIC });
    compose(&mut packet[..end], layout, sender, (stamp, magic), body);
}

/// Writes the tag of a whole packet into its header.
#[inline]
pub fn put_tag(packet: &mut [u8]) {
    let tag = tag(packet);
    packet[TAG_AT..HEADER_LEN].copy_from_slice(&tag);
}

/// Copies the pieces of a tail to their place in a packet. Returns the length of the packet without
/// a trailer.
pub(crate) fn put_tail<B: FixedBody>(buffer: &mut [u8], tail: &[&[u8]]) -> usize {
    let mut length = HEADER_LEN + size_of::<B>();
    for piece in tail {
        buffer[length..length + piece.len()].copy_from_slice(piece);
        length += piece.len();
    }
    length
}

/// Writes header and body of a packet whose tail is there already, but neither tag nor proof.
#[inline]
fn compose<B: FixedBody>(
    packet: &mut [u8],
    layout: Layout,
    sender: ProcessId,
    (stamp, magic): (Stamp, [u8; 2]),
    body: &B,
) {
    let whole = packet.len() + layout.trailer;
    assert!(whole <= layout.packet, "a packet of {whole} bytes where {} fit", layout.packet);
    packet[HEADER_LEN..][..size_of::<B>()].copy_from_slice(body.as_bytes());
    let header = Header {
        magic,
        version: VERSION,
        kind: B::KIND as u8,
        length: (whole as u16).into(),
        role: sender.role as u8,
        flags: stamp.flags,
        id: sender.id.into(),
        sequence: sequence_field(stamp.sequence),
        incarnation: sender.incarnation.into(),
        cluster: layout.cluster.into(),
        log: stamp.log.into(),
        tag: [0; 8],
    };
    packet[..HEADER_LEN].copy_from_slice(header.as_bytes());
}

/// The header fields that differ between packets of one sender.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stamp {
    /// Counts the packets of the sender, from 0, over all destinations; below 2^48.
    pub sequence: u64,
    /// The log that the packet belongs to; 0 while the sender knows of none.
    pub log: u32,
    /// Bits of [`crate::flags`]. Receivers refuse a packet with a flag that its kind cannot have.
    pub flags: u8,
}

/// Splits a datagram into its packets by their length fields. A capture may show up to 64 packets
/// as one datagram, because the kernel was handed them as one or joined them. Bytes that do not
/// begin like a packet come last, as one piece.
pub fn split(datagram: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = datagram;
    core::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let said = match Header::ref_from_prefix(rest) {
            Ok((header, _)) if header.is_ours() => usize::from(header.length.get()),
            _ => rest.len(),
        };
        let at = if said < HEADER_LEN { rest.len() } else { said.min(rest.len()) };
        let (packet, after) = rest.split_at(at);
        rest = after;
        Some(packet)
    })
}

#[cfg(test)]
pub(crate) mod tests;
