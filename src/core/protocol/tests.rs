//! What the tests of the roles share: packets as they come from the network, and a driver that
//! turns one role as the engine does.

use super::{Nanos, Outbox, Process, Setup, To};
use crate::limits::MS;
use crate::timer_wheel::TimerWheel;
use core::net::{Ipv4Addr, SocketAddr};
use wire::{EntryHeader, FixedBody, Layout, PACKET_MAX, Packet, ProcessId, Role, Stamp};
use zerocopy::IntoBytes;

pub(crate) const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
/// The log that packets name unless a test says otherwise.
pub(crate) const LOG: u32 = 7;

/// Where a process is. The port tells its role and id.
pub(crate) fn address(role: Role, id: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 1000 * role as u16 + id))
}

/// A start of a process in a cluster with three acceptors.
pub(crate) fn setup(role: Role, id: u16, incarnation: u64) -> Setup {
    Setup {
        me: ProcessId { role, id, incarnation },
        layout: LAYOUT,
        address: address(role, id),
        acceptors: vec![1, 2, 3],
        continues: false,
        heartbeat: 2_000 * MS,
        suspect: 5_000 * MS,
        seed: 1,
        sizes: Default::default(),
    }
}

/// A batch with one entry.
pub(crate) fn batch(text: &str) -> Vec<u8> {
    [EntryHeader::new(1, 1, 0, text.len()).as_bytes(), text.as_bytes()].concat()
}

/// The bytes of a packet.
pub(crate) struct TestPacket {
    bytes: [u8; PACKET_MAX],
    length: usize,
}

impl TestPacket {
    pub(crate) fn new<B: FixedBody>(sender: ProcessId, stamp: Stamp, body: &B, tail: &[u8]) -> TestPacket {
        let mut bytes = [0; PACKET_MAX];
        let length = wire::encode(&mut bytes, LAYOUT, sender, stamp, body, &[tail]);
        TestPacket { bytes, length }
    }

    pub(crate) fn parse(&self) -> Packet<'_> {
        Packet::parse(&self.bytes[..self.length]).expect("a test sends what can be read")
    }
}

/// Drives one role. The test plays everybody else.
pub(crate) struct Driver<R> {
    pub role: R,
    pub out: Outbox,
    wheel: TimerWheel,
    pub now: Nanos,
    /// The sequence number of the next packet that the role hears.
    pub sequence: u64,
}

impl<R: Process> Driver<R> {
    pub(crate) fn new(setup: Setup, role: impl FnOnce(Setup) -> R) -> Driver<R> {
        let out = Outbox::new(setup.layout, setup.me);
        Driver { role: role(setup), out, wheel: TimerWheel::default(), now: 0, sequence: 0 }
    }

    /// A packet of the log [`LOG`] comes.
    pub(crate) fn hears<B: FixedBody>(&mut self, sender: ProcessId, flags: u8, body: &B, tail: &[u8]) {
        let stamp = Stamp { sequence: self.sequence, log: LOG, flags };
        self.sequence += 1;
        let packet = TestPacket::new(sender, stamp, body, tail);
        self.role.packet(self.now, address(sender.role, sender.id), &packet.parse(), &mut self.out);
    }

    /// Ends a turn. Returns the packets that the role sends, each as it is printed, with whom it is
    /// for.
    pub(crate) fn turn(&mut self) -> Vec<String> {
        self.role.turn(self.now, &mut self.out);
        if self.out.close_frame(&mut crate::journal::Frame::with_capacity(0)) {
            self.out.frame_is_durable();
        }
        self.sent()
    }

    /// Takes the packets that the role wants to send.
    pub(crate) fn sent(&mut self) -> Vec<String> {
        let sent = self.out.queued(self.role.send_buffer()).map(|(to, bytes)| {
            let to = match to {
                To::Group(role) => format!("{role}s"),
                To::Peer(to) => {
                    let role = Role::from_wire((to.port() / 1000) as u8).expect("addresses tell roles");
                    format!("{}{}", role.letter(), to.port() % 1000)
                }
            };
            format!("{} → {to}", Packet::parse(bytes).expect("only what can be read is sent"))
        });
        let sent = sent.collect();
        self.out.sent();
        sent
    }

    pub(crate) fn next_timer(&mut self) -> Option<Nanos> {
        self.out.next_timer(&mut self.wheel)
    }

    /// Lets time pass until the next timer is due, and lets it fire. Returns how long that took, or
    /// `None` if no timer is due before `end`.
    pub(crate) fn fire_next_timer(&mut self, end: Nanos) -> Option<Nanos> {
        let at = self.next_timer().filter(|at| *at <= end)?.max(self.now);
        let waited = at - self.now;
        self.now = at;
        for timer in self.out.take_due_timers(at, &mut self.wheel) {
            self.role.timer(at, timer, &mut self.out);
        }
        Some(waited)
    }
}
