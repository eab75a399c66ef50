//! How a learner without a start position asks what the acceptors keep: see
//! [`LearnedLog::try_settle`](super::LearnedLog::try_settle).
//!
//! The leader hands each request on to one acceptor, and the learner drops the first answer of an acceptor
//! that it has not challenged yet. So a majority of the answers takes several requests even if none is lost.

use super::super::safety::ranges::records;
use super::super::{Nanos, Outbox, To};
use super::{Learner, LearnerTimer};
use crate::limits::MS;
use wire::{CatchUp, Range, Role};
use zerocopy::IntoBytes;

/// How often a learner asks before it begins without a majority of the answers.
const REQUESTS_MAX: u64 = 22;
/// Each pause is this much longer than the one before it. The first ones suit a LAN, and all of them add up to
/// half a second.
const PAUSE_STEP: Nanos = 2 * MS;

#[derive(Default)]
pub(super) struct Settling {
    requests: u64,
    /// When the pause after the last request ends.
    next_at: Nanos,
}

impl Learner {
    /// Decides where the learner begins, or sends the request that is due.
    #[cold]
    pub(super) fn settle(&mut self, now: Nanos, out: &mut Outbox) {
        let Settling { requests, next_at } = self.settling;
        // Acceptors neither trim nor answer before the log has its first checkpoint.
        let is_short = self.told_end().is_some_and(|end| end < self.setup.sizes.interval);
        let has_timed_out = requests == REQUESTS_MAX && now >= next_at;
        if self.learned.try_settle(!is_short && !has_timed_out) || self.log_id() == 0 || now < next_at {
            return;
        }
        let first = records(&[Range::new(0, 1)]);
        out.send(To::Group(Role::Proposer), &CatchUp { have_until: 0.into() }, &[first.as_bytes()]);
        self.settling = Settling { requests: requests + 1, next_at: now + (requests + 1) * PAUSE_STEP };
        out.arm(LearnerTimer::Settle, self.settling.next_at);
    }
}
