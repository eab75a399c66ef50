//! Lost packets, and the ends of traces.

use super::{Interpreter, only};
use crate::addresses::Audience;
use crate::capture::Direction;
use crate::dump::SenderId;
use crate::explain::Detail;
use crate::explain::event::{Event, Receiver};
use crate::explain::step::{SentPacket, Step};
use crate::explain::traces::{Finding, Owner};
use crate::facts::instances;
use crate::outline::{Front, Outline, Part};
use crate::sighting::Sighting;
use std::net::SocketAddr;
use wire::{Body, Kind, Role, flags};

impl Interpreter<'_> {
    /// The process whose trace shows this packet arriving.
    pub fn arrival(&self, sighting: &Sighting) -> Option<SenderId> {
        let (owner, outline, datagram) = (self.traces.owner(sighting)?, sighting.outline?, sighting.datagram);
        let receiver = self.receiver_in(owner, outline.kind, datagram.destination);
        (datagram.note.direction != Some(Direction::Out) && receiver != outline.sender.into())
            .then_some(receiver)
    }

    pub(super) fn find_losses(&mut self, sighting: &Sighting) {
        if !self.traces.are_comparable() {
            return;
        }
        let mut found = Vec::new();
        self.traces.see(sighting, self.log.horizon, &mut found);
        // Without the key, the packets in a bundle would seem to be missing. Only unicast has bundles.
        if let Some(outline) = sighting.outline
            && (!sighting.part.lacks_key() || sighting.datagram.destination.ip().is_multicast())
        {
            let is_wanted = sighting.wanted
                || self.events.iter().any(|event| !event.is_hidden && event.receiver.is_some());
            let packet = is_wanted.then(|| self.describe(sighting, &outline)).flatten();
            self.traces.expect(sighting, self.addresses.audience(sighting.datagram.destination), packet);
        }
        for finding in found {
            match finding {
                Finding::Lost(packet, owner, destination) => {
                    let process = owner.map(|owner| self.receiver_in(owner, packet.kind, destination));
                    let at = process.map(|process| (process, 1)).into_iter().collect();
                    // The unicast copies of a packet share a line, so its heading names no single receiver.
                    let group = Receiver::Group(packet.kind.info().group.unwrap_or(Role::Learner));
                    let event = Event::new(packet.time_ns, None, Step::Lost { packet, at });
                    self.report(
                        event.sent(packet.sender.into(), destination.ip().is_multicast().then_some(group)),
                    );
                }
                Finding::Presence(event, horizon) => self.report_presence(event, horizon),
            }
        }
    }

    /// Like an election, the end of a process concerns all instances that are not decided yet.
    fn report_presence(&mut self, event: Event, horizon: u64) {
        if let (Step::TraceEnd { is_node }, Some(process)) = (&event.step, event.sender) {
            self.roster.end_trace(process);
            if *is_node {
                self.roster.end_trace(SenderId { role: Role::Proposer, ..process });
            }
        }
        let filter = self.filter;
        if filter.wants_time(event.time_ns)
            && filter.instances.is_none_or(|wanted| wanted.last >= horizon)
            && (filter.from.is_empty() || event.sender.is_some_and(|process| filter.from.contains(&process)))
            && (filter.kinds.is_empty() && filter.clients.is_empty() && filter.ballot.is_none())
        {
            // It precedes the steps of the packet that has revealed it.
            let at =
                self.events.iter().take_while(|event| matches!(event.step, Step::TraceEnd { .. })).count();
            self.events.insert(at, event);
        }
    }

    /// The process in a trace that a packet is for. A node has several.
    fn receiver_in(&self, owner: Owner, kind: Kind, destination: SocketAddr) -> SenderId {
        match (owner, self.addresses.audience(destination)) {
            (Owner::Node(_), Audience::One(process)) => process,
            _ if kind.info().group == Some(Role::Acceptor) => owner.process(Role::Acceptor),
            _ => owner.process(Role::Proposer),
        }
    }

    /// `None` if the loss of this packet would not be worth a word.
    fn describe(&self, sighting: &Sighting, outline: &Outline) -> Option<SentPacket> {
        let packet = if let Part::Packet(packet) = &sighting.part { Some(packet) } else { None };
        let named = || instances(packet?).filter(|range| self.filter.wants_any(*range)).last();
        let is_decided = outline.header.flags & flags::DECIDED != 0;
        let (verb, range, ballot) = match (outline.front, packet.map(|packet| packet.body)) {
            _ if self.detail <= Detail::Packets => (outline.kind.name(), None, None),
            (Front::Submit { number, .. }, _) => ("submit", Some(only(number)), None),
            (Front::Phase2a { instance, ballot, .. }, _) => ("accept", Some(only(instance)), Some(ballot)),
            (Front::Repair { instance, .. }, _) if self.is_comparison() => {
                ("compare", Some(only(instance)), None)
            }
            (Front::Repair { instance, .. }, _) if is_decided => ("learn", Some(only(instance)), None),
            (Front::Repair { instance, .. }, _) => ("report", Some(only(instance)), None),
            (_, Some(Body::Phase1a(body))) => ("prepare", None, Some(body.ballot.get())),
            (_, Some(Body::Phase1b(body, ..))) => ("promise", None, Some(body.ballot.get())),
            (_, Some(Body::Nack(body))) => ("refuse", None, Some(body.refused.get())),
            (_, Some(Body::Phase2b(body, ..))) => ("accepted", Some(named()?), Some(body.ballot.get())),
            (_, Some(Body::CatchUp(..))) if self.is_comparison() => ("compare", named(), None),
            (_, Some(Body::CatchUp(..))) => ("catch-up", named(), None),
            (_, Some(Body::Fetch(..))) => ("fetch", named(), None),
            _ => return None,
        };
        let proposal = range.filter(|range| range.len() == 1).zip(ballot);
        let Outline { sender, sequence, kind, .. } = *outline;
        let packet = SentPacket { time_ns: sighting.time_ns, sender, sequence, kind, verb, range, ballot };
        (!proposal.is_some_and(|(range, ballot)| self.hides_proposal(range.first, ballot))).then_some(packet)
    }
}
