//! Lengthens the wait for an answer while answers queue at a busy link.
//!
//! An answer that is only late looks like one that is lost. Each repeated request then adds a whole answer to the
//! queue, until the link carries little but copies. Those copies prove that the timeout was too short (RFC 3708).
//! So does an answer to a crowd that a full queue has cut off. Each such sign doubles the wait, and time halves it.

use super::Nanos;
use crate::limits::MS;
use core::ops::Range;

/// The extra wait after the first sign of a queue, and after many.
pub(super) const EXTRA: Range<Nanos> = 16 * MS..1_000 * MS;
/// The extra wait halves after this time without such a sign.
const HALF_LIFE: Nanos = 1_000 * MS;

#[derive(Default)]
pub(super) struct ExtraWait {
    pub extra: Nanos,
    /// When `extra` last changed.
    changed: Nanos,
    /// The instances that were asked for twice, and whether one of them has come twice.
    repeated: (Range<u64>, bool),
    /// The first missing instance at the last turn.
    frontier: u64,
}

impl ExtraWait {
    /// A request repeats an earlier one for these instances.
    pub(super) fn repeat(&mut self, instances: Range<u64>) {
        let earlier = &self.repeated.0;
        let first = if earlier.is_empty() { instances.start } else { earlier.start.min(instances.start) };
        self.repeated.0 = first..instances.end;
    }

    pub(super) fn note_repair(&mut self, instance: u64) {
        self.repeated.1 |= instance < self.frontier && self.repeated.0.contains(&instance);
    }

    /// Doubles the wait, and makes it at least this long.
    pub(super) fn lengthen(&mut self, now: Nanos, least: Nanos) {
        (self.extra, self.changed) = ((2 * self.extra).max(least).clamp(EXTRA.start, EXTRA.end), now);
    }

    /// Begins a turn, and returns how much longer than usual to wait for an answer.
    pub(super) fn update(&mut self, now: Nanos, frontier: u64) -> Nanos {
        self.frontier = frontier;
        if self.repeated.1 {
            self.lengthen(now, 0);
            self.repeated = Default::default();
        } else if now >= self.changed + HALF_LIFE {
            let halved = self.extra >> ((now - self.changed) / HALF_LIFE).min(63);
            (self.extra, self.changed) = (if halved < EXTRA.start { 0 } else { halved }, now);
            self.repeated.0.start = self.repeated.0.start.max(frontier);
        }
        self.extra
    }
}
