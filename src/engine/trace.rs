//! Writes every packet in and out to a file: `--trace`.
//!
//! The packet path only formats packets into blocks of memory that exist from the start. A thread
//! writes the blocks to the file. Nothing ever waits for that thread. If it is too slow, packets
//! are left out, and the trace says how many. After a crash the trace ends with the last written
//! block.

mod block;
mod writer;

use crate::logging as log;
use block::TraceBlock;
use paxos_core::limits::{TRACE_BLOCK_MIN, TRACE_FLUSH};
use paxos_core::protocol::Nanos;
use std::fmt::{self, Write as _};
use std::mem::offset_of;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use wire::pcapng::{self, COMMENT_MAX, Direction, HEADERS, PACKET_OVERHEAD, Passage, STATISTICS_MAX};
use wire::{Header, Kind, ProcessId};
use writer::{Blocks, Writer};

pub use writer::TraceError;

/// How long a process that ends may wait for the rest of its trace.
const END_WAIT: Duration = Duration::from_secs(5);

/// The shortest `snap`: the headers of IP, UDP and this protocol.
pub const SNAP_MIN: usize = HEADERS + wire::HEADER_LEN;

/// Packets up to this length are kept whole: votes and the like, which are few under load.
const SHORT: usize = 256;
/// So are bundles, which hold only such packets. They fit the least `mtu`.
const BUNDLE_MAX: usize = 1280;

/// The user's options for a trace.
#[derive(Clone, Debug)]
pub struct TraceOptions {
    pub path: PathBuf,
    /// Size of both files together: the present one and the former one.
    pub bytes_max: usize,
    /// How many bytes of a long packet to keep, with IP and UDP headers. 0: all.
    pub snap: usize,
}

/// How many packets a trace has and lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TraceCounts {
    pub traced: u64,
    /// Packets that are missing because the disk was too slow, or because a write had failed.
    pub left_out: u64,
}

/// An open trace.
pub struct PacketTrace {
    blocks: Blocks,
    /// The block that is being filled. None while all blocks wait to be written, or after the trace
    /// has ended.
    block: Option<TraceBlock>,
    snap: usize,
    started: Instant,
    /// The system's time at `started`, ns since 1970. It is read only once, so that times in the
    /// trace never fall.
    base_ns: u64,
    now_ns: u64,
    /// When the writer last got a block, ns since 1970.
    handed_ns: u64,
    pub counts: TraceCounts,
    /// How many of the missing packets the trace has reported.
    reported: u64,
    /// The counts in the last statistics.
    received: u64,
    dropped: u64,
}

impl PacketTrace {
    /// Begins a trace of this process. An existing file becomes `FILE.1`.
    pub fn open(options: &TraceOptions, me: ProcessId) -> Result<PacketTrace, TraceError> {
        PacketTrace::named(options, me, (me.role.letter(), me.role.name()))
    }

    /// Begins a trace of all roles of this acceptor's node.
    pub fn of_node(options: &TraceOptions, acceptor: ProcessId) -> Result<PacketTrace, TraceError> {
        PacketTrace::named(options, acceptor, ('N', "node"))
    }

    fn named(
        options: &TraceOptions,
        me: ProcessId,
        (letter, noun): (char, &str),
    ) -> Result<PacketTrace, TraceError> {
        let mut header = Vec::new();
        pcapng::section(&mut header, concat!("paxos ", env!("CARGO_PKG_VERSION")));
        let host = rustix::system::uname();
        let host = host.nodename().to_string_lossy();
        let description = format!("{noun} {}, incarnation {:016x}, on {host}", me.id, me.incarnation);
        let snap = if options.snap == 0 { 0 } else { options.snap.max(HEADERS + BUNDLE_MAX) };
        pcapng::interface(&mut header, &format!("{letter}{}", me.id), &description, snap);
        let writer = Writer::open(options, header)?;
        let mut blocks = writer.start()?;
        let base = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let base_ns = base.as_nanos() as u64; // until the year 2554
        Ok(PacketTrace {
            block: blocks.take(),
            blocks,
            snap: options.snap,
            started: Instant::now(),
            base_ns,
            now_ns: base_ns,
            handed_ns: base_ns,
            counts: TraceCounts::default(),
            reported: 0,
            received: 0,
            dropped: 0,
        })
    }

    /// Sets the time of the packets that are added next: after a read, before a send.
    pub fn clock(&mut self) {
        self.now_ns = self.base_ns + self.started.elapsed().as_nanos() as u64;
    }

    /// Adds a received packet, and the reason if it was refused.
    pub fn received(
        &mut self,
        from: SocketAddr,
        to: SocketAddr,
        bytes: &[u8],
        refused: Option<&dyn fmt::Display>,
    ) {
        self.received += 1;
        let passage = Passage { time_ns: self.now_ns, from, to, direction: Direction::In };
        self.packet(&passage, bytes, refused.map(|why| Comment::new(format_args!("refused: {why}"))));
    }

    /// Adds sent packets, and the reason if the kernel did not take them.
    pub fn sent(
        &mut self,
        from: SocketAddr,
        to: SocketAddr,
        packets: impl Iterator<Item = impl AsRef<[u8]>>,
        lost: Option<&dyn fmt::Display>,
    ) {
        let passage = Passage { time_ns: self.now_ns, from, to, direction: Direction::Out };
        for bytes in packets {
            let comment = lost.map(|why| Comment::new(format_args!("not sent: {why}")));
            self.packet(&passage, bytes.as_ref(), comment);
        }
    }

    /// Notes that the kernel has dropped this many more datagrams at this socket.
    pub fn dropped(&mut self, new: u64, at: SocketAddr) {
        self.dropped += new;
        let comment = Comment::new(format_args!(
            "the kernel dropped {new} datagrams at {at}: no room in the receive buffer"
        ));
        self.statistics(comment);
    }

    /// Gives the writer packets that have waited long enough. Returns how long the remaining ones
    /// may wait, if there are any.
    pub fn turn(&mut self) -> Option<Nanos> {
        self.block.as_ref().filter(|block| !block.is_empty())?;
        self.clock();
        let waited = self.now_ns - self.handed_ns;
        if waited < TRACE_FLUSH {
            return Some(TRACE_FLUSH - waited);
        }
        self.submit_block();
        None
    }

    fn packet(&mut self, passage: &Passage, bytes: &[u8], comment: Option<Comment>) {
        let is_bundle = bytes.get(offset_of!(Header, kind)) == Some(&(Kind::Bundle as u8));
        let whole_max = if is_bundle { BUNDLE_MAX } else { SHORT };
        let snap = if bytes.len() <= whole_max { 0 } else { self.snap };
        let captured = if snap == 0 { HEADERS + bytes.len() } else { snap.min(HEADERS + bytes.len()) };
        let Some(block) = self.room(captured + PACKET_OVERHEAD) else {
            self.counts.left_out += 1;
            return;
        };
        pcapng::packet(block, passage, bytes, snap, comment.as_ref().map_or("", Comment::text));
        self.counts.traced += 1;
    }

    fn statistics(&mut self, comment: Comment) {
        let (now_ns, received, dropped) = (self.now_ns, self.received, self.dropped);
        if let Some(block) = self.room(STATISTICS_MAX) {
            pcapng::statistics(block, now_ns, received, dropped, comment.text());
        }
    }

    /// A block with room for this many bytes, unless all are full.
    fn room(&mut self, bytes: usize) -> Option<&mut Vec<u8>> {
        // A report of missing packets comes first, so it needs room, too.
        let room = bytes + STATISTICS_MAX;
        if self.block.as_ref().is_some_and(|block| block.left() < room) {
            self.submit_block();
        }
        if self.block.is_none() {
            self.block = self.blocks.take();
        }
        let block = self.block.as_mut()?.records();
        let new = self.counts.left_out - self.reported;
        if new > 0 {
            if self.reported == 0 {
                log::warn!(
                    target: "paxos",
                    "the disk is too slow for the trace, so the trace omits packets and records how many"
                );
            }
            self.reported = self.counts.left_out;
            let comment =
                Comment::new(format_args!("{new} packets are left out here: the disk did not keep up"));
            pcapng::statistics(block, self.now_ns, self.received, self.dropped, comment.text());
        }
        Some(block)
    }

    fn submit_block(&mut self) {
        self.handed_ns = self.now_ns;
        if let Some(block) = self.block.take() {
            self.blocks.give(block);
            self.block = self.blocks.take();
        }
    }
}

impl Drop for PacketTrace {
    /// Ends the trace with the total counts. A process that ends can wait for them to be written.
    fn drop(&mut self) {
        self.clock();
        let deadline = Instant::now() + END_WAIT;
        if self.block.is_none() {
            self.blocks.wait_until_written(deadline);
        }
        let TraceCounts { traced, left_out } = self.counts;
        self.statistics(Comment::new(format_args!("the end: {traced} packets, {left_out} left out")));
        self.submit_block();
        self.blocks.close(deadline);
        if self.blocks.is_writing() {
            log::warn!(
                target: "paxos",
                "the trace lacks its last packets, because they could not be written within {} s",
                END_WAIT.as_secs()
            );
        }
        if left_out > 0 && !self.blocks.over {
            log::warn!(
                target: "paxos",
                "the trace has {traced} packets and omits {left_out}, because the disk was too slow"
            );
        }
    }
}

/// A short text that needs no allocation.
struct Comment(heapless::String<COMMENT_MAX>);

impl Comment {
    fn new(text: fmt::Arguments<'_>) -> Comment {
        let mut comment = heapless::String::new();
        let _ = comment.write_fmt(text); // what does not fit is left out
        Comment(comment)
    }

    fn text(&self) -> &str {
        &self.0
    }
}

// The longest packet and the reports before it fit an empty block.
const _: () = assert!(HEADERS + u16::MAX as usize + PACKET_OVERHEAD + 2 * STATISTICS_MAX < TRACE_BLOCK_MIN);

#[cfg(test)]
mod tests;
