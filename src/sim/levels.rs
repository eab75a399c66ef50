//! Programs of older releases, and learners that act for an operator or a replica.

use crate::network::Who;
use crate::node::Actor;
use crate::world::World;
use core::net::SocketAddr;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::sessions::Sessions;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Outbox, Process};
use wire::{Packet, level};

/// A role that cannot parse packets above its protocol level, as that of an older release.
pub struct LevelFilter<'a>(pub &'a mut dyn Process);

impl Process for LevelFilter<'_> {
    fn packet(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        if out.level == level::HIGHEST || level::of_packet(packet) <= out.level {
            self.0.packet(now, from, packet, out);
        }
    }

    fn start(&mut self, now: Nanos, out: &mut Outbox) {
        self.0.start(now, out);
    }

    fn timer(&mut self, now: Nanos, timer: usize, out: &mut Outbox) {
        self.0.timer(now, timer, out);
    }

    fn turn(&mut self, now: Nanos, out: &mut Outbox) {
        self.0.turn(now, out);
    }

    fn receive_space(&mut self, space: u32, drops: u32) {
        self.0.receive_space(space, drops);
    }

    fn decided_until(&self) -> u64 {
        self.0.decided_until()
    }
}

/// Reports what a learner has delivered as saved.
pub fn save(learner: &mut Learner) {
    let instance = learner.delivered_until().saturating_sub(1);
    learner.set_saved(Position { log_id: learner.log_id(), instance, index: u32::MAX });
}

impl World {
    /// Whether the state of the log is like this at some proposer.
    pub(crate) fn has_log_state(&self, holds: impl Fn(&Sessions) -> bool) -> bool {
        self.alive()
            .any(|node| matches!(&node.actor, Actor::Proposer(role) if holds(role.proposals().sessions())))
    }

    /// The processes of older releases that run.
    pub(crate) fn outdated(&self) -> impl Iterator<Item = Who> {
        let old = self.alive().filter(|node| node.driver.out.level < level::HIGHEST);
        old.map(|node| Who { role: node.me.role, id: Some(node.me.id) })
    }
}
