//! A new service begins at the present if the first commands of the order are gone, or if the log is long.
//!
//! That is right only for a typed service with a name. Its commands are addressed to that name, so
//! the commands of the others would have left it in its initial state. It takes four steps:
//!
//! 1. An empty replica finds no saved position of its service at the end of the log, and hears no peer.
//! 2. It saves its initial state there, with a mark that makes the service skip all values.
//! 3. The log records that position. From then on other empty replicas ask for a state, as usual.
//! 4. It sends a tick, with which the service begins.
//!
//! The record precedes every such tick. So all replicas that pass step 1 meet the same first tick,
//! and a service whose states are lost is never taken for a new one.
//!
//! Trimming may overtake a new service before its first record holds the log. It has answered nobody then, so its
//! replica takes these steps too, provided that it has only skipped values. It may have saved that state, and the
//! record may arrive after all.

use super::peers::LISTENING_TIME;
use super::rollout::ShapeNeed;
use super::{Action, Hold, Replica, Right};
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use wire::level;

/// Whether the service has existed before this run of the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum History {
    Unread,
    /// The end of the log has had no saved position of the service. So no run of this replica has answered.
    Founding,
    /// The same, and a search has listened for peers since this time.
    Absent {
        since: Nanos,
    },
    /// The log has had one, a peer was heard, or the replica could answer. A later `paxos release` does not change that.
    Present,
}

impl History {
    /// The search has ended. The next one must listen anew.
    pub(crate) fn interrupt(&mut self) {
        if let History::Absent { .. } = self {
            *self = History::Founding;
        }
    }
}

impl Replica {
    /// Whether a search has found no trace of the service.
    pub fn is_service_new(&self) -> bool {
        matches!(self.history, History::Absent { .. })
    }

    /// Takes note of the records of the service that the learner has read.
    pub(super) fn read_history(&mut self, learner: &Learner) {
        let is_foreign = |(id, _)| id != learner.id() || self.history == History::Unread;
        if self.is_registered || learner.sessions().saved.of(self.needs.identity.name).any(is_foreign) {
            self.history = History::Present;
        } else if self.history == History::Unread && learner.has_read_to_end() {
            self.history = History::Founding;
        }
    }

    /// Takes note of what a searching learner has read. Returns whether the service may begin late.
    pub(super) fn may_begin_late(&mut self, now: Nanos, learner: &Learner) -> bool {
        self.read_history(learner);
        let (sessions, needs) = (learner.sessions(), &self.needs);
        if !needs.awaits_begin && (!needs.is_unused || self.has_fetched) {
            self.history = History::Present;
        } else if self.history == History::Founding && learner.has_read_to_end() {
            self.history = History::Absent { since: now };
        }
        self.is_service_new()
            && needs.identity.name.is_named()
            && needs.contract.is_some()
            && sessions.level >= level::LOWEST
            && sessions.phase == LogPhase::Open
    }

    /// Takes step 2 once every running peer would have been heard.
    pub(super) fn begin_late(&mut self, now: Nanos, learner: &Learner) -> Option<Action> {
        let History::Absent { since } = self.history else { return None };
        if now - since < LISTENING_TIME || !learner.has_read_to_end() {
            return None;
        }
        let end = learner.sessions().order_end(learner.log_id());
        self.begin_restore(Position { index: end.index.checked_sub(1)?, ..end });
        self.restored();
        Some(Action::AwaitBegin)
    }

    /// What calls wait for until a service has begun.
    pub(super) fn begin_need(&self, learner: &Learner) -> Option<ShapeNeed> {
        let (needs, name) = (&self.needs, self.needs.identity.name);
        let is_new = needs.contract.is_some() && name.is_named() && needs.active_shape().is_none();
        if !is_new || self.has(Hold::OldLevel) {
            return None;
        }
        // Step 1 relies on a record before the first tick, also of a replica that has replayed the
        // order.
        let is_recorded = learner.sessions().saved.of(name).next().is_some();
        match needs.awaits_begin {
            true if is_recorded && self.may(Right::Vouch) => Some(ShapeNeed::Begin),
            true => Some(ShapeNeed::Undecided),
            false => (!is_recorded && !self.may(Right::Vouch)).then_some(ShapeNeed::Undecided),
        }
    }
}
