//! No packet leaves before what it says is durable (invariant 4), and the acceptor need not wait for that.
//!
//! The acceptor goes on while frames are being written, and its records gather in the next one. So
//! its memory runs ahead of its disk, and each packet is held until the disk has caught up with it:
//!
//! ```text
//! send ──► open ──close_frame──► closed ──frame_is_durable──► the network, and the siblings
//! ```
//!
//! Several frames may be closed at once. They become durable in their order, however their writes end.
//!
//! A crash loses the open frame and perhaps the last closed ones, together with their packets. To all
//! others that is a crash before those turns. Only the kinds in [`vouches_for_nothing`] leave at once.
//!
//! A packet gets its sequence number when it leaves. So the numbers tell the order on the network,
//! and a packet that has waited long does not look like a replay.

use crate::journal::Frame;
use crate::limits::{HELD_BYTES, HELD_PACKETS, WRITES_MAX};
use crate::protocol::outbox::{Outbox, To};
use alloc::vec::Vec;
use core::mem;
use wire::{Header, Kind, sequence_field};
use zerocopy::FromBytes;

/// Whether a packet of this kind stays true if its sender loses all that is not durable.
const fn vouches_for_nothing(kind: Kind) -> bool {
    match kind {
        // The sender runs, has read so far, forwards packets, or has this time.
        Kind::Hello | Kind::Report | Kind::Relay | Kind::ClockReading => true,
        // No process acts on these.
        Kind::ProcessStatus | Kind::KeyList | Kind::BlackHoles => true,
        // A top that is too high only delays a read. Memory never has a lower one than the disk.
        Kind::ReadIndex => true,
        _ => false,
    }
}

/// What an acceptor with a disk has done and said, and the disk does not have yet.
pub struct Backlog {
    frame: Frame,
    /// These wait for `frame`, and for the writes before it.
    open: HeldPackets,
    /// The oldest is first.
    writes: heapless::Deque<RunningWrite, WRITES_MAX>,
    /// Empty buffers. Only writes that overlap add more.
    spare: heapless::Vec<HeldPackets, WRITES_MAX>,
    /// The log that the disk names.
    durable_log: u32,
    /// How many sequence numbers the packets that have left have used.
    numbered: u64,
}

struct RunningWrite {
    log_id: u32,
    changes_membership: bool,
    /// These wait for this write, and for those before it.
    closed: HeldPackets,
    /// How many sequence numbers those packets take.
    numbers: u64,
}

/// [Drafts](wire::draft), back to back. Their sequence numbers count from `first`, and are provisional.
struct HeldPackets {
    bytes: Vec<u8>,
    packets: Vec<(To, u16)>,
    first: u64,
}

impl Default for HeldPackets {
    fn default() -> HeldPackets {
        HeldPackets {
            bytes: Vec::with_capacity(HELD_BYTES),
            packets: Vec::with_capacity(HELD_PACKETS),
            first: 0,
        }
    }
}

impl Default for Backlog {
    /// Allocates everything that one write at a time needs.
    fn default() -> Backlog {
        Backlog {
            frame: Frame::default(),
            open: HeldPackets::default(),
            writes: heapless::Deque::new(),
            spare: heapless::Vec::from_iter([HeldPackets::default()]),
            durable_log: 0,
            numbered: 0,
        }
    }
}

impl Backlog {
    #[inline]
    pub(in crate::protocol) fn frame(&mut self) -> &mut Frame {
        &mut self.frame
    }

    /// The log that a packet of this kind names if it may leave at once. `None`: it must be held.
    #[inline]
    pub(in crate::protocol) fn lets_pass(&self, kind: Kind, log_id: u32) -> Option<u32> {
        let log_id = if log_id == self.durable_log { log_id } else { 0 };
        (vouches_for_nothing(kind) && (log_id != 0 || !kind.info().names_log)).then_some(log_id)
    }

    /// Takes the sequence numbers for so many packets that leave now, and returns the first.
    #[inline]
    pub(in crate::protocol) fn number(&mut self, count: u64) -> u64 {
        self.numbered += count;
        self.numbered - count
    }

    /// How many more packets of this length can be held.
    #[inline]
    pub(in crate::protocol) fn room(&self, length: usize) -> usize {
        ((HELD_BYTES - self.open.bytes.len()) / length).min(HELD_PACKETS - self.open.packets.len())
    }

    /// Returns the place for the draft of a packet that is held. There must be [room](Backlog::room).
    #[inline]
    pub(in crate::protocol) fn hold(&mut self, to: To, length: usize) -> &mut [u8] {
        let at = self.open.bytes.len();
        self.open.bytes.resize(at + length, 0);
        self.open.packets.push((to, length as u16));
        &mut self.open.bytes[at..]
    }
}

impl Outbox {
    /// Ends a turn while another write may begin. Returns true if there is a frame to write, which is then swapped
    /// with the empty `spare`. Otherwise the packets of the turn may leave now, unless a write runs.
    #[inline]
    pub fn close_frame(&mut self, spare: &mut Frame) -> bool {
        let (log_id, sequence) = (self.log_id(), self.sequence());
        let Some(backlog) = self.backlog_mut() else { return false };
        assert!(!spare.wanted() && !backlog.writes.is_full(), "the journal can take another frame");
        if !backlog.frame.wanted() && !backlog.writes.is_empty() {
            return false;
        }
        let closed = mem::replace(&mut backlog.open, backlog.spare.pop().unwrap_or_default());
        backlog.open.first = sequence;
        let (changes_membership, numbers) = (backlog.frame.has_membership(), sequence - closed.first);
        let _ = backlog.writes.push_back(RunningWrite { log_id, changes_membership, closed, numbers }); // it is not full
        if backlog.frame.wanted() {
            mem::swap(&mut backlog.frame, spare);
            return true;
        }
        self.frame_is_durable();
        false
    }

    /// The oldest frame from [`Outbox::close_frame`] is durable, so the packets that depend on it may leave.
    pub fn frame_is_durable(&mut self) {
        let backlog = self.backlog_mut().expect("only an outbox with a journal closes frames");
        let RunningWrite { log_id, mut closed, numbers, .. } =
            backlog.writes.pop_front().expect("a frame was closed");
        backlog.durable_log = log_id;
        let (provisional, first) = (closed.first, backlog.number(numbers));
        let mut rest = &mut closed.bytes[..];
        for (to, length) in closed.packets.drain(..) {
            let draft = rest.split_off_mut(..length.into()).expect("each packet has its bytes");
            let (header, _) = Header::mut_from_prefix(draft).expect("a draft begins with a header");
            // The pieces of a long packet are not sent in the order of their numbers.
            let sequence = first + (header.sequence() - provisional);
            header.sequence = sequence_field(sequence);
            self.release(to, sequence, draft);
        }
        closed.bytes.clear();
        let _ = self.backlog_mut().expect("it has a journal").spare.push(closed); // each write has a place there
    }

    /// Whether the role has done or said anything that waits for the disk.
    pub fn is_ahead_of_disk(&self) -> bool {
        self.backlog().is_some_and(|backlog| {
            !backlog.writes.is_empty() || backlog.frame.wanted() || !backlog.open.packets.is_empty()
        })
    }

    /// Whether the disk has the role's log, life and member list as they are in memory.
    #[inline]
    pub fn is_membership_durable(&self) -> bool {
        self.backlog().is_none_or(|backlog| {
            !backlog.frame.has_membership() && !backlog.writes.iter().any(|write| write.changes_membership)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{LAYOUT, LOG, setup};
    use wire::{Ballot, Nack, Packet, ReadIndex, Role};
    use zerocopy::FromZeros;

    const TO: To = To::Group(Role::Proposer);

    fn outbox() -> Outbox {
        let mut out = Outbox::new(LAYOUT, setup(Role::Acceptor, 1, 9).me).durable();
        out.set_log_id(LOG);
        out
    }

    fn promise(round: u64, out: &mut Outbox) {
        let ballot = Ballot::new(round, 1, 1);
        out.journal().unwrap().promised(ballot);
        out.send(TO, &Nack { refused: Ballot::ZERO.into(), promised: ballot.into() }, &[]);
    }

    /// The kind, the sequence number and the log of each packet that leaves.
    fn leaving(out: &mut Outbox) -> Vec<(Kind, u64, u32)> {
        let headers = out.queued(&[]).map(|(_, bytes)| Header::read_from_prefix(bytes).unwrap().0);
        let told =
            headers.map(|one| (Kind::from_wire(one.kind).unwrap(), one.sequence(), one.log.get())).collect();
        assert!(out.queued(&[]).all(|(_, bytes)| !matches!(Packet::parse(bytes), Err(wire::Refusal::Tag))));
        out.sent();
        told
    }

    #[test]
    fn a_packet_waits_for_its_own_frame_and_is_numbered_when_it_leaves() {
        let (mut out, mut spare) = (outbox(), Frame::with_capacity(0));
        out.close_frame(&mut spare);
        promise(1, &mut out);
        assert!(out.close_frame(&mut spare));
        promise(2, &mut out);
        out.send(TO, &out.greeting(), &[]);
        assert_eq!(leaving(&mut out), [(Kind::Hello, 0, LOG)]);
        out.frame_is_durable();
        assert_eq!(leaving(&mut out), [(Kind::Nack, 1, LOG)]);
        spare.clear();
        assert!(out.close_frame(&mut spare) && out.is_ahead_of_disk());
        assert_eq!(leaving(&mut out), []);
        out.frame_is_durable();
        assert_eq!(leaving(&mut out), [(Kind::Nack, 2, LOG)]);
        assert!(!out.is_ahead_of_disk());
    }

    #[test]
    fn the_packets_of_several_closed_frames_leave_frame_by_frame() {
        let mut out = outbox();
        for round in 1..=WRITES_MAX as u64 {
            promise(round, &mut out);
            assert!(out.close_frame(&mut Frame::with_capacity(0)));
        }
        for sequence in 0..WRITES_MAX as u64 {
            assert!(leaving(&mut out).is_empty() && out.is_ahead_of_disk());
            out.frame_is_durable();
            assert_eq!(leaving(&mut out), [(Kind::Nack, sequence, LOG)]);
        }
        assert!(!out.is_ahead_of_disk());
    }

    #[test]
    fn no_packet_names_a_log_that_the_disk_does_not_have() {
        let mut out = outbox();
        promise(1, &mut out);
        out.close_frame(&mut Frame::with_capacity(0));
        out.send(TO, &out.greeting(), &[]);
        out.send(TO, &ReadIndex::new_zeroed(), &[]);
        assert_eq!(leaving(&mut out), [(Kind::Hello, 0, 0)]);
    }

    #[test]
    fn a_disk_that_hangs_costs_bounded_memory_and_silences_no_greeting() {
        let mut out = outbox();
        promise(1, &mut out);
        out.close_frame(&mut Frame::with_capacity(0));
        (0..HELD_PACKETS + 5).for_each(|_| out.send(TO, &Nack::new_zeroed(), &[]));
        out.send(TO, &out.greeting(), &[]);
        assert_eq!((out.counters().overflowed, leaving(&mut out).len()), (5, 1));
    }
}
