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
}

impl Distance {
    pub const UNKNOWN: Distance = Distance { least: Nanos::MAX, expires: 0, next: Nanos::MAX };

    pub fn note(&mut self, now: Nanos, round_trip: Nanos) {
        self.next = self.next.min(round_trip);
        if round_trip <= self.least.saturating_add(NOISE / 2) {
            self.next = self.next.min(self.least);
            self.renew(now);
        }
    }

    pub fn has_expired(&self, now: Nanos) -> bool {
        now >= self.expires
    }

    pub fn expire(&mut self) {
        (self.expires, self.next) = (0, Nanos::MAX);
    }

    /// Believes the samples since the last renewal. One of them must be free of the sender's own queue.
    pub fn renew(&mut self, now: Nanos) {
        *self = Distance { least: self.next, expires: now + LIFE, next: Nanos::MAX };
    }
}
