//! Many packets per system call, in both directions.
//!
//! A *run* is a row of packets of equal size, back to back in memory. The last one may be shorter.
//! With UDP_SEGMENT the kernel takes a run of up to 64 packets as one message and copies it once to
//! every receiver on this host. With UDP_GRO a receiver reads it as one datagram, whose
//! [`segment`](ReceivedDatagram::segment) says where its packets part. One sendmmsg sends several runs.
//!
//! UDP promises nothing, and neither does this module. When the kernel refuses a packet, the packet
//! is lost and counted, and the log mentions it at most once a second. The protocol sends it again.
//! Nothing allocates after `new`.
//!
//! One rule makes the `unsafe` blocks here sound: every pointer that a system call gets was written
//! just before the call, from a borrow that outlives it. Nobody follows the pointer afterwards.

mod message;
mod receive;
mod send;
#[cfg(test)]
mod tests;

pub use message::{DATAGRAM_MAX, RUN_BYTES_MAX, SEGMENTS_MAX};
pub use receive::{BatchReceiver, READ_MAX, ReadLimit, ReceivedDatagram};
pub use send::{BatchSender, PacketRun, SendCounts, SendMode, SendObserver};
