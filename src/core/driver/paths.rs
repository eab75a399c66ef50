//! The round trips to the proposers and acceptors, as presence questions measure them.
//!
//! The roles measure round trips too, but loss and queues stretch those, so their timeouts are
//! capped for a LAN. These samples are of single packets that were sent once. Their minimum is the
//! delay of the path itself, below which no timeout makes sense.

use crate::limits::{ACCEPTORS_MAX, GUEST_LEASE, MS, PEERS_MAX};
use crate::protocol::transport::sending::rto::{NEAR, RoundTrips};
use crate::protocol::{Nanos, Setup};
use wire::{ProcessId, Role};

/// A longer sample says more about a stalled host than about a path.
const FAR: Nanos = 400 * MS;

pub(super) struct Paths {
    peers: heapless::Vec<Path, { ACCEPTORS_MAX + PEERS_MAX }>,
    majority: usize,
    /// A peer that gives no sample for this long is gone.
    lifetime: Nanos,
}

struct Path {
    peer: (Role, u16),
    samples: heapless::HistoryBuf<Nanos, 8>,
    least: Nanos,
    sampled: Nanos,
}

impl Paths {
    pub(super) fn new(setup: &Setup) -> Paths {
        Paths {
            peers: heapless::Vec::new(),
            majority: setup.acceptors.len() / 2 + 1,
            lifetime: (6 * setup.suspect).max(if setup.me.role.is_guest() { 2 * GUEST_LEASE } else { 0 }),
        }
    }

    /// Takes a sample, and returns what is known now. While the link `is_idle`, no queue explains longer samples.
    /// They then replace the least one, because the route may have changed.
    pub(super) fn measured(&mut self, now: Nanos, peer: ProcessId, time: Nanos, is_idle: bool) -> RoundTrips {
        let peer = (peer.role, peer.id);
        self.peers.retain(|path| path.peer == peer || now < path.sampled + self.lifetime);
        if self.peers.iter().all(|path| path.peer != peer) {
            // More peers than a cluster can have go unmeasured.
            let _ = self.peers.push(Path {
                peer,
                samples: heapless::HistoryBuf::new(),
                least: FAR,
                sampled: now,
            });
        }
        if let Some(path) = self.peers.iter_mut().find(|path| path.peer == peer) {
            path.samples.write(time.min(FAR));
            let former = if is_idle { FAR } else { path.least };
            (path.least, path.sampled) = (path.samples.iter().copied().fold(former, Nanos::min), now);
        }
        let acceptors = self.peers.iter().filter(|path| path.peer.0 == Role::Acceptor);
        let mut delays: heapless::Vec<Nanos, ACCEPTORS_MAX> =
            acceptors.map(Path::delay).take(ACCEPTORS_MAX).collect();
        delays.sort_unstable();
        RoundTrips {
            quorum: delays.get(self.majority - 1).copied().unwrap_or(0),
            farthest: self.peers.iter().map(Path::delay).max().unwrap_or(0),
            distance: self.peers.iter().map(|path| path.delay().min(path.least)).max().unwrap_or(0),
        }
    }
}

impl Path {
    /// One sample is not enough: a process that has just started answers late.
    fn delay(&self) -> Nanos {
        self.samples
            .iter()
            .copied()
            .min()
            .filter(|least| *least >= NEAR && self.samples.len() > 1)
            .unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_of_several_samples_counts_until_the_peer_is_gone() {
        let mut paths = Paths { peers: heapless::Vec::new(), majority: 2, lifetime: 100 };
        let mut measured = |now, id, time| {
            paths.measured(now, ProcessId { role: Role::Acceptor, id, incarnation: 1 }, time, false)
        };
        for id in 1..=3 {
            assert_eq!(measured(0, id, 90 * MS), RoundTrips::default());
        }
        assert_eq!(measured(0, 1, MS / 5), RoundTrips::default());
        assert_eq!(measured(0, 3, 30 * MS), RoundTrips { quorum: 0, farthest: 30 * MS, distance: 30 * MS });
        assert_eq!(
            measured(50, 2, 10 * MS),
            RoundTrips { quorum: 10 * MS, farthest: 30 * MS, distance: 30 * MS }
        );
        assert_eq!(
            measured(100, 1, 50 * MS),
            RoundTrips { quorum: 10 * MS, farthest: 10 * MS, distance: 10 * MS }
        );
    }

    #[test]
    fn neither_a_reader_that_takes_its_time_nor_a_full_link_makes_a_peer_too_far_for_relays() {
        let mut paths = Paths { peers: heapless::Vec::new(), majority: 2, lifetime: 100 };
        let standby = ProcessId { role: Role::Proposer, id: 2, incarnation: 1 };
        paths.measured(0, standby, 2 * MS + MS / 10, false);
        let last = (1..20).map(|now| paths.measured(now, standby, 150 * MS, false)).last().unwrap();
        assert!(last.farthest == 150 * MS && last.distance < crate::driver::relay::FAR, "{last:?}");
    }
}
