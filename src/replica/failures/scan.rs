//! A replica that replays the log reads the verdicts ahead of the values.
//!
//! An empty replica does that before its first value, because it has no snapshot to reload. Any other one does it
//! once a save is due and most of its replay still lies ahead. It may then save on its way, so that clients who wait
//! for room in the log go on, and a crash does not repeat the whole replay.

use super::is_before;
use crate::protocol::learner::Learner;
use crate::protocol::safety::value_list::Position;
use crate::{Action, Hold, Phase, Replica, Right};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Scan {
    #[default]
    Unbegun,
    /// The replica drops the values, and only notes the verdicts among them.
    Running,
    /// It has read to the end of the log.
    Done,
}

impl Replica {
    pub(crate) fn begin_scan(&mut self) {
        self.failures.scan = Scan::Running;
        self.failures.backlog.drop_all();
    }

    /// Begins a scan if only the lack of one stands in the way of a save.
    #[cold]
    pub(super) fn consider_scan(&mut self, learner: &Learner) {
        let Some((saved, until)) = self.saves.saved.zip(self.prefix.until) else { return };
        if self.failures.scan == Scan::Unbegun
            && self.saves.has_outgrown_snapshot()
            && learner.lag() > until.instance.saturating_sub(saved.instance)
            && self.is_current(learner)
            && self.obstacle(Right::Save) == Some(Hold::Replaying)
            && self.knows_peers(learner)
            && self.replays_with_twins()
        {
            self.begin_scan();
        }
    }

    /// Lets the replay go on once the scan has reached the end of the log.
    pub(super) fn advance_scan(&mut self, learner: &Learner) -> Option<Action> {
        // If the log is trimmed meanwhile, the search for a peer takes over.
        let is_done = self.is_following() && learner.has_read_to_end();
        if is_done || self.phase != Phase::Following {
            self.failures.restart(None);
            self.failures.scan = if is_done { Scan::Done } else { Scan::Unbegun };
        }
        if is_done {
            self.read_again();
        }
        is_done.then_some(Action::Turn)
    }

    /// Has a new learner deliver the values that the backlog has dropped.
    pub(super) fn read_again(&mut self) {
        self.reopen = Some(self.prefix.last.map_or(Position::START, Position::next));
        (self.prefix.until, self.has_fetched) = (None, self.has_fetched || self.prefix.last.is_some());
    }

    /// Whether no step in the state of a replay can become void, because no vote lies ahead and none will come.
    #[cold]
    pub(crate) fn has_passed_all_votes(&self) -> bool {
        let is_passed = |note: Position| self.prefix.last.is_some_and(|last| is_before(note, last.next()));
        self.failures.scan == Scan::Done
            && self.failures.verdicts.latest_note.is_none_or(is_passed)
            && self.replays_with_twins()
    }

    /// Whether every running peer replays too, and with the same code, so that it fails at no step that this replica
    /// has passed. A ready peer saves by itself.
    fn replays_with_twins(&self) -> bool {
        self.peers.running().all(|(peer, report)| peer.is_twin && !report.is_ready)
    }
}
