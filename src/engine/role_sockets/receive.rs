//! Reading packets, and counting what became of them.

use super::RoleSockets;
use crate::event_loop::EventLoop;
use crate::logging as log;
use crate::net::batch::{BatchReceiver, DATAGRAM_MAX, PacketRun, ReadLimit};
use paxos_core::driver::Receipt;
use paxos_core::driver::roster::Roster;
use paxos_core::protocol::Nanos;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use wire::{Hello, Packet, Role};

/// One read of a socket. Its packets are in the [`EventLoop`]'s receiver.
#[derive(Clone, Copy)]
pub struct Read {
    /// The address to which they were sent.
    pub to: SocketAddr,
    /// More packets may be waiting.
    pub is_full: bool,
    /// The socket has dropped packets since the read before.
    pub has_dropped: bool,
}

impl RoleSockets {
    /// The indexes of its sockets, most important first.
    #[inline]
    pub fn indexes(&self) -> Range<usize> {
        0..self.endpoints.sockets().len()
    }

    /// The group of a socket. `None`: it is the role's own.
    #[inline]
    pub fn group(&self, socket: usize) -> Option<Role> {
        self.groups.get(socket).copied()
    }

    /// Reads a socket once. `is_first_enough`: see [`paxos_core::protocol::Process::first_packet_suffices`].
    pub fn read(
        &mut self,
        now: Nanos,
        (socket, is_first_enough): (usize, bool),
        event_loop: &mut EventLoop,
        roster: &Roster,
    ) -> io::Result<Read> {
        let EventLoop { receiver, trace, .. } = event_loop;
        self.stats.receive_calls += 1;
        // One byte more than a packet may have, so that a longer one is refused as too long.
        let bytes = if is_first_enough { self.layout.packet + 1 } else { DATAGRAM_MAX };
        let limit = ReadLimit { bytes, ..ReadLimit::default() };
        let count = receiver.read_up_to(&self.endpoints.sockets()[socket], limit)?;
        if let Some(trace) = trace {
            trace.clock();
        }
        self.endpoints.note_arrivals(now, socket, receiver);
        let to = self.endpoints.addresses()[socket];
        let drops = receiver.drops.filter(|drops| *drops != self.drops[socket]);
        if let Some(drops) = drops {
            let new = drops.wrapping_sub(self.drops[socket]);
            self.stats.drops = self.stats.drops.wrapping_add(new);
            self.drops[socket] = drops;
            if let Some(trace) = trace {
                trace.dropped(new.into(), to);
            }
        }
        self.pass_on(now, receiver, roster);
        Ok(Read { to, is_full: count == limit.datagrams, has_dropped: drops.is_some() })
    }

    /// Counts a packet that the role has seen or refused. `group`: the group that it was sent to.
    #[inline]
    pub fn count(&mut self, now: Nanos, group: Option<Role>, receipt: &Receipt<'_>) {
        let Receipt { from, packet, fault, ignored } = receipt;
        self.stats.received += 1;
        if let Ok(packet) = packet {
            let is_of_cluster = packet.header.cluster.get() == self.layout.cluster;
            // A watcher's question must not hide that this process hears nobody else.
            if is_of_cluster && Hello::asks_for_status(packet) {
                self.reporter.on_question(now);
            } else if is_of_cluster && (group.is_some() || self.is_unicast) {
                self.hearing.heard(now, **from, self.endpoints.interface.address);
            }
            if let Some(roll_call) = &mut self.roll_call {
                roll_call.on_packet(now, packet);
            }
            if self.print_packets {
                log::debug!(target: "paxos", "< {packet}");
                if let Some(reason) = ignored {
                    log::log!(target: "paxos", log::Level::Trace, "ignored a packet because {reason}: {packet}");
                }
            }
        } else if let Some(refusal) = fault {
            self.stats.refused[refusal.index()] += 1;
            self.refusals.note(*refusal, **from);
            if let Some(roll_call) = &mut self.roll_call {
                roll_call.on_stranger(now);
            }
        }
    }

    /// Counts the inner packets of a run.
    pub fn count_all(&mut self, packets: &[Packet<'_>]) {
        self.stats.received += packets.len() as u64;
        if self.print_packets {
            packets.iter().for_each(|packet| log::debug!(target: "paxos", "< {packet}"));
        }
    }

    /// Passes the proposals of the last read on, if a leader has asked for that.
    fn pass_on(&mut self, now: Nanos, receiver: &BatchReceiver, roster: &Roster) {
        let Some(own) = self.endpoints.sockets().last().filter(|_| roster.forwards(now)) else {
            return;
        };
        let whole = receiver.datagrams().filter(|datagram| !datagram.truncated);
        let runs = whole
            .flat_map(|datagram| roster.forwarded(now, datagram.from, datagram.bytes, datagram.segment))
            .flat_map(PacketRun::copies);
        self.stats.count(self.sender.send(own, runs));
    }
}
