//! Whether slow disks explain why nothing is decided (invariant 28).
//!
//! A leader has no disk, so another one would only add a write for its promises. Each proposer
//! judges by the acceptors that it hears itself. So a follower that reaches a quick majority still
//! replaces a leader that does not.

use super::{AcceptorWatch, Nanos};
use wire::Ballot;

/// The time for a ballot doubles at most this often.
const DOUBLINGS_MAX: u32 = 6;

#[derive(Default)]
pub(super) struct DiskTimeout {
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

impl DiskTimeout {
    /// Whether the disks explain a stall, which gives the leader and all candidates more time.
    pub(super) fn excuses_stall(
        &mut self,
        now: Nanos,
        seen: (Ballot, u64),
        acceptors: &AcceptorWatch,
        suspect: Nanos,
    ) -> bool {
        let is_any_slow = acceptors.slow_lately(now) != 0;
        let (ballot, frontier) = core::mem::replace(&mut self.seen, seen);
        if seen.1 != frontier {
            if !is_any_slow || self.is_fruitful && now < self.since + suspect {
                self.fruitless = 0;
            }
            (self.since, self.is_fruitful) = (now, true);
        } else if seen.0 != ballot {
            let has_failed = is_any_slow && !self.is_fruitful;
            self.fruitless = (self.fruitless + u32::from(has_failed)).min(DOUBLINGS_MAX);
            (self.since, self.is_fruitful) = (now, false);
        }
        // An acceptor that seems quick may be full or deaf. Then the slow one is needed after all.
        let has_time = now + suspect < self.since + (suspect << self.fruitless);
        let is_excused = is_any_slow && (has_time || !acceptors.has_quick_majority(now));
        if is_excused {
            self.excused_at = now;
        }
        is_excused
    }
}
