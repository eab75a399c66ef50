//! Limits the time and the bytes that early saves take.
//!
//! Each early save is paid for with a pause. So a day has at most 1.73 GB of them, plus the [`CREDIT`] and one
//! snapshot of up to [`BYTES_MAX`]. That is less than 3 GB.

use crate::limits::MS;
use crate::protocol::Nanos;

/// The pause for each byte. It allows 20 kB/s.
const BYTE_PAUSE: Nanos = 1_000 * MS / 20_000;
/// The bytes that a file system writes for a snapshot beside its contents. ext4 takes 64 KiB for the two syncs.
const OVERHEAD: u64 = 64 << 10;
/// A longer snapshot is never saved early.
const BYTES_MAX: u64 = 1_000_000_000;
/// The pause for work that delays calls, as a multiple of its duration.
const TIME_FACTOR: u64 = 100;
/// A state at rest is saved while this much of the pauses is still owed. That is worth 4 MB.
const CREDIT: Nanos = 200_000 * MS;
/// Calls wait for a capture, so a longer one needs a state at rest.
const QUICK_CAPTURE: Nanos = 10 * MS;

#[derive(Default)]
pub(super) struct Budget {
    /// How much of the pauses is still owed.
    debt: Nanos,
    /// For how much longer only a state at rest is saved. Calls share the disk with a save, so a state that keeps
    /// changing also pays for the time of the write.
    write_debt: Nanos,
    /// When the debts were last reduced.
    paid_at: Option<Nanos>,
    /// When the last capture began, how long it took, and the length of the last snapshot. Regular saves count, too.
    begun: Nanos,
    capture: Nanos,
    bytes: u64,
}

impl Budget {
    /// `bytes` is the length of the loaded snapshot. Its capture may be slow, so calls are spared one for a while.
    pub(super) fn new(bytes: u64) -> Budget {
        Budget { write_debt: BYTE_PAUSE * bytes, bytes, ..Budget::default() }
    }

    /// Reduces the debts by the time that has passed.
    pub(super) fn pay(&mut self, now: Nanos) {
        let passed = now - self.paid_at.replace(now).unwrap_or(now);
        self.debt = self.debt.saturating_sub(passed);
        self.write_debt = self.write_debt.saturating_sub(passed);
    }

    /// Whether an early save may begin. A state that keeps changing takes no credit, so that is left for its rest.
    pub(super) fn allows(&self, is_at_rest: bool) -> bool {
        self.bytes <= BYTES_MAX
            && match is_at_rest {
                true => self.debt <= CREDIT,
                false => self.debt == 0 && self.write_debt == 0 && !self.is_capture_slow(),
            }
    }

    pub(super) fn is_capture_slow(&self) -> bool {
        self.capture > QUICK_CAPTURE
    }

    pub(super) fn begin_capture(&mut self, now: Nanos) {
        self.begun = now;
    }

    pub(super) fn end_capture(&mut self, now: Nanos) {
        self.capture = now - self.begun;
    }

    /// Notes the length of a snapshot. `None`: its save has failed.
    pub(super) fn measure(&mut self, bytes: Option<u64>) {
        self.bytes = bytes.unwrap_or(self.bytes);
    }

    /// Charges the early save that ends now. One that has failed may have written as much as the last snapshot.
    pub(super) fn charge(&mut self, now: Nanos) {
        self.pay(now);
        self.debt += (TIME_FACTOR * self.capture).max(BYTE_PAUSE * (self.bytes + OVERHEAD));
        self.write_debt = TIME_FACTOR * (now - self.begun);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const SECOND: Nanos = 1_000 * MS;
    const DAY: u64 = 86_400;

    #[derive(Clone, Copy)]
    struct Save {
        bytes: u64,
        capture: Nanos,
        write: Nanos,
        fails: bool,
    }

    const TINY: Save = Save { bytes: 100, capture: MS, write: MS, fails: false };

    /// The seconds of a day at which a replica saves, if it wants to at every `period` of them.
    fn saves(save: Save, is_at_rest: bool, period: usize) -> Vec<u64> {
        let (mut budget, mut free_at) = (Budget::new(save.bytes), 0);
        let saves = |second: &u64| {
            let now = second * SECOND;
            if now < free_at {
                return false;
            }
            budget.pay(now);
            let is_allowed = budget.allows(is_at_rest);
            if is_allowed {
                free_at = now + save.capture + save.write;
                budget.begin_capture(now);
                budget.end_capture(now + save.capture);
                budget.measure((!save.fails).then_some(save.bytes));
                budget.charge(free_at);
            }
            is_allowed
        };
        (0..DAY).step_by(period).filter(saves).collect()
    }

    #[test]
    fn a_day_has_less_than_three_gigabytes_for_any_state_even_if_saves_fail() {
        for bytes in [0, 30_000, 4_000_000, 860_000_000, BYTES_MAX, 1_700_000_000, 50 * BYTES_MAX] {
            for (is_at_rest, fails) in [(false, false), (true, false), (true, true)] {
                let count = saves(Save { bytes, fails, ..TINY }, is_at_rest, 1).len() as u64;
                assert!(count * (bytes + OVERHEAD) < 3_000_000_000, "{count} saves of {bytes} bytes");
                assert_eq!(count > 0, bytes <= BYTES_MAX);
            }
        }
    }

    #[test]
    fn a_small_state_at_rest_waits_five_seconds_at_most_even_on_a_slow_disk() {
        let seconds = saves(Save { bytes: 30_000, write: 100 * MS, ..TINY }, true, 1);
        assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] <= 5) && seconds.last() >= Some(&(DAY - 5)));
        let each_minute = saves(Save { bytes: 1_000_000, write: 2 * SECOND, ..TINY }, true, 60);
        assert_eq!(each_minute.len() as u64, DAY / 60);
    }

    #[test]
    fn work_that_delays_calls_takes_a_hundredth_of_the_time() {
        assert_eq!(saves(Save { write: 499 * MS, ..TINY }, false, 1)[..3], [1, 52, 103]);
        assert_eq!(saves(Save { capture: SECOND, ..TINY }, true, 1).len() as u64, DAY / 100 + 2);
    }

    #[test]
    fn a_slow_capture_waits_for_a_pause_in_the_calls() {
        let large = Save { bytes: 100_000_000, capture: SECOND, ..TINY };
        assert_eq!(saves(large, false, 1), [5_000]);
        assert_eq!(saves(large, true, 1)[0], 0);
    }
}
