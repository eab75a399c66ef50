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
//! The leader asks those who are to pass something on again and again, and sends all copies itself as soon
//! as one of them does not answer in time, or keeps stalling. What was lost until then is repaired like any other loss. So a
//! mistake here costs time, and never a value. Members that are not heard get no proposals meanwhile. They
//! catch up when they are back.
//!
//! Passive learners pass nothing on. They are the last leaves, and those that find no place there get their
//! copies from the leader.

use crate::limits::{MS, READ_DELAY, ROSTER_MAX};
use crate::protocol::{Nanos, Outbox, To};
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::{Listener, ProcessId, Relay, flags};
use zerocopy::IntoBytes;

/// How many copies of a proposal a process of a tree sends.
pub const COPIES: usize = 2;
/// With more listeners a tree is as fast as a chain, at 1 Gbit/s.
const CHAIN_MAX: usize = 6;
/// From this round trip on, the hops of a chain cost more than the copies that it saves. A sample
/// includes the time for which a proposer that does not lead leaves packets unread.
pub const FAR: Nanos = 3 * MS / 2 + READ_DELAY;
/// How often the leader asks.
const ASK: Nanos = 20 * MS;
/// How long an answer counts. A busy host may pause for some tens of milliseconds.
const TRUST: Nanos = 200 * MS;
/// A relay that leaves all questions without an answer for longer has stalled.
const STALL: Nanos = 2 * ASK;
/// How long a receiver passes on what it gets, after it was asked.
const SERVE: Nanos = 2 * TRUST;
/// If the copies for all listeners have more bytes than this in a [`PERIOD`], others shall pass them on.
/// That is 240 Mbit/s. With less the shorter way is worth more.
const MUCH: u64 = 300_000;
/// A tree pays this much sooner, because it takes a value to many in few hops. So it also helps slow links.
const TREE_SOONER: u64 = 10;
const PERIOD: Nanos = 10 * MS;
/// For this long after much was sent it pays to go on.
const LULL: Nanos = 200 * MS;
/// For this long the leader sends all copies itself after relays have lost its proposals.
const AVOID: Nanos = 2_000 * MS;

/// Who passes the proposals of this process on, and to whom.
#[derive(Default)]
pub struct RelayTree {
    arrangement: u32,
    /// How many copies each process sends: 1 in a chain.
    copies: usize,
    /// All listeners that are heard. The first `copies` get the proposals from this process, the next ones
    /// from the first listener, and so on.
    listeners: Vec<Listener>,
    /// Those who get their copies from this process while the others relay.
    direct: Vec<SocketAddr>,
    /// How many there are with those that are not heard.
    all: usize,
    /// One for each listener that is a relay, in the same order.
    relays: Vec<RelayHealth>,
    asked: Nanos,
    /// When the present period began, and how many bytes were sent in it.
    counted: (Nanos, u64),
    /// Until then it pays to have others pass proposals on.
    pays_until: Nanos,
    /// [`Outbox::repeats`] at the end of the last turn.
    repeats: u64,
    avoided_until: Nanos,
}

/// How promptly a relay answers. One that is slow but never silent for long would set the pace for all behind it.
#[derive(Clone, Copy, Default)]
struct RelayHealth {
    answered: Option<Nanos>,
    /// The first question since that answer.
    asked: Option<Nanos>,
    /// The time for which it has stalled, less the time in which it has kept up.
    stalled: Nanos,
}

impl RelayHealth {
    fn note_answer(&mut self, now: Nanos) {
        self.answered = Some(now);
        self.stalled = match self.asked.take().map(|asked| now - asked) {
            Some(waited) if waited > STALL => (self.stalled + waited.min(TRUST / 2)).min(2 * TRUST),
            Some(_) => self.stalled.saturating_sub(ASK),
            None => self.stalled,
        };
    }

    fn is_reliable(&self, now: Nanos) -> bool {
        self.answered.is_some_and(|answered| now < answered + TRUST) && self.stalled <= TRUST
    }
}

impl RelayTree {
    /// Allocates everything it will ever use.
    pub fn new() -> RelayTree {
        let (listeners, relays) = (Vec::with_capacity(ROSTER_MAX), Vec::with_capacity(ROSTER_MAX));
        RelayTree { listeners, relays, direct: Vec::with_capacity(ROSTER_MAX), ..RelayTree::default() }
    }

    /// The listeners may be others now. `all`: how many there are with those that are not heard.
    pub fn arrange(
        &mut self,
        able: impl Iterator<Item = Listener> + Clone,
        passive: impl Iterator<Item = Listener> + Clone,
        all: usize,
    ) {
        let (relays, leaves) = (able.clone().count(), passive.clone().count());
        let copies = if relays + leaves <= CHAIN_MAX && leaves <= 1 { 1 } else { COPIES };
        let (mut ordered, places) = (able.chain(passive), copies * (relays + 1));
        let is_same = |(old, new): (&Listener, Listener)| old.as_bytes() == new.as_bytes();
        // A client that comes or goes must not make the relays prove themselves again.
        if (copies, places.min(relays + leaves)) != (self.copies, self.listeners.len())
            || !self.listeners.iter().zip(ordered.clone()).all(is_same)
        {
            // The next round of questions tells the relays. One for each newcomer would cost their square.
            (self.arrangement, self.copies) = (self.arrangement.wrapping_add(1), copies);
            self.listeners.clear();
            self.listeners.extend(ordered.clone().take(places));
            self.relays.clear();
            self.relays
                .resize(self.listeners.len().saturating_sub(copies).div_ceil(copies), RelayHealth::default());
        }
        self.all = all;
        self.direct.clear();
        self.direct.extend(ordered.by_ref().take(copies).map(|one| one.at()));
        self.direct.extend(ordered.skip(places - copies).map(|one| one.at()));
    }

    /// Who gets proposals from this process if it sends this many copies. `None`: all listeners do.
    pub fn direct(&self, copies: usize) -> Option<&[SocketAddr]> {
        (copies < self.all).then_some(&self.direct)
    }

    /// Gives up the relays if the leader has only repeated itself for a while: a link between two of them
    /// may be broken. Takes the bytes of this turn's proposals, and returns how many are surely new.
    pub fn watch_repeats(&mut self, now: Nanos, bytes: usize, out: &Outbox) -> usize {
        let packets = out.repeats.saturating_sub(core::mem::replace(&mut self.repeats, out.repeats));
        let repeated = packets as usize * out.layout().packet;
        if bytes > 0 && bytes <= repeated && now + LULL / 2 > self.pays_until && self.copies(now) < self.all {
            (self.pays_until, self.avoided_until) = (now, now + AVOID);
        }
        bytes.saturating_sub(repeated)
    }

    /// This process sends proposals of so many bytes to all listeners.
    pub fn sends(&mut self, now: Nanos, bytes: usize) {
        let (since, sum) = &mut self.counted;
        if now - *since >= PERIOD {
            (*since, *sum) = (now, 0);
        }
        *sum += (bytes * self.all) as u64;
        let much = if self.all <= CHAIN_MAX { MUCH } else { MUCH / TREE_SOONER };
        if *sum >= much && now >= self.avoided_until {
            self.pays_until = now + LULL;
        }
    }

    /// How many of the listeners get copies from this process. The others get them from these.
    pub fn copies(&self, now: Nanos) -> usize {
        let is_reliable = |relay: &RelayHealth| relay.is_reliable(now);
        let passed_on =
            now < self.pays_until && !self.relays.is_empty() && self.relays.iter().all(is_reliable);
        if passed_on { self.direct.len() } else { self.all }
    }

    /// Asks those who are to pass something on, if it is time to.
    pub fn ask(&mut self, now: Nanos, out: &mut Outbox) {
        if now >= self.pays_until || now < self.asked + ASK {
            return;
        }
        self.asked = now;
        let body = Relay { arrangement: self.arrangement.into(), reserved: 0.into() };
        for at in 0..self.relays.len() {
            let children = &self.listeners[self.copies * (at + 1)..];
            let children = &children[..children.len().min(self.copies)];
            let to = To::Peer(self.listeners[at].at());
            self.relays[at].asked.get_or_insert(now);
            out.send_flagged(to, flags::ASK, &body, &[children.as_bytes()]);
        }
    }

    /// A process says that it passes on what it gets.
    pub fn hears(&mut self, now: Nanos, from: SocketAddr, answer: &Relay) {
        let asked = self.listeners.iter().take(self.relays.len()).position(|one| one.at() == from);
        if let Some(at) = asked.filter(|_| answer.arrangement.get() == self.arrangement) {
            self.relays[at].note_answer(now);
        }
    }
}

/// What this process passes on for another one.
#[derive(Default)]
pub struct Forwarding {
    /// The leader, and until when it counts on this process.
    leader: Option<(ProcessId, Nanos)>,
    to: heapless::Vec<SocketAddr, COPIES>,
}

impl Forwarding {
    /// A leader asks this process to pass its proposals on.
    pub fn asked(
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
    pub fn current(&self, now: Nanos) -> Option<(ProcessId, &[SocketAddr])> {
        let (leader, _) = self.leader.filter(|(_, until)| now < *until && !self.to.is_empty())?;
        Some((leader, &self.to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::{Body, Layout, Packet, Role};

    const S: Nanos = 1000 * MS;
    const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: 0 };

    fn listener(id: u16) -> Listener {
        let process = ProcessId { role: Role::Learner, id, incarnation: 1 };
        Listener::new(process, SocketAddr::from(([10, 0, 0, id as u8], 8000)))
    }

    fn outbox() -> Outbox {
        Outbox::new(LAYOUT, ProcessId { role: Role::Proposer, id: 1, incarnation: 1 })
    }

    /// Who is asked, and to whom that one is to pass proposals on.
    fn asks(tree: &mut RelayTree, now: Nanos) -> Vec<(String, Vec<u16>)> {
        let mut out = outbox();
        tree.ask(now, &mut out);
        out.queued(&[])
            .map(|(to, bytes)| match (to, Packet::parse(bytes).expect("it was just made").body) {
                (To::Peer(to), Body::Relay(_, listeners)) => {
                    (to.ip().to_string(), listeners.iter().map(|one| one.id.get()).collect())
                }
                other => panic!("{other:?}"),
            })
            .collect()
    }

    #[test]
    fn under_load_one_or_two_copies_leave_and_everybody_gets_one() {
        for count in 1..40 {
            let mut tree = RelayTree::new();
            tree.arrange((1..=count).map(listener), core::iter::empty(), count.into());
            assert!(asks(&mut tree, S).is_empty(), "nothing was sent yet");
            tree.sends(S, MUCH as usize);
            let asked = asks(&mut tree, S);
            let copies = if usize::from(count) <= CHAIN_MAX { 1 } else { 2 };
            let mut reached: Vec<u16> = (1..=count.min(copies)).collect();
            reached.extend(asked.iter().flat_map(|(_, to)| to));
            assert_eq!(reached, (1..=count).collect::<Vec<_>>(), "each once");
            assert_eq!(tree.copies(S), usize::from(count), "nobody has answered");
            let answer = Relay { arrangement: tree.arrangement.into(), reserved: 0.into() };
            for at in 0..asked.len() {
                tree.hears(S, listener(at as u16 + 1).at(), &answer);
            }
            assert_eq!(tree.copies(S), usize::from(count.min(copies)));
        }
    }

    #[test]
    fn all_copies_leave_when_somebody_is_silent_or_the_listeners_are_others_or_little_is_sent() {
        let mut tree = RelayTree::new();
        let ready = |tree: &mut RelayTree, now| {
            tree.arrange((1..=8).map(listener), core::iter::empty(), 8);
            tree.sends(now, MUCH as usize);
            let answer = Relay { arrangement: tree.arrangement.into(), reserved: 0.into() };
            for id in [1, 2, 3] {
                tree.hears(now, listener(id).at(), &answer);
            }
            assert_eq!(tree.copies(now), 2);
            answer
        };
        let answer = ready(&mut tree, MS);
        for id in [2, 3] {
            tree.hears(TRUST / 2, listener(id).at(), &answer);
        }
        tree.sends(MS + TRUST, MUCH as usize);
        assert_eq!(tree.copies(MS + TRUST), 8, "the first one is silent");
        let old = ready(&mut tree, 300 * MS);
        tree.arrange((1..=5).map(listener), core::iter::empty(), 5);
        for id in [1, 2, 3] {
            tree.hears(300 * MS, listener(id).at(), &old);
        }
        assert_eq!(tree.copies(300 * MS), 5, "they answer for another arrangement");
        ready(&mut tree, 600 * MS);
        assert_eq!(tree.copies(600 * MS + LULL), 8);
    }

    #[test]
    fn a_relay_that_keeps_stalling_is_bypassed_until_it_keeps_up() {
        let mut tree = RelayTree::new();
        tree.arrange((1..=2).map(listener), core::iter::empty(), 2);
        let answer = Relay { arrangement: tree.arrangement.into(), reserved: 0.into() };
        let mut now = S;
        let mut copies_after = |answers, apart| {
            for _ in 0..answers {
                tree.sends(now, MUCH as usize);
                asks(&mut tree, now);
                now += apart;
                tree.hears(now, listener(1).at(), &answer);
            }
            tree.copies(now)
        };
        assert_eq!(copies_after(1, 100 * MS), 1, "a busy host may pause");
        assert_eq!(copies_after(2, 100 * MS), 2);
        assert_eq!(copies_after(10, ASK), 1);
    }

    #[test]
    fn members_that_are_not_heard_keep_nobody_from_passing_proposals_on() {
        let mut tree = RelayTree::new();
        tree.arrange((1..=2).map(listener), core::iter::empty(), 7);
        tree.sends(MS, MUCH as usize);
        assert_eq!(tree.copies(MS), 7);
        let answer = Relay { arrangement: tree.arrangement.into(), reserved: 0.into() };
        tree.hears(MS, listener(1).at(), &answer);
        assert_eq!(tree.copies(MS), 1);
    }

    #[test]
    fn forwarding_ends_when_it_is_not_asked_for_any_more() {
        let (mut forwarding, mut out) = (Forwarding::default(), outbox());
        let (leader, at) = (ProcessId { role: Role::Proposer, id: 1, incarnation: 1 }, listener(9).at());
        let relay = Relay { arrangement: 4.into(), reserved: 0.into() };
        assert_eq!(forwarding.current(0), None);
        forwarding.asked(MS, (leader, at), &relay, &[listener(3), listener(4)], &mut out);
        assert_eq!(forwarding.current(2 * MS), Some((leader, &[listener(3).at(), listener(4).at()][..])));
        assert_eq!(forwarding.current(MS + SERVE), None);
        assert_eq!(out.queued(&[]).map(|(to, _)| to).collect::<Vec<_>>(), [To::Peer(at)]);
    }
}
