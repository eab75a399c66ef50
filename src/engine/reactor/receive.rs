//! Reading packets and handing them to the role.

use super::{Reactor, space};
use crate::net::batch::{DATAGRAM_MAX, PacketRun, ReadLimit};
use paxos_core::driver::{Inlet, Receipt, ReceiveBuffers};
use paxos_core::limits::TURN_ENOUGH;
use paxos_core::protocol::{Nanos, Process, flow};
use std::fmt;
use std::io;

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
            Some(group) if role.first_packet_suffices(group) => self.layout.packet + 1,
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
            self.driver.set_buffers(self.buffers(), role);
        }
        let own = self.endpoints.addresses()[self.endpoints.addresses().len() - 1].ip();
        let is_of_group = group.is_some() || self.driver.roster().is_unicast();
        for (from, bytes) in self.receiver.packets_mut() {
            let length = bytes.len();
            if self.trace.is_some() {
                (*bytes).clone_into(&mut self.scratch);
            }
            let receipt = self.driver.receive(now, Inlet { from, socket: key }, bytes, role);
            let Some(Receipt { from, packet, fault }) = &receipt else { continue };
            self.stats.received += 1;
            *sum += flow::cost(length);
            if let Some(trace) = &mut self.trace {
                let refused = packet.as_ref().err().map(|refusal| refusal as &dyn fmt::Display);
                trace.received(*from, address, &self.scratch, refused);
            }
            if let Ok(packet) = packet {
                if is_of_group && packet.header.cluster.get() == self.layout.cluster {
                    self.hearing.heard(now, *from, own);
                }
                if self.print_packets {
                    log::debug!(target: "paxos", "< {packet}");
                }
            } else if let Some(refusal) = fault {
                self.stats.refused[refusal.index()] += 1;
                self.refusals.note(*refusal, *from);
            }
        }
        Ok(count == limit.datagrams)
    }

    /// Passes the proposals of the last read on, if a leader has asked for that.
    fn pass_on(&mut self, now: Nanos) {
        let roster = self.driver.roster();
        let Some(own) = self.endpoints.sockets().last().filter(|_| roster.forwards(now)) else {
            return;
        };
        let whole = self.receiver.datagrams().filter(|datagram| !datagram.truncated);
        let runs = whole
            .flat_map(|datagram| roster.forwarded(now, datagram.from, datagram.bytes, datagram.segment))
            .flat_map(PacketRun::copies);
        let sent = self.sender.send(own, runs);
        self.stats.sent += sent.packets;
        self.stats.send_calls += sent.system_calls;
        self.stats.unsent += sent.refused;
    }

    pub(super) fn buffers(&self) -> ReceiveBuffers {
        ReceiveBuffers { space: space(self.endpoints.sockets()), drops: self.stats.drops }
    }
}
