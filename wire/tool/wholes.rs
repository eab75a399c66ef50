//! Puts together the packets that captures show in fragments.

use core::net::{Ipv4Addr, SocketAddr};
use wire::{Packet, Reassembly};

/// The fragments of one packet follow each other closely, even in captures of hosts whose clocks differ.
const INCOMPLETE_MAX: usize = 4096;

/// Pieces count whichever capture shows them, and whichever relay has passed them on.
pub struct Wholes(Reassembly);

impl Default for Wholes {
    fn default() -> Wholes {
        Wholes(Reassembly::new(INCOMPLETE_MAX))
    }
}

impl Wholes {
    /// The packet that this one completes, for [`Packet::parse_opened`].
    pub fn complete(&mut self, packet: &Packet<'_>) -> Option<Vec<u8>> {
        self.0.complete(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)), packet)
    }
}
