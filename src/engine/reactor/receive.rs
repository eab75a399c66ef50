//! Reading packets and handing them to the role.

use super::{Reactor, space};
use crate::net::authenticator::Authenticator;
use crate::net::batch::{DATAGRAM_MAX, PacketRun, ReadLimit};
use crate::net::roster::is_from;
use paxos_core::limits::TURN_ENOUGH;
use paxos_core::protocol::presence::Presence;
use paxos_core::protocol::{Nanos, Process, flow};
use std::fmt;
use std::io;
use wire::{Packet, Refusal};

impl Reactor {
    /// Reads a socket until it is empty or has returned `TURN_ENOUGH` packets. One read of runs is
    /// enough, while single packets take several reads. The bound lets the role act before more is
    /// read: a learner's window holds the pipeline and one such turn. Returns what the packets cost
    /// the socket's buffer.
    pub(super) fn read<R: Process>(&mut self, key: usize, now: Nanos, role: &mut R) -> io::Result<u64> {
        let before = self.stats.received;
        let mut sum = 0;
        while self.read_once(key, now, role, &mut sum)? && self.stats.received - before < TURN_ENOUGH {}
        Ok(sum)
    }

    /// Adds the packets' cost to `sum`. Returns whether the read was full, so that more packets may
    /// be waiting.
    fn read_once<R: Process>(
        &mut self,
        key: usize,
        now: Nanos,
        role: &mut R,
        sum: &mut u64,
    ) -> io::Result<bool> {
        self.stats.receive_calls += 1;
        let group = self.groups.get(key).copied();
        let bytes = match group {
            // One byte more than a packet may have, so that a longer one is refused as too long.
            Some(group) if role.first_packet_suffices(group) => self.packet_max + 1,
            _ => DATAGRAM_MAX,
        };
        let limit = ReadLimit { datagrams: self.batch_sizes[key].datagrams(), bytes };
        let count = self.receiver.read_up_to(&self.endpoints.sockets()[key], limit)?;
        self.batch_sizes[key].learn(count, self.receiver.bytes());
        if let Some(trace) = &mut self.trace {
            trace.clock();
        }
        self.pass_on(now);
        let address = self.endpoints.addresses()[key];
        if let Some(drops) = self.receiver.drops
            && drops != self.drops[key]
        {
            self.stats.drops = self.stats.drops.wrapping_add(drops.wrapping_sub(self.drops[key]));
            self.drops[key] = drops;
            if let Some(trace) = &mut self.trace {
                trace.dropped(self.stats.drops.into(), address);
            }
            self.tell_space(role);
        }
        let own = self.endpoints.addresses()[self.endpoints.addresses().len() - 1].ip();
        for (from, bytes) in self.receiver.packets_mut() {
            if is_from(self.me, bytes) {
                continue; // multicast has looped it back
            }
            let from = self.roster.origin(from, bytes);
            self.stats.received += 1;
            let length = bytes.len();
            *sum += flow::cost(length);
            let (came, parsed): (&[u8], _) = match &mut self.authenticator {
                _ if length > self.packet_max => (bytes, Err(Refusal::Long { length })),
                None => {
                    let bytes = &*bytes;
                    let parsed = Packet::parse(bytes).and_then(|packet| {
                        // First, so that a recording takes nobody's address.
                        if let Some(presence) = &mut self.presence {
                            presence.hear(now, from, &packet)?;
                        }
                        let cluster = packet.header.cluster.get();
                        self.sources.check(now, from, packet.sender, cluster).map(|()| packet)
                    });
                    (bytes, parsed)
                }
                Some(authenticator) => {
                    let socket = (key, &*self.destinations[key]);
                    authenticator.receive(now, from, socket, bytes, self.trace.is_some())
                }
            };
            if let Some(trace) = &mut self.trace {
                let refused = parsed.as_ref().err().map(|refusal| refusal as &dyn fmt::Display);
                trace.received(from, address, came, refused);
            }
            match parsed {
                Ok(packet) => {
                    if packet.header.cluster.get() == self.layout.cluster {
                        if group.is_some() || self.roster.next.is_some() {
                            self.hearing.heard(now, from, own);
                        }
                        // Who has not answered from there may be a recording, and the address somebody else's.
                        if self.roster.next.is_some()
                            && let Some(presence) = presence(&mut self.authenticator, &mut self.presence)
                            && presence.has_answered(packet.sender, self.layout.cluster, from)
                        {
                            self.roster.hears(now, from, &packet, &mut self.outbox);
                        }
                    }
                    if self.print_packets {
                        log::debug!(target: "paxos", "< {packet}");
                    }
                    role.packet(now, from, &packet, &mut self.outbox);
                }
                Err(refusal) if refusal.is_of_newcomer() => {}
                Err(refusal) => {
                    self.stats.refused[refusal.index()] += 1;
                    self.refusals.note(refusal, from);
                }
            }
            if let Some(presence) = presence(&mut self.authenticator, &mut self.presence) {
                presence.ask_all(now, &mut self.outbox);
            }
        }
        Ok(count == limit.datagrams)
    }

    /// Passes the proposals of the last read on, if a leader has asked for that.
    fn pass_on(&mut self, now: Nanos) {
        let Some(own) = self.endpoints.sockets().last().filter(|_| self.roster.forwards(now)) else {
            return;
        };
        let runs = self.receiver.datagrams().filter(|datagram| !datagram.truncated).flat_map(|datagram| {
            let (from, bytes, segment) = (datagram.from, datagram.bytes, datagram.segment);
            let to = self.roster.forward_to(now, from, bytes);
            to.iter().map(move |to| PacketRun { to: *to, bytes, segment })
        });
        let sent = self.sender.send(own, runs);
        self.stats.sent += sent.packets;
        self.stats.send_calls += sent.system_calls;
        self.stats.unsent += sent.refused;
    }

    /// Tells the role how much its receive buffers hold, and what they have dropped. What others have room
    /// for must also pass this host's link, perhaps several times.
    pub(super) fn tell_space<R: Process>(&self, role: &mut R) {
        // At the ports of switches the packets take a third less than in a receive buffer.
        let most = if self.copies == 1 { self.space_max } else { self.space_max / (2 * self.copies) * 3 };
        let space = space(self.endpoints.sockets()).min(most);
        role.receive_space(u32::try_from(space).unwrap_or(u32::MAX), self.stats.drops);
    }
}

/// Who has answered this process, with a key or without.
pub(super) fn presence<'a>(
    authenticator: &'a mut Option<Authenticator>,
    unsealed: &'a mut Option<Presence>,
) -> Option<&'a mut Presence> {
    authenticator.as_mut().map(Authenticator::presence).or(unsealed.as_mut())
}
