//! A proposer: the shipped [`Phase1`], and the rule of `lead` in
//! `src/core/protocol/safety/proposals.rs`.
//!
//! It has no state: the packets that were sent determine what it may do. It may have read any of
//! them, in any order, and no timer holds it back. So the model tries every way to read a set of
//! 1b, and to leave some of them out afterwards. Packets of other ballots could only tell the proposer
//! that more lives are over, which leaves it fewer quorums.

use crate::learner::orders;
use crate::packets::{NOOP, PacketId, Packets, own};
use crate::shape::{INSTANCES, Plant, Shape};
use paxos_core::limits::PIPELINE;
use paxos_core::protocol::safety::phase1::Phase1;
use paxos_core::protocol::safety::quorum::{Acceptors, Lives, VoteTally, lives};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, RwLock};
use wire::{Ballot, Body, Phase1b};
use zerocopy::IntoBytes;

/// What a proposer learned from a quorum of promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quorum {
    /// The first instance of its phase 1. It knows that all below are decided.
    pub from: usize,
    /// One past the last instance for which it must propose again.
    pub end: usize,
    /// For each instance the highest ballot in which a value was accepted.
    best: [Ballot; INSTANCES],
    /// [Lamport01 §2.2] permits what it proposes.
    pub permitted: bool,
}

impl Quorum {
    /// The value that it proposes for an instance; 0: none. `of` returns the value that a ballot
    /// proposed.
    pub fn value(&self, ballot: usize, instance: usize, of: impl Fn(Ballot) -> u8) -> u8 {
        match (instance < self.from, instance < self.end, self.best[instance]) {
            (true, _, _) => 0,
            (_, false, _) => own(ballot),
            (_, _, Ballot::ZERO) => NOOP,
            (_, _, best) => of(best),
        }
    }
}

/// The possible results of reading a set of 1b.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    pub quorums: BTreeSet<Quorum>,
    /// A majority promised, but one of the lives is over.
    pub dead: bool,
    /// A majority promised, but one of them is blind.
    pub blind: bool,
}

/// The outcomes by ballot and by the 1b that were sent for it.
type Known = HashMap<(usize, Vec<PacketId>), Arc<Outcomes>>;

/// The acceptor that sent a promise, and its life.
fn voice(promise: &wire::Packet<'_>) -> (u16, u64) {
    let Body::Phase1b(body, ..) = promise.body else { unreachable!("only 1b are asked for") };
    (promise.sender.id, body.life.get())
}

pub struct Proposers {
    shape: Shape,
    acceptors: Acceptors,
    known: RwLock<Known>,
}

impl Proposers {
    pub fn new(shape: &Shape) -> Proposers {
        Proposers { shape: shape.clone(), acceptors: Acceptors::new(&shape.ids()), known: RwLock::default() }
    }

    /// Returns the possible results of reading these 1b of one ballot, or any subset of them. A
    /// proposer needs only one 1b of each life: what that life accepted below the ballot cannot
    /// have changed between two of them.
    pub fn outcomes(&self, packets: &Packets, ballot: usize, promises: &[PacketId]) -> Arc<Outcomes> {
        let key = (ballot, promises.to_vec());
        if let Some(known) = self.known.read().expect("no writer panics").get(&key) {
            return known.clone();
        }
        let mut outcomes = Outcomes::default();
        for left_out in 0..promises.len() {
            let mut fewer = promises.to_vec();
            fewer.remove(left_out);
            let fewer = self.outcomes(packets, ballot, &fewer);
            outcomes.quorums.extend(&fewer.quorums);
            outcomes.dead |= fewer.dead;
            outcomes.blind |= fewer.blind;
        }
        let sealed: Vec<_> = promises.iter().map(|id| packets.get(*id)).collect();
        let voices: BTreeSet<(u16, u64)> = sealed.iter().map(|sealed| voice(&sealed.packet())).collect();
        let instances = if voices.len() == sealed.len() { self.shape.instances } else { 0 };
        for from in 0..instances {
            orders(sealed.len(), &mut |order| {
                let read = order.iter().map(|at| sealed[*at].packet());
                self.read(&mut outcomes, ballot, from, read);
                true
            });
        }
        let outcomes = Arc::new(outcomes);
        self.known.write().expect("no writer panics").insert(key, outcomes.clone());
        outcomes
    }

    /// Whether the earlier of two 1b of one ballot counts wherever the later one does. It does if
    /// one life sent both, they say the same, and the earlier one knew no more lives.
    pub fn leads_wherever(&self, packets: &Packets, earlier: PacketId, later: PacketId) -> bool {
        let (earlier, later) = (packets.get(earlier), packets.get(later));
        let (earlier, later) = (earlier.packet(), later.packet());
        let (Body::Phase1b(one, knew, runs), Body::Phase1b(other, knows, again)) = (earlier.body, later.body)
        else {
            unreachable!("only promises are compared")
        };
        earlier.sender.id == later.sender.id
            && one.as_bytes() == other.as_bytes()
            && runs.as_bytes() == again.as_bytes()
            && lives(knew).zip(lives(knows)).all(|(before, now)| before <= now)
    }

    /// Reads these 1b in this order.
    fn read<'a>(
        &self,
        outcomes: &mut Outcomes,
        ballot: usize,
        from: usize,
        promises: impl Iterator<Item = wire::Packet<'a>> + Clone,
    ) {
        let number = Shape::ballot(ballot);
        let (mut phase1, mut seeing) =
            (Phase1::new(&self.acceptors, PIPELINE), Phase1::new(&self.acceptors, PIPELINE));
        phase1.begin(number, from as u64);
        seeing.begin(number, from as u64);
        let mut tally = VoteTally::new(&self.acceptors);
        let mut last = [Ballot::ZERO; INSTANCES];
        for packet in promises.clone() {
            let Body::Phase1b(body, told, runs) = packet.body else { unreachable!("only 1b are asked for") };
            let at = self.acceptors.index(packet.sender.id).expect("of one of the acceptors");
            let counts = tally.live(at, body.life.get(), lives(told));
            if !counts && self.shape.plant != Plant::PromisesOfAnyLife {
                outcomes.dead = true;
                continue;
            }
            let address = crate::packets::address(at);
            phase1.answer(at, address, body, runs);
            seeing.answer(at, address, &Phase1b { blind_until: 0.into(), ..*body }, runs);
            for (instance, last) in last.iter_mut().enumerate() {
                let run = runs.iter().find(|run| run.range().contains(instance as u64));
                *last = run.map_or(Ballot::ZERO, |run| run.ballot.get());
            }
        }
        let unaware = Lives::new(&self.acceptors);
        let quorum = match self.shape.plant {
            Plant::PromisesOfAnyLife => phase1.quorum(&unaware),
            _ => phase1.quorum(tally.lives()),
        };
        if !quorum {
            outcomes.dead |= phase1.quorum(&unaware);
            outcomes.blind |= seeing.quorum(tally.lives());
            return;
        }
        let lives = if self.shape.plant == Plant::PromisesOfAnyLife { &unaware } else { tally.lives() };
        // It may leave out any acceptors. Leaving out all of them makes all count again.
        for left_out in 0..1_u16 << self.acceptors.len() {
            if self.acceptors.len() - left_out.count_ones() as usize >= self.acceptors.majority() {
                phase1.leave_out(u16::MAX, lives);
                phase1.leave_out(left_out, lives);
                outcomes.quorums.extend(self.conclude(&phase1, last, promises.clone()));
            }
        }
    }

    /// What a proposer with a quorum proposes. `last` is what the last of the 1b has reported.
    fn conclude<'a>(
        &self,
        phase1: &Phase1,
        last: [Ballot; INSTANCES],
        promises: impl Iterator<Item = wire::Packet<'a>> + Clone,
    ) -> Option<Quorum> {
        let from = phase1.from() as usize;
        if phase1.complete_until().is_some_and(|(until, _)| until > from as u64) {
            return None; // it first learns those instances, and begins phase 1 after them
        }
        let mut quorum =
            Quorum { from, end: phase1.end() as usize, best: [Ballot::ZERO; INSTANCES], permitted: true };
        let page = quorum.best.iter_mut().enumerate().take(quorum.end.min(self.shape.instances));
        for (instance, best) in page.skip(from) {
            *best = match self.shape.plant {
                Plant::LastAnswerWins => last[instance],
                Plant::OwnValueAlways => Ballot::ZERO,
                _ => phase1.best(instance as u64),
            };
        }
        quorum.permitted = self.permits(&quorum, promises);
        Some(quorum)
    }

    /// A second, plain statement of the rule. A majority has promised. For each instance at least
    /// half of the acceptors reported no ballot above the proposed one, and none of those is blind
    /// there. No life among them is over, as far as these 1b tell. Some acceptor reported the proposed
    /// ballot itself. (A 1b that begins above an instance speaks of it too, if the acceptor has accepted
    /// nothing that high.)
    fn permits<'a>(&self, quorum: &Quorum, promises: impl Iterator<Item = wire::Packet<'a>> + Clone) -> bool {
        let bodies = || {
            promises.clone().map(|packet| match packet.body {
                Body::Phase1b(body, told, runs) => (packet.sender.id, body, told, runs),
                _ => unreachable!("only 1b are asked for"),
            })
        };
        let mut latest: BTreeMap<u16, u64> = BTreeMap::new();
        for (id, body, told, _) in bodies() {
            let known = lives(told).enumerate().map(|(at, life)| (at as u16 + 1, life));
            for (of, life) in known.chain([(id, body.life.get())]) {
                let entry = latest.entry(of).or_default();
                *entry = life.max(*entry);
            }
        }
        let told = |runs: &[wire::Run], instance: usize| {
            let run = runs.iter().find(|run| run.range().contains(instance as u64));
            run.map_or(Ballot::ZERO, |run| run.ballot.get())
        };
        let promised = bodies().filter(|(id, body, ..)| body.life.get() >= latest[id]);
        let promised: BTreeSet<u16> = promised.map(|(id, ..)| id).collect();
        (quorum.from..self.shape.instances).all(|instance| {
            let best = quorum.best[instance];
            let voters = bodies().filter(|(id, body, _, runs)| {
                let tells = body.from.get().min(body.top.get()) <= instance as u64;
                let sees = body.blind_until.get() <= instance as u64;
                tells && sees && body.life.get() >= latest[id] && told(runs, instance) <= best
            });
            let voters: BTreeSet<u16> = voters.map(|(id, ..)| id).collect();
            promised.len() >= self.acceptors.majority()
                && 2 * voters.len() >= self.acceptors.len()
                && (best.is_zero() || bodies().any(|(.., runs)| told(runs, instance) == best))
        })
    }
}
