//! Passing proposals on, where there is no multicast.
//!
//! A leader that sends every listener a copy needs a link as many times as fast as its values. So under
//! load others pass its proposals on: along a chain if there are few, as in [RingPaxos §3], or else along a
//! tree. A chain leaves the whole link to the values, but each process on it takes time. Acceptors come
//! first, because the leader waits for them:
//!
//! ```text
//! leader ─► A1 ─► A2 ─► A3 ─► L1 ─► L2 ─► P2
//!
//! leader ─► A1 ─► A3, L1 …
//!        ─► A2 ─► L2, L3 …
//! ```
//!
//! The leader asks those who are to pass something on again and again. If one of them does not answer in
//! time, or keeps stalling, the leader sends that one's copies itself. What was lost until then is repaired like any other
//! loss. So a mistake here costs time, and never a value. Members that are not heard get no proposals meanwhile. They
//! catch up when they are back. A majority may wait behind an acceptor, so that one gets only a few round trips
//! to answer (invariant 27).
//!
//! Passive learners pass nothing on. They are the last leaves, and those that find no place there get their
//! copies from the leader.

mod trial;

use crate::limits::{MS, ROSTER_MAX, US};
use crate::protocol::{Nanos, Outbox, To};
use alloc::vec::Vec;
use core::net::SocketAddr;
use trial::ChainTrial;
use wire::{Listener, ProcessId, Relay, Role, flags};
use zerocopy::IntoBytes;

/// How many copies of a proposal a process of a tree sends.
pub(super) const COPIES: usize = 2;
/// With more listeners a tree is as fast as a chain, at 1 Gbit/s.
pub(super) const CHAIN_MAX: usize = 6;
/// A path with this round trip gets no relays, because their hops would cost more than the copies that they
/// save. On a shorter path that is full, votes that take this long make the link count as slow.
pub(super) const FAR: Nanos = 7 * MS / 2;
/// How often the leader asks at most: in a tree or on a slow link, and in a quick chain.
const ASK: Nanos = 20 * MS;
const ASK_CHAIN: Nanos = 5 * MS;
/// How long an answer counts. A busy host may pause for some tens of milliseconds.
const TRUST: Nanos = 200 * MS;
/// A relay that leaves all questions without an answer for longer has stalled. If questions are rare, it
/// has more time, so that a lost one does not count.
const STALL: Nanos = 2 * ASK;
/// How long a receiver passes on what it gets, after it was asked.
const SERVE: Nanos = 2 * TRUST;
/// If the copies for all listeners have more bytes than this in a [`PERIOD`], others shall pass them on.
/// That is 240 Mbit/s. With less the shorter way is worth more.
const MUCH: u64 = 300_000;
/// A tree pays this much sooner, because it takes a value to many in few hops. So it also helps slow links.
const TREE_SOONER: u64 = 10;
const PERIOD: Nanos = 10 * MS;
/// Votes that take this long suggest a full link. A chain then begins at the same load as a tree, because its
/// hops add little to that delay.
const SLOW: Nanos = 10 * MS;
/// For this long the link still counts as slow. The relays themselves may have ended the delay.
const SLOW_KEPT: Nanos = 5_000 * MS;
/// For this long after much was sent it pays to go on.
const LULL: Nanos = 200 * MS;
/// A tree takes longer to drain, and a restart costs a copy for everybody.
const TREE_LULL: Nanos = 3 * LULL;
/// If no relay answers for longer, the queue of the leader's link is no excuse.
const BACKLOG_MAX: Nanos = 2_000 * MS;
/// For this long the leader sends all copies itself after relays have lost its proposals.
const AVOID: Nanos = 2_000 * MS;

/// Who passes the proposals of this process on, and to whom.
#[derive(Default)]
pub(super) struct RelayTree {
    /// How many copies each process sends: 1 in a chain.
    copies: usize,
    /// All listeners that are heard. The first `copies` get the proposals from this process, the next ones
    /// from the first listener, and so on. The last ones may find no relay.
    listeners: Vec<Listener>,
    /// Those who get their copies from this process while others relay. Empty: nobody relays.
    direct: Vec<SocketAddr>,
    /// How many there are with those that are not heard.
    all: usize,
    /// One for each listener that is a relay, in the same order.
    relays: Vec<RelayHealth>,
    asked: Nanos,
    /// When the newest question was asked that any relay has answered, or a later horizon.
    answered: Nanos,
    /// When the present period began, and how many bytes were sent in it.
    counted: (Nanos, u64),
    /// Until then it pays to have others pass proposals on.
    pays_until: Nanos,
    /// [`crate::protocol::outbox::OutboxCounters::repeats`] at the end of the last turn.
    repeats: u64,
    avoided_until: Nanos,
    /// How long votes take, and until when the link counts as slow because of that.
    round_trip: Nanos,
    slow_until: Nanos,
    trial: ChainTrial,
}

/// How promptly a relay answers. One that is slow but never silent for long would set the pace for all behind it.
#[derive(Clone, Copy, Default)]
struct RelayHealth {
    /// The first question that named its present children.
    since: Option<Nanos>,
    /// The newest question that it has answered.
    answered: Option<Nanos>,
    /// The horizon at the first question since that answer.
    asked: Option<Nanos>,
    /// The time for which it has stalled, less the time in which it has kept up.
    stalled: Nanos,
    /// The oldest question that an acceptor has yet to answer. Other relays have [`TRUST`].
    owed: Option<Nanos>,
    /// An acceptor that was late gets its children back at this time. Otherwise a slow one would stall them in turns.
    bypassed_until: Nanos,
}

impl RelayHealth {
    /// `queue`: for how long the answer may have waited at the relay's own link.
    fn note_answer(&mut self, question: Nanos, horizon: Nanos, interval: Nanos, queue: Nanos) {
        self.answered = self.answered.max(Some(question));
        self.stalled = match self.asked.take().map(|asked| horizon.saturating_sub(asked)) {
            // The horizon of a tree also leaps when the leader asks rarely, which is no fault of a relay.
            Some(waited)
                if question < horizon && waited > STALL.max((3 * interval).saturating_sub(ASK)) + queue =>
            {
                (self.stalled + waited.min(TRUST / 2)).min(2 * TRUST)
            }
            Some(_) => self.stalled.saturating_sub(interval),
            None => self.stalled,
        };
    }

    fn is_reliable(&self, horizon: Nanos) -> bool {
        self.answered.is_some_and(|answered| horizon < answered + TRUST)
            && self.stalled <= TRUST
            && horizon >= self.bypassed_until
    }
}

impl RelayTree {
    /// Allocates everything it will ever use.
    pub(super) fn new() -> RelayTree {
        let (listeners, relays) = (Vec::with_capacity(ROSTER_MAX), Vec::with_capacity(ROSTER_MAX));
        RelayTree { listeners, relays, direct: Vec::with_capacity(ROSTER_MAX), ..RelayTree::default() }
    }

    /// The listeners may be others now. `all`: how many there are with those that are not heard.
    pub(super) fn arrange(
        &mut self,
        able: impl Iterator<Item = Listener> + Clone,
        passive: impl Iterator<Item = Listener> + Clone,
        all: usize,
    ) {
        let (candidates, leaves) = (able.clone().count(), passive.clone().count());
        let count = candidates + leaves;
        let copies = if count <= CHAIN_MAX && leaves <= 1 { 1 } else { COPIES };
        if core::mem::replace(&mut self.copies, copies) != copies {
            self.relays.clear();
        }
        self.relays
            .resize(count.saturating_sub(copies).div_ceil(copies).min(candidates), RelayHealth::default());
        self.listeners.truncate(count);
        for (at, new) in able.chain(passive).enumerate() {
            match self.listeners.get_mut(at) {
                Some(old) if old.as_bytes() == new.as_bytes() => continue,
                Some(old) => *old = new,
                None => self.listeners.push(new),
            }
            // Only this place and its parent must prove themselves again. The next round of questions tells
            // them, because one round for each newcomer would cost their square.
            for changed in [Some(at), (at / copies).checked_sub(1)].into_iter().flatten() {
                if let Some(relay) = self.relays.get_mut(changed) {
                    *relay = RelayHealth::default();
                }
            }
        }
        self.all = all;
        self.direct.clear();
    }

    /// Who gets proposals from this process if it sends this many copies. `None`: all listeners do.
    pub(super) fn direct(&self, copies: usize) -> Option<&[SocketAddr]> {
        (copies < self.all && !self.direct.is_empty()).then_some(&self.direct)
    }

    /// Gives up the relays if the leader has only repeated itself for a while: a link between two of them
    /// may be broken. A relay may also answer every question and get no long packet. Its requests for repairs
    /// would hide that, so the leader's own verdict counts too.
    /// Takes the bytes of this turn's proposals, and returns how many are surely new.
    pub(super) fn watch_repeats(&mut self, now: Nanos, bytes: usize, out: &Outbox) -> usize {
        let packets = out
            .counters()
            .repeats
            .saturating_sub(core::mem::replace(&mut self.repeats, out.counters().repeats));
        let repeated = packets as usize * out.layout().packet;
        let is_stuck =
            bytes > 0 && bytes <= repeated && self.horizon(now) + self.lull(now) / 2 > self.pays_until;
        if (is_stuck || out.is_path_blocked(now)) && self.copies(now) < self.all {
            (self.pays_until, self.avoided_until) = (0, now + AVOID);
        }
        bytes.saturating_sub(repeated)
    }

    /// Votes take this long at present.
    pub(super) fn note_round_trip(&mut self, now: Nanos, round_trip: Nanos) {
        self.round_trip = round_trip;
        if round_trip >= SLOW {
            self.slow_until = now + SLOW_KEPT;
        }
    }

    /// This process sends proposals of so many bytes to all listeners.
    pub(super) fn sends(&mut self, now: Nanos, bytes: usize) {
        if let Some(until) = self.trial.count(now, bytes) {
            (self.pays_until, self.avoided_until) = (0, until);
        }
        let much =
            if self.all <= CHAIN_MAX && !self.has_long_queues(now) { MUCH } else { MUCH / TREE_SOONER };
        let (since, sum) = &mut self.counted;
        if now - *since >= PERIOD {
            (*since, *sum) = (now, 0);
        }
        *sum += (bytes * self.all) as u64;
        if *sum >= much {
            self.prolong(now);
        }
    }

    /// Congestion control holds the proposals back. It keeps the queues short and the pace even, so neither the
    /// round trip nor a burst would show that the link is full.
    pub(super) fn note_full_path(&mut self, now: Nanos, is_policed: bool) {
        if self.round_trip >= FAR || is_policed {
            self.slow_until = now + SLOW_KEPT;
        }
        // A policer's pace counts proposals and not their copies, so a trial would only flood it.
        if self.round_trip >= FAR && !is_policed && self.copies == 1 && !self.direct.is_empty() {
            self.trial.begin(now);
        }
        if self.has_long_queues(now) {
            self.prolong(now);
        }
    }

    fn prolong(&mut self, now: Nanos) {
        if now >= self.avoided_until {
            if !self.pays(now) {
                self.answered = now; // the relays may have stopped, so their old answers must age
                self.relays.iter_mut().for_each(|relay| relay.owed = None);
            }
            self.pays_until = now + self.lull(now);
        }
    }

    /// This process repairs what a listener has missed. The values of a tree may wait for that, but it is
    /// neither idle nor broken.
    pub(super) fn repairs(&mut self, now: Nanos) {
        if self.pays(now) {
            self.pays_until = now + TREE_LULL;
        }
    }

    /// Decides which listeners get copies from this process, and returns how many. The others get them
    /// from these.
    pub(super) fn copies(&mut self, now: Nanos) -> usize {
        self.direct.clear();
        if !self.pays(now) {
            return self.all;
        }
        // One lost question or answer does not count.
        let (horizon, timeout) = (self.horizon(now), 2 * (self.interval() + self.round_trip));
        for relay in
            self.relays.iter_mut().filter(|relay| relay.owed.is_some_and(|asked| horizon > asked + timeout))
        {
            relay.bypassed_until = horizon + 2 * timeout;
        }
        if !self.relays.iter().any(|relay| relay.is_reliable(horizon)) {
            return self.all;
        }
        for (at, siblings) in self.listeners.chunks(self.copies).enumerate() {
            let parent = at.checked_sub(1).and_then(|at| self.relays.get(at));
            if !parent.is_some_and(|relay| relay.is_reliable(horizon)) {
                self.direct.extend(siblings.iter().map(Listener::at));
            }
        }
        self.direct.len()
    }

    /// Asks those who are to pass something on, if it is time to.
    pub(super) fn ask(&mut self, now: Nanos, out: &mut Outbox) {
        if !self.pays(now) {
            return self.direct.clear();
        }
        if now < self.asked + self.interval() {
            return;
        }
        let horizon = self.horizon(now);
        (self.asked, self.answered) = (now / US * US, horizon); // a new question revives no old answer
        // The answer repeats this number, so it tells when its question was asked.
        let body = Relay { arrangement: ((now / US) as u32).into(), reserved: 0.into() };
        let families = self.listeners.iter().zip(self.listeners.chunks(self.copies.max(1)).skip(1));
        for (relay, (parent, children)) in self.relays.iter_mut().zip(families) {
            relay.since.get_or_insert(self.asked);
            relay.asked.get_or_insert(horizon);
            if parent.role == Role::Acceptor as u8 {
                relay.owed.get_or_insert(self.asked);
            }
            out.send_flagged(To::Peer(parent.at()), flags::ASK, &body, &[children.as_bytes()]);
        }
    }

    /// When to ask and judge the relays again. A leader that waits behind a silent one has no other reason to act.
    #[inline]
    pub(super) fn next_question(&self) -> Option<Nanos> {
        (self.asked < self.pays_until && !self.direct.is_empty()).then(|| self.asked + self.interval())
    }

    /// A process says that it passes on what it gets.
    pub(super) fn hears(&mut self, now: Nanos, from: SocketAddr, answer: &Relay) {
        let age = ((self.asked / US) as u32).wrapping_sub(answer.arrangement.get());
        let question = self.asked.checked_sub(Nanos::from(age) * US);
        let asked = self.listeners.iter().take(self.relays.len()).position(|one| one.at() == from);
        let (Some(at), Some(question)) = (asked, question) else { return };
        self.answered = self.answered.max(question);
        if self.relays[at].since.is_some_and(|since| question >= since) {
            let (horizon, interval) = (self.horizon(now), self.interval());
            let queue = if self.has_long_queues(now) { self.round_trip.min(TRUST / 2) } else { 0 };
            self.relays[at].note_answer(question, horizon, interval, queue);
            let owed = &mut self.relays[at].owed;
            *owed = owed.filter(|_| question < self.asked).map(|oldest| oldest.max(question + interval));
        }
    }

    /// The time by which relays are judged. Questions queue behind the proposals, so on a full link all
    /// answers are late, and more copies would only make them later. So in a tree a relay counts as late
    /// only if others have answered newer questions, or if it has stopped because nobody asked it.
    fn horizon(&self, now: Nanos) -> Nanos {
        let may_queue = self.has_long_queues(now) && now < self.asked + SERVE;
        if may_queue { self.answered.max(now.saturating_sub(BACKLOG_MAX)) } else { now }
    }

    fn pays(&self, now: Nanos) -> bool {
        self.horizon(now) < self.pays_until
    }

    /// Whether proposals may wait long at the links, as in a tree or on a slow link. It takes two relays to tell
    /// that from a late relay.
    pub(super) fn has_long_queues(&self, now: Nanos) -> bool {
        (self.listeners.len() > CHAIN_MAX || now < self.slow_until) && self.relays.len() > 1
    }

    fn lull(&self, now: Nanos) -> Nanos {
        if self.has_long_queues(now) { TREE_LULL } else { LULL }
    }

    /// Many relays are asked more rarely, to leave the link to the values.
    fn interval(&self) -> Nanos {
        match self.listeners.len() {
            ..=CHAIN_MAX => self.round_trip.clamp(ASK_CHAIN, ASK),
            _ => (self.relays.len() as u64 * 2 * MS).clamp(ASK, TRUST / 3),
        }
    }
}

/// What this process passes on for another one.
#[derive(Default)]
pub(super) struct Forwarding {
    /// The leader, and until when it counts on this process.
    leader: Option<(ProcessId, Nanos)>,
    to: heapless::Vec<SocketAddr, COPIES>,
}

impl Forwarding {
    /// A leader asks this process to pass its proposals on.
    pub(super) fn asked(
        &mut self,
        now: Nanos,
        (leader, from): (ProcessId, SocketAddr),
        relay: &Relay,
        to: &[Listener],
        out: &mut Outbox,
    ) {
        self.leader = Some((leader, now + SERVE));
        self.to = to.iter().take(COPIES).map(Listener::at).collect();
        let answer = Relay { arrangement: relay.arrangement, reserved: 0.into() };
        out.send(To::Peer(from), &answer, &[]);
    }

    /// Whose proposals to pass on, and to whom.
    #[inline]
    pub(super) fn current(&self, now: Nanos) -> Option<(ProcessId, &[SocketAddr])> {
        let (leader, _) = self.leader.filter(|(_, until)| now < *until && !self.to.is_empty())?;
        Some((leader, &self.to))
    }
}

#[cfg(test)]
mod tests;
