//! One test per rule of a proposer, through packets; what it sends is read as it is printed.

mod giving_way;
mod helping;
mod phase1;
mod phase2;
mod sibling;

use super::candidate::SETTLE;
use super::*;
use crate::protocol::tests::{Driver, batch, setup};
use core::net::Ipv4Addr;
use core::ops::{Deref, DerefMut};
use wire::Room;
use wire::{
    EntryHeader, FixedBody, Heartbeat, Hello, Nack, Phase1a, Phase1b, Phase2b, ProcessId, Range, RangeRecord,
    Repair, Run, Submit, Watermark,
};
use zerocopy::FromZeros;

const SUSPECT: Nanos = 5_000 * MS;
/// Of proposer 1, started as 9; the bench plays everybody else, whose incarnation is their id.
const OWN: Ballot = Ballot::new(1, 1, 9);

struct Bench {
    driver: Driver<Proposer>,
    sent: Vec<String>,
    /// Two of the acceptors show that they live when they are asked to.
    answered: bool,
}

impl Deref for Bench {
    type Target = Driver<Proposer>;

    fn deref(&self) -> &Driver<Proposer> {
        &self.driver
    }
}

impl DerefMut for Bench {
    fn deref_mut(&mut self) -> &mut Driver<Proposer> {
        &mut self.driver
    }
}

impl Bench {
    fn new() -> Bench {
        let mut driver = Driver::new(setup(Role::Proposer, 1, 9), Proposer::new);
        driver.role.receive_space(212_992, 0);
        driver.role.start(0, &mut driver.out);
        let mut bench = Bench { driver, sent: Vec::new(), answered: true };
        bench.turn();
        bench
    }

    /// One that campaigns, in [`OWN`].
    fn campaigning() -> Bench {
        let mut bench = Bench::new();
        // No raise takes an instance here.
        bench.driver.out.host_mut().lowest_level = wire::level::stored::BASE;
        bench.wait(SETTLE);
        assert!(bench.says("1a").contains(&"P1 1a 1.P1 from 0 → acceptors".into()));
        bench
    }

    /// One that leads an empty log.
    fn leading() -> Bench {
        let mut bench = Bench::campaigning();
        for acceptor in [1, 2] {
            bench.promises(acceptor, OWN, 0..0, 0, &[]);
        }
        bench.turn();
        assert!(bench.role.leads());
        bench.says("");
        bench
    }

    fn hears<B: FixedBody>(&mut self, role: Role, id: u16, flags: u8, body: &B, tail: &[u8]) {
        self.driver.hears(ProcessId { role, id, incarnation: id.into() }, flags, body, tail);
    }

    fn promises(
        &mut self,
        id: u16,
        ballot: Ballot,
        page: core::ops::Range<u64>,
        complete: u64,
        runs: &[(u64, Ballot)],
    ) {
        let body = Phase1b {
            ballot: ballot.into(),
            from: page.start.into(),
            until: page.end.into(),
            complete_until: complete.into(),
            top: page.end.into(),
            ..Phase1b::new_zeroed()
        };
        let runs: Vec<Run> =
            runs.iter().map(|(at, ballot)| Run::new(Range::new(*at, at + 1), *ballot)).collect();
        self.hears(Role::Acceptor, id, 0, &body, runs.as_bytes());
    }

    fn votes(&mut self, id: u16, ballot: Ballot, ranges: &[(u64, u64)]) {
        self.votes_with(id, ballot, (0, 0), ranges);
    }

    /// A vote of one that has heard every packet of ours below this sequence number, or lost it.
    fn votes_having_heard(&mut self, heard_until: u64, id: u16, ballot: Ballot, ranges: &[(u64, u64)]) {
        self.votes_with(id, ballot, (heard_until, 0), ranges);
    }

    /// Of an acceptor that moreover has all instances below `complete`.
    fn votes_with(
        &mut self,
        id: u16,
        ballot: Ballot,
        (heard_until, complete): (u64, u64),
        ranges: &[(u64, u64)],
    ) {
        let read_until = ranges.last().map_or(0, |range| range.1);
        let room = Room { read_until: read_until.into(), space: 212_992.into(), drops: 0.into() };
        let body = Phase2b {
            ballot: ballot.into(),
            decided_until: 0.into(),
            complete_until: complete.into(),
            room,
            heard_until: wire::sequence_field(heard_until),
            ..Phase2b::new_zeroed()
        };
        let ranges: Vec<RangeRecord> =
            ranges.iter().map(|r| RangeRecord::new(Range::new(r.0, r.1))).collect();
        self.hears(Role::Acceptor, id, 0, &body, ranges.as_bytes());
    }

    fn submits(&mut self, number: u64) {
        self.hears(Role::Client, 1, 0, &Submit::new(1, number), b"value\n");
    }

    fn heartbeat_of(&mut self, id: u16, flags: u8, ballot: Ballot, decided_until: u64) {
        let body = Heartbeat { ballot: ballot.into(), decided_until: decided_until.into() };
        self.hears(Role::Proposer, id, flags, &body, &[]);
    }

    fn turn(&mut self) {
        let sent = self.driver.turn();
        self.sent.extend(sent);
        let asks = |line: &String| line.as_str() == "P1 hello level 7 (ask) → acceptors";
        if self.sent.extract_if(.., |line| asks(line)).count() > 0 && self.answered {
            self.votes(1, Ballot::ZERO, &[]);
            self.votes(2, Ballot::ZERO, &[]);
            self.turn();
        }
    }

    /// Lets time pass; what is due fires.
    fn wait(&mut self, time: Nanos) {
        let end = self.now + time;
        while self.fire_next_timer(end).is_some() {
            self.turn();
        }
        self.now = end;
        self.turn();
    }

    /// What was sent of this kind since it was asked last (of any kind: "").
    fn says(&mut self, kind: &str) -> Vec<String> {
        self.turn();
        let sent = core::mem::take(&mut self.sent);
        sent.into_iter().filter(|line| line.starts_with(&format!("P1 {kind}"))).collect()
    }
}
