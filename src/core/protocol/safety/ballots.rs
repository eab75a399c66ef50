//! The ballots of a proposer: which one is its own, and when that one is over.
//!
//! A proposer never uses a ballot twice. Its rounds rise, and every ballot names the start of the
//! process that made it.
//!
//! A proposer that campaigns or leads gives way as soon as an acceptor, or another leader, shows a
//! higher ballot than its own. So a leader never learns a decision of a higher ballot, and never
//! announces one. Learners rely on that when they decide by a watermark: see [`super::window`].

use wire::{Ballot, ProcessId};

/// What a proposer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It learns what others decide.
    Following,
    /// Phase 1 of its ballot runs, for one span of instances.
    Preparing,
    /// Phase 1 of a span is done. The proposer proposes the instances of that span, or new ones.
    Leading,
}

#[derive(Clone, Debug)]
pub struct Ballots {
    me: ProcessId,
    stage: Stage,
    own: Ballot,
    highest: Ballot,
}

impl Ballots {
    pub fn new(me: ProcessId) -> Ballots {
        Ballots { me, stage: Stage::Following, own: Ballot::ZERO, highest: Ballot::ZERO }
    }

    #[inline]
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// The latest ballot of this proposer. While the proposer follows, that ballot is over.
    #[inline]
    pub fn own(&self) -> Ballot {
        self.own
    }

    /// The highest ballot that this proposer has heard of.
    pub fn highest(&self) -> Ballot {
        self.highest
    }

    /// Begins a campaign in a ballot above all that were heard of. `None` when no round is left.
    pub fn campaign(&mut self) -> Option<Ballot> {
        let round = self.highest.round() + 1;
        if round > Ballot::ROUND_MAX || round.is_multiple_of(Ballot::EPOCH_ROUNDS) {
            return None;
        }
        self.own = Ballot::new(round, self.me.id, self.me.incarnation);
        self.highest = self.own;
        self.stage = Stage::Preparing;
        Some(self.own)
    }

    /// Somebody has used this ballot: the next one of this proposer must be higher.
    #[inline]
    pub fn heard_of(&mut self, ballot: Ballot) {
        self.highest = self.highest.max(ballot);
    }

    /// An acceptor or another leader showed this ballot. If it is higher than the proposer's own
    /// one, that one is over. Returns whether that happened just now.
    #[inline]
    pub fn outranked(&mut self, by: Ballot) -> bool {
        self.highest = self.highest.max(by);
        let over = self.stage != Stage::Following && by > self.own;
        if over {
            self.stage = Stage::Following;
        }
        over
    }

    /// Gives up this proposer's ballot.
    pub fn step_down(&mut self) {
        self.stage = Stage::Following;
    }

    /// Whether this proposer may learn what was decided in `ballot`.
    #[inline]
    pub fn may_learn(&self, ballot: Ballot) -> bool {
        self.stage == Stage::Following || ballot <= self.own
    }

    /// The next ballots belong to this epoch. The count of rounds goes on, so none is used twice.
    pub(super) fn enter(&mut self, epoch: u16) {
        if self.highest.epoch() != epoch {
            let round = self.highest.round() % Ballot::EPOCH_ROUNDS;
            self.highest = Ballot::new(Ballot::floor(epoch).round() + round, 0, 0);
        }
    }

    pub(super) fn prepares(&mut self) {
        assert!(self.stage != Stage::Following, "only a campaign begins phase 1");
        self.stage = Stage::Preparing;
    }

    pub(super) fn leads(&mut self) {
        assert!(self.stage == Stage::Preparing, "phase 1 comes before phase 2");
        self.stage = Stage::Leading;
    }
}
