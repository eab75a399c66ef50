//! A run of a small cluster made by hand: a client, a proposer, three acceptors, a learner, all on
//! one host.

use super::{ByteOrder, LinkType, PcapFile, encoded, udp_between};
use std::collections::BTreeMap;
use wire::{
    Ack, AckRecord, Ballot, EntryHeader, FixedBody, Hello, Phase2a, Phase2b, ProcessId, Range, RangeRecord,
    Role, Stamp, Submit, Watermark,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

pub const CLIENTS: u16 = 5000;
pub const PROPOSERS: u16 = 6000;
pub const ACCEPTORS: u16 = 7000;
pub const LEARNERS: u16 = 8000;

/// Datagrams with their times, µs.
#[derive(Clone, Default)]
pub struct SampleRun {
    pub datagrams: Vec<(u32, Vec<u8>)>,
    sequences: BTreeMap<(Role, u16), u64>,
    /// How many times everybody has started again.
    pub starts: u64,
}

impl SampleRun {
    /// A packet to a group, from the port that its sender has.
    pub fn send<B: FixedBody>(
        &mut self,
        us: u32,
        (role, id): (Role, u16),
        flags: u8,
        group: u16,
        body: &B,
        tail: &[&[u8]],
    ) {
        let sequence = *self.sequences.entry((role, id)).and_modify(|last| *last += 1).or_default();
        let sender = ProcessId { role, id, incarnation: 7 + self.starts };
        let packet = encoded(sender, Stamp { sequence, log: 9, flags }, body, tail);
        self.datagrams.push((us, udp_between(40_000 + 100 * role as u16 + id, group, &packet)));
    }

    pub fn hello(&mut self, us: u32, (role, id): (Role, u16)) {
        let group = [CLIENTS, PROPOSERS, ACCEPTORS, LEARNERS][role as usize - 1];
        self.send(us, (role, id), 0, group, &Hello { answered: 0.into() }, &[]);
    }

    /// Entry and instance `number`, of these bytes: submitted at `us`, proposed 10 µs later, voted
    /// for by the three acceptors after 20, 21 and 22 µs, acknowledged after 30.
    pub fn decide(&mut self, us: u32, number: u64, bytes: &[u8]) {
        self.send(us, (Role::Client, 1), 0, PROPOSERS, &Submit::new(7 + self.starts, number), &[bytes]);
        self.propose(us + 10, 1, number, bytes);
        for acceptor in 1..=3 {
            self.vote(us + 19 + u32::from(acceptor), acceptor, Range::new(number, number + 1));
        }
        let record = acknowledgement(7, number + 1);
        let ack = Ack { ballot: Ballot::new(1, 1, 7).into(), heard: 7.into(), blank: 0.into() };
        self.send(us + 30, (Role::Proposer, 1), wire::flags::LEADING, CLIENTS, &ack, &[record.as_bytes()]);
    }

    pub fn propose(&mut self, us: u32, round: u64, number: u64, bytes: &[u8]) {
        let entry = EntryHeader::new(1, 7, number, bytes.len());
        let body = Phase2a::new(number, number, round);
        self.send(us, (Role::Proposer, 1), 0, ACCEPTORS, &body, &[entry.as_bytes(), bytes]);
    }

    pub fn vote(&mut self, us: u32, acceptor: u16, range: Range) {
        let (body, lives) =
            (vote(Ballot::new(1, 1, 7), 10 + u64::from(acceptor), 3), [11, 12, 13].map(U64::new));
        let record = RangeRecord::new(range);
        let tail = [lives.as_bytes(), record.as_bytes()];
        self.send(us, (Role::Acceptor, acceptor), 0, LEARNERS, &body, &tail);
    }

    /// As a capture file, of the datagrams that `keep` wants, each `late_us` later, cut to `snap`
    /// bytes.
    pub fn pcap(&self, late_us: u32, snap: usize, keep: impl Fn(usize) -> bool) -> Vec<u8> {
        let kept = self.datagrams.iter().enumerate().filter(|(at, _)| keep(*at));
        let file = PcapFile::new(ByteOrder::Little, PcapFile::US, LinkType::IPV4);
        let add = |file: PcapFile, (_, (us, ip)): (usize, &(u32, Vec<u8>))| {
            let us = us + late_us;
            file.record((1000 + us / 1_000_000, us % 1_000_000), ip, snap)
        };
        kept.fold(file, add).bytes
    }

    /// All of it.
    pub fn whole(&self) -> Vec<u8> {
        self.pcap(0, usize::MAX, |_| true)
    }
}

/// Everybody says hello, and so many values are decided, one a millisecond.
pub fn small(values: u64) -> SampleRun {
    let mut run = SampleRun::default();
    let everybody = [
        (Role::Client, 1),
        (Role::Proposer, 1),
        (Role::Acceptor, 1),
        (Role::Acceptor, 2),
        (Role::Acceptor, 3),
        (Role::Learner, 1),
    ];
    for (at, who) in everybody.into_iter().enumerate() {
        run.hello(at as u32 * 10, who);
    }
    for number in 0..values {
        run.decide(1000 + 1000 * number as u32, number, b"value\n");
    }
    run
}

/// The body of a 2b from this life, which lists so many lives.
pub fn vote(ballot: Ballot, life: u64, lives: u16) -> Phase2b {
    Phase2b { ballot: ballot.into(), life: life.into(), lives: lives.into(), ..Phase2b::new_zeroed() }
}

pub fn watermark(ballot: Ballot, until: u64) -> Watermark {
    Watermark { ballot: ballot.into(), decided_until: until.into(), proposed_until: until.into() }
}

/// It tells client 1 that the entries of this session are decided below `until`.
pub fn acknowledgement(session: u64, until: u64) -> AckRecord {
    let (client, incarnation, until) = (1.into(), session.into(), until.into());
    AckRecord { client, incarnation, decided_until: until, received_until: until, ..AckRecord::new_zeroed() }
}
