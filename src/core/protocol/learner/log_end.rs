//! What a learner hears about the end of the log.

use super::super::safety::quorum::{Acceptors, Lives, lives};
use super::super::{Nanos, Setup};
use super::Learner;
use crate::limits::ACCEPTORS_MAX;
use wire::{Ballot, JoinAnswer, Watermark};
use zerocopy::byteorder::big_endian::U64;

pub(super) struct LogEnd {
    /// The first word of the latest leader since the learner asked.
    told: Option<(Ballot, u64)>,
    acceptors: Acceptors,
    suspect: Nanos,
    /// Packets that come earlier may have left before this learner started.
    fresh_from: Option<Nanos>,
    /// By acceptor: in this life it had accepted nothing from this instance on.
    tops: [Option<(u64, u64)>; ACCEPTORS_MAX],
    lives: Lives,
    /// One of them has every instance below, and knows it to be decided.
    complete_until: u64,
}

impl LogEnd {
    pub fn new(setup: &Setup) -> LogEnd {
        let acceptors = Acceptors::new(&setup.acceptors);
        LogEnd {
            told: None,
            lives: Lives::new(&acceptors),
            acceptors,
            suspect: setup.suspect,
            fresh_from: None,
            tops: [None; ACCEPTORS_MAX],
            complete_until: 0,
        }
    }

    /// Where the log ended when the learner asked, once a leader has answered.
    pub fn told(&self) -> Option<u64> {
        self.told.map(|(_, end)| end)
    }

    pub fn voters(&self) -> &Acceptors {
        &self.acceptors
    }

    /// Another epoch begins.
    pub fn change_set(&mut self, voters: Acceptors) {
        (self.lives, self.acceptors, self.tops) = (Lives::new(&voters), voters, [None; ACCEPTORS_MAX]);
    }

    pub fn ask_again(&mut self) {
        self.told = None;
    }

    /// Open proposals count: a new leader proposes again what its predecessor may have acknowledged.
    pub fn hears_leader(&mut self, watermark: &Watermark) {
        let ballot = watermark.ballot.get();
        if self.told.is_none_or(|(known, _)| known < ballot) {
            self.told = Some((ballot, watermark.proposed_until.get()));
        }
    }

    /// Takes an acceptor's heartbeat. Returns an instance from which on nothing was chosen when the
    /// learner started. A leader may be deposed without knowing it, but a majority cannot be wrong.
    pub fn hears_acceptor(&mut self, now: Nanos, id: u16, body: &JoinAnswer, told: &[U64]) -> Option<u64> {
        if now < *self.fresh_from.get_or_insert(now + self.suspect) || body.ballot.get().is_zero() {
            return None;
        }
        let at = self.acceptors.index(id)?;
        // A host that was replaced still speaks of its last epoch.
        if body.ballot.get().epoch() == self.acceptors.epoch() {
            self.lives.learn_all(lives(told));
            self.tops[at] = Some((body.life.get(), body.top.get().max(body.complete_until.get())));
        }
        self.complete_until = self.complete_until.max(body.complete_until.get());
        Some(self.chosen_until())
    }

    /// `u64::MAX` until a majority is heard. An acceptor on an old copy of its disk does not count.
    fn chosen_until(&self) -> u64 {
        let top = |at: usize| self.tops[at].filter(|(life, _)| !self.lives.over(at, *life));
        let mut tops: [u64; ACCEPTORS_MAX] =
            core::array::from_fn(|at| top(at).map_or(u64::MAX, |(_, top)| top));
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

    /// Where the leader has said that the log ends, since [`Learner::ask_for_end`].
    pub fn leader_end(&self) -> Option<u64> {
        self.end.told()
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
