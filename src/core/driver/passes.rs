//! Lets the traffic of a sender that the gate has just admitted go past it for a moment.
//!
//! The gate judges whether a start runs at an address, which it learns over hundreds of milliseconds. So
//! one verdict may stand for a millisecond. Sealed packets from the network never get a pass, because the
//! gate must note each of them against replays.

use crate::limits::MS;
use crate::protocol::Nanos;
use core::net::SocketAddr;
use wire::{Kind, Packet, ProcessId};

const VALID_FOR: Nanos = MS;
/// Enough for the roles of four nodes. A sender that loses its place only meets the gate again.
const PLACES: usize = 16;

#[derive(Default)]
pub struct Passes([Option<Pass>; PLACES]);

struct Pass {
    sender: ProcessId,
    cluster: u32,
    from: SocketAddr,
    /// That of the packet which the gate has seen. Earlier ones may be recordings.
    sequence: u64,
    until: Nanos,
}

impl Passes {
    #[inline]
    pub fn covers(&self, now: Nanos, from: &SocketAddr, packet: &Packet<'_>) -> bool {
        self.0[place(packet.sender)].as_ref().is_some_and(|pass| {
            now < pass.until
                && is_traffic(packet)
                && (pass.sender, pass.cluster) == (packet.sender, packet.header.cluster.get())
                && pass.sequence < packet.header.sequence()
                && pass.from == *from
        })
    }

    /// The gate has admitted this packet.
    pub fn grant(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>) {
        if is_traffic(packet) {
            let (sender, cluster, sequence) =
                (packet.sender, packet.header.cluster.get(), packet.header.sequence());
            self.0[place(sender)] = Some(Pass { sender, cluster, from, sequence, until: now + VALID_FOR });
        }
    }
}

/// Whether values cause packets of this kind. These say nothing about presence or addresses.
#[inline]
fn is_traffic(packet: &Packet<'_>) -> bool {
    matches!(packet.kind, Kind::Submit | Kind::Phase2a | Kind::Phase2b | Kind::Ack)
}

#[inline]
fn place(sender: ProcessId) -> usize {
    (4 * usize::from(sender.id) + sender.role as usize) % PLACES
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::{FixedBody, Hello, Layout, Role, Stamp, Submit};

    #[test]
    fn a_pass_covers_only_later_traffic_of_the_same_start_and_address_for_a_moment() {
        fn bytes(incarnation: u64, sequence: u64, body: &impl FixedBody) -> alloc::vec::Vec<u8> {
            let (sender, mut bytes) = (ProcessId { role: Role::Client, id: 1, incarnation }, [0; 100]);
            let (layout, stamp) =
                (Layout { packet: 1472, cluster: 1, trailer: 0 }, Stamp { sequence, ..Stamp::default() });
            let length = wire::encode(&mut bytes, layout, sender, stamp, body, &[]);
            bytes[..length].into()
        }
        let (mut passes, submit) = (Passes::default(), Submit::new(1, 0));
        let [here, there] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        passes.grant(0, here, &Packet::parse(&bytes(7, 5, &submit)).unwrap());
        let covers = |now, from, bytes: &[u8]| passes.covers(now, &from, &Packet::parse(bytes).unwrap());
        assert!(covers(VALID_FOR - 1, here, &bytes(7, 6, &submit)));
        assert!(!covers(VALID_FOR, here, &bytes(7, 6, &submit)));
        assert!(!covers(0, there, &bytes(7, 6, &submit)));
        assert!(!covers(0, here, &bytes(8, 6, &submit)));
        assert!(!covers(0, here, &bytes(7, 4, &submit)));
        assert!(!covers(0, here, &bytes(7, 6, &Hello::greeting(1))));
    }
}
