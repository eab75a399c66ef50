//! Turns bytes from the network into packets of senders that run now.

use super::guard::{Guard, SOCKETS};
use super::sources::Sources;
use super::{Authentic, DriverOptions, Inlet};
use crate::protocol::presence::Presence;
use crate::protocol::{Nanos, Setup, listens_to};
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::sealing::Destination;
use wire::{Packet, Refusal, Role};

/// The checks that every packet passes before a role sees it.
pub struct Gate {
    checks: Checks,
    /// By socket: the destinations that its packets may be sealed for. The last socket is the
    /// process's own, and its address is its first destination.
    destinations: Vec<Vec<Destination>>,
    packet_max: usize,
}

enum Checks {
    Sealed(Guard),
    Plain(Presence, Sources),
}

impl Gate {
    pub fn new(setup: &Setup, is_unicast: bool, options: DriverOptions<'_>) -> Gate {
        let DriverOptions { groups, keys, secret, .. } = options;
        assert!(groups.len() < SOCKETS, "each socket needs a replay window");
        let checks = match keys {
            Some(keys) => Checks::Sealed(Guard::new(keys, setup.me, setup.suspect)),
            None => Checks::Plain(
                Presence::new(setup.me, setup.suspect, secret),
                Sources::new(&setup.acceptors, setup.suspect),
            ),
        };
        let unicast = listens_to(setup.me.role).iter().filter(|group| !groups.contains(group));
        let mut own = vec![Destination::process(setup.address)];
        own.extend(unicast.map(|group| Destination::group(*group)));
        let destinations = groups.iter().map(|group| vec![Destination::group(*group)]).chain([own]).collect();
        let mut gate = Gate { checks, destinations, packet_max: setup.layout.packet };
        if is_unicast {
            gate.presence().ask_observers();
        }
        gate
    }

    /// Checks a packet, and decrypts it in place.
    #[inline(always)] // a call would copy the address and the parsed packet
    pub fn admit<'a>(
        &mut self,
        now: Nanos,
        inlet: Inlet,
        bytes: &'a mut [u8],
    ) -> Result<Packet<'a>, Refusal> {
        let Inlet { from, socket } = inlet;
        if bytes.len() > self.packet_max {
            return Err(Refusal::Long { length: bytes.len() });
        }
        match &mut self.checks {
            Checks::Sealed(guard) => guard.open(now, from, (socket, &self.destinations[socket]), bytes),
            Checks::Plain(..) => {
                let packet = Packet::parse(bytes)?;
                self.accept(now, inlet, &packet)?;
                Ok(packet)
            }
        }
    }

    /// The half of [`Gate::admit`] that is the same for every role.
    #[inline]
    pub fn authenticate<'a>(&mut self, socket: usize, bytes: &'a mut [u8]) -> Result<Authentic<'a>, Refusal> {
        if bytes.len() > self.packet_max {
            return Err(Refusal::Long { length: bytes.len() });
        }
        let Checks::Sealed(guard) = &mut self.checks else {
            return Ok(Authentic { packet: Packet::parse(bytes)?, bytes });
        };
        guard.authenticate((socket, &self.destinations[socket]), bytes)?;
        Authentic::again(bytes)
    }

    /// The other half.
    #[inline(always)] // as `admit`
    pub fn accept(
        &mut self,
        now: Nanos,
        Inlet { from, socket }: Inlet,
        packet: &Packet<'_>,
    ) -> Result<(), Refusal> {
        match &mut self.checks {
            Checks::Sealed(guard) => guard.accept(now, from, socket, packet),
            Checks::Plain(presence, sources) => {
                // First, so that a recording takes nobody's address.
                presence.hear(now, from, packet)?;
                sources.check(now, from, packet.sender, packet.header.cluster.get())
            }
        }
    }

    /// The index of the socket that gets the packets of this group, or the direct ones.
    pub fn socket_of(&self, group: Option<Role>) -> usize {
        let own = self.destinations.len() - 1;
        let is_of = |group| self.destinations[..own].iter().position(|to| to[0] == Destination::group(group));
        group.and_then(is_of).unwrap_or(own)
    }

    pub fn set_address(&mut self, address: SocketAddr) {
        self.destinations.last_mut().expect("a process has a socket")[0] = Destination::process(address);
    }

    #[inline]
    pub fn presence(&mut self) -> &mut Presence {
        match &mut self.checks {
            Checks::Sealed(guard) => guard.presence(),
            Checks::Plain(presence, _) => presence,
        }
    }

    /// `None`: packets are not sealed.
    pub fn guard(&mut self) -> Option<&mut Guard> {
        match &mut self.checks {
            Checks::Sealed(guard) => Some(guard),
            Checks::Plain(..) => None,
        }
    }
}
