//! Many packets per system call, in both directions.
//!
//! A *run* is a row of packets of equal size, back to back in memory. The last one may be shorter.
//! With UDP_SEGMENT the kernel takes a run of up to 64 packets as one message and copies it once to
//! every receiver on this host. With UDP_GRO a receiver reads it as one datagram, whose
//! [`segment`](ReceivedDatagram::segment) says where its packets part. One sendmmsg sends several runs.
//! The POSIX version of the [system layer](crate::system) moves one packet per call.
//!
//! UDP promises nothing, and neither does this module. When the kernel refuses a packet, the packet
//! is lost and counted, and the log mentions it at most once a second. The protocol sends it again.
//! Nothing allocates after `new`.

mod queue_watch;
mod receive;
mod send;
#[cfg(test)]
mod tests;

pub(crate) use receive::DatagramRecord;
pub use receive::{BatchReceiver, READ_MAX, ReadLimit, ReceivedDatagram};
pub use send::{BatchSender, PacketRun, SendCounts, SendMode, SendObserver};

/// Messages per sendmmsg.
pub const MESSAGES: usize = 64;
/// Packets in a run as the kernel takes it: UDP_MAX_SEGMENTS before Linux 6.9, twice that since.
pub const SEGMENTS_MAX: usize = 64;
/// Bytes in a run or in a packet: what the length field of an IPv4 header leaves after IP and UDP
/// headers.
pub const RUN_BYTES_MAX: usize = 65_535 - 20 - 8;
/// No UDP datagram over IPv4 is longer, coalesced or not.
pub const DATAGRAM_MAX: usize = 65_536;

const _: () = assert!(RUN_BYTES_MAX <= u16::MAX as usize);
