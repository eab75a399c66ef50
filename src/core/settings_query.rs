//! How a new node asks for the configuration, before it knows the id of the cluster.

use crate::driver::guard::Guard;
use crate::limits::MS;
use crate::protocol::{Nanos, Outbox, To};
use alloc::string::String;
use core::net::SocketAddr;
use wire::sealing::{Destination, Sealer};
use wire::{Body, Keys, Layout, PACKET_MIN, Packet, ProcessId, Role, Settings, TRAILER_LEN, flags};

/// Bytes of the longest configuration that a node hands out.
pub const SETTINGS_MAX: usize = LAYOUT.room_behind(size_of::<Settings>());

const LAYOUT: Layout = Layout { packet: PACKET_MIN, cluster: 0, trailer: TRAILER_LEN };
const REPEAT: Nanos = 50 * MS;

/// One exchange with a node, or with the acceptors' multicast group.
pub struct SettingsQuery {
    me: ProcessId,
    out: Outbox,
    guard: Option<Guard>,
    address: SocketAddr,
    node: SocketAddr,
    question: Settings,
    next_at: Nanos,
}

impl SettingsQuery {
    /// Asks from `address` at `node`. With keys it believes only a holder of one of them.
    pub fn new(
        incarnation: u64,
        random: u64,
        (address, node): (SocketAddr, SocketAddr),
        keys: Option<Keys>,
    ) -> SettingsQuery {
        let me = ProcessId { role: Role::Observer, id: (random >> 32) as u16, incarnation };
        let mut out =
            Outbox::new(Layout { trailer: if keys.is_some() { TRAILER_LEN } else { 0 }, ..LAYOUT }, me);
        keys.iter().for_each(|keys| out.seal_with(Sealer::new(keys.first(), LAYOUT.cluster, me, false)));
        let (guard, question) =
            (keys.map(|keys| Guard::new(keys, me, REPEAT)), Settings { nonce: (random as u32).into() });
        SettingsQuery { me, out, guard, address, node, question, next_at: 0 }
    }

    /// Hands `send` the packets that are due.
    pub fn send(&mut self, now: Nanos, mut send: impl FnMut(SocketAddr, &[u8])) {
        if now >= self.next_at {
            self.next_at = now + REPEAT;
            let to =
                if self.node.ip().is_multicast() { To::Group(Role::Acceptor) } else { To::Peer(self.node) };
            self.out.send_flagged(to, flags::ASK, &self.question, &[&[b' '; SETTINGS_MAX]]);
        }
        for (to, packet) in self.out.queued(&[]) {
            send(if let To::Peer(peer) = to { peer } else { self.node }, packet);
        }
        self.out.sent();
    }

    /// Returns the configuration, if this packet has it.
    pub fn receive(&mut self, from: SocketAddr, bytes: &mut [u8]) -> Option<String> {
        let packet = match &mut self.guard {
            Some(guard) => guard.authenticate((0, &[Destination::process(self.address)]), bytes).ok()?,
            None => Packet::parse(bytes).ok()?,
        };
        match packet.body {
            Body::Settings(answer, text)
                if answer.nonce == self.question.nonce && !packet.has(flags::ASK) =>
            {
                return str::from_utf8(text).ok().map(String::from);
            }
            // The node believes nobody who has not proven that it runs at this address.
            Body::Hello(hello, _)
                if hello.asked() == Some((self.me.role, self.me.id)) && packet.has(flags::ASK) =>
            {
                self.out.send(To::Peer(from), hello, &[]);
                self.next_at = 0;
            }
            _ => {}
        }
        None
    }
}
