//! The least round trip of a path. Whatever a sample exceeds it by is taken for a queue.

use super::{NOISE, SECOND};
use crate::protocol::Nanos;

/// The least round trip must be seen again within this time, as in BBR.
const LIFE: Nanos = 10 * SECOND;

pub(super) struct Distance {
    pub least: Nanos,
    /// From then on the route may be a longer one.
    expires: Nanos,
    /// The least of the samples since `least` was last seen.
    next: Nanos,
    /// When `next` was measured. After a pause it may be too old to describe the route.
    next_at: Nanos,
}

impl Distance {
    pub(super) const UNKNOWN: Distance =
        Distance { least: Nanos::MAX, expires: 0, next: Nanos::MAX, next_at: 0 };

    pub(super) fn note(&mut self, now: Nanos, round_trip: Nanos) {
        if round_trip <= self.next || now >= self.next_at + LIFE {
            (self.next, self.next_at) = (round_trip, now);
        }
        if round_trip <= self.least.saturating_add(NOISE / 2) {
            self.next = self.next.min(self.least);
            self.renew(now);
        }
    }

    pub(super) fn has_expired(&self, now: Nanos) -> bool {
        now >= self.expires
    }

    pub(super) fn expire(&mut self) {
        (self.expires, self.next) = (0, Nanos::MAX);
    }

    /// Believes the samples since the last renewal. One of them must be free of the sender's own queue.
    pub(super) fn renew(&mut self, now: Nanos) {
        *self = Distance { least: self.next, expires: now + LIFE, ..Distance::UNKNOWN };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MS;

    #[test]
    fn a_sample_from_before_a_long_pause_does_not_become_the_distance() {
        for (pause, expected) in [(LIFE - MS, 5 * MS), (LIFE, 60 * MS)] {
            let mut distance = Distance::UNKNOWN;
            distance.note(0, MS);
            distance.note(SECOND, 5 * MS);
            distance.note(SECOND + pause, 60 * MS);
            assert!(distance.has_expired(SECOND + pause));
            distance.renew(SECOND + pause);
            assert_eq!(distance.least, expected);
        }
    }
}
