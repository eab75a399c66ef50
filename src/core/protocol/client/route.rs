//! Where a client sends its entries.
//!
//! It sends them straight to the leader, which spares the other proposers. If the leader is not known, or does
//! not answer, it sends them to the group of all proposers. That is a *detour*.

use crate::limits::MS;
use crate::protocol::{Nanos, Outbox, To};
use core::net::SocketAddr;
use wire::Role;

/// The direct path counts as blocked after this many timeouts in a row.
pub(super) const DIRECT_FAILURES: u32 = 3;
/// How long a detour around a blocked path lasts. The next try costs one timeout if the path is still blocked.
pub(super) const DETOUR_TIME: Nanos = 10_000 * MS;

/// The leader's address, and whether packets get there.
#[derive(Default)]
pub(super) struct Route {
    leader: Option<SocketAddr>,
    /// No leader has answered since the last timeout.
    is_overdue: bool,
    /// The timeouts in a row that direct packets have caused.
    failures: u32,
    /// When the detour around a blocked path ends.
    detour_ends: Nanos,
    /// One past the sequence number of the last entry that went to the group.
    detoured_until: u64,
}

impl Route {
    /// Returns where the next entry goes. A path that `is_policed` never counts as blocked, because the policer
    /// explains its timeouts, and a detour would only add copies.
    #[inline]
    pub(super) fn choose(&mut self, now: Nanos, is_policed: bool, out: &Outbox) -> To {
        let is_blocked = self.failures >= DIRECT_FAILURES && now < self.detour_ends && !is_policed;
        match self.leader {
            Some(leader) if !self.is_overdue && !is_blocked => To::Peer(leader),
            _ => {
                self.detoured_until = out.sequence() + 1;
                To::Group(Role::Proposer)
            }
        }
    }

    /// Another proposer leads, and its path has not failed yet.
    pub(super) fn on_new_leader(&mut self) {
        self.failures = 0;
    }

    /// The leader has spoken from this address.
    #[inline]
    pub(super) fn on_leader_heard(&mut self, from: SocketAddr) {
        (self.leader, self.is_overdue) = (Some(from), false);
    }

    /// The leader has heard the packet before `heard_until`. If that was a direct one, the path is open.
    #[inline]
    pub(super) fn on_ack(&mut self, heard_until: u64) {
        if heard_until > self.detoured_until {
            self.failures = 0;
        }
    }

    /// A timeout has passed, so entries take the detour until a leader is heard. Returns whether one was heard
    /// since the timeout before.
    pub(super) fn on_timeout(&mut self) -> bool {
        !core::mem::replace(&mut self.is_overdue, true)
    }

    /// Notes that probes are about to take the detour, and counts a failure if a direct packet `has_failed`.
    /// Returns the leader if its path seems blocked, so that one more probe goes there.
    ///
    /// A lone entry gets no ack before its decision, so a slow disk looks like a blocked path. The answer to that
    /// last direct packet tells them apart.
    pub(super) fn on_probes(&mut self, now: Nanos, has_failed: bool) -> Option<To> {
        let leader = self.leader()?;
        self.failures += u32::from(has_failed);
        (self.failures >= DIRECT_FAILURES).then(|| {
            self.detour_ends = now + DETOUR_TIME;
            leader
        })
    }

    /// The direct path, if a leader was ever heard.
    pub(super) fn leader(&self) -> Option<To> {
        self.leader.map(To::Peer)
    }

    /// Whether no leader has answered since the last timeout.
    pub(super) fn is_overdue(&self) -> bool {
        self.is_overdue
    }

    /// Whether the direct path was blocked lately. This outlasts the detour, because an idle client tests no path.
    pub(super) fn was_blocked(&self, now: Nanos) -> bool {
        self.failures >= DIRECT_FAILURES && now < self.detour_ends + DETOUR_TIME
    }
}
