//! How long a proposer waits before it campaigns above the fence of a rejoining acceptor.
//!
//! That acceptor needs the same fence from all its helpers. If the next campaign reaches a helper
//! first, the helper refuses, and the acceptor asks for a higher fence, which ends that campaign.
//! With one slow link the two would outbid each other for ever. So the proposer campaigns at once
//! only after the first fence of a life, and waits twice as long after each further one.

use super::Nanos;
use crate::limits::{ACCEPTORS_MAX, MS};
use crate::protocol::safety::quorum::Acceptors;
use core::ops::Range;
use wire::Ballot;

/// The wait after the second fence of a life, on a LAN.
const SHORTEST: Nanos = 2 * MS;

/// By acceptor: the life that asked for its last fence, and the wait that followed.
#[derive(Default)]
pub(super) struct FenceBackoff([(u64, Nanos); ACCEPTORS_MAX]);

impl FenceBackoff {
    /// Counts a fence that has ended this proposer's ballot, and returns the time to wait.
    pub(super) fn wait_after(&mut self, fence: Ballot, acceptors: &Acceptors, waits: Range<Nanos>) -> Nanos {
        // The first ballot of an epoch is a fence, too, but no acceptor has asked for it.
        let asker = acceptors.index(fence.proposer()).filter(|_| fence != Ballot::floor(fence.epoch()));
        let Some((life, wait)) = asker.map(|at| &mut self.0[at]) else { return 0 };
        let is_repeated = core::mem::replace(life, fence.incarnation()) == fence.incarnation();
        *wait = if is_repeated { (2 * *wait).max(SHORTEST + waits.start).min(waits.end) } else { 0 };
        *wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits<const N: usize>(fences: [Ballot; N]) -> [u64; N] {
        let (mut backoff, acceptors) = (FenceBackoff::default(), Acceptors::new(&[0, 1, 2, 3, 4]));
        fences.map(|fence| backoff.wait_after(fence, &acceptors, 0..10 * MS) / MS)
    }

    #[test]
    fn the_wait_doubles_up_to_its_limit() {
        assert_eq!(waits([1, 3, 5, 7, 9, 11].map(|round| Ballot::new(round, 2, 70))), [0, 2, 4, 8, 10, 10]);
    }

    #[test]
    fn two_acceptors_that_take_turns_are_counted_separately() {
        let fence = |(round, id): (u64, u16)| Ballot::new(round, id, 70 + u64::from(id));
        assert_eq!(waits([(1, 0), (3, 4), (5, 0), (7, 4)].map(fence)), [0, 0, 2, 2]);
    }

    #[test]
    fn a_new_life_or_epoch_causes_no_wait() {
        let fence = |(round, life)| Ballot::new(round, 2, life);
        assert_eq!(waits([(1, 70), (3, 70), (5, 71), (7, 72)].map(fence)), [0, 2, 0, 0]);
        assert_eq!(waits([1, 2, 3].map(Ballot::floor)), [0, 0, 0]);
    }
}
