//! Saves the state soon after it changes, so that new code does not redo old work (invariant 38).
//!
//! An early save goes into a [file of its own](super::store::EARLY), and the log never hears of it. So the
//! regular snapshots, trimming and recovery are the same with and without early saves.

use super::saving::Persistence;
use super::store::StoredState;
use super::{Action, Replica};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::Position;
use wire::Agreement;

/// How often a replica considers an early save.
const LOOK_INTERVAL: Nanos = 50 * MS;
/// A change waits this long for further ones. A state that has not changed for as long is at rest.
const DELAY: Nanos = 1_000 * MS;
/// The pause after a save, as a multiple of its duration.
const PAUSE_FACTOR: u64 = 100;
/// The longest that a small state at rest waits for the end of that pause, or for a comparison. Such a save
/// mostly waits for the disk, and delays no call.
const REST_MAX: Nanos = 3_000 * MS;
/// The most bytes and the longest capture of a small state.
const SMALL_BYTES: u64 = 1 << 20;
const SMALL_CAPTURE: Nanos = 100 * MS;
/// Calls wait for a capture, so a longer one needs a state at rest.
const QUICK_CAPTURE: Nanos = 10 * MS;
/// What a byte of the loaded snapshot is assumed to cost until a save has been measured. Half is for the capture.
const BYTE_COST: Nanos = 20;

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
    /// The version of the service at the last capture.
    version: u32,
    last_save: SaveCost,
}

/// Describes the last save, whether early or regular.
#[derive(Default)]
struct SaveCost {
    begun: Nanos,
    capture: Nanos,
    duration: Nanos,
    /// `None` until the first look.
    ended: Option<Nanos>,
    bytes: u64,
}

impl EarlySaves {
    pub fn new(stored: StoredState, version: u32) -> EarlySaves {
        let bytes = stored.snapshot_bytes.unwrap_or(0);
        let duration = bytes * BYTE_COST;
        let last_save = SaveCost { capture: duration / 2, duration, bytes, ..SaveCost::default() };
        EarlySaves { version, last_save, ..EarlySaves::default() }
    }

    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    pub fn is_requested(&self) -> bool {
        self.is_requested
    }

    /// The host is about to capture a state of this version, for a save of either kind.
    pub fn begin_capture(&mut self, now: Nanos, version: u32) {
        (self.last_save.begun, self.version) = (now, version);
    }

    pub fn end_capture(&mut self, now: Nanos) {
        (self.last_save.capture, self.unsaved_since) = (now - self.last_save.begun, None);
    }

    /// That save is over. Returns its last command if it was an early one.
    pub fn end_save(&mut self, now: Nanos, bytes: Option<u64>) -> Option<Position> {
        let save = &mut self.last_save;
        (save.duration, save.ended, save.bytes) = (now - save.begun, Some(now), bytes.unwrap_or(save.bytes));
        self.writing.take()
    }

    /// Whether a save fits the budget. The duration of the last digest shows if the state has grown.
    fn is_affordable(&mut self, now: Nanos, digest_duration: Nanos) -> bool {
        let (save, is_at_rest) = (&mut self.last_save, now - self.changed_at >= DELAY);
        let is_small = save.bytes <= SMALL_BYTES && save.capture <= SMALL_CAPTURE;
        let pause = PAUSE_FACTOR * save.duration.max(digest_duration);
        let pause = if is_small && is_at_rest { pause.min(REST_MAX) } else { pause };
        now >= *save.ended.get_or_insert(now) + pause && (is_at_rest || save.capture <= QUICK_CAPTURE)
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

    /// Ends [`Action::CaptureEarly`]. Returns the position under which the host must write the snapshot, if
    /// there is one. It then tells [`Replica::snapshot_written`].
    pub fn captured_early(&mut self, now: Nanos, has_snapshot: bool) -> Option<Position> {
        self.early.end_capture(now);
        if has_snapshot {
            self.early.writing = self.prefix.last;
        } else {
            self.early.end_save(now, None);
        }
        self.early.spare = self.early.writing.filter(|_| self.early.last_save.capture > SMALL_CAPTURE);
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
        self.early.begin_capture(now, self.needs.version);
        Some(Action::CaptureEarly)
    }

    #[cold]
    fn is_early_save_due(&mut self, now: Nanos) -> bool {
        let (last, compared) = (self.prefix.last, self.digests.compared);
        self.early.looks_at = if self.early.is_requested { now } else { now + LOOK_INTERVAL };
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
        if core::mem::take(&mut self.early.is_requested) {
            return self.is_trusted(now, true);
        }
        let has_rested = now - self.early.changed_at >= REST_MAX;
        let is_upgraded = self.needs.version != self.early.version;
        now - unsaved_since >= DELAY
            && (self.first_comparison.is_confirmed || self.has_listened(now))
            && self.is_trusted(now, is_new_comparison || Some(compared) == last || has_rested)
            && (is_upgraded || self.early.is_affordable(now, self.comparison.duration.unwrap_or(0)))
    }

    fn lacks_early_save(&self) -> bool {
        let has_database = self.needs.has_records || self.needs.lacks_records;
        self.saves.persistence == Persistence::Snapshots
            && !has_database
            && !self.needs.awaits_begin
            && !self.saves.is_failing()
            && self.first_comparison.has_caught_up()
            && self.settled().is_some_and(|last| Some(last) != self.saves.durable)
    }

    /// A faulty canary that saved its state would spoil its own rollback. `is_fresh`: the latest comparison
    /// covers as much of the state as one can wait for.
    fn is_trusted(&self, now: Nanos, is_fresh: bool) -> bool {
        match self.agreement() {
            Agreement::Disputed | Agreement::Diverged => false,
            _ if self.comparison.lacks_digests || !self.first_comparison.hears_peers(now) => true,
            Agreement::Agreed => is_fresh,
            Agreement::Unchecked => self.first_comparison.is_confirmed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds between a save that took this long and the next one.
    fn pause(bytes: u64, (capture, duration): (Nanos, Nanos), is_at_rest: bool) -> Option<u64> {
        let mut early = EarlySaves::default();
        early.begin_capture(0, 1);
        early.end_capture(capture);
        early.end_save(duration, Some(bytes));
        (1..1_000).find(|seconds| {
            let now = duration + seconds * 1_000 * MS;
            early.changed_at = if is_at_rest { 0 } else { now };
            early.is_affordable(now, 0)
        })
    }

    #[test]
    fn early_saves_take_a_hundredth_of_the_time() {
        assert_eq!(pause(1_000, (MS, 20 * MS), false), Some(2));
        assert_eq!(pause(1_000, (MS, 500 * MS), false), Some(50));
        assert_eq!(pause(100 << 20, (MS, 4_000 * MS), true), Some(400));
    }

    #[test]
    fn a_slow_capture_waits_for_a_pause_in_the_calls() {
        assert_eq!(pause(10 << 20, (50 * MS, 200 * MS), false), None);
        assert_eq!(pause(10 << 20, (50 * MS, 200 * MS), true), Some(20));
    }

    #[test]
    fn a_slow_disk_does_not_keep_a_small_state_at_rest_unsaved() {
        assert_eq!(pause(1_000, (MS, 500 * MS), true), Some(3));
    }
}
