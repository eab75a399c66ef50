//! A node puts fragments together once, and its roles get only whole packets.

use super::routing::Audience;
use super::{Environment, Node};
use crate::driver::Arrival;
use crate::protocol::Nanos;
use crate::protocol::run::{PACKETS_MAX, PacketRun};
use wire::{Kind, Route, WholePacket};

impl<M> Node<M> {
    /// Takes a run of fragments, and hands the packets that they complete to the roles that it is for.
    #[inline(never)]
    pub(super) fn reassemble(
        &mut self,
        now: Nanos,
        audience: Audience,
        arrival: &Arrival,
        fragments: &PacketRun<'_>,
        env: &mut impl Environment<M>,
    ) {
        let (mut reassembly, route) = (core::mem::take(&mut self.reassembly), audience.route(arrival.from));
        let wholes: heapless::Vec<WholePacket, PACKETS_MAX> =
            fragments.packets().iter().filter_map(|packet| reassembly.add(route, packet)).collect();
        if wholes.is_empty() && fragments.packets()[0].kind == Kind::RepairFragment {
            let roles = audience.among(&mut self.slots).into_iter().flatten();
            roles.filter_map(|slot| slot.role.process_mut()).for_each(|role| role.partial_repair());
        }
        let packets = wholes.iter().map(|whole| reassembly.bytes(whole));
        PacketRun::gather(packets, |run| self.offer(now, audience, arrival, run, env));
        wholes.into_iter().for_each(|whole| reassembly.release(whole));
        self.reassembly = reassembly;
    }
}

impl Audience {
    /// Without multicast, several roles of a node may each get their own copy of a packet.
    fn route(self, from: core::net::SocketAddr) -> Route {
        Route { from, inlet: self.roles }
    }
}
