//! How a learner finds its start position, which may belong to another log.
//!
//! The log itself says which logs it continues. So a learner with a position of another log first
//! *searches*: it reads without delivering until it can [`place`] the position. Then it goes back
//! there, or stops with the reason.

use super::super::lineage::{Extent, Place, place};
use super::super::log_state::LogState;
use super::super::succession::LogPhase;
use super::super::value_list::{HEAD, Position};
use super::LearnedLog;
use crate::protocol::{Setup, Stop};

/// Where a learner was asked to start, and what has come of that.
#[derive(Default)]
pub(super) struct Start {
    /// `None`: at the oldest instance that is kept.
    pub position: Option<Position>,
    /// The learner has read the former log to its end, so the start of this one will place it.
    pub has_migrated: bool,
    pub needs_whole_order: bool,
    pub is_searching: bool,
    pub refusal: Option<Stop>,
}

impl LearnedLog {
    /// Refuses to start at the beginning of a log if earlier values are in another cluster.
    pub fn demand_whole_order(&mut self) {
        self.start.needs_whole_order = self.start.position == Some(Position::START);
    }

    /// Why the learner cannot start where it was asked to, or go on from where it is.
    #[inline]
    pub fn refusal(&self) -> Option<Stop> {
        self.start.refusal.or(self.continuity.is_broken().then_some(Stop::SetBack))
    }

    /// Whether it is still unknown how the start position relates to this log.
    pub fn is_searching(&self) -> bool {
        self.start.is_searching
    }

    /// The log with the last value before this one, if the learner started without those values.
    pub fn omitted_log(&self) -> Option<u32> {
        let origin = self.sessions().origin.filter(|origin| origin.offset() > (0, 0))?;
        self.start.position.is_none_or(|start| start == Position::START).then_some(origin.log_id)
    }

    /// Just after the last value that was delivered or skipped. A learner that starts there resumes
    /// the output of this one. `None` until the start position is verified and reached.
    pub fn position(&self) -> Option<Position> {
        let is_reached = self.has_arrived() && (self.delivered_until(), 0) >= self.deliver.from.offset();
        (self.settled && self.log_id() != 0 && is_reached).then_some(self.order_end())
    }

    /// Just after the last value that was read.
    #[inline]
    fn order_end(&self) -> Position {
        let end = self.sessions().order_end(self.log_id());
        // An empty log may still become a successor, and its start is then not that of the order.
        if end.offset() == (0, 0) { Position::START } else { end }
    }

    /// The instance of the latest checkpoint, for a learner that started at [`HEAD`]. Otherwise 0.
    #[inline]
    pub fn skips_to(&self) -> u64 {
        let known = self.window.known();
        if self.start.position == Some(HEAD) { known - known % self.digest().interval() } else { 0 }
    }

    /// Makes a learner that started at [`HEAD`] deliver all further values, as if it had started at the
    /// position that this returns.
    pub fn begin_here(&mut self) -> Position {
        assert!(self.start.position == Some(HEAD) && self.reader.is_none());
        self.start.position = Some(self.order_end());
        self.deliver.from = Position { log_id: self.log_id(), ..self.sessions().end };
        self.from = Some(self.deliver.from.instance);
        self.order_end()
    }

    /// A start position in this log shows that every instance below was decided.
    #[inline]
    pub fn start_until(&self) -> u64 {
        let start = self.start.position.filter(|start| start.log_id == self.log_id());
        start.map_or(0, |start| start.instance.saturating_add(u64::from(start.index > 0)))
    }

    /// Classifies a position by what was read so far. The bounds of the log are not considered.
    pub fn place(&self, position: Position) -> Place {
        place(position, self.sessions(), Extent::unbounded(self.log_id()))
    }

    /// The same for the cluster in which the order goes on after this log.
    pub fn in_successor(&self, setup: &Setup) -> LearnedLog {
        let mut log = LearnedLog::new(setup, self.deliver.format, Some(Position::START));
        log.start.has_migrated = !self.start.is_searching && self.start.position != Some(HEAD);
        log.start.position = match log.start.has_migrated {
            true => Some(self.sessions().order_end(self.log_id())),
            false => self.start.position,
        };
        log.aim();
        log
    }

    /// Decides how to reach the start position in the log that is followed from now on.
    pub(super) fn aim(&mut self) {
        let Some(position) = self.start.position else { return };
        self.start.is_searching = position.log_id != 0 && position.log_id != self.log_id();
        self.deliver.from = if self.start.is_searching { HEAD } else { position };
        self.from = Some(if self.start.has_migrated { 0 } else { self.deliver.from.instance });
    }

    /// Looks at what the last instance or checkpoint has told about the start position.
    #[inline]
    pub(super) fn check_start(&mut self) {
        if self.start.is_searching {
            // No later fork changes the place of a position in an earlier cluster.
            let lineage = &self.sessions().lineage;
            if self.start.position.is_some_and(|start| lineage.migrated_from(start.log_id)) {
                self.end_search();
            }
        } else if self.start.needs_whole_order
            && let Some(own) = self.omitted_log()
        {
            self.deliver.values.clear();
            self.start.refusal = Some(Stop::Missed { own });
        }
    }

    /// The log is read to its end. Ends the search, unless a migration may still explain the position.
    pub fn end_search(&mut self) {
        let Some(position) = self.start.position.filter(|_| self.start.is_searching) else { return };
        let state = self.sessions();
        let may_migrate = state.phase != LogPhase::Open || state.is_unused() && state.lineage.is_empty();
        match self.place(position) {
            Place::Here(from) => {
                // The search has passed the instance of a digest without comparing it.
                if state.end.offset() > from.offset() || from.digest != 0 {
                    self.rewind();
                }
                (self.start.is_searching, self.deliver.from, self.from) = (false, from, Some(from.instance));
            }
            Place::Foreign if may_migrate => {}
            Place::Earlier => self.start.refusal = Some(Stop::Missed { own: position.log_id }),
            place => self.start.refusal = Some(Stop::Misplaced { position, place }),
        }
    }

    /// Nothing was decided from this instance on when the learner started. Refuses a position that
    /// claims otherwise.
    pub fn refuse_beyond(&mut self, until: u64) {
        let Some(position) = self.start.position.filter(|start| start.log_id != 0) else { return };
        let place = place(position, self.sessions(), Extent { until, ..Extent::unbounded(self.log_id()) });
        if place == Place::Future {
            self.start.refusal = Some(Stop::Misplaced { position, place });
        }
    }

    /// The learner will wait no longer, so the log that it has read must explain its position.
    /// Returns false if the learner has to go back for values that the search passed.
    pub fn demand_start(&mut self) -> bool {
        let end = self.delivered_until();
        self.end_search();
        self.refuse_beyond(end);
        if let Some(position) = self.start.position.filter(|_| self.start.is_searching) {
            self.start.refusal.get_or_insert(Stop::Misplaced { position, place: Place::Foreign });
        }
        self.delivered_until() == end
    }

    /// Whether going on from this checkpoint would skip a value that must be delivered.
    pub(super) fn would_skip(&self, checkpoint: &LogState) -> bool {
        let extent = Extent { trimmed_end: checkpoint.sessions.end, ..Extent::unbounded(self.log_id()) };
        if self.has_delivered_value() {
            return checkpoint.sessions.end != self.sessions().end;
        }
        self.from.is_some() && place(self.deliver.from, &checkpoint.sessions, extent) == Place::Trimmed
    }

    /// Whether a learner with a start position has passed a value after it.
    pub(super) fn has_delivered_value(&self) -> bool {
        self.from.is_some() && self.sessions().end.offset() > self.deliver.from.offset()
    }

    /// Forgets what the search has read.
    pub(super) fn rewind(&mut self) {
        let empty = LogState::new(self.digest().interval());
        (self.begins, self.reader) = (0, None);
        (self.skipped_end, self.pieces_until) = (Position::START, 0);
        self.deliver.resume(empty);
        self.forget_history();
        self.window.go_to(0);
    }
}
