//! One test per rule, through packets: what goes in is encoded and parsed, what comes out is read as
//! it is printed.

mod decided;
mod disk;
mod ignoring;
mod old_batches;
mod promises;
mod vote_timing;

use super::*;
use crate::journal::{LogMembership, LogRecord};
use crate::protocol::tests::{Driver, LAYOUT, LOG, address, batch, setup};
use wire::{
    Batch, CHECKPOINT, Checkpoint, EntryHeader, Fetch, FixedBody, Hello, Phase1a, Phase2a, ProcessId,
    RANGES_MAX, Range, RangeRecord, Repair, Watermark,
};

const P1: u16 = 1;
const P2: u16 = 2;

fn ballot(round: u64, proposer: u16) -> Ballot {
    Ballot::new(round, proposer, u64::from(proposer))
}

type Bench = Driver<Acceptor>;

/// A member of the log [`LOG`].
fn standing() -> LogMembership {
    let lives = heapless::Vec::from_iter([9, 8, 8]);
    LogMembership {
        life: 9,
        log: LOG,
        blind_until: 0,
        founds: 0,
        helped: lives.clone(),
        lives,
        members: None,
    }
}

impl Bench {
    fn member() -> Bench {
        let mut memory = Memory::default();
        memory.recall(LogRecord::Membership(standing()));
        Bench::remembering(memory, false)
    }

    fn remembering(memory: Memory, durable: bool) -> Bench {
        Bench::caching(memory, durable, usize::MAX)
    }

    /// Holds `cache` bytes in memory, if it has a disk.
    fn caching(memory: Memory, durable: bool, cache: usize) -> Bench {
        let mut setup = setup(Role::Acceptor, 1, 9);
        setup.sizes.cache = cache;
        let mut bench = Driver::new(setup, |setup| Acceptor::remembering(setup, memory));
        if durable {
            bench.out = bench.out.durable();
        }
        bench.role.timer(0, AcceptorTimer::Settle.into(), &mut bench.out);
        bench.turn();
        bench
    }

    /// A packet of a proposer comes, its first one; its incarnation is its id.
    fn hears_first<B: FixedBody>(&mut self, proposer: u16, flags: u8, body: &B, tail: &[u8]) {
        self.hears_numbered(0, proposer, flags, body, tail);
    }

    fn hears_numbered<B: FixedBody>(&mut self, sequence: u64, id: u16, flags: u8, body: &B, tail: &[u8]) {
        self.sequence = sequence;
        self.hears(ProcessId { role: Role::Proposer, id, incarnation: id.into() }, flags, body, tail);
    }

    fn prepare(&mut self, ballot: Ballot, from: u64) {
        self.hears_first(ballot.proposer(), 0, &Phase1a { ballot: ballot.into(), from: from.into() }, &[]);
    }

    fn propose(&mut self, ballot: Ballot, instance: u64, decided_until: u64, text: &str) {
        let body = Phase2a::new(instance, decided_until, ballot.round());
        self.hears_first(ballot.proposer(), 0, &body, &batch(text));
    }

    fn watermark(&mut self, ballot: Ballot, decided_until: u64) {
        let (decided_until, proposed_until) = (decided_until.into(), decided_until.into());
        let body = Watermark { ballot: ballot.into(), decided_until, proposed_until };
        self.hears_first(ballot.proposer(), 0, &body, &[]);
    }

    fn repair(&mut self, ballot: Ballot, instance: u64, text: &str) {
        let body = Repair { instance: instance.into(), ballot: ballot.into() };
        self.hears_first(P2, flags::DECIDED, &body, &batch(text));
    }

    fn turn_at(&mut self, now: Nanos) -> Vec<String> {
        self.now = now;
        self.turn()
    }

    fn accepted(&self, instance: u64) -> Option<(Ballot, bool, Vec<u8>)> {
        self.role.store().get(instance).map(|at| (at.ballot, at.decided, at.bytes.to_vec()))
    }
}

const ROOM: &str = "space 0 drops 0 life 9 of 9,8,8 → learners";

#[test]
fn a_lone_founder_stops_when_it_hears_that_its_cluster_has_grown_in_another_log() {
    let stop = |own: u32, epoch: u16| {
        let lives = heapless::Vec::from_iter([9]);
        let mut memory = Memory::default();
        memory.recall(LogRecord::Membership(LogMembership {
            log: own,
            helped: lives.clone(),
            lives,
            ..standing()
        }));
        let alone = Setup { acceptors: alloc::vec![1], ..setup(Role::Acceptor, 1, 9) };
        let mut bench: Bench = Driver::new(alone, |setup| Acceptor::remembering(setup, memory));
        bench.out = bench.out.durable();
        bench.role.timer(0, AcceptorTimer::Settle.into(), &mut bench.out);
        bench.watermark(ballot(Ballot::floor(epoch).round() + 1, P2), 0);
        bench.out.stopping()
    };
    assert_eq!(stop(LOG + 2, 1), Some(Stop::OtherLog { own: LOG + 2, new: LOG }));
    assert_eq!(stop(LOG, 1), None, "it has only missed the list");
    assert_eq!(stop(LOG + 2, 0), None, "that may be a leader from before a recovery");
}

#[test]
fn an_acceptor_settles_although_its_journal_was_reading_at_that_time() {
    let mut memory = Memory::default();
    memory.recall(LogRecord::Membership(standing()));
    let mut bench = Driver::new(setup(Role::Acceptor, 1, 9), |setup| Acceptor::remembering(setup, memory));
    bench.role.job_begins(0, 0, &mut bench.out);
    bench.role.timer(0, AcceptorTimer::Settle.into(), &mut bench.out);
    bench.turn();
    bench.role.job_ends(0, &mut bench.out);
    assert!(bench.role.awaits_disk(), "it owes a turn");
    bench.turn();
    assert!(bench.role.serves_log());
}
