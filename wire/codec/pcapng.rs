//! Writes pcapng files: the traces of processes.
//!
//! A trace has a section, one interface for the process, and its packets as raw IP. The IP and
//! UDP headers are made here, because a socket does not show those that arrived. Times are
//! nanoseconds since 1970. All numbers are little endian.
//!
//! Blocks are appended to the caller's vector. Nothing else here allocates.

use crate::address::address_field;
use std::net::{IpAddr, SocketAddr};

/// The type of the block that begins a file, and each further section. It reads the same in both
/// byte orders.
#[doc(hidden)]
pub const SECTION: u32 = 0x0A0D_0D0A;
#[doc(hidden)]
pub const BYTE_ORDER: u32 = 0x1A2B_3C4D;
#[doc(hidden)]
pub const INTERFACE: u32 = 1;
#[doc(hidden)]
pub const STATISTICS: u32 = 5;
#[doc(hidden)]
pub const ENHANCED_PACKET: u32 = 6;
/// Of the types that are for local use, which others pass over. It holds nothing.
#[doc(hidden)]
pub const FILLER: u32 = 0x8000_5058;
/// The link type of frames that are IP packets of either version.
#[doc(hidden)]
pub const RAW: u32 = 101;

/// Codes of options, those of all blocks and those of some.
#[doc(hidden)]
pub mod option {
    pub const COMMENT: u16 = 1;
    /// The name of the application begins with this if the file is the trace of a process.
    pub const APPLICATION: u16 = 4;
    /// Of interfaces.
    pub const INTERFACE_NAME: u16 = 2;
    pub const INTERFACE_DESCRIPTION: u16 = 3;
    pub const RESOLUTION: u16 = 9;
    /// Of packets.
    pub const FLAGS: u16 = 2;
    /// Of statistics.
    pub const RECEIVED: u16 = 4;
    pub const DROPPED: u16 = 5;
}

/// By this an application's name begins that writes traces of a process.
pub const APPLICATION: &str = "paxos";
/// Bytes of the IPv4 and UDP headers of a packet.
pub const HEADERS: usize = 28;
/// Bytes that an IPv6 header has more.
const IPV6_MORE: usize = 20;
/// Bytes of the longest comment. Longer ones are cut.
pub const COMMENT_MAX: usize = 400;
/// The comment of the statistics that end a trace early.
pub const WRITE_FAILED: &str = "tracing stopped here: a write failed";
/// The most bytes that a packet's block has beside the packet and its headers.
pub const PACKET_OVERHEAD: usize = IPV6_MORE + 12 + 20 + 3 + 8 + 4 + (4 + COMMENT_MAX);
/// Bytes of the longest block of statistics.
pub const STATISTICS_MAX: usize = 12 + 12 + 2 * 12 + 4 + (4 + COMMENT_MAX);
/// Bytes of the shortest filler.
pub const FILLER_MIN: usize = 12;

/// Whether a packet came or went, as the process sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// It came to a socket of the process, which may have refused it.
    In,
    /// The process sent it, or tried to.
    Out,
}

/// When a packet was sent or received, and between which addresses.
#[derive(Clone, Copy, Debug)]
pub struct Passage {
    /// Since 1970, ns.
    pub time_ns: u64,
    /// The address of the sender.
    pub from: SocketAddr,
    /// The group or the process that it was sent to.
    pub to: SocketAddr,
    /// As seen by the process that writes the trace.
    pub direction: Direction,
}

/// Begins a file.
pub fn section(file: &mut Vec<u8>, application: &str) {
    block(file, SECTION, |file| {
        put(file, &BYTE_ORDER.to_le_bytes());
        put(file, &[1, 0, 0, 0]); // version 1.0
        put(file, &u64::MAX.to_le_bytes()); // of unknown length
        text(file, option::APPLICATION, application);
        end_of_options(file);
    });
}

/// Describes the process, interface 0. `snap`: bytes of a packet that are kept, its IPv4 headers
/// included; 0: all.
pub fn interface(file: &mut Vec<u8>, name: &str, description: &str, snap: usize) {
    // libpcap refuses a file with a packet that is longer than the stated length.
    let snap = if snap == 0 { 0 } else { snap + IPV6_MORE };
    block(file, INTERFACE, |file| {
        put(file, &(RAW as u16).to_le_bytes());
        put(file, &[0; 2]);
        put(file, &(snap as u32).to_le_bytes());
        text(file, option::INTERFACE_NAME, name);
        text(file, option::INTERFACE_DESCRIPTION, description);
        head(file, option::RESOLUTION, 1);
        put(file, &[9, 0, 0, 0]); // 10^-9 s
        end_of_options(file);
    });
}

/// Adds a packet, cut to `snap` bytes with IPv4 headers, and as much of its content with IPv6, unless
/// that is 0. An empty comment is none.
///
/// # Panics
/// When `bytes` is longer than UDP can carry, or `snap` leaves not even the headers.
pub fn packet(file: &mut Vec<u8>, passage: &Passage, bytes: &[u8], snap: usize, comment: &str) {
    // The length field of IPv6 counts only the UDP header.
    let counted = if passage.from.is_ipv4() && passage.to.is_ipv4() { HEADERS } else { 8 };
    assert!(counted + bytes.len() <= usize::from(u16::MAX) && (snap == 0 || snap >= HEADERS));
    let kept = if snap == 0 { bytes.len() } else { bytes.len().min(snap - HEADERS) };
    let headers = headers(passage, bytes);
    let (original, captured) = (headers.len() + bytes.len(), headers.len() + kept);
    block(file, ENHANCED_PACKET, |file| {
        put(file, &[0; 4]); // interface 0
        time(file, passage.time_ns);
        put(file, &(captured as u32).to_le_bytes());
        put(file, &(original as u32).to_le_bytes());
        put(file, &headers);
        put(file, &bytes[..kept]);
        pad(file, captured);
        // The lowest two bits say which way it went, the next three how it was addressed.
        let way = if passage.direction == Direction::In { 1 } else { 2 };
        let addressed = if passage.to.ip().is_multicast() { 2 } else { 1 };
        head(file, option::FLAGS, 4);
        put(file, &u32::to_le_bytes(way | addressed << 2));
        if !comment.is_empty() {
            text(file, option::COMMENT, shortened(comment));
        }
        end_of_options(file);
    });
}

/// Adds the counts of packets that came and of datagrams that the kernel dropped, since the start.
/// An empty comment is none.
pub fn statistics(file: &mut Vec<u8>, time_ns: u64, received: u64, dropped: u64, comment: &str) {
    block(file, STATISTICS, |file| {
        put(file, &[0; 4]); // interface 0
        time(file, time_ns);
        for (code, count) in [(option::RECEIVED, received), (option::DROPPED, dropped)] {
            head(file, code, 8);
            put(file, &count.to_le_bytes());
        }
        if !comment.is_empty() {
            text(file, option::COMMENT, shortened(comment));
        }
        end_of_options(file);
    });
}

/// Adds a block of `length` bytes that says nothing, so that what follows lies where it must.
///
/// # Panics
/// When `length` is less than [`FILLER_MIN`] or no multiple of 4.
pub fn filler(file: &mut Vec<u8>, length: usize) {
    assert!(length >= FILLER_MIN && length.is_multiple_of(4));
    block(file, FILLER, |file| file.resize(file.len() + length - FILLER_MIN, 0));
}

/// The headers that a packet with this content has on its way. How many hops it really had left a
/// socket does not show.
fn headers(passage: &Passage, content: &[u8]) -> heapless::Vec<u8, { HEADERS + IPV6_MORE }> {
    const HOPS: u8 = 64;
    const UDP: u8 = 17;
    let mut all = heapless::Vec::new();
    let mut put = |bytes: &[u8]| all.extend_from_slice(bytes).expect("there is room for both versions");
    let length = content.len() as u16 + 8;
    let udp = [passage.from.port(), passage.to.port(), length].map(u16::to_be_bytes);
    let udp = udp.as_flattened();
    let udp_checksum = match (passage.from.ip(), passage.to.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            let mut ip = [0x45, 0, 0, 0, 0, 0, 0x40, 0, HOPS, UDP]; // 5 words, not to be fragmented
            ip[2..4].copy_from_slice(&(length + 20).to_be_bytes());
            put(&ip);
            put(&internet_checksum(&[&ip, &from.octets(), &to.octets()]).to_be_bytes());
            put(&from.octets());
            put(&to.octets());
            0 // IPv4 lets a datagram go without a checksum.
        }
        (from, to) => {
            let ([high, low], from, to) = (length.to_be_bytes(), address_field(from), address_field(to));
            put(&[0x60, 0, 0, 0, high, low, UDP, HOPS]);
            put(&from);
            put(&to);
            // IPv6 demands a checksum, and forbids the value 0 (RFC 8200 §8.1).
            match internet_checksum(&[&from, &to, &[high, low, 0, UDP], udp, content]) {
                0 => u16::MAX,
                checksum => checksum,
            }
        }
    };
    put(udp);
    put(&udp_checksum.to_be_bytes());
    all
}

/// The checksum of RFC 1071 over the parts of one datagram. Only the last may have an odd length.
fn internet_checksum(parts: &[&[u8]]) -> u16 {
    let mut sum = 0_u32;
    for part in parts {
        let (words, rest) = part.as_chunks::<2>();
        sum += words.iter().map(|word| u32::from(u16::from_be_bytes(*word))).sum::<u32>();
        sum += rest.first().map_or(0, |byte| u32::from(*byte) << 8);
    }
    let sum = (sum & 0xFFFF) + (sum >> 16);
    !(((sum & 0xFFFF) + (sum >> 16)) as u16)
}

/// A time as a block has it: its upper half first.
fn time(file: &mut Vec<u8>, ns: u64) {
    put(file, &((ns >> 32) as u32).to_le_bytes());
    put(file, &(ns as u32).to_le_bytes());
}

fn block(file: &mut Vec<u8>, kind: u32, content: impl FnOnce(&mut Vec<u8>)) {
    let at = file.len();
    put(file, &kind.to_le_bytes());
    put(file, &[0; 4]);
    content(file);
    let length = ((file.len() - at + 4) as u32).to_le_bytes();
    put(file, &length);
    file[at + 4..at + 8].copy_from_slice(&length);
}

fn text(file: &mut Vec<u8>, code: u16, text: &str) {
    head(file, code, text.len() as u16);
    put(file, text.as_bytes());
    pad(file, text.len());
}

fn head(file: &mut Vec<u8>, code: u16, length: u16) {
    put(file, &code.to_le_bytes());
    put(file, &length.to_le_bytes());
}

fn end_of_options(file: &mut Vec<u8>) {
    put(file, &[0; 4]);
}

fn pad(file: &mut Vec<u8>, length: usize) {
    if !length.is_multiple_of(4) {
        put(file, &[0; 3][..4 - length % 4]);
    }
}

fn put(file: &mut Vec<u8>, bytes: &[u8]) {
    file.extend_from_slice(bytes);
}

fn shortened(comment: &str) -> &str {
    &comment[..comment.floor_char_boundary(COMMENT_MAX)]
}
