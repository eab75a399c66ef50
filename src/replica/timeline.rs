//! What protocol level 3 adds to cluster time. All services that began with the order compute the
//! same.
//!
//! A stamp may be long out of date when its value is applied, for example after an outage. So a timer starts
//! only with a stamp whose sender had applied the value that set it. While calls come, the next one brings
//! that stamp. Otherwise a replica sends a tick.
//!
//! Cluster time is the acceptors' time plus a *skew*. When their clocks step back, a tick *rebases* it with a
//! larger skew, so that it neither falls nor stands still. Stamps that were read before are void then.
//!
//! A service that [began late](super::late_start) knows neither the count of values nor the rebases
//! before its time. It counts from a large random number, so that no service takes another's count
//! for its own. It shares stamps with the others only while nobody has rebased.

use super::envelope::{Change, Context, put_numbers, take_number};
use super::timers::Timers;
use crate::limits::MS;
use crate::protocol::Nanos;
use alloc::vec::Vec;

/// How long a new timer waits for the stamp of the next call, before a tick is due.
const START_DELAY: Nanos = 10 * MS;
/// No clock shows more, in the year 2116, and no stamp moves time further. So time never runs out.
pub(super) const JUMP_MAX: Nanos = 1 << 62;
/// Only a service that began late counts this many values.
const LATE: u64 = 1 << 62;
/// No sender lags by more values. The counts of two late services hardly ever lie closer together.
const LAG_MAX: u64 = 1 << 32;

/// Whether this count of values is that of a service which began late.
pub(super) fn is_late(values: u64) -> bool {
    values >= LATE
}

/// A sender's count of values, unless its service counts from elsewhere than one that has applied `own` values.
pub(super) fn comparable(seen: u64, own: u64) -> Option<u64> {
    (seen.abs_diff(own) <= LAG_MAX).then_some(seen)
}

/// How cluster time follows from the acceptors' clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeBase {
    /// How many rebases came before.
    pub number: u64,
    /// How far cluster time is ahead of the clocks.
    pub skew: Nanos,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timeline {
    /// How many values were applied since the first envelope of level 3.
    pub values: u64,
    pub base: TimeBase,
    /// The timers that start next. Later ones wait for the stamp after that.
    unstarted: Option<UnstartedTimers>,
}

#[derive(Clone, Copy, Debug)]
struct UnstartedTimers {
    /// This many values have set this many timers.
    values: u64,
    timers: u64,
    /// The cluster time after them.
    since: Nanos,
}

impl Timeline {
    /// For a service that begins late, with a random number on which its replicas agree.
    pub(crate) fn late(random: u64) -> Timeline {
        Timeline { values: LATE + random % LATE, ..Timeline::default() }
    }

    /// Whether a sender that had applied `seen` values began late, and elsewhere than this service.
    pub(crate) fn is_foreign(&self, seen: u64) -> bool {
        is_late(seen) && self.values.wrapping_sub(seen) > LAG_MAX
    }

    /// Whether a stamp counts while cluster time is `now`. Performs its rebase.
    pub(crate) fn accepts(&mut self, now: Nanos, stamp: Nanos, context: Context) -> bool {
        let is_valid = context.base == self.base.number && stamp.saturating_sub(now) <= JUMP_MAX;
        if is_valid && let Some(Change::Rebase { skew }) = context.change {
            let number = if is_late(self.values) { self.values } else { self.base.number + 1 };
            self.base = TimeBase { number, skew };
        }
        is_valid
    }

    /// How many timers were set before a sender read its clock, which had applied `seen` values.
    pub(crate) fn take_seen_timers(&mut self, seen: u64) -> u64 {
        let is_own = !self.is_foreign(seen);
        let started = self.unstarted.take_if(|unstarted| is_own && unstarted.values <= seen);
        started.map_or(0, |unstarted| unstarted.timers)
    }

    /// A value is applied.
    #[inline]
    pub(crate) fn advance(&mut self, timers: Option<&mut Timers>) {
        self.values += 1;
        self.unstarted = timers.filter(|timers| timers.has_unarmed()).map(|timers| {
            let new = UnstartedTimers { values: self.values, timers: timers.count, since: timers.now };
            self.unstarted.unwrap_or(new)
        });
    }

    /// The cluster time from which on a tick would fire or start a timer.
    pub(crate) fn next_tick(&self, timers: &Timers) -> Option<Nanos> {
        let start = self.unstarted.map(|unstarted| unstarted.since.saturating_add(START_DELAY));
        start.into_iter().chain(timers.first_deadline()).min()
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        put_numbers(to, [self.values, self.base.number, self.base.skew]);
        match self.unstarted {
            Some(UnstartedTimers { values, timers, since }) => put_numbers(to, [values, timers, since]),
            None => put_numbers(to, [0]),
        }
    }

    pub(crate) fn read(from: &mut &[u8]) -> Option<Timeline> {
        let (values, number, skew) = (take_number(from)?, take_number(from)?, take_number(from)?);
        let unstarted = match take_number(from)? {
            0 => None,
            values => Some(UnstartedTimers { values, timers: take_number(from)?, since: take_number(from)? }),
        };
        Some(Timeline { values, base: TimeBase { number, skew }, unstarted })
    }
}
