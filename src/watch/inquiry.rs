//! Asks the processes of a cluster for their status, a few times in a row.

use paxos_admin::health::cluster::{ClusterView, HeardPacket};
use paxos_core::limits::{ANSWER_GAP, ROLL_MAX};
use paxos_core::protocol::{Nanos, Outbox, To};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use wire::{Body, Role, flags};

/// The time between two questions. A busy process gets further within it, and a lost question is soon repeated.
const ROUND: Nanos = 4 * ANSWER_GAP;

pub struct Inquiry {
    /// The view that takes the answers.
    pub cluster: ClusterView,
    /// Where the proposers have said that clients and learners are. Without multicast no group reaches them.
    guests: BTreeSet<SocketAddr>,
    next_round: Nanos,
    has_asked_all: bool,
}

impl Inquiry {
    pub fn new(cluster: ClusterView) -> Inquiry {
        Inquiry { cluster, guests: BTreeSet::new(), next_round: 0, has_asked_all: false }
    }

    pub fn on_packet(&mut self, heard: HeardPacket<'_>) {
        if let Ok(Body::Roster(_, listeners)) = heard.packet.map(|packet| packet.body) {
            let guests = listeners.iter().filter(|one| Role::from_wire(one.role).is_some_and(Role::is_guest));
            let room = ROLL_MAX.saturating_sub(self.guests.len());
            self.guests.extend(guests.take(room).map(|guest| guest.at()));
        }
        self.cluster.packet(heard);
    }

    /// Sends the questions that are due, and returns when the next ones are.
    ///
    /// Only the proposers are asked until one has sent its roll. So neither a crowd nor a cluster of level 6
    /// gets a question.
    pub fn ask(&mut self, now: Nanos, out: &mut Outbox) -> Nanos {
        let has_roll = self.cluster.has_roll(now);
        if now < self.next_round && (self.has_asked_all || !has_roll) {
            return self.next_round;
        }
        let (question, mut ask) = (out.greeting(), Vec::from([To::Group(Role::Proposer)]));
        if has_roll {
            ask = Vec::from([Role::Acceptor, Role::Client].map(To::Group));
            ask.extend(self.guests.iter().copied().map(To::Peer));
        }
        ask.into_iter().for_each(|to| out.send_flagged(to, flags::ASK, &question, &[]));
        (self.next_round, self.has_asked_all) = (now + ROUND, has_roll);
        self.next_round
    }
}
