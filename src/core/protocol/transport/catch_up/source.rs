//! Whom the proposer and the learner of a node ask for a gap.
//!
//! A node that was away lacks the same instances in all its roles. Only its acceptor fetches them over the
//! network, and the other roles take them from there. A role that gets nowhere that way asks the leader itself,
//! so a slow or faulty acceptor only delays it.

use super::{Nanos, Outbox};
use crate::limits::{CATCH_UP_MAX, MS};
use crate::protocol::outbox::LocalLog;

/// A shorter gap is a lost packet, whose repair should not wait for the acceptor's disk.
const SHORT: u64 = 32;
/// The acceptor is of no help if it brings nothing for this long, or if the gap does not shrink in that time.
const STUCK: Nanos = 150 * MS;
const OUTRUN: Nanos = 5_000 * MS;

#[derive(Default)]
pub(super) struct SourceChoice {
    /// The process needs no instance below. A log that ends earlier is of no help.
    pub skips_to: u64,
    /// For a learner outside the node of its host: what the acceptor of that node had when the learner started.
    pub neighbour: Option<LocalLog>,
    /// The first missing instance, and since when it has been that one.
    frontier: Option<(u64, Nanos)>,
    /// The shortest that the gap has been, and when.
    least_lag: Option<(u64, Nanos)>,
    remote_until: Nanos,
}

impl SourceChoice {
    /// Returns the log of the node's acceptor if the gap from `frontier` to `known` should come from there.
    #[inline]
    pub fn choose(&mut self, now: Nanos, frontier: u64, known: u64, out: &Outbox) -> Option<LocalLog> {
        let lag = known.saturating_sub(frontier);
        let is_useful = |local: &&LocalLog| {
            lag > SHORT
                && now >= self.remote_until
                && local.log_id == out.log_id()
                && (local.kept_from..local.complete_until + CATCH_UP_MAX)
                    .contains(&frontier.max(self.skips_to))
        };
        let neighbour = self.neighbour.as_ref().filter(|log| frontier < log.complete_until);
        let Some(local) = out.host().local_log.as_ref().or(neighbour).filter(is_useful) else {
            (self.frontier, self.least_lag) = (None, None);
            return None;
        };
        self.frontier.take_if(|(before, _)| *before != frontier);
        self.least_lag.take_if(|(least, _)| lag < *least);
        if local.is_confirmed && now < local.narrow_until && !out.host().is_loopback {
            // A second copy would only take the link away from the first.
            (self.frontier, self.least_lag) = (None, None);
        } else if now >= self.least_lag.get_or_insert((lag, now)).1 + OUTRUN {
            self.remote_until = now + OUTRUN;
        } else if now >= self.frontier.get_or_insert((frontier, now)).1 + STUCK {
            self.remote_until = now + 4 * STUCK;
        }
        Some(*local).filter(|_| now >= self.remote_until)
    }
}
