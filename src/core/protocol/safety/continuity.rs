//! A learner never appends another history to the one that it has seen (invariant 40).
//!
//! Paxos guarantees one history only while acceptors keep their word. Disks that go back to snapshots
//! keep the id of their log, and can help a new leader decide other batches for delivered instances.
//! Nobody can undo that, so the learner must stop. The [`Digest`] of the log tells the two apart.
//!
//! A learner that resumes compares the digest in its position, when it reads that instance again.
//!
//! A running learner relies on this: one ballot has one history, and so has one run of a server. So it
//! is *in doubt* once it hears another leader, or an acceptor that has restarted. It then takes no batch
//! of another ballot until the leader has told it the digest of the delivered instances. If the leader has
//! only later digests, the learner reads ahead without delivering, to one of those or to a checkpoint.

use super::digest::Digest;
use super::last_batch::BatchChecksum;
use super::position::Position;
use crate::limits::ACCEPTORS_MAX;
use wire::{Ballot, Batch, Body, Packet, Prefix, ProcessId, Role};

/// What a process saw decided before its learner started, beyond what its start position says.
#[derive(Clone, Copy, Debug, Default)]
pub struct EarlierRun {
    /// In another log the rest says nothing.
    pub log_id: u32,
    /// The log must reach this instance.
    pub until: u64,
    /// That of the instances below `until`.
    pub digest: Option<u64>,
    /// It takes the place of a digest that was not stored.
    pub last_batch: Option<BatchChecksum>,
}

impl EarlierRun {
    /// A run whose last batch is the one at this position, and has this checksum.
    pub fn ending_with(position: Position, checksum: u64) -> EarlierRun {
        let last_batch = Some(BatchChecksum { instance: position.instance, checksum });
        EarlierRun { log_id: position.log_id, last_batch, ..EarlierRun::default() }
    }

    /// The instance at which a learner compares that run with the log.
    pub fn compared_instance(&self) -> Option<u64> {
        self.digest.and(self.until.checked_sub(1)).or(self.last_batch.map(|batch| batch.instance))
    }

    /// Whether that run, or the one that stored the position `from`, saw another log up to this batch.
    /// `digest` covers the instances before it.
    #[inline]
    pub fn contradicts(&self, from: Position, digest: &Digest, batch: Batch<'_>) -> bool {
        let instance = digest.until();
        let differs = |seen: u64| seen != digest.value_after(batch);
        from.instance == instance && from.digest != 0 && differs(from.digest)
            || self.log_id == from.log_id
                && (self.until == instance + 1 && self.digest.is_some_and(differs)
                    || self.last_batch.is_some_and(|last| last.contradicts(instance, batch)))
    }
}

#[derive(Default)]
pub struct ContinuityCheck {
    stage: Stage,
    /// The ballot that the learner has followed last. `None`: it has delivered nothing.
    ballot: Option<Ballot>,
    /// The leader whose log is known to begin with the delivered instances.
    confirmed: Option<Ballot>,
    /// The leader that was heard last.
    leader: Option<Ballot>,
    /// The run of each acceptor that was heard last.
    acceptors: heapless::Vec<ProcessId, { 2 * ACCEPTORS_MAX }>,
    is_in_doubt: bool,
}

#[derive(Default)]
enum Stage {
    #[default]
    Following,
    /// The learner waits for the leader's digest.
    Asking,
    /// It adds further batches to a copy of its digest, until that covers as many as the answer.
    ReadingAhead { digest: Digest, answer: Prefix },
    /// The log has another history.
    Broken,
}

impl ContinuityCheck {
    /// Notes who sends the log.
    #[inline]
    pub fn on_packet(&mut self, packet: &Packet<'_>) {
        let sender = packet.sender;
        match packet.body {
            Body::Phase2a(body, _) => self.on_leader(body.ballot(sender)),
            Body::Watermark(body) => self.on_leader(body.ballot.get()),
            Body::Repair(..) if sender.role == Role::Proposer => {
                let run = |leader: Ballot| (leader.proposer(), leader.incarnation());
                self.is_in_doubt |= self.confirmed.map(run) != Some((sender.id, sender.incarnation));
            }
            Body::Repair(..) => self.on_acceptor(sender, true),
            Body::JoinAnswer(..) => self.on_acceptor(sender, false),
            _ => {}
        }
    }

    #[inline]
    fn on_leader(&mut self, ballot: Ballot) {
        self.is_in_doubt |= self.leader.replace(ballot) != Some(ballot);
    }

    /// An unknown acceptor that `serves` batches may have restarted too. But while no leader is known,
    /// nobody could settle that doubt.
    fn on_acceptor(&mut self, run: ProcessId, serves: bool) {
        if let Some(known) = self.acceptors.iter_mut().find(|known| known.id == run.id) {
            self.is_in_doubt |= core::mem::replace(known, run) != run;
            return;
        }
        self.is_in_doubt |= serves && self.leader.is_some();
        if self.acceptors.is_full() {
            self.acceptors.remove(0);
        }
        self.acceptors.push(run).expect("there is room");
    }

    /// Takes the log as it is now, up to a batch of this ballot. Without one, up to the next batch.
    #[inline]
    pub fn trust(&mut self, ballot: Option<Ballot>) {
        (self.stage, self.ballot) = (Stage::Following, ballot);
        (self.confirmed, self.is_in_doubt) = (self.leader, false);
    }

    /// The order goes on in this ballot. Returns whether its batches may be delivered now.
    #[inline]
    pub fn follow(&mut self, ballot: Ballot) -> bool {
        match (self.ballot.replace(ballot), &self.stage) {
            (None, Stage::Following) => self.trust(Some(ballot)),
            (Some(last), Stage::Following) if last != ballot && self.is_in_doubt => {
                self.stage = Stage::Asking
            }
            _ => {}
        }
        matches!(self.stage, Stage::Following)
    }

    /// Whether the learner must ask the leader for the digest of what it has delivered.
    #[inline]
    pub fn is_asking(&self) -> bool {
        matches!(self.stage, Stage::Asking)
    }

    /// Takes a leader's answer. `delivered` is the learner's own digest.
    pub fn on_answer(&mut self, answer: &Prefix, delivered: &Digest) {
        let leader = Some(answer.ballot.get());
        // A deposed leader knows nothing of its successor's log.
        if !self.is_asking() || answer.asked != delivered.until() || leader < self.leader {
            return;
        }
        if answer.until == answer.asked {
            self.conclude(answer, answer.digest == delivered.value());
        } else if leader == self.confirmed {
            self.conclude(answer, true);
        } else {
            self.stage = Stage::ReadingAhead { digest: delivered.clone(), answer: *answer };
        }
    }

    /// One past the last instance that the learner must read without delivering it.
    #[inline]
    pub fn reads_until(&self) -> Option<u64> {
        if let Stage::ReadingAhead { answer, .. } = &self.stage { Some(answer.until.get()) } else { None }
    }

    /// Takes the next batch while the learner reads ahead.
    pub fn read_ahead(&mut self, batch: Batch<'_>) {
        let Stage::ReadingAhead { digest, answer } = &mut self.stage else { return };
        digest.instance(batch);
        let is_equal = match digest.conflict() {
            Some(_) => false,
            None if digest.confirmed_until() >= answer.asked.get() => true,
            None if answer.until == digest.until() => answer.digest == digest.value(),
            None => return,
        };
        let answer = *answer;
        self.conclude(&answer, is_equal);
    }

    fn conclude(&mut self, answer: &Prefix, is_equal: bool) {
        self.stage = if is_equal { Stage::Following } else { Stage::Broken };
        (self.confirmed, self.is_in_doubt) = (Some(answer.ballot.get()), false);
    }

    /// Whether the log has turned out to lack what was delivered.
    #[inline]
    pub fn is_broken(&self) -> bool {
        matches!(self.stage, Stage::Broken)
    }
}
