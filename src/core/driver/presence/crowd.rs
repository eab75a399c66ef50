//! Keeps the questions of a crowd of guests from causing a congestion collapse.
//!
//! A server that answers late is usually busy. If each of a thousand guests then asked again quickly, or through a
//! group that all the others read, no answer would ever come in time.

use super::{Asked, IDLE_RENEWAL, KnownStart, Presence, REPEATS};
use crate::limits::{CROWD, MS, US};
use crate::protocol::Nanos;
use crate::protocol::outbox::GuestState;
use crate::protocol::token_bucket::TokenBucket;
use wire::{Body, Kind, Packet, Role, traits};

/// A server challenges 2,000 new guests a second. The replies to a burst of 64 fit the smallest default buffer.
const NEWCOMER_COST: Nanos = 500 * US;
const NEWCOMER_BURST: Nanos = 64 * NEWCOMER_COST;
/// A group carries 100 questions and answers a second, for those whose direct path is blocked.
const DETOUR_COST: Nanos = 10 * MS;
const DETOUR_BURST: Nanos = 128 * DETOUR_COST;
/// Every guest reads each detour, so a server limits its detours to 2,000 such reads a second.
const READ_COST: Nanos = 500 * US;
/// A guest, or the server of a crowd, begins detours once its direct questions have failed for this long. A
/// shorter silence usually means a busy host.
const DETOUR_AFTER: Nanos = 1_500 * MS;
/// A server counts its guests at most this often.
const CENSUS: Nanos = 10 * MS;
/// The guests of a crowd spread the questions that can wait over this time.
const SPREAD: Nanos = 2_000 * MS;
/// They also wait up to this many times as long before they repeat one.
const SLOWER: u64 = 8;

#[derive(Default)]
pub(super) struct CrowdControl {
    /// What the role published in its last turn.
    guest: GuestState,
    /// Some server has asked this guest through a group.
    pub has_seen_detour: bool,
    newcomers: TokenBucket,
    detours: TokenBucket,
    /// How many guests a server has asked lately, and when it counts them again.
    census: (usize, Nanos),
}

impl CrowdControl {
    /// Whether one more new guest may be challenged now.
    pub(super) fn admits_newcomer(&mut self, now: Nanos) -> bool {
        self.newcomers.try_spend(now, NEWCOMER_COST, NEWCOMER_BURST)
    }
}

impl Presence {
    #[inline]
    pub fn set_guest_state(&mut self, state: GuestState) {
        self.crowd.guest = state;
    }

    /// Takes note of a packet that came through a multicast group. Returns whether it is of another
    /// learner, with which this one has nothing to do.
    #[inline]
    pub fn overhears(&mut self, now: Nanos, packet: &Packet<'_>) -> bool {
        if self.me.role.is_guest() && matches!(packet.body, Body::Hello(hello, ..) if hello.asked().is_some())
        {
            self.crowd.detours.try_spend(now, DETOUR_COST, DETOUR_BURST);
        }
        packet.sender.role == Role::Learner
            && self.crowd.guest.traits & traits::PLAIN != 0
            && packet.sender.id != self.me.id
    }

    /// Whether the packet only shows that a guest, or the server of a quiet guest, still runs.
    pub(super) fn is_routine(&self, packet: &Packet<'_>) -> bool {
        let is_quiet = self.crowd.guest.traits & traits::QUIET != 0;
        // A gateway's learner keeps asking for the end of the log, to notice soon if it cannot send.
        let is_probing = self.crowd.guest.awaits_log_end && self.crowd.guest.traits & traits::PASSIVE != 0;
        match packet.body {
            Body::Watermark(_) if is_probing => false,
            Body::Hello(..) => is_quiet || packet.sender.role.is_guest(),
            Body::Report(_) => packet.sender.role.is_guest(),
            Body::Watermark(_) | Body::JoinAnswer(..) | Body::Retention(..) | Body::Pressure(..) => is_quiet,
            Body::Admission(..) | Body::Ack(_, []) | Body::Phase2b(_, _, []) => is_quiet,
            _ => false,
        }
    }

    /// How long the question for this packet can wait. A guest that follows a leader can do without the acceptors
    /// meanwhile. Until then it may need them to tell which log is the present one.
    pub(super) fn question_delay(&self, packet: &Packet<'_>, is_believed: bool) -> Nanos {
        let can_wait = self.crowd.guest.is_crowded == Some(true)
            && (is_believed || packet.sender.role == Role::Acceptor && !self.crowd.guest.awaits_log_end)
            && (packet.kind == Kind::Phase2b || self.is_routine(packet));
        if can_wait { 1 + self.secret % SPREAD } else { 0 }
    }

    /// The first pause before a question is repeated.
    pub(super) fn retry_pause(&self) -> Nanos {
        match self.crowd.guest.is_crowded {
            // Several tries must fit into the time in which an answer still counts.
            Some(true) => (self.patience / 8).clamp(self.again, SLOWER * self.again),
            _ => self.again,
        }
    }

    /// Whether the next question between a guest and a server goes through a group.
    pub(super) fn takes_detour(&mut self, now: Nanos, asked: Asked, is_needed: bool) -> bool {
        if self.is_unicast {
            return false;
        }
        // In a crowd a lost question may be repeated only with the next greeting, seconds later.
        let has_failed = asked.times > REPEATS && now >= asked.first + DETOUR_AFTER;
        let (is_due, cost) = if self.me.role.is_guest() {
            let may_begin = self.crowd.guest.is_crowded == Some(false) || self.crowd.has_seen_detour;
            (has_failed && may_begin, DETOUR_COST)
        } else {
            let guests = self.count_guests(now);
            (has_failed || guests <= CROWD, DETOUR_COST.max(guests as u64 * READ_COST))
        };
        (is_needed || is_due) && self.crowd.detours.try_spend(now, cost, DETOUR_BURST.max(cost))
    }

    fn count_guests(&mut self, now: Nanos) -> usize {
        if now >= self.crowd.census.1 {
            let is_recent = |known: &&KnownStart| {
                let asked = known.asked.iter().map(|asked| asked.last);
                let mut times = asked.chain(known.answer.map(|answer| answer.at));
                times.any(|at| at > 0 && now < at + 2 * IDLE_RENEWAL)
            };
            let guests = self.known.iter().flatten().filter(|known| known.sender.role.is_guest());
            self.crowd.census = (guests.filter(is_recent).count(), now + CENSUS);
        }
        self.crowd.census.0
    }
}
