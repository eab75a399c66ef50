//! Whether slow disks explain why nothing is decided (invariant 28).
//!
//! A leader has no disk, so another one would only add a write for its promises. Each proposer
//! judges by the acceptors that it hears itself. So a follower that reaches a quick majority still
//! replaces a leader that does not.

use super::{Nanos, Proposer};
use wire::Ballot;

/// The time for a ballot doubles at most this often.
const DOUBLINGS_MAX: u32 = 6;

#[derive(Default)]
pub(super) struct DiskPatience {
    /// The highest ballot and the frontier at the last look, and when either last changed.
    seen: (Ballot, u64),
    pub since: Nanos,
    /// Something was decided in that ballot.
    is_fruitful: bool,
    /// Ballots that decided nothing while a disk was slow.
    fruitless: u32,
    /// When a stall was last excused.
    pub excused_at: Nanos,
}

impl Proposer {
    /// Gives the leader and all candidates more time if the disks explain a stall.
    pub(super) fn excuse_disks(&mut self, now: Nanos) {
        let (suspect, seen) = (self.setup.suspect, (self.highest(), self.frontier()));
        let (is_any_slow, patience) = (self.acceptors.slow_lately(now) != 0, &mut self.disk_patience);
        let (ballot, frontier) = core::mem::replace(&mut patience.seen, seen);
        if seen.1 != frontier {
            if !is_any_slow || patience.is_fruitful && now < patience.since + suspect {
                patience.fruitless = 0;
            }
            (patience.since, patience.is_fruitful) = (now, true);
        } else if seen.0 != ballot {
            let has_failed = is_any_slow && !patience.is_fruitful;
            patience.fruitless = (patience.fruitless + u32::from(has_failed)).min(DOUBLINGS_MAX);
            (patience.since, patience.is_fruitful) = (now, false);
        }
        // An acceptor that seems quick may be full or deaf. Then the slow one is needed after all.
        let has_time = now + suspect < patience.since + (suspect << patience.fruitless);
        let is_excused = is_any_slow && (has_time || !self.acceptors.has_quick_majority(now));
        if is_excused {
            patience.excused_at = now;
            self.follower.askers.begin(now);
            self.repairs.forget_orphans();
        }
    }
}
