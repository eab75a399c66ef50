//! Which packets and which orders of events the model leaves out, and why no violation hides there.
//!
//! Two facts carry every reduction:
//! - **A packet may be taken late or never.** So it does no harm to send it early.
//! - **An acceptor that is bound less can do more.** It has promised less, or noted down fewer
//!   lives of others. It can do everything that the other one can, and its word counts wherever the
//!   other's does. So a step that only binds an acceptor leads to no violation that is not found
//!   without it.
//!
//! Some states are lost in which a ballot or a blank acceptor gets nowhere. The model judges safety
//! alone.

use crate::locals::LocalId;
use crate::packets::{Kind, PacketId};
use crate::process::Input;
use crate::world::{Action, State, World, bit};
use stateright::Model;
use wire::flags;

impl State {
    /// Forgets what a process asked the others, and their answers.
    pub fn forget_request(&mut self, slot: usize) {
        let slot = slot as u8;
        self.sent.retain(|id| id.kind() != Kind::Join { slot } && id.kind() != Kind::Help { slot });
    }

    fn keep(&mut self, id: PacketId) {
        if let Err(at) = self.sent.binary_search(&id) {
            self.sent.insert(at, id);
        }
    }
}

impl World {
    /// Keeps a packet that was sent, unless it can change nothing:
    /// - A ballot that is led needs no more promises, and a chosen value no more votes.
    /// - Of two packets of one life that say the same, the one that knows fewer lives counts
    ///   wherever the other does. Lives are only ever added, so that is the earlier one.
    /// - The first answer of a life to a request stands for all later ones. Those tell of more
    ///   lives, of more that the blank acceptor is blind for, or of a higher promise, which it also
    ///   hears when it asks again.
    /// - A blank acceptor ignores answers to its former requests. To take such a request would only
    ///   bind the helper. The same goes for all requests of an acceptor that is a member by now.
    pub fn send(&self, state: &mut State, id: PacketId) {
        let earlier = World::sent(state, id.kind());
        match id.kind() {
            Kind::Promise { ballot } => {
                let stands = |earlier: &PacketId| self.proposers.leads_wherever(&self.packets, *earlier, id);
                if !state.is_led(ballot.into()) && !earlier.iter().any(stands) {
                    state.keep(id);
                }
            }
            Kind::Vote { ballot, instance } => self.vote(state, id, (ballot.into(), instance.into())),
            Kind::Join { slot } => {
                state.forget_request(slot.into());
                state.keep(id);
            }
            Kind::Help { slot } => {
                let member = self.locals.get(state.processes[usize::from(slot)]).member;
                if !member && !earlier.iter().any(|earlier| self.packets.same_helper(*earlier, id)) {
                    state.keep(id);
                }
            }
            Kind::Proposer => unreachable!("what proposers sent follows from the state"),
        }
    }

    fn vote(&self, state: &mut State, id: PacketId, (ballot, instance): (usize, usize)) {
        let mut votes = World::sent(state, id.kind());
        let stands = |earlier: &PacketId| self.learners.counts_wherever(&self.packets, *earlier, id);
        if state.is_chosen(ballot, instance) || votes.iter().any(stands) {
            return;
        }
        votes.push(id);
        votes.sort_unstable();
        if self.learners.count(&self.packets, &votes).chosen {
            state.chosen |= bit(ballot, instance);
            state.sent.retain(|id| !votes.contains(id));
        } else {
            state.keep(id);
        }
    }

    /// Steps that happen before any other, because nothing is lost when they come early:
    /// - A blank acceptor takes the help that it needs. It waits for nothing else, and the answers
    ///   stay the same.
    /// - Members answer a blank acceptor that only asks who would help. They note nothing down for
    ///   that.
    pub fn at_once(&self, state: &State, actions: &mut Vec<Action>) {
        let blank = |slot: &usize| !self.locals.get(state.processes[*slot]).member;
        for slot in (0..self.shape.slots()).filter(blank) {
            self.join(state, (slot, state.processes[slot]), &mut Vec::new(), actions);
            // A step out of bounds must not stand for those within.
            actions.retain(|action| {
                let next = self.next_state(state, action.clone());
                next.is_some_and(|next| self.within_boundary(&next))
            });
            if !actions.is_empty() {
                return;
            }
        }
        let finds_out = |id: &&PacketId| {
            matches!(id.kind(), Kind::Join { .. }) && self.packets.get(**id).packet().has(flags::ASK)
        };
        for packet in state.sent.iter().filter(finds_out).copied() {
            let answers = |slot: &usize| self.hears(*slot, packet) && !blank(slot);
            let takes = (0..self.shape.slots()).filter(answers).map(|slot| Action::Take { slot, packet });
            let news = |action: &Action| self.next_state(state, action.clone()).is_some();
            if let Some(action) = takes.into_iter().find(news) {
                return actions.push(action);
            }
        }
    }

    /// Whether a packet is a request of another acceptor that reaches the one in this slot.
    pub fn hears(&self, slot: usize, packet: PacketId) -> bool {
        let other = |from: u8| self.shape.acceptor(from.into()) != self.shape.acceptor(slot);
        let reaches = |from: u8| self.shape.reaches(self.shape.reach.joins, from.into(), slot);
        matches!(packet.kind(), Kind::Join { slot: from } if other(from) && reaches(from))
    }

    /// Finds every set of answers after which a blank acceptor is a member or asks for something
    /// else.
    fn join(
        &self,
        state: &State,
        (slot, local): (usize, LocalId),
        taken: &mut Vec<PacketId>,
        actions: &mut Vec<Action>,
    ) {
        let helper = |id: PacketId| self.packets.get(id).packet().sender;
        for id in World::sent(state, Kind::Help { slot: slot as u8 }) {
            if taken.iter().any(|before| helper(*before) == helper(id)) {
                continue; // it would replace the one before, so leave that one out instead
            }
            let Some(step) = self.locals.step(&self.packets, local, Input::Packet(id)) else { continue };
            taken.push(id);
            if self.locals.get(step.to).member || !step.sent.is_empty() {
                actions.push(Action::Join { slot, helped: taken.clone() });
            } else {
                self.join(state, (slot, step.to), taken, actions);
            }
            taken.pop();
        }
    }
}
