//! What a learner hears about the end of the log.

use super::super::safety::quorum::Acceptors;
use super::super::{Nanos, Setup};
use super::Learner;
use crate::limits::ACCEPTORS_MAX;
use wire::{Ballot, JoinAnswer, Watermark};

pub(super) struct LogEnd {
    /// The first word of the latest leader since the learner asked.
    told: Option<(Ballot, u64)>,
    acceptors: Acceptors,
    suspect: Nanos,
    /// Packets that come earlier may have left before this learner started.
    fresh_from: Option<Nanos>,
    /// By acceptor: it had accepted nothing from this instance on.
    tops: [u64; ACCEPTORS_MAX],
    /// One of them has every instance below, and knows it to be decided.
    complete_until: u64,
}

impl LogEnd {
    pub fn new(setup: &Setup) -> LogEnd {
        LogEnd {
            told: None,
            acceptors: Acceptors::new(&setup.acceptors),
            suspect: setup.suspect,
            fresh_from: None,
            tops: [u64::MAX; ACCEPTORS_MAX],
            complete_until: 0,
        }
    }

    /// Where the log ended when the learner asked, once a leader has answered.
    pub fn told(&self) -> Option<u64> {
        self.told.map(|(_, end)| end)
    }

    /// Another epoch begins.
    pub fn change_set(&mut self, voters: Acceptors) {
        (self.acceptors, self.tops) = (voters, [u64::MAX; ACCEPTORS_MAX]);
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
    pub fn hears_acceptor(&mut self, now: Nanos, id: u16, body: &JoinAnswer) -> Option<u64> {
        if now < *self.fresh_from.get_or_insert(now + self.suspect) || body.ballot.get().is_zero() {
            return None;
        }
        self.tops[self.acceptors.index(id)?] = body.top.get().max(body.complete_until.get());
        self.complete_until = self.complete_until.max(body.complete_until.get());
        Some(self.chosen_until())
    }

    /// `u64::MAX` until a majority is heard.
    fn chosen_until(&self) -> u64 {
        let mut tops = self.tops;
        tops.sort_unstable();
        tops[self.acceptors.majority() - 1]
    }
}

impl Learner {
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
