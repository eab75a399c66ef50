//! Finds the datagram of ours in a frame, or the reason why there is none.

use super::{Direction, Record};
use etherparse::err::packet::SliceError;
use etherparse::{
    IpNumber, LaxIpPayloadSlice, LaxNetSlice, LaxSlicedPacket, LenSource, TransportSlice, UdpSlice,
};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use wire::{MAGIC_ENCRYPTED, MAGIC_SEALED};

/// A UDP datagram that begins with our magic, or that a process received and refused. It contains
/// one or several packets, see [`wire::split`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CapturedDatagram {
    /// When it was captured, ns since 1970. The kernel does not always deliver frames in order.
    pub time_ns: i64,
    /// The number of its frame in the file, from 1 on, as Wireshark counts them.
    pub frame: u64,
    /// The address of the sender.
    pub source: SocketAddr,
    /// A group, or the address of one process.
    pub destination: SocketAddr,
    /// The payload of UDP.
    pub bytes: Vec<u8>,
    /// Whether the end of `bytes` is missing.
    pub truncated: Option<Truncated>,
    /// What the capture says about it. Traces of processes say most.
    pub note: Note,
    /// Room for reading packets of an older version. It begins empty.
    pub translated: super::TranslatedBodies,
}

/// What a capture adds to the bytes of a datagram. Traces of processes have all of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Note {
    /// The process that wrote the trace: `A2`.
    pub process: Option<Arc<str>>,
    /// Whether it came or went, as seen where it was captured; `None` if the capture does not say.
    pub direction: Option<Direction>,
    /// Why it was refused or not sent, and what happened before it.
    pub comment: Option<String>,
}

/// How much of an incomplete datagram was captured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Truncated {
    /// What cut it: the capture, or IP.
    pub cause: Cause,
    /// Bytes of the payload that the capture has.
    pub captured: usize,
    /// Bytes of the payload when it was sent.
    pub sent: usize,
}

/// Why a datagram is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The capture cut the frame, or its headers state more bytes than it has.
    Capture,
    /// This is the first of several IP fragments.
    Fragmentation,
}

impl fmt::Display for Truncated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Truncated { captured, sent, .. } = self;
        match self.cause {
            Cause::Capture => write!(f, "truncated by the capture: {captured} of {sent} bytes"),
            Cause::Fragmentation => write!(f, "first of several IP fragments: {captured} of {sent} bytes"),
        }
    }
}

/// What a frame contains.
#[allow(clippy::large_enum_variant, reason = "one at a time is looked at, and none is kept")]
pub enum Sorted {
    Ours(CapturedDatagram),
    /// Something else.
    Foreign,
    /// A fragment of a UDP datagram that does not show whose it is.
    Fragment,
    /// The capture cut it too early to show whose it is.
    Cut,
}

impl Sorted {
    /// Looks into a frame. A datagram of ours takes over the allocation of `spare`.
    pub fn from(record: &Record, spare: &mut Vec<u8>) -> Sorted {
        let unknown = if record.missing > 0 { Sorted::Cut } else { Sorted::Foreign };
        let Some((ether_type, bytes)) = record.link.network(record.bytes) else {
            return unknown;
        };
        // Lax, because the lengths in the headers can be zero or too large: the kernel joins
        // segments, and captures cut frames.
        let sliced = LaxSlicedPacket::from_ether_type(ether_type, bytes);
        match (sliced.net.as_ref().and_then(Ip::of), &sliced.transport, &sliced.stop_err) {
            (Some(ip), Some(TransportSlice::Udp(udp)), _) => datagram(record, &ip, udp, spare),
            (Some(ip), None, _) if ip.is_udp_fragment() => fragment(record, &ip, spare),
            (_, _, Some((SliceError::Len(_), _))) => unknown,
            _ => Sorted::Foreign,
        }
    }
}

/// An IP packet of either version.
struct Ip<'a> {
    source: IpAddr,
    destination: IpAddr,
    /// It is a fragment, but not the first.
    later_fragment: bool,
    payload: LaxIpPayloadSlice<'a>,
}

impl<'a> Ip<'a> {
    fn of(net: &LaxNetSlice<'a>) -> Option<Ip<'a>> {
        let payload = net.ip_payload_ref()?.clone();
        let (source, destination, offset) = match net {
            LaxNetSlice::Ipv4(ip) => {
                let ip = ip.header();
                (ip.source_addr().into(), ip.destination_addr().into(), ip.fragments_offset().value())
            }
            LaxNetSlice::Ipv6(ip) => {
                // Its header is the last one before that of UDP: 13 bits of offset, three of others.
                let header = ip.extensions().slice().last_chunk::<8>();
                let offset = header.map_or(0, |header| u16::from_be_bytes([header[2], header[3]]) >> 3);
                (ip.header().source_addr().into(), ip.header().destination_addr().into(), offset)
            }
            _ => return None,
        };
        Some(Ip { source, destination, later_fragment: payload.fragmented && offset > 0, payload })
    }

    fn is_udp_fragment(&self) -> bool {
        self.payload.fragmented && self.payload.ip_number == IpNumber::UDP
    }
}

/// Only the first fragment has a UDP header and our magic.
fn fragment(record: &Record, ip: &Ip, spare: &mut Vec<u8>) -> Sorted {
    if ip.later_fragment {
        return Sorted::Fragment;
    }
    match UdpSlice::from_slice_lax(ip.payload.payload) {
        Ok(udp) => datagram(record, ip, &udp, spare),
        Err(_) => Sorted::Fragment,
    }
}

/// Whether these bytes begin like a packet of ours, sealed or not.
pub(super) fn begins_as_ours(bytes: &[u8]) -> bool {
    [wire::MAGIC, MAGIC_SEALED, MAGIC_ENCRYPTED].iter().any(|magic| bytes.starts_with(magic))
}

fn datagram(record: &Record, ip: &Ip, udp: &UdpSlice, spare: &mut Vec<u8>) -> Sorted {
    let bytes = udp.payload();
    let captured = bytes.len();
    let sent = match usize::from(udp.length()).checked_sub(8) {
        Some(length) => length.max(captured),
        // The UDP length is missing, so the length of the frame counts. Bytes behind a complete IP
        // packet are padding.
        None if ip.payload.len_source == LenSource::Slice => captured + record.missing,
        None => captured,
    };
    let fragmented = ip.payload.fragmented && !ip.payload.incomplete;
    let cause = if fragmented { Cause::Fragmentation } else { Cause::Capture };
    let truncated = (sent > captured).then_some(Truncated { cause, captured, sent });
    let refused = record.note.process.is_some() && record.note.comment.is_some();
    if !begins_as_ours(bytes) && !refused {
        let may_be = truncated.is_some() && bytes.len() < 2 && wire::MAGIC.starts_with(bytes);
        return match cause {
            Cause::Capture if may_be => Sorted::Cut,
            Cause::Fragmentation if may_be => Sorted::Fragment,
            _ => Sorted::Foreign,
        };
    }
    let mut room = std::mem::take(spare);
    room.clear();
    room.extend_from_slice(bytes);
    Sorted::Ours(CapturedDatagram {
        time_ns: record.time_ns,
        frame: 0,
        source: SocketAddr::new(ip.source, udp.source_port()),
        destination: SocketAddr::new(ip.destination, udp.destination_port()),
        bytes: room,
        truncated,
        note: record.note.clone(),
        translated: Default::default(),
    })
}
