//! Saves the state soon after it changes, so that new code does not redo old work (invariant 38).
//!
//! An early save goes into a [file of its own](super::store::EARLY), and the log does not hear of it. So a
//! running replica has the same regular snapshots with and without early saves. The next start
//! [promotes](super::saving::SaveSchedule::begin_promotion) the file to the regular snapshot.

mod budget;

use super::saving::Persistence;
use super::store::StoredState;
use super::{Action, Replica, Right};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::Position;
use budget::Budget;
use wire::Agreement;

/// How often a replica considers an early save.
const LOOK_INTERVAL: Nanos = 50 * MS;
/// A change waits this long for further ones. A state that has not changed for as long is at rest.
const DELAY: Nanos = 1_000 * MS;

#[derive(Default)]
pub(super) struct EarlySaves {
    looks_at: Nanos,
    /// The last command and the latest comparison at the previous look.
    seen: Option<Position>,
    compared: Position,
    changed_at: Nanos,
    /// Since when the state has had commands that no snapshot holds.
    unsaved_since: Option<Nanos>,
    is_requested: bool,
    /// The last command in the early snapshot that is being written.
    writing: Option<Position>,
    /// The last command in the latest early snapshot, if its capture was slow and no peer has had it.
    spare: Option<Position>,
    budget: Budget,
}

impl EarlySaves {
    pub(crate) fn new(stored: StoredState) -> EarlySaves {
        EarlySaves { budget: Budget::new(stored.snapshot_bytes.unwrap_or(0)), ..EarlySaves::default() }
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested
    }

    /// The host is about to capture the state, for a save of either kind.
    pub(crate) fn begin_capture(&mut self, now: Nanos) {
        self.budget.begin_capture(now);
    }

    pub(crate) fn end_capture(&mut self, now: Nanos) {
        self.budget.end_capture(now);
        self.unsaved_since = None;
    }

    /// A save of either kind is over. Returns its last command if it was an early one.
    pub(crate) fn end_save(&mut self, now: Nanos, bytes: Option<u64>) -> Option<Position> {
        self.budget.measure(bytes);
        self.writing.take().inspect(|_| self.budget.charge(now))
    }
}

impl Replica {
    /// Asks for an early save regardless of the budget, because the process is about to end. Returns whether
    /// there is anything to wait for. [`Replica::is_saving`] tells the end.
    pub fn request_early_save(&mut self, now: Nanos) -> bool {
        if self.lacks_early_save() && !self.early.is_requested {
            (self.early.is_requested, self.early.looks_at) = (true, now);
            self.compare_again(now);
        }
        self.is_following() && self.is_saving()
    }

    /// Whether the snapshot that is being written is an early one.
    pub fn is_saving_early(&self) -> bool {
        self.early.is_writing()
    }

    /// Whether the peers have found the state equal to theirs after its last command.
    pub fn is_state_confirmed(&self) -> bool {
        self.agreement() == Agreement::Agreed && Some(self.digests.compared) == self.prefix.last
    }

    /// Ends [`Action::CaptureEarly`]. Returns the position under which the host must write the snapshot, if
    /// there is one. It then tells [`Replica::snapshot_written`].
    pub fn captured_early(&mut self, now: Nanos, has_snapshot: bool) -> Option<Position> {
        self.early.end_capture(now);
        if has_snapshot {
            (self.early.writing, self.work.save_pause) = (self.prefix.last, now - self.capture_began);
        } else {
            self.early.budget.charge(now);
        }
        self.early.spare = self.early.writing.filter(|_| self.early.budget.is_capture_slow());
        self.early.writing
    }

    /// Whether a peer should get the early snapshot as the [offer](Replica::offer), so that it does not wait for
    /// a second slow capture. The file is sent only once, because it may be damaged.
    pub fn offers_early_snapshot(&mut self) -> bool {
        self.early.spare.take().is_some_and(|last| Some(last) == self.offer())
    }

    #[inline]
    pub(super) fn save_early(&mut self, now: Nanos) -> Option<Action> {
        if now < self.early.looks_at || !self.is_early_save_due(now) {
            return None;
        }
        // The store can tell which of two snapshots is newer only within one log.
        let log_of = |last: Option<Position>| last.map(|last| last.log_id);
        if log_of(self.saves.regular()) != log_of(self.prefix.last) {
            self.saves.request();
            return Some(Action::Turn);
        }
        self.early.begin_capture(now);
        Some(Action::CaptureEarly)
    }

    #[cold]
    fn is_early_save_due(&mut self, now: Nanos) -> bool {
        let (last, compared) = (self.prefix.last, self.digests.compared);
        self.early.looks_at = if self.early.is_requested { now } else { now + LOOK_INTERVAL };
        self.early.budget.pay(now);
        if core::mem::replace(&mut self.early.seen, last) != last {
            self.early.changed_at = now;
        }
        let is_new_comparison = core::mem::replace(&mut self.early.compared, compared) != compared;
        if !self.lacks_early_save() {
            (self.early.unsaved_since, self.early.is_requested) = (None, false);
            return false;
        }
        let unsaved_since = *self.early.unsaved_since.get_or_insert(now);
        // Memory must suffice for only one copy of the state.
        if self.comparison.is_running() || self.has_copy() || !self.first_comparison.is_over() {
            return false;
        }
        // A faulty canary that saved its state would spoil its own rollback.
        let (is_alone, is_agreed) = (!self.hears_peers(), self.agreement() == Agreement::Agreed);
        if core::mem::take(&mut self.early.is_requested) {
            return is_alone || is_agreed;
        }
        // A state that keeps changing is always a little ahead of its latest comparison.
        let is_confirmed = is_agreed && is_new_comparison || self.is_state_confirmed();
        now - unsaved_since >= DELAY
            && (is_confirmed || is_alone && self.peers.are_known())
            && self.early.budget.allows(now - self.early.changed_at >= DELAY)
    }

    /// Whether the state has commands that an early save should keep. Without digests it has none, because nobody
    /// would notice that replicas have kept the work of different releases. Even a lone one may have stopped peers.
    fn lacks_early_save(&self) -> bool {
        let has_database = self.needs.has_records || self.needs.lacks_records;
        self.saves.persistence == Persistence::Snapshots
            && !has_database
            && !self.comparison.lacks_digests
            && !self.saves.is_failing()
            && self.first_comparison.has_caught_up()
            && self.last_for(Right::SaveEarly).is_some_and(|last| Some(last) != self.saves.durable)
    }
}
