//! Limits how fast something may happen.

use super::Nanos;

/// A token bucket whose tokens are units of time.
#[derive(Clone, Copy, Default)]
pub(crate) struct TokenBucket {
    full_at: Nanos,
}

impl TokenBucket {
    /// Takes `cost` from a bucket that holds at most `burst`. Returns false, and takes nothing, if it holds too little.
    #[inline]
    pub(crate) fn try_spend(&mut self, now: Nanos, cost: Nanos, burst: Nanos) -> bool {
        let full_at = self.full_at.max(now) + cost;
        let has_room = full_at <= now + burst;
        if has_room {
            self.full_at = full_at;
        }
        has_room
    }
}
