//! How long a client or learner has heard a leader that is behind it (invariant 40).
//!
//! A single packet proves nothing. It may be late, or come from a leader that was deposed. Such a
//! leader steps down once it has heard no majority for the suspicion time, so its lag cannot last
//! twice as long.

use crate::limits::MS;
use crate::protocol::Nanos;

/// However short `suspect` is, a process that asks a leader in vain hears it within this time.
const GAP_MIN: Nanos = 1_000 * MS;

#[derive(Default)]
pub(crate) struct LeaderLag(Option<Stretch>);

#[derive(Clone, Copy)]
struct Stretch {
    /// How far the process had come when it began.
    reached: u64,
    last: Nanos,
    /// From then on it has outlasted any deposed leader.
    outlasts_at: Nanos,
}

impl LeaderLag {
    /// A leader is behind the process, which has `reached` this entry or instance. Returns since
    /// when that has lasted too long, if it has.
    ///
    /// The time counts anew after progress, and after a silence, which may be a pause of this
    /// process.
    pub(crate) fn note(&mut self, now: Nanos, reached: u64, suspect: Nanos) -> Option<Nanos> {
        let gap = suspect.max(GAP_MIN);
        self.0.take_if(|stretch| stretch.reached != reached || now > stretch.last + gap);
        let stretch = self.0.get_or_insert(Stretch { reached, last: now, outlasts_at: now + 2 * gap });
        stretch.last = now;
        (now >= stretch.outlasts_at).then_some(stretch.outlasts_at)
    }

    /// A leader is not behind.
    #[inline]
    pub(crate) fn end(&mut self) {
        self.0 = None;
    }

    /// Whether the leader that was heard last is behind.
    #[inline]
    pub(crate) fn has_begun(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the lag has lasted too long.
    pub(crate) fn has_lasted(&self) -> bool {
        self.0.is_some_and(|stretch| stretch.last >= stretch.outlasts_at)
    }
}
