//! The acceptors and proposers of one cluster.

use super::network::{ACCEPTORS, Endpoint, Network, PROPOSERS};
use crate::disk::Disk;
use paxos_core::journal::{Journal, Owner};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::{Process, Stop};
use std::fmt;
use wire::{ProcessStatus, Role};
use zerocopy::FromZeros;

const SEGMENT: u64 = 64 << 10;

#[derive(Default)]
pub struct Cluster {
    /// Later clusters have larger numbers.
    pub number: u32,
    pub proposers: [Option<Endpoint<Proposer>>; PROPOSERS.len()],
    acceptors: [Option<Endpoint<Acceptor>>; ACCEPTORS.len()],
    /// Those of the acceptors that are down. `None`: empty, or in use.
    pub disks: [Option<Disk>; ACCEPTORS.len()],
}

impl Cluster {
    pub fn new(network: &mut Network) -> Cluster {
        Cluster::empty(network.next_serial().into())
    }

    /// Nothing runs yet.
    pub fn empty(number: u32) -> Cluster {
        Cluster { number, ..Cluster::default() }
    }

    pub fn turn(&mut self, network: &mut Network) {
        for proposer in self.proposers.iter_mut().flatten() {
            proposer.turn(network);
            assert_eq!(proposer.stop, None, "a proposer stops");
        }
        for at in 0..ACCEPTORS.len() {
            let Some(acceptor) = &mut self.acceptors[at] else { continue };
            acceptor.turn(network);
            if let Some(stop) = acceptor.stop {
                assert_eq!(stop, Stop::Done, "an acceptor stops");
                self.cut_power(at, network);
            }
        }
    }

    /// Starts all that is down, and makes room on the disks.
    pub fn heal(&mut self, network: &mut Network) {
        for (at, id) in ACCEPTORS.into_iter().enumerate() {
            self.set_full(at, false);
            if self.acceptors[at].is_none() {
                let (journal, memory) = self.open_journal(at, network);
                let mut acceptor = network
                    .start(self.number, Role::Acceptor, id, |setup| Acceptor::remembering(setup, memory));
                acceptor.journal = Some(Box::new(journal));
                self.acceptors[at] = Some(acceptor);
            }
        }
        for (proposer, id) in self.proposers.iter_mut().zip(PROPOSERS) {
            proposer.get_or_insert_with(|| network.start(self.number, Role::Proposer, id, Proposer::new));
        }
    }

    /// Takes the disk of an acceptor that is down.
    pub fn open_journal(&mut self, at: usize, network: &mut Network) -> (Journal<Disk>, Memory) {
        let disk = self.disks[at].take().unwrap_or_else(|| Disk::new(SEGMENT));
        let (owner, mut memory) =
            (Owner { cluster: self.number, acceptor: ACCEPTORS[at] }, Memory::default());
        match Journal::open(disk, owner, network.chance.draw(), &mut memory) {
            Ok((journal, _)) => (journal, memory),
            Err(error) => panic!("acceptor {} cannot open its journal: {error}", owner.acceptor),
        }
    }

    pub fn cut_power(&mut self, at: usize, network: &mut Network) {
        if let Some(journal) = self.acceptors[at].take().and_then(|acceptor| acceptor.journal) {
            let disk = self.disks[at].insert(journal.medium);
            disk.lose_power(&mut network.chance);
            disk.full = false;
        }
    }

    pub fn cut_all_power(&mut self, network: &mut Network) {
        self.proposers = Default::default();
        (0..ACCEPTORS.len()).for_each(|at| self.cut_power(at, network));
    }

    pub fn set_full(&mut self, at: usize, is_full: bool) {
        if let Some(journal) = self.acceptors[at].as_mut().and_then(|acceptor| acceptor.journal.as_mut()) {
            journal.medium.full = is_full;
        }
    }

    /// The most that a running acceptor has trimmed.
    pub fn kept_from(&self) -> u64 {
        self.statuses().map(|status| status.kept_from.get()).max().unwrap_or(0)
    }

    /// Whether the running acceptors are members with the same decided log.
    pub fn is_in_step(&self) -> bool {
        let end = self.statuses().map(|status| status.known_until.get()).max();
        let is_complete =
            |acceptor: &Acceptor| acceptor.is_member() && Some(acceptor.complete_until()) == end;
        self.acceptors.iter().flatten().all(|acceptor| is_complete(&acceptor.role))
    }

    fn statuses(&self) -> impl Iterator<Item = ProcessStatus> {
        self.acceptors.iter().flatten().map(|acceptor| {
            let mut status = ProcessStatus::new_zeroed();
            acceptor.role.status(0, &mut status);
            status
        })
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kept: Vec<_> =
            self.statuses().map(|status| status.kept_from.get()..status.decided_until.get()).collect();
        write!(f, "the acceptors of cluster {} keep {kept:?}", self.number)
    }
}
