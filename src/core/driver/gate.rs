//! Turns bytes from the network into packets of senders that run now.

use super::guard::{Guard, SOCKETS};
use super::sources::Sources;
use super::{Authentic, DriverOptions, Inlet};
use crate::driver::presence::Presence;
use crate::protocol::{Nanos, Setup, listens_to};
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::sealing::Destination;
use wire::{Packet, Refusal, Role};

/// The checks that every packet passes before a role sees it.
pub(super) struct Gate {
    checks: Checks,
    /// By socket: the destinations that its packets may be sealed for. The last socket is the
    /// process's own, and its address is its first destination.
    destinations: Vec<Vec<Destination>>,
    /// Those that have a socket of their own, in the order of these.
    groups: Vec<Role>,
    packet_max: usize,
}

enum Checks {
    Sealed(Guard),
    Plain(Presence, Sources),
}

impl Gate {
    pub(super) fn new(setup: &Setup, is_unicast: bool, options: DriverOptions<'_>) -> Gate {
        let DriverOptions { groups, keys, secret, .. } = options;
        assert!(groups.len() < SOCKETS, "each socket needs a replay window");
        let checks = match keys {
            Some(keys) => Checks::Sealed(Guard::new(keys, setup.me, setup.suspect)),
            None => Checks::Plain(
                Presence::new(setup.me, setup.suspect, secret),
                Sources::new(setup.me.role, &setup.acceptors, setup.suspect),
            ),
        };
        let unicast = listens_to(setup.me.role).iter().filter(|group| !groups.contains(group));
        let mut own = vec![Destination::process(setup.address)];
        own.extend(unicast.map(|group| Destination::group(*group)));
        let destinations = groups.iter().map(|group| vec![Destination::group(*group)]).chain([own]).collect();
        let mut gate = Gate { checks, destinations, groups: groups.into(), packet_max: setup.layout.packet };
        if is_unicast {
            gate.presence().use_unicast();
        }
        gate
    }

    /// Checks the form and the seal of a packet, and decrypts it in place. This is the same for every role.
    #[inline]
    pub(super) fn parse<'a>(&mut self, socket: usize, bytes: &'a mut [u8]) -> Result<Packet<'a>, Refusal> {
        match &mut self.checks {
            _ if bytes.len() > self.packet_max => Err(Refusal::Long { length: bytes.len() }),
            Checks::Sealed(guard) => guard.authenticate((socket, &self.destinations[socket]), bytes),
            Checks::Plain(..) => Packet::parse(bytes),
        }
    }

    /// Like [`Gate::parse`], for a packet that may have to wait as bytes.
    #[inline]
    pub(super) fn authenticate<'a>(
        &mut self,
        socket: usize,
        bytes: &'a mut [u8],
    ) -> Result<Authentic<'a>, Refusal> {
        if matches!(self.checks, Checks::Plain(..)) && bytes.len() <= self.packet_max {
            return Ok(Authentic { packet: Packet::parse(bytes)?, bytes });
        }
        self.parse(socket, bytes)?;
        Authentic::again(bytes)
    }

    /// Checks that a parsed packet is new, and that its sender runs.
    #[inline(always)] // a call would copy the result
    pub(super) fn accept(
        &mut self,
        now: Nanos,
        Inlet { from, socket }: Inlet<'_>,
        packet: &Packet<'_>,
    ) -> Result<(), Refusal> {
        if socket + 1 < self.destinations.len() && self.presence().overhears(now, packet) {
            return Err(Refusal::Unanswered { questions: 0 });
        }
        match &mut self.checks {
            Checks::Sealed(guard) => guard.accept(now, *from, socket, packet),
            Checks::Plain(presence, sources) => {
                // First, so that a recording takes nobody's address.
                presence.hear(now, *from, packet)?;
                sources.check(now, *from, packet.sender, packet.header.cluster.get())
            }
        }
    }

    /// The index of the socket that gets the packets of this group, or the direct ones.
    #[inline]
    pub(super) fn socket_of(&self, group: Option<Role>) -> usize {
        let own = self.destinations.len() - 1;
        group.and_then(|group| self.groups.iter().position(|other| *other == group)).unwrap_or(own)
    }

    pub(super) fn set_address(&mut self, address: SocketAddr) {
        self.destinations.last_mut().expect("a process has a socket")[0] = Destination::process(address);
    }

    #[inline]
    pub(super) fn presence(&mut self) -> &mut Presence {
        match &mut self.checks {
            Checks::Sealed(guard) => guard.presence(),
            Checks::Plain(presence, _) => presence,
        }
    }

    /// `None`: packets are not sealed.
    pub(super) fn guard(&mut self) -> Option<&mut Guard> {
        match &mut self.checks {
            Checks::Sealed(guard) => Some(guard),
            Checks::Plain(..) => None,
        }
    }
}
