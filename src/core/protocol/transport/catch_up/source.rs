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
    pub(super) fn choose(&mut self, now: Nanos, frontier: u64, known: u64, out: &Outbox) -> Option<LocalLog> {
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
        (now >= self.remote_until).then_some(*local)
    }
}

#[cfg(test)]
mod tests {
    use super::super::single_requests::tests::outbox;
    use super::super::{CatchUpTimer, Missing};
    use super::*;
    use crate::protocol::To;
    use wire::{Range, Role};

    #[test]
    fn a_role_waits_for_a_while_until_the_log_of_its_acceptor_is_confirmed() {
        let address = ([127, 0, 0, 1], 1).into();
        let first_source = |confirmed_at: Nanos| {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            (0..200).map(|turn| turn * MS).find_map(|now| {
                let (log_id, is_confirmed) = (out.log_id(), now >= confirmed_at);
                out.host_mut().local_log = Some(LocalLog {
                    address,
                    log_id,
                    kept_from: 0,
                    complete_until: 50,
                    narrow_until: Nanos::MAX,
                    is_confirmed,
                });
                Some(catch_up.turn_in_node(now, 0, Range::new(5, 1000), &|_| Missing::new(), &mut out)?.1)
            })
        };
        assert_eq!(first_source(50 * MS), Some(To::Peer(address)));
        assert_eq!(first_source(Nanos::MAX), Some(To::Group(Role::Proposer)));
    }

    #[test]
    fn a_log_on_the_same_host_is_asked_only_if_it_has_what_the_process_needs() {
        let (address, leader) = (([127, 0, 0, 1], 1).into(), To::Group(Role::Proposer));
        for (is_in_node, frontier, skips_to, source) in [
            (true, 5, 0, To::Peer(address)),
            (true, 5, 16_384, leader),
            (false, 5, 0, To::Peer(address)),
            (false, 50, 0, leader),
        ] {
            let (mut catch_up, mut out) = (CatchUpTimer::new(1), outbox());
            let (log_id, kept_from, complete_until) = (out.log_id(), 0, 50);
            let log =
                LocalLog { address, log_id, kept_from, complete_until, narrow_until: 0, is_confirmed: true };
            match is_in_node {
                true => out.host_mut().local_log = Some(log),
                false => catch_up.use_neighbour(log),
            }
            catch_up.skip_to(skips_to);
            let gap = Range::new(frontier, 20_000);
            let asked =
                (0..9).find_map(|ms| catch_up.turn_in_node(ms * MS, 0, gap, &|_| Missing::new(), &mut out));
            assert_eq!(asked.map(|(_, to)| to), Some(source), "{is_in_node} {frontier} {skips_to}");
        }
    }
}
