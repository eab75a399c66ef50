//! A replica's estimate of cluster time: the median of the acceptors' wall clocks.
//!
//! The replica's own wall clock takes no part. With some acceptors silent, the median is only known to
//! lie in an interval. If that is narrow, its lower end counts. Otherwise one of the clocks is wrong, and
//! the replica runs on with its monotonic clock, or has no time if it has just started.
//!
//! So an estimate is never ahead of the median, and at most [`ROUND_TRIP_MAX`] + [`SPREAD_MAX`] behind.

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

#[derive(Default)]
pub(super) struct ClusterClock {
    /// Cluster time less the replica's monotonic time.
    pub offset: Option<Nanos>,
    /// The log whose acceptors were asked.
    log_id: u32,
    /// The offset by each acceptor's clock, and when it came.
    readings: [Option<(Nanos, Nanos)>; LIVES_MAX],
    first_answer: Option<Nanos>,
    ask_at: Nanos,
}

impl ClusterClock {
    /// Whether to ask the acceptors of this log now.
    pub fn asks(&mut self, now: Nanos, log_id: u32) -> bool {
        if core::mem::replace(&mut self.log_id, log_id) != log_id {
            *self = ClusterClock { offset: self.offset, log_id, ..ClusterClock::default() };
        }
        let is_due = now >= self.ask_at;
        if is_due {
            self.ask_at = now + if self.offset.is_some() { INTERVAL } else { FIRST_INTERVAL };
        }
        is_due
    }

    /// The acceptor with this index among `acceptors` has answered.
    pub fn hears(&mut self, now: Nanos, index: usize, acceptors: usize, reading: ClockReading) {
        self.first_answer.get_or_insert(now);
        if now.checked_sub(reading.asked_ns.get()).is_none_or(|round_trip| round_trip > ROUND_TRIP_MAX) {
            return;
        }
        self.readings[index] = Some((reading.unix_ns.get().saturating_sub(now), now));
        let recent = self.readings.iter().flatten().filter(|(_, at)| now - at < READING_LIFE);
        let mut offsets: heapless::Vec<Nanos, LIVES_MAX> = recent.map(|(offset, _)| *offset).collect();
        offsets.sort_unstable();
        let majority = acceptors / 2 + 1;
        let Some(spare) = offsets.len().checked_sub(majority) else { return };
        let (low, high) = (offsets[spare], offsets[majority - 1]);
        self.offset = match high - low <= SPREAD_MAX {
            true => Some(low),
            false => self.offset.map(|offset| offset.clamp(low, high)),
        };
    }

    /// Whether calls should no longer wait for a time.
    pub fn has_given_up(&self, now: Nanos) -> bool {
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
