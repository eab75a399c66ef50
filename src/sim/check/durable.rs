//! No 1b or 2b leaves before what it says is durable (invariant 4), as the bytes on the disk have it.

use super::Checked;
use crate::failure::hold;
use paxos_core::journal::frame::FrameHeader;
use paxos_core::journal::{LogRecord, PeerMark, SECTOR, SegmentSource};
use paxos_core::protocol::safety::membership::Membership;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::quorum::lives;
use std::collections::BTreeMap;
use wire::{Ballot, Body, Packet, ProcessId, Range, RangeRecord};

/// What an acceptor's disk holds for good, by all frames that were synced.
#[derive(Clone, Debug, Default)]
pub struct Shadow {
    /// Frames of another epoch belong to a log that is no more.
    epoch: u64,
    promised: Ballot,
    /// By instance: the highest ballot in which it accepted.
    accepted: BTreeMap<u64, Ballot>,
    /// By instance: the lowest ballot of a record that says it is decided. That record is as good as any.
    decided: BTreeMap<u64, Ballot>,
    /// It has forgotten the instances below, all of them decided.
    kept_from: u64,
    /// It says that the instances below are decided.
    decided_until: u64,
    /// The life that it speaks from.
    life: u64,
    /// By acceptor: the latest life that it knows of.
    lives: Vec<u64>,
    /// By acceptor: the latest life that began without memory and that it helped.
    helped: Vec<u64>,
    /// The epoch of the voters whose lives these are.
    voters_epoch: u16,
    /// By acceptor: the most that it has heard from that one.
    marks: BTreeMap<u16, PeerMark>,
    /// The number of the frame that has counted last.
    last_frame: u64,
    /// By number: the frames that are synced before the one that they follow, each with its segment.
    early: BTreeMap<u64, (u64, Vec<u8>)>,
}

impl Shadow {
    /// A log of this epoch was opened; if it is a new one, nothing of it is durable yet.
    pub fn open(&mut self, epoch: u64) {
        if self.epoch != epoch {
            *self = Shadow { epoch, ..Shadow::default() };
        }
    }

    /// These bytes of a segment are durable. A frame counts for nothing if it is not whole, or if an
    /// earlier use of the file has left any of its sectors. One that overlaps others counts only after them.
    pub fn synced(&mut self, segment: u64, bytes: &[u8]) {
        let Some(header) = FrameHeader::find(bytes, self.epoch) else { return };
        let Ok(condition) = header.records(bytes, |_, _| ()) else { return };
        if condition.bodies > 0 || header.stamp.is_some() && !(condition.padded && header.stamp.fits(segment))
        {
            return;
        }
        let number = header.number.get();
        if header.durable_until(bytes) < number && number != self.last_frame + 1 {
            self.early.insert(number, (segment, bytes[..header.length.get() as usize].to_vec()));
            return;
        }
        self.count(bytes);
        while let Some((_, next)) = self.early.remove(&(self.last_frame + 1)) {
            self.count(&next);
        }
    }

    /// A start has recovered this disk. A frame behind a gap must be erased by now, or else remembered.
    pub fn recovered(&mut self, disk: &mut impl SegmentSource) {
        for (segment, frame) in core::mem::take(&mut self.early).into_values() {
            if disk
                .read(segment)
                .is_ok_and(|bytes| bytes.chunks(SECTOR).any(|sector| *sector == frame[..SECTOR]))
            {
                self.count(&frame);
            }
        }
    }

    fn count(&mut self, bytes: &[u8]) {
        let header = FrameHeader::find(bytes, self.epoch).expect("the frame is whole");
        self.last_frame = header.number.get();
        let _ = header.records(bytes, |_, record| match record {
            LogRecord::Promised { ballot } => self.promised = self.promised.max(ballot),
            LogRecord::Accepted { instance, ballot, decided, .. } => {
                if decided {
                    self.decided
                        .entry(instance)
                        .and_modify(|lowest| *lowest = ballot.min(*lowest))
                        .or_insert(ballot);
                }
                self.promised = self.promised.max(ballot);
                let accepted = self.accepted.entry(instance).or_default();
                *accepted = ballot.max(*accepted);
            }
            LogRecord::Membership(standing) => {
                self.life = standing.life;
                self.lives = standing.lives.to_vec();
                self.helped = standing.helped.to_vec();
                self.voters_epoch = standing.members.as_ref().map_or(0, |list| list.epoch);
            }
            LogRecord::Trimmed { until, .. } => {
                self.kept_from = until;
                self.accepted = self.accepted.split_off(&until);
            }
            LogRecord::Decided { until } => self.decided_until = self.decided_until.max(until),
            LogRecord::Peer(mark) => _ = self.marks.insert(mark.id, mark),
            LogRecord::Damaged { .. }
            | LogRecord::Checkpoint(_)
            | LogRecord::Settled { .. }
            | LogRecord::Index { .. } => {}
        });
    }

    pub fn life(&self) -> u64 {
        self.life
    }

    pub fn mark_of(&self, peer: u16) -> Option<&PeerMark> {
        self.marks.get(&peer)
    }

    /// Whether it knows of a later life of the `at`-th acceptor than the one on that one's own disk.
    pub fn doubts(&self, at: usize, own: &Shadow) -> bool {
        self.voters_epoch == own.voters_epoch && self.lives.get(at).is_some_and(|life| *life > own.life)
    }

    /// Whether it never helped a later life of the `at`-th acceptor than the one on that one's own
    /// disk.
    pub fn vouches(&self, at: usize, own: &Shadow) -> bool {
        self.helped.get(at).is_some_and(|life| *life <= own.life)
    }

    /// An acceptor starts with this memory, and nothing of its log is lost.
    ///
    /// # Errors
    /// When it has forgotten something.
    pub fn recalled(&self, who: ProcessId, memory: &Memory) -> Checked {
        hold!(
            memory.promised() >= self.promised,
            Memory,
            "{who} has forgotten that it promised {}",
            self.promised
        );
        hold!(memory.life() == self.life, Memory, "{who} has forgotten its life {:x}", self.life);
        let on_disk = memory.only_on_disk();
        let kept_from = on_disk.first;
        hold!(kept_from <= self.kept_from, Memory, "{who} has forgotten everything below {kept_from}");
        let mut held = self.accepted.range(on_disk.until..);
        let forgotten =
            held.find(|(at, ballot)| memory.accepted(**at) < *self.decided.get(at).unwrap_or(ballot));
        hold!(forgotten.is_none(), Memory, "{who} has forgotten what it accepted: {forgotten:?}");
        Ok(())
    }

    /// Checks an acceptor that keeps this disk, at the end of a turn or when it has just started.
    ///
    /// # Errors
    /// When the two disagree on whom the acceptor has helped, or the acceptor knows too few lives.
    pub fn check_membership(&self, who: ProcessId, membership: &Membership) -> Checked {
        let Some((_, life)) = membership.remembered() else { return Ok(()) };
        let helped = lives(&membership.helped_lives()).eq(self.helped.iter().copied());
        let knows = membership.lives().all().iter().zip(&self.lives).all(|(known, written)| known >= written);
        hold!(
            life == self.life && helped && knows,
            DurableFirst,
            "{who} and its disk disagree on the acceptors' lives"
        );
        Ok(())
    }

    /// An acceptor that keeps this disk says something.
    ///
    /// # Errors
    /// When a power cut would make it forget that.
    pub fn covers(&self, packet: &Packet<'_>) -> Checked {
        if let Body::Witness(body, _) = packet.body {
            // Two starts may have asked in one turn. Then the later one stands for both.
            let joiner = body.joiner.get();
            let knows = self.lives.iter().any(|life| *life >= joiner);
            hold!(knows, DurableFirst, "{packet}: its disk knows neither life {joiner:x} nor a later one");
        }
        if packet.header.log.get() == 0 {
            return Ok(()); // a blank one promises nothing: it only tells another that its life is over
        }
        match packet.body {
            Body::Phase1b(body, _, runs) => {
                self.promise(packet, body.ballot.get(), body.life.get())?;
                runs.iter().try_for_each(|run| {
                    let Range { first, until } = run.range();
                    (first..until).try_for_each(|instance| self.accepted(packet, instance, run.ballot.get()))
                })
            }
            Body::Phase2b(body, _, ranges) => {
                self.promise(packet, body.ballot.get(), body.life.get())?;
                // The newest are the last; those before were told, and so looked at, before.
                for range in RangeRecord::all(ranges) {
                    self.accepted(packet, range.first, body.ballot.get())?;
                    self.accepted(packet, range.until - 1, body.ballot.get())?;
                }
                Ok(())
            }
            Body::Members(body, _) => {
                let durable = self.decided_until.max(self.kept_from);
                hold!(
                    body.holds_until.get() <= durable,
                    DurableFirst,
                    "{packet}: its disk knows decided<{durable}"
                );
                Ok(())
            }
            // Who helps promises the fence.
            Body::JoinAnswer(body, _) => self.promise(packet, body.ballot.get(), body.life.get()),
            _ => Ok(()),
        }
    }

    fn promise(&self, packet: &Packet<'_>, ballot: Ballot, life: u64) -> Checked {
        let durable = self.promised;
        hold!(ballot <= durable, DurableFirst, "{packet}: its disk holds only a promise of {durable:?}");
        hold!(life == self.life, DurableFirst, "{packet}: its disk speaks of life {:x}", self.life);
        Ok(())
    }

    fn accepted(&self, packet: &Packet<'_>, instance: u64, ballot: Ballot) -> Checked {
        let durable = self.accepted.get(&instance).copied().unwrap_or_default();
        if instance < self.kept_from {
            return Ok(()); // it was forgotten in the turn that says so, and the word stays true
        }
        hold!(
            ballot <= durable,
            DurableFirst,
            "{packet}: of instance {instance} its disk holds what was accepted in {durable:?}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::forge::{acceptor, ballot, batch, broken, promise, seen, vote};
    use super::*;
    use crate::failure::Rule;
    use paxos_core::journal::{Frame, LogMembership};
    use wire::{Batch, Run};

    /// A disk that holds life 1, a promise of 3.1, and instances 4 and 5 accepted in it.
    fn shadow() -> Shadow {
        let mut frame = Frame::with_capacity(4096);
        frame.promised(ballot(3, 1));
        let bytes = batch(0, "x");
        let batch = Batch::parse(&bytes).unwrap();
        frame.accepted(4, ballot(3, 1), false, batch);
        frame.accepted(5, ballot(3, 1), false, batch);
        frame.standing(&LogMembership { life: 1, ..LogMembership::default() });
        let mut shadow = Shadow::default();
        shadow.open(9);
        shadow.synced(1, frame.finish(9, 1, 0).0);
        shadow
    }

    fn says(shadow: &Shadow, bytes: &[u8]) -> Checked {
        seen(bytes, |packet| shadow.covers(packet))
    }

    #[test]
    fn a_promise_or_a_vote_that_is_not_on_the_disk_is_a_violation() {
        let shadow = shadow();
        let me = acceptor(1);
        says(&shadow, &promise(me, ballot(3, 1), 9, 0, &[Run::new(Range::new(4, 6), ballot(3, 1))])).unwrap();
        says(&shadow, &vote(me, ballot(3, 1), 0, &[Range::new(4, 6)])).unwrap();
        for bytes in [
            promise(me, ballot(4, 1), 0, 0, &[]),
            promise(me, ballot(3, 1), 9, 0, &[Run::new(Range::new(4, 7), ballot(3, 1))]),
            vote(me, ballot(3, 1), 0, &[Range::new(3, 6)]),
            vote(me, ballot(4, 1), 0, &[]),
        ] {
            assert_eq!(broken(says(&shadow, &bytes)), Rule::DurableFirst);
        }
    }

    #[test]
    fn a_frame_of_which_a_part_is_missing_makes_nothing_durable() {
        let mut frame = Frame::with_capacity(4096);
        frame.standing(&LogMembership { life: 1, ..LogMembership::default() });
        frame.promised(ballot(4, 1));
        let bytes = batch(0, &"x".repeat(1000));
        frame.accepted(4, ballot(4, 1), false, Batch::parse(&bytes).unwrap());
        let whole = frame.finish(9, 1, 0).0.to_vec();
        for (lost, durable) in [(None, true), (Some(1024), false)] {
            let mut shadow = Shadow::default();
            shadow.open(9);
            let mut bytes = whole.clone();
            if let Some(lost) = lost {
                bytes[lost..lost + 512].fill(0);
            }
            shadow.synced(1, &bytes);
            assert_eq!(says(&shadow, &promise(acceptor(1), ballot(4, 1), 0, 0, &[])).is_ok(), durable);
        }
    }

    #[test]
    fn what_another_log_on_the_same_disk_held_is_gone() {
        let mut shadow = shadow();
        shadow.open(10);
        assert_eq!(broken(says(&shadow, &vote(acceptor(1), ballot(3, 1), 0, &[]))), Rule::DurableFirst);
        shadow.synced(1, &[7; 4096]);
    }
}
