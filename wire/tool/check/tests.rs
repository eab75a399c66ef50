//! Each rule with packets made by hand that break it, and with their legal twins.

mod acceptors;
mod checkpoints;
mod claims;
mod reports;
mod starts;
mod values;

use super::*;
use crate::capture::samples::run::{acknowledgement, vote, watermark};
use crate::capture::samples::{datagram, encoded};
use crate::capture::{Cause, Truncated};
use std::collections::BTreeMap;
use wire::{
    Ack, Ballot, CHECKPOINT, Checkpoint, EntryHeader, FixedBody, FoundingMember, Hello, Join, JoinAnswer,
    Nack, NewLog, Phase1a, Phase1b, Phase2a, ProcessId, Range, RangeRecord, Repair, Role, Run, Stamp,
    Witness, flags,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

const LOG: u32 = 7;
/// The incarnation of everybody's first start, and the life of every founder.
const FIRST: u64 = 100;

fn ballot(round: u64, proposer: u16) -> Ballot {
    Ballot::new(round, proposer, FIRST)
}

/// A capture that is made packet by packet.
struct Bench {
    checker: CaptureChecker,
    frame: u64,
    sequences: BTreeMap<(u8, u16, u64), u64>,
    /// Of packets: only so many bytes are captured.
    snap: usize,
}

impl Bench {
    /// Of one host, of a log that three acceptors found.
    fn new() -> Bench {
        Bench::founded(Order::AsHappened)
    }

    fn founded(order: Order) -> Bench {
        let mut bench = Bench::without_founding(order);
        let members: Vec<FoundingMember> = [1, 2, 3].map(|id| FoundingMember::new(id, FIRST)).to_vec();
        bench.acceptor(1, &NewLog::new(FIRST), &[members.as_bytes()]);
        bench
    }

    fn without_founding(order: Order) -> Bench {
        Bench {
            checker: CaptureChecker::new(1, order),
            frame: 0,
            sequences: BTreeMap::new(),
            snap: usize::MAX,
        }
    }

    /// A packet, and its bytes: it may come again.
    fn sends<B: FixedBody>(&mut self, sender: ProcessId, flags: u8, body: &B, tail: &[&[u8]]) -> Vec<u8> {
        let key = (sender.role as u8, sender.id, sender.incarnation);
        let sequence = self.sequences.entry(key).or_default();
        let stamp = Stamp { sequence: *sequence, log: LOG, flags };
        *sequence += 1;
        let bytes = encoded(sender, stamp, body, tail);
        self.captured(&bytes);
        bytes
    }

    /// A packet of this sender is not captured.
    fn misses(&mut self, role: Role, id: u16) {
        *self.sequences.entry((role as u8, id, FIRST)).or_default() += 1;
    }

    fn captured(&mut self, bytes: &[u8]) {
        self.frame += 1;
        let (sent, captured) = (bytes.len(), bytes.len().min(self.snap));
        let truncated = (captured < sent).then_some(Truncated { cause: Cause::Capture, captured, sent });
        let (frame, time_ns) = (self.frame, self.frame as i64 * 1_000_000);
        self.checker
            .datagram(0, &CapturedDatagram { time_ns, frame, truncated, ..datagram(&bytes[..captured]) });
    }

    fn acceptor<B: FixedBody>(&mut self, id: u16, body: &B, tail: &[&[u8]]) -> Vec<u8> {
        self.sends(ProcessId { role: Role::Acceptor, id, incarnation: FIRST }, 0, body, tail)
    }

    fn proposer<B: FixedBody>(&mut self, id: u16, body: &B, tail: &[&[u8]]) -> Vec<u8> {
        self.sends(ProcessId { role: Role::Proposer, id, incarnation: FIRST }, 0, body, tail)
    }

    fn proposes(&mut self, round: u64, id: u16, instance: u64, text: &str) -> Vec<u8> {
        self.proposer(id, &Phase2a::new(instance, 0, round), &[&batch(instance, text)])
    }

    /// A vote in life [`FIRST`].
    fn votes(&mut self, id: u16, ballot: Ballot, ranges: &[(u64, u64)]) -> Vec<u8> {
        self.votes_as((id, FIRST), [0; 3], ballot, ranges)
    }

    /// A vote in a life by one that knows these lives of the others.
    fn votes_as(
        &mut self,
        (id, life): (u16, u64),
        others: [u64; 3],
        ballot: Ballot,
        ranges: &[(u64, u64)],
    ) -> Vec<u8> {
        let mut lives = others.map(U64::new);
        lives[usize::from(id) - 1] = life.into();
        let records: Vec<RangeRecord> =
            ranges.iter().map(|(first, until)| RangeRecord::new(Range::new(*first, *until))).collect();
        self.acceptor(id, &vote(ballot, life, 3), &[lives.as_bytes(), records.as_bytes()])
    }

    fn promises(&mut self, id: u16, ballot: Ballot, until: u64, runs: &[Run]) {
        let mut lives = [0, 0, 0].map(U64::new);
        lives[usize::from(id) - 1] = FIRST.into();
        let body = Phase1b {
            ballot: ballot.into(),
            until: until.into(),
            top: until.into(),
            life: FIRST.into(),
            lives: 3.into(),
            ..Phase1b::new_zeroed()
        };
        self.acceptor(id, &body, &[lives.as_bytes(), runs.as_bytes()]);
    }

    fn decided(&mut self, id: u16, round: u64, until: u64) -> Vec<u8> {
        self.proposer(id, &watermark(ballot(round, id), until), &[])
    }

    /// Instance 0 has the vote of only A1, and all three acceptors are heard.
    fn with_one_vote(order: Order) -> Bench {
        let mut bench = Bench::founded(order);
        bench.proposes(1, 1, 0, "a");
        bench.votes(1, ballot(1, 1), &[(0, 1)]);
        (2..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[])));
        bench
    }

    /// Instance 0 has value "a" in ballot 1.P1, from all three.
    fn with_one_decided() -> Bench {
        let mut bench = Bench::new();
        bench.proposes(1, 1, 0, "a");
        (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[(0, 1)])));
        bench
    }

    /// Everybody goes on, long afterwards.
    fn report(mut self) -> CheckReport {
        self.frame += 20_000;
        let senders: Vec<(u8, u16, u64)> = self.sequences.keys().copied().collect();
        for (role, id, incarnation) in senders.repeat(3) {
            let role = Role::from_wire(role).expect("it was one");
            self.sends(ProcessId { role, id, incarnation }, 0, &Hello { answered: 0.into() }, &[]);
        }
        self.checker.finish()
    }

    #[track_caller]
    fn gives_no_alarm(self) {
        let report = self.report();
        assert!(report.is_fine(), "{}", report.text(&[]));
    }

    #[track_caller]
    fn breaks(self, rule: Rule) {
        let report = self.report();
        assert!(report.breaks(rule), "{}", report.text(&[]));
    }

    /// It neither breaks the rule, nor is all of it judged.
    #[track_caller]
    fn cannot_judge(self, rule: Rule) {
        let report = self.report();
        let told = report.text(&[]);
        assert!(report.is_fine(), "{told}");
        assert!(report.unjudged.iter().any(|unjudged| unjudged.rule == Some(rule)), "{told}");
    }
}

fn batch(number: u64, text: &str) -> Vec<u8> {
    let header = EntryHeader::new(1, 9, number, text.len());
    [header.as_bytes(), text.as_bytes()].concat()
}

fn value(instance: u64, ballot: Ballot) -> Repair {
    Repair { instance: instance.into(), ballot: ballot.into() }
}
