//! Decides whether an acceptor lets its writes overlap.
//!
//! A network volume takes milliseconds for a sync, but takes many at once. There a proposal should not wait for
//! the sync of an earlier one. On a quick disk the additional wake-ups cost more than that wait. A disk may
//! change its speed at any time, so each write counts for or against.

use super::Nanos;
use crate::limits::{US, WRITES_MAX};

/// A write that takes less time shows a quick disk.
const QUICK_WRITE: Nanos = 1500 * US;
/// A slow write must also have taken this long for each byte, which is 125 MB/s. Otherwise its length explains it.
const BYTE_TIME: Nanos = 8;
/// Writes overlap from this score on. A slow write adds 1, up to twice as much.
const SCORE_NEEDED: u8 = 16;
/// A quick write subtracts this. So one false sample changes nothing, and three in a row end the overlap.
const QUICK_WEIGHT: u8 = 8;
/// After this many writes in a row beside others, one begins alone. A quick disk may seem slow only because it
/// takes them one after the other.
const OVERLAPS_MAX: u16 = 512;

#[derive(Default)]
pub(super) struct OverlapPolicy {
    score: u8,
    /// How many writes in a row have begun beside another one.
    overlaps: u16,
    /// The mean time of a write, without the rare long ones.
    usual_write: Nanos,
}

/// A write that has ended.
#[derive(Clone, Copy)]
pub(super) struct WriteSample {
    pub time: Nanos,
    pub bytes: usize,
    /// No other write ran when it began.
    pub began_alone: bool,
}

impl OverlapPolicy {
    pub(super) fn note_write(&mut self, WriteSample { time, bytes, began_alone }: WriteSample) {
        if time < QUICK_WRITE {
            self.score = self.score.saturating_sub(QUICK_WEIGHT);
        } else if began_alone && time >= QUICK_WRITE + bytes as u64 * BYTE_TIME {
            self.score = (self.score + 1).min(2 * SCORE_NEEDED);
        }
        self.overlaps = if began_alone { 0 } else { self.overlaps.saturating_add(1) };
        self.usual_write = (7 * self.usual_write + time.min(2 * self.usual_write + QUICK_WRITE)) / 8;
    }

    /// Whether the disk is slow enough.
    #[inline]
    pub(super) fn pays(&self) -> bool {
        self.score >= SCORE_NEEDED
    }

    /// Whether the next write may begin before the others have ended.
    #[inline]
    pub(super) fn allows_another(&self) -> bool {
        self.pays() && self.overlaps < OVERLAPS_MAX
    }

    /// The least time between the starts of two writes. Without it a few early proposals would take all writes.
    pub(super) fn gap(&self) -> Nanos {
        self.usual_write / (2 * WRITES_MAX as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MS;

    const SLOW: WriteSample = WriteSample { time: 3 * MS, bytes: 4096, began_alone: true };
    const QUICK: WriteSample = WriteSample { time: 200 * US, ..SLOW };

    fn pays_after(policy: &mut OverlapPolicy, count: usize, sample: WriteSample) -> bool {
        (0..count).for_each(|_| policy.note_write(sample));
        policy.pays()
    }

    #[test]
    fn it_follows_a_disk_whose_speed_changes_and_ignores_single_samples() {
        let policy = &mut OverlapPolicy::default();
        for _ in 0..3 {
            assert!(!pays_after(policy, 1000, QUICK) && !pays_after(policy, 15, SLOW));
            assert!(pays_after(policy, 1, SLOW) && pays_after(policy, 1000, SLOW));
            assert!(pays_after(policy, 1, QUICK) && !pays_after(policy, 2, QUICK));
        }
    }

    #[test]
    fn long_frames_make_no_disk_slow() {
        let long = WriteSample { bytes: 1 << 20, ..SLOW };
        assert!(!pays_after(&mut OverlapPolicy::default(), 1000, long));
    }

    #[test]
    fn a_disk_that_is_slow_only_under_overlapping_writes_is_found_out() {
        let mut policy = OverlapPolicy::default();
        pays_after(&mut policy, 1000, SLOW);
        for _ in 0..4 * OVERLAPS_MAX {
            let beside_others = WriteSample { began_alone: false, ..SLOW };
            policy.note_write(if policy.allows_another() { beside_others } else { QUICK });
        }
        assert!(!policy.pays());
    }
}
