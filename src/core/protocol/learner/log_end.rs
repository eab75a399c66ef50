//! What a learner hears about the end of the log.

use super::super::safety::quorum::{Acceptors, Lives, lives};
use super::super::safety::value_list::Position;
use super::super::{Nanos, Outbox, Process, Setup, Stop};
use super::{Lack, Learner};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::guest::leader_lag::LeaderLag;
use crate::protocol::transport::flow::ReadReporter;
use wire::{Ballot, JoinAnswer, ProcessId, Watermark};
use zerocopy::byteorder::big_endian::U64;

pub(super) struct LogEnd {
    /// The first word of the latest leader since the learner asked.
    told: Option<(Ballot, u64)>,
    /// It had delivered the instances below when it asked.
    asked_with: u64,
    pub lag: LeaderLag,
    acceptors: Acceptors,
    suspect: Nanos,
    /// Packets that come earlier may have left before this learner started.
    fresh_from: Option<Nanos>,
    /// By acceptor.
    heartbeats: [Option<AcceptorHeartbeat>; ACCEPTORS_MAX],
    lives: Lives,
    /// One of them has every instance below, and knows it to be decided.
    complete_until: u64,
}

#[derive(Clone, Copy)]
struct AcceptorHeartbeat {
    heard: Nanos,
    /// The start of its sender, and its number.
    stamp: (u64, u64),
    promised: Ballot,
    life: u64,
    /// In this life the acceptor had accepted nothing from this instance on.
    top: u64,
}

impl LogEnd {
    pub(super) fn new(setup: &Setup) -> LogEnd {
        let acceptors = Acceptors::new(&setup.acceptors);
        LogEnd {
            told: None,
            asked_with: 0,
            lag: LeaderLag::default(),
            lives: Lives::new(&acceptors),
            acceptors,
            suspect: setup.suspect,
            fresh_from: None,
            heartbeats: [None; ACCEPTORS_MAX],
            complete_until: 0,
        }
    }

    /// Where the log ended when the learner asked, once a leader has answered.
    pub(super) fn told(&self) -> Option<u64> {
        self.told.map(|(_, end)| end)
    }

    pub(super) fn voters(&self) -> &Acceptors {
        &self.acceptors
    }

    /// Another epoch begins.
    pub(super) fn change_set(&mut self, voters: Acceptors) {
        (self.lives, self.acceptors, self.heartbeats) = (Lives::new(&voters), voters, [None; ACCEPTORS_MAX]);
    }

    pub(super) fn ask_again(&mut self, delivered_until: u64) {
        (self.told, self.asked_with) = (None, delivered_until);
    }

    /// Takes an acceptor's heartbeat. Returns an instance from which on nothing was chosen when the
    /// learner started. A leader may be deposed without knowing it, but a majority cannot be wrong.
    pub(super) fn hears_acceptor(
        &mut self,
        now: Nanos,
        (sender, sequence): (ProcessId, u64),
        body: &JoinAnswer,
        told: &[U64],
    ) -> Option<u64> {
        if now < *self.fresh_from.get_or_insert(now + self.suspect) || body.ballot.get().is_zero() {
            return None;
        }
        let at = self.acceptors.index(sender.id)?;
        // A host that was replaced still speaks of its last epoch.
        if body.ballot.get().epoch() == self.acceptors.epoch() {
            self.lives.learn_all(lives(told));
            // A later start may have a lower number, if its host's clock went back.
            let stamp = (sender.incarnation, sequence);
            if self.heartbeats[at].is_none_or(|last| {
                stamp >= last.stamp || now >= last.heard + self.suspect && stamp.0 != last.stamp.0
            }) {
                let (promised, life) = (body.ballot.get(), body.life.get());
                let top = body.top.get().max(body.complete_until.get());
                self.heartbeats[at] = Some(AcceptorHeartbeat { heard: now, stamp, promised, life, top });
            }
        }
        self.complete_until = self.complete_until.max(body.complete_until.get());
        Some(self.chosen_until())
    }

    /// `u64::MAX` until a majority is heard.
    fn chosen_until(&self) -> u64 {
        self.majority_top(|_| true)
    }

    /// The same by some heartbeats only. An acceptor on an old copy of its disk never counts.
    fn majority_top(&self, counts: impl Fn(&AcceptorHeartbeat) -> bool) -> u64 {
        let counted =
            |at: usize| self.heartbeats[at].filter(|said| !self.lives.over(at, said.life) && counts(said));
        let mut tops: [u64; ACCEPTORS_MAX] =
            core::array::from_fn(|at| counted(at).map_or(u64::MAX, |said| said.top));
        tops.sort_unstable();
        tops[self.acceptors.majority() - 1]
    }
}

impl Learner {
    /// Lets a copy begin at the latest checkpoint, unless that lies beyond this instance.
    #[must_use]
    pub fn copying_from(mut self, instance: u64) -> Learner {
        self.learned.copies_from = instance;
        self
    }

    /// For a learner that started at [`HEAD`](super::super::safety::value_list::HEAD). Once it has caught up,
    /// this returns the end of the order, and the learner delivers all values from there on.
    pub fn begin_at_end(&mut self) -> Option<Position> {
        (self.lacks() == Lack::Nothing && self.successor().is_none()).then(|| self.learned.begin_here())
    }

    /// Takes a watermark of the highest ballot as the answer, unless the process had seen more when
    /// it asked.
    ///
    /// Open proposals count: a new leader proposes again what its predecessor may have
    /// acknowledged.
    #[inline]
    pub(super) fn hears_end(&mut self, watermark: &Watermark) {
        let (ballot, end) = (watermark.ballot.get(), watermark.proposed_until.get());
        if self.end.told.is_none_or(|(known, _)| known < ballot)
            && end >= self.end.asked_with.max(self.earlier_until())
        {
            self.end.told = Some((ballot, end));
        }
    }

    /// This watermark has a lower ballot than was heard before, or ends before what the process has
    /// seen decided. If that lasts, the acceptors tell whether their disks went back
    /// (invariant 40).
    ///
    /// A new leader that is still recovering sends such watermarks too. But every majority has an
    /// acceptor that has accepted a decided instance, and one that has promised the highest
    /// leader's ballot.
    #[cold]
    pub(super) fn hears_lag(&mut self, now: Nanos, watermark: &Watermark, out: &mut Outbox) {
        let lacked = Some(self.seen_until()).filter(|seen| watermark.proposed_until.get() < *seen);
        let Some(since) = self.end.lag.note(now, lacked.unwrap_or(0), self.setup.suspect) else {
            return self.former.end_doubt();
        };
        if watermark.ballot.get().epoch() < self.learned.epoch() {
            // A healthy leader of the previous epoch waits there, which shows even if no list gets through.
            let is_at_seal = self.members().is_some_and(|list| list.begins == watermark.decided_until.get());
            if is_at_seal {
                self.former.end_doubt();
            } else if self.former.is_set_back(now, watermark, since, self.setup.suspect) {
                out.stop(Stop::SetBack);
            }
            return;
        }
        let top =
            self.end.majority_top(|said| said.heard >= since && said.promised <= watermark.ballot.get());
        match lacked {
            Some(seen) if top < seen => out.stop(Stop::SetBack),
            // Only ballots are lost, so the learner follows this leader from its next packet on.
            None if top < u64::MAX => {
                self.reader = ReadReporter::default();
                self.reader.receive_space(self.space, self.drops);
                self.learned.forget_watermark();
            }
            _ => {}
        }
    }

    /// Asks for the instances below this one, which a replica has applied.
    pub fn copy_until(&mut self, until: u64) {
        self.learned.hears_decided(until);
    }

    /// For a backup of a cluster that decides nothing, as with full disks: asks for all that the acceptors
    /// know to be decided. Once that is copied, returns how many more instances may have been chosen.
    pub fn copy_what_acceptors_have(&mut self) -> Option<u64> {
        let chosen_until = Some(self.end.chosen_until()).filter(|until| *until < u64::MAX)?;
        self.learned.hears_decided(self.end.complete_until);
        let is_copied = self.lag() == 0 && self.learned.is_self_contained();
        is_copied.then(|| chosen_until.saturating_sub(self.delivered_until()))
    }
}

#[cfg(test)]
mod tests;
