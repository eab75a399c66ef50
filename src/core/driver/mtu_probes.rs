//! Finds *black holes*: paths that carry short packets, and silently drop those of `mtu` bytes (RFC 8899, 4.3).
//!
//! Heartbeats are short, so they hide such a path until the first long value is stuck. A process therefore
//! sends each server's host a question of full length now and then. Every release answers it. If no answer
//! comes, a short question follows, and an answer to that counts as a *miss*. So a dead host or a cut link
//! causes no miss, and gets no further question. One answer to a long question clears all misses.
//!
//! Only watchers act on the result.

use crate::driver::presence::IDLE_RENEWAL;
use crate::limits::{ACCEPTORS_MAX, MS, PEERS_MAX};
use crate::protocol::outbox::BlackHoleList;
use crate::protocol::{Nanos, Outbox, To};
use core::net::SocketAddr;
use wire::{Hello, Listener, PACKET_MAX, ProcessId, flags};

/// How long a path is trusted after it has carried a long question.
const PERIOD: Nanos = 5_000 * MS;
/// That time grows up to so many times `suspect`, because a cluster with rare heartbeats should be quiet.
const PERIOD_MAX: u64 = 8;
/// So many misses in a row make a black hole. If half of all packets are lost, three of four questions go
/// unanswered, and 0.75^80 is 10^-10.
const MISSES: u32 = 80;
/// The short question follows after this time. It spreads the misses over seconds, because a queue that is
/// full for a moment also has room only for short packets.
const PAUSE: Nanos = 30 * MS;
/// The same for a known black hole.
const SLOW_PAUSE: Nanos = 1_000 * MS;
/// A black hole is no longer reported when its server has been silent for this long.
const LIFETIME: Nanos = 3 * IDLE_RENEWAL;
/// The numbers of the two questions. They prove no presence, so they need not be random.
const LONG: u64 = 1;
const SHORT: u64 = 2;
const PATHS_MAX: usize = ACCEPTORS_MAX + PEERS_MAX;

static PADDING: [u8; PACKET_MAX] = [0; PACKET_MAX];

/// The paths from this process to the servers.
#[derive(Default)]
pub struct MtuProbes {
    paths: heapless::Vec<ProbedPath, PATHS_MAX>,
    /// When [`MtuProbes::turn`] is due.
    pub next: Option<Nanos>,
    suspect: Nanos,
}

struct ProbedPath {
    server: ProcessId,
    address: SocketAddr,
    heard_at: Nanos,
    stage: ProbeStage,
    misses: u32,
    period: Nanos,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbeStage {
    Trusted { until: Nanos },
    AwaitsLong { until: Nanos },
    AwaitsShort,
}

impl MtuProbes {
    pub fn new(suspect: Nanos) -> MtuProbes {
        MtuProbes { suspect, ..MtuProbes::default() }
    }

    /// A server has answered a [presence](crate::driver::presence) question. Probes its path if that is due.
    pub fn hears_server(&mut self, now: Nanos, server: ProcessId, address: SocketAddr, out: &mut Outbox) {
        let stage = ProbeStage::Trusted { until: now };
        let new = ProbedPath { server, address, heard_at: now, stage, misses: 0, period: 0 };
        if self.path_to(server, address).is_none() {
            self.paths.retain(|path| now < path.heard_at + LIFETIME);
            let _ = self.paths.push(new); // More servers than a cluster can have go unprobed.
        }
        let Some(path) = self.path_to(server, address) else { return };
        let is_due = match path.stage {
            ProbeStage::Trusted { until } => now >= until,
            ProbeStage::AwaitsLong { .. } => false,
            ProbeStage::AwaitsShort => true,
        };
        if is_due {
            (path.server, path.address) = (server, address);
            path.ask_long(now, out);
            self.schedule();
        }
    }

    /// Takes a hello. Returns whether it answers a probe.
    pub fn hears_hello(
        &mut self,
        now: Nanos,
        (server, address): (ProcessId, SocketAddr),
        hello: &Hello,
        out: &mut Outbox,
    ) -> bool {
        let answers = |number| hello.answered == question(server, number).answered;
        let longest = PERIOD_MAX * self.suspect;
        match self.path_to(server, address) {
            Some(path) if answers(LONG) => {
                path.period = (4 * path.period).min(longest).max(PERIOD);
                (path.stage, path.misses) = (ProbeStage::Trusted { until: now + path.period }, 0);
            }
            Some(path) if answers(SHORT) && path.stage == ProbeStage::AwaitsShort => {
                path.misses = MISSES.min(path.misses + 1);
                path.ask_long(now, out);
            }
            _ => return false,
        }
        self.schedule();
        true
    }

    /// Sends the short questions that are due.
    pub fn turn(&mut self, now: Nanos, out: &mut Outbox) {
        for path in self.paths.iter_mut().filter(|path| path.deadline().is_some_and(|at| now >= at)) {
            out.send_flagged(To::Peer(path.address), flags::ASK, &question(path.server, SHORT), &[]);
            path.stage = ProbeStage::AwaitsShort;
        }
        self.schedule();
    }

    pub fn black_holes(&self) -> BlackHoleList {
        let holes = self.paths.iter().filter(|path| path.misses == MISSES).take(ACCEPTORS_MAX);
        BlackHoleList(
            holes.map(|path| (Listener::new(path.server, path.address), path.heard_at + LIFETIME)).collect(),
        )
    }

    /// The proposer and the acceptor of a node share a path.
    fn path_to(&mut self, server: ProcessId, address: SocketAddr) -> Option<&mut ProbedPath> {
        self.paths.iter_mut().find(|path| (path.server.id, path.address.ip()) == (server.id, address.ip()))
    }

    fn schedule(&mut self) {
        self.next = self.paths.iter().filter_map(ProbedPath::deadline).min();
    }
}

impl ProbedPath {
    /// The server has just been heard.
    fn ask_long(&mut self, now: Nanos, out: &mut Outbox) {
        let padding = &PADDING[..out.layout().room_behind(size_of::<Hello>()) - out.host().headroom];
        // A virtual link passes or drops a run as a whole, whatever the length of its packets.
        out.end_run();
        out.send_flagged(To::Peer(self.address), flags::ASK, &question(self.server, LONG), &[padding]);
        out.end_run();
        let pause = if self.misses == MISSES { SLOW_PAUSE } else { PAUSE };
        (self.stage, self.heard_at) = (ProbeStage::AwaitsLong { until: now + pause }, now);
    }

    fn deadline(&self) -> Option<Nanos> {
        if let ProbeStage::AwaitsLong { until } = self.stage { Some(until) } else { None }
    }
}

fn question(server: ProcessId, number: u64) -> Hello {
    Hello::question(server.role, server.id, number, false)
}

#[cfg(test)]
mod tests;
