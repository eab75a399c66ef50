//! A replica's estimate of cluster time: the median of the acceptors' wall clocks.
//!
//! The replica's own wall clock takes no part. With some acceptors silent, the median is only known to
//! lie in an interval. If that is narrow, its lower end counts. Otherwise one of the clocks is wrong, and
//! the replica runs on with its monotonic clock, or has no time if it has just started.
//!
//! So an estimate is never ahead of the median, and at most [`ROUND_TRIP_MAX`] + [`SPREAD_MAX`] behind.
//!
//! The [skew](super::timeline) is added. When the clocks step back, the estimate runs on, and
//! the replica asks for a rebase. A step forward takes back the skew before it moves cluster time.

use super::timeline::{JUMP_MAX, TimeBase};
use crate::limits::MS;
use crate::protocol::Nanos;
use wire::{ClockReading, LIVES_MAX};

/// A slower answer says too little about when the clock was read.
const ROUND_TRIP_MAX: Nanos = 250 * MS;
/// The widest interval that counts as agreement.
const SPREAD_MAX: Nanos = 250 * MS;
/// How often a replica asks while it has a time, and while it has none.
const INTERVAL: Nanos = 1000 * MS;
const FIRST_INTERVAL: Nanos = 50 * MS;
const READING_LIFE: Nanos = 3 * INTERVAL;
/// How long calls wait for the remaining acceptors, once one has answered.
const GRACE: Nanos = 1000 * MS;
/// A larger difference between the clocks and cluster time is a step, and no error of the estimate.
const STEP: Nanos = 2 * (ROUND_TRIP_MAX + SPREAD_MAX);

#[derive(Default)]
pub(super) struct ClusterClock {
    /// Cluster time less the replica's monotonic time.
    pub offset: Option<Nanos>,
    /// The base for which `offset` holds.
    pub base: TimeBase,
    /// The skew that a tick should set.
    pub rebase: Option<Nanos>,
    /// The offset below which cluster time would stand still. `None` below level 3, which has no rebase.
    floor: Option<Nanos>,
    /// Earlier questions may have been answered before a step that the log knows of.
    since: Nanos,
    /// The log whose acceptors were asked.
    log_id: u32,
    /// The offset by each acceptor's clock, and when it came.
    readings: [Option<(Nanos, Nanos)>; LIVES_MAX],
    first_answer: Option<Nanos>,
    ask_at: Nanos,
}

impl ClusterClock {
    /// Whether to ask the acceptors of this log now.
    pub(crate) fn asks(&mut self, now: Nanos, log_id: u32) -> bool {
        if core::mem::replace(&mut self.log_id, log_id) != log_id {
            (self.readings, self.first_answer, self.ask_at) = Default::default();
        }
        let is_due = now >= self.ask_at;
        if is_due {
            self.ask_at = now + if self.offset.is_some() { INTERVAL } else { FIRST_INTERVAL };
        }
        is_due
    }

    /// The voters have changed. One wrong clock must not count under both its old and its new index.
    pub(crate) fn forget_readings(&mut self) {
        (self.readings, self.ask_at) = Default::default();
    }

    /// Takes note of the service's base and of the cluster time that it has reached.
    pub(crate) fn follow(&mut self, now: Nanos, base: TimeBase, reached: Nanos) {
        let reached = reached.saturating_sub(now);
        let is_overtaken = self.offset.or(self.floor).is_none_or(|own| reached > own.saturating_add(STEP));
        if is_overtaken || base != self.base {
            // Another replica has seen a step. This one begins anew, or it could take the step a second time.
            let first_answer = self.first_answer.filter(|_| self.offset.is_none());
            *self = ClusterClock {
                base,
                since: now,
                log_id: self.log_id,
                first_answer,
                ..ClusterClock::default()
            };
        }
        self.floor = self.floor.or(self.offset).max(Some(reached));
    }

    /// The acceptor with this index among `acceptors` has answered.
    pub(crate) fn hears(&mut self, now: Nanos, index: usize, acceptors: usize, reading: ClockReading) {
        self.first_answer.get_or_insert(now);
        let asked = now.saturating_sub(ROUND_TRIP_MAX).max(self.since)..=now;
        if !asked.contains(&reading.asked_ns.get()) || reading.unix_ns.get() > JUMP_MAX {
            return;
        }
        self.readings[index] = Some((reading.unix_ns.get().saturating_sub(now), now));
        let recent = self.readings[..acceptors].iter().flatten().filter(|(_, at)| now - at < READING_LIFE);
        let mut offsets: heapless::Vec<Nanos, LIVES_MAX> = recent.map(|(offset, _)| *offset).collect();
        offsets.sort_unstable();
        let majority = acceptors / 2 + 1;
        let Some(spare) = offsets.len().checked_sub(majority) else { return };
        let (low, high) = (offsets[spare], offsets[majority - 1]);
        let (agrees, skewed) =
            (high - low <= SPREAD_MAX, |offset: Nanos| offset.saturating_add(self.base.skew));
        let clamped = self.offset.map(|offset| offset.clamp(skewed(low), skewed(high)));
        let Some(estimate) = agrees.then(|| skewed(low)).or(clamped) else { return };
        match self.offset_despite_step(estimate) {
            Some(kept) if agrees => (self.offset, self.rebase) = (Some(kept), Some(kept.saturating_sub(low))),
            Some(_) => {}
            None => {
                // A step forward counts only once a stamp has brought it into the log. It may be taken back before.
                let is_steady =
                    |floor: Nanos| self.offset.is_none() || estimate <= floor.saturating_add(STEP);
                self.floor = self.floor.map(|floor| if is_steady(floor) { estimate } else { floor });
                (self.offset, self.rebase) = (Some(estimate), None);
            }
        }
    }

    /// The offset with which cluster time runs on, if this estimate shows a step that a rebase should undo.
    fn offset_despite_step(&self, estimate: Nanos) -> Option<Nanos> {
        let is_ahead = |own: &Nanos| self.base.skew > 0 && estimate > own.saturating_add(STEP);
        self.floor.filter(|floor| estimate.saturating_add(STEP) < *floor).or(self.offset.filter(is_ahead))
    }

    /// Whether calls should no longer wait for a time.
    pub(crate) fn has_given_up(&self, now: Nanos) -> bool {
        self.offset.is_none() && self.first_answer.is_some_and(|first| now - first >= GRACE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Nanos = 3_600_000 * MS;
    const TRUE: Nanos = 1000 * HOUR;

    /// The estimate after these answers of three acceptors.
    fn after(clock: &mut ClusterClock, now: Nanos, offsets: &[Nanos]) -> Option<Nanos> {
        for (index, offset) in offsets.iter().enumerate() {
            clock.hears(now, index, 3, ClockReading { asked_ns: now.into(), unix_ns: (offset + now).into() });
        }
        clock.offset
    }

    #[test]
    fn a_wrong_clock_whose_index_changes_is_no_majority() {
        let mut clock = ClusterClock::default();
        assert_eq!(after(&mut clock, 0, &[TRUE, TRUE, TRUE + HOUR]), Some(TRUE));
        clock.forget_readings();
        assert_eq!(after(&mut clock, MS, &[TRUE, TRUE + HOUR]), Some(TRUE));
    }

    #[test]
    fn one_wrong_clock_never_counts() {
        for wrong in [TRUE + HOUR, TRUE - HOUR] {
            let mut clock = ClusterClock::default();
            assert_eq!(after(&mut clock, 0, &[wrong, TRUE]), None);
            assert!(!clock.has_given_up(0) && clock.has_given_up(GRACE));
            assert_eq!(after(&mut clock, 0, &[wrong, TRUE, TRUE]), Some(TRUE));
            assert_eq!(after(&mut clock, HOUR, &[wrong, TRUE]), Some(TRUE), "the third has died");
            assert_eq!(after(&mut clock, 2 * HOUR, &[wrong]), Some(TRUE));
        }
    }

    #[test]
    fn time_runs_on_through_a_step_back_and_through_its_correction() {
        let mut clock = ClusterClock::default();
        clock.follow(0, TimeBase::default(), 0);
        after(&mut clock, 0, &[TRUE; 3]);
        assert_eq!((after(&mut clock, HOUR, &[TRUE - HOUR; 3]), clock.rebase), (Some(TRUE), Some(HOUR)));
        clock.follow(HOUR, TimeBase { number: 1, skew: HOUR }, TRUE + HOUR);
        assert_eq!(clock.offset, None, "the readings from before are void");
        assert_eq!((after(&mut clock, HOUR, &[TRUE - HOUR; 3]), clock.rebase), (Some(TRUE), None));
        assert_eq!((after(&mut clock, 2 * HOUR, &[TRUE; 3]), clock.rebase), (Some(TRUE), Some(0)));
    }

    #[test]
    fn a_step_forward_needs_a_rebase_only_if_the_log_has_it() {
        for (reached, expected) in [(0, (Some(TRUE), None)), (TRUE + HOUR, (Some(TRUE + HOUR), Some(HOUR)))] {
            let mut clock = ClusterClock::default();
            clock.follow(0, TimeBase::default(), 0);
            after(&mut clock, 0, &[TRUE; 3]);
            assert_eq!(after(&mut clock, 0, &[TRUE + HOUR; 3]), Some(TRUE + HOUR));
            clock.follow(0, TimeBase::default(), reached);
            assert_eq!((after(&mut clock, MS, &[TRUE; 3]), clock.rebase), expected);
        }
    }

    #[test]
    fn a_majority_moves_the_time_and_a_late_answer_does_not() {
        let mut clock = ClusterClock::default();
        assert_eq!(after(&mut clock, 0, &[TRUE + MS, TRUE]), Some(TRUE));
        for index in 0..3 {
            clock.hears(INTERVAL, index, 3, ClockReading { asked_ns: 0.into(), unix_ns: TRUE.into() });
        }
        assert_eq!(clock.offset, Some(TRUE));
        assert_eq!(after(&mut clock, HOUR, &[TRUE + HOUR; 2]), Some(TRUE + HOUR));
    }
}
