//! The signal mask with which the program's code runs.
//!
//! It is the mask of the thread that opened a handle, plus each signal that this thread has kept
//! blocked since, as for a `signalfd`. Nothing announces such a change, so the library's threads
//! sample that thread.

use super::{SignalBits, switching};
use crate::system::signals::{MaskSample, ThreadWatch};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::cell::RefCell;
use std::process;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::{Arc, Mutex, Weak};

/// The shortest time between two samples. A change of the mask counts after two of them.
pub const SAMPLE_PERIOD: Nanos = 50 * MS;
/// A thread blocks everything for a moment whenever it starts a thread or a process. So a full mask
/// counts only from this many samples in a row on.
const FULL_SAMPLES: u8 = 5;

/// Counts the changes of all masks, so that a long job notices one with a single load.
pub(super) static CHANGES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The mask of what this thread of the program has opened last. Its handles share the samples.
    static OPENED: RefCell<Weak<ProgramMask>> = const { RefCell::new(Weak::new()) };
}

pub struct ProgramMask {
    /// A forked child has threads and masks of its own.
    process: u32,
    at_open: SignalBits,
    blocked_since: AtomicU64,
    next_sample: AtomicU64,
    opener: Mutex<(ThreadWatch, MaskHistory)>,
}

impl ProgramMask {
    /// The mask for a thread that the calling thread is about to start. A thread of the library
    /// passes its own on, and any other thread becomes the one that is sampled.
    pub fn for_new_thread() -> Arc<ProgramMask> {
        let process = process::id();
        if let Some(mask) = switching::adopted().filter(|mask| mask.process == process) {
            return mask;
        }
        let at_open = super::blocked();
        let earlier = OPENED.try_with(|opened| opened.borrow().upgrade()).ok().flatten();
        if let Some(mask) = earlier.filter(|mask| (mask.process, mask.at_open) == (process, at_open)) {
            return mask;
        }
        let mask = Arc::new(ProgramMask {
            process,
            at_open,
            blocked_since: AtomicU64::new(0),
            next_sample: AtomicU64::new(0),
            opener: Mutex::new((ThreadWatch::of_this_thread(), MaskHistory::default())),
        });
        let _ = OPENED.try_with(|opened| opened.replace(Arc::downgrade(&mask))); // the thread may be exiting
        mask
    }

    /// Makes the calling thread one of the library. It blocks signals, except in
    /// [`super::ProgramCode`].
    pub fn adopt(self: &Arc<Self>) {
        switching::adopt(Arc::clone(self));
    }

    #[inline]
    pub(super) fn current(&self) -> SignalBits {
        self.at_open | self.blocked_since.load(Relaxed)
    }

    #[inline]
    pub(super) fn sample_if_due(&self, now: Nanos) {
        if now >= self.next_sample.load(Relaxed) {
            self.sample(now);
        }
    }

    #[cold]
    fn sample(&self, now: Nanos) {
        let Ok(mut opener) = self.opener.try_lock() else { return };
        if now < self.next_sample.load(Relaxed) {
            return; // another thread was quicker
        }
        self.next_sample.store(now + SAMPLE_PERIOD, Relaxed);
        let (watch, history) = &mut *opener;
        let Some(sample) = watch.sample() else { return };
        let kept = history.add(sample);
        if self.blocked_since.swap(kept, Relaxed) != kept {
            CHANGES.fetch_add(1, Release);
        }
    }
}

/// Tells the signals that a thread keeps blocked from those that it blocks for a moment, as in a
/// handler.
#[derive(Default)]
struct MaskHistory {
    kept: SignalBits,
    previous: SignalBits,
    /// How many samples in a row had a full mask.
    full: u8,
}

impl MaskHistory {
    /// Returns the signals that the thread keeps blocked.
    fn add(&mut self, MaskSample { blocked, is_spawning }: MaskSample) -> SignalBits {
        let is_full = blocked & super::FULL_MASK == super::FULL_MASK;
        self.full = if is_full && !is_spawning { self.full.saturating_add(1) } else { 0 };
        if is_full && self.full < FULL_SAMPLES {
            return self.kept;
        }
        let previous = if is_full { blocked } else { self.previous };
        // Each signal keeps its state until two samples in a row contradict it.
        (self.kept, self.previous) = ((blocked & previous) | (self.kept & (blocked | previous)), blocked);
        self.kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: SignalBits = SignalBits::MAX;

    fn kept_after_each<const N: usize>(samples: [SignalBits; N], is_spawning: bool) -> [SignalBits; N] {
        let mut history = MaskHistory::default();
        samples.map(|blocked| history.add(MaskSample { blocked, is_spawning }))
    }

    #[test]
    fn a_change_counts_once_two_samples_in_a_row_show_it() {
        assert_eq!(kept_after_each([1, 0, 1, 3, 0, 1, 0, 0], false), [0, 0, 0, 1, 1, 1, 1, 0]);
    }

    #[test]
    fn a_full_mask_counts_only_if_it_lasts() {
        assert_eq!(kept_after_each([1, 1, ALL, ALL, ALL, ALL, 1, ALL], false), [0, 1, 1, 1, 1, 1, 1, 1]);
        assert_eq!(kept_after_each([ALL; 6], false), [0, 0, 0, 0, ALL, ALL]);
        assert_eq!(kept_after_each([ALL; 9], true), [0; 9]);
    }
}
