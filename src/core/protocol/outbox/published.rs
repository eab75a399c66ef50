//! What a role publishes about itself. The driver and the engine can only read it.

use super::Outbox;
use crate::limits::SPARED_MAX;
use crate::protocol::Nanos;
use core::net::SocketAddr;

/// The standing of a client or learner with the servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct GuestState {
    /// What the guest says about itself, see [`wire::traits`].
    pub traits: u8,
    /// The guest is quiet, and a leader that it hears has admitted it. So it hears the other servers rarely.
    pub is_settled: bool,
    /// Whether the leader has told the guest that there is a crowd. `None`: the guest cannot know yet.
    pub is_crowded: Option<bool>,
    /// This learner still asks the leader how far the log goes.
    pub awaits_log_end: bool,
}

/// Counts of a role's packets since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutboxCounters {
    /// Packets that did not fit into the outbox.
    pub overflowed: u64,
    /// Packets that repeat what was sent before, or ask for what is missing.
    pub repeats: u64,
    /// Packets of another log, which the role ignored.
    pub elsewhere: u64,
}

impl Outbox {
    #[inline]
    pub fn guest(&self) -> GuestState {
        self.guest
    }

    #[inline]
    pub fn counters(&self) -> OutboxCounters {
        self.counters
    }

    /// The leader's smoothed round trip from a proposal to a vote, including queues.
    #[inline]
    pub fn vote_round_trip(&self) -> Nanos {
        self.vote_round_trip
    }

    /// Whether congestion control holds the leader back.
    #[inline]
    pub fn is_path_full(&self) -> bool {
        self.is_path_full
    }

    /// Whether a policer sets that pace. It causes no delay that would show a slow link.
    #[inline]
    pub fn is_path_policed(&self) -> bool {
        self.is_path_policed
    }

    /// Whether the leader has found in this turn that an acceptor answers, but keeps missing a proposal.
    #[inline]
    pub fn is_path_blocked(&self, now: Nanos) -> bool {
        self.blocked_at == Some(now)
    }

    /// The receivers that should get no copies of proposals, because their paths cannot carry them.
    #[inline]
    pub fn spared(&self) -> &[SocketAddr] {
        &self.spared
    }

    pub(in crate::protocol) fn publish_spared(&mut self, spared: heapless::Vec<SocketAddr, SPARED_MAX>) {
        self.spared = spared;
    }

    pub(in crate::protocol) fn publish_guest(&mut self, state: GuestState) {
        self.guest = state;
    }

    #[inline]
    pub(in crate::protocol) fn publish_path(
        &mut self,
        vote_round_trip: Nanos,
        is_full: bool,
        is_policed: bool,
    ) {
        (self.vote_round_trip, self.is_path_full, self.is_path_policed) =
            (vote_round_trip, is_full, is_policed);
    }

    pub(in crate::protocol) fn publish_blocked_path(&mut self, now: Nanos) {
        self.blocked_at = Some(now);
    }

    #[inline]
    pub(in crate::protocol) fn count_repeats(&mut self, packets: u64) {
        self.counters.repeats += packets;
    }

    pub(in crate::protocol) fn count_packet_of_other_log(&mut self) {
        self.counters.elsewhere += 1;
    }
}
