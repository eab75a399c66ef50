//! Packets with a correct tag and impossible contents.

use super::Random;
use std::net::SocketAddr;
use wire::{
    Ack, AckRecord, Ballot, CatchUp, Fetch, FixedBody, HEADER_LEN, Heartbeat, Hello, Layout, Nack,
    PACKET_MAX, Packet, Phase1a, Phase1b, Phase2a, Phase2b, ProcessId, Range, RangeRecord, Repair, Report,
    Role, Room, Stamp, Submit, Watermark, encode, flags,
};
use zerocopy::{FromZeros, IntoBytes};

/// Makes packets with a correct tag and absurd fields.
pub struct Forge {
    layout: Layout,
    /// The address for answers.
    address: SocketAddr,
    /// The log that the cluster follows.
    log: u32,
    sequence: u64,
}

/// Instances that no test reaches.
const FAR: [u64; 6] = [u64::MAX - 1, u64::MAX - 2, u64::MAX - 600, 1 << 63, 1 << 48, 1 << 33];
/// Unknown ids, and the ids that tests use.
const IDS: [u16; 5] = [1, 2, 3, 9, 65_535];

impl Forge {
    /// For the cluster that these packets come from.
    pub fn new(samples: &[Vec<u8>], address: SocketAddr) -> Forge {
        let packet = Packet::parse(&samples[0]).expect("samples are sound");
        // Packets may be as long as in any cluster, so longer than those of this one.
        let layout = Layout { packet: PACKET_MAX, cluster: packet.header.cluster.get(), trailer: 0 };
        let logs = samples.iter().filter_map(|bytes| Packet::parse(bytes).ok()).map(|p| p.header.log.get());
        let log = logs.max().unwrap_or(0);
        assert!(log != 0, "the samples hold packets of processes that know the log");
        Forge { layout, address, log, sequence: 0 }
    }

    /// A packet of this cluster.
    pub fn encode<B: FixedBody>(
        &mut self,
        sender: ProcessId,
        flags: u8,
        body: &B,
        tail: &[&[u8]],
    ) -> Vec<u8> {
        self.sequence += 1;
        let mut bytes = vec![0; PACKET_MAX];
        let stamp = Stamp { sequence: self.sequence, log: self.log, flags };
        let length = encode(&mut bytes, self.layout, sender, stamp, body, tail);
        bytes.truncate(length);
        bytes
    }

    /// A packet of any kind, and the group that reads its kind.
    pub fn absurd(&mut self, random: &mut Random) -> (Role, Vec<u8>) {
        match random.below(20) {
            0 => (Role::Proposer, self.submit(random)),
            1 => (Role::Acceptor, self.phase1a(random)),
            2 => (Role::Proposer, self.phase1b(random)),
            3 | 4 => (Role::Acceptor, self.phase2a(random)),
            5 | 6 => (Role::Learner, self.phase2b(random)),
            7 => (Role::Proposer, self.nack(random)),
            8 => (Role::Proposer, self.heartbeat(random)),
            9 => (Role::Acceptor, self.watermark(random)),
            10 | 11 => (random.one_of(&[Role::Learner, Role::Proposer]), self.catch_up(random)),
            12 => (Role::Acceptor, self.fetch(random)),
            13 | 14 => (random.one_of(&[Role::Acceptor, Role::Learner, Role::Proposer]), self.value(random)),
            15 => (Role::Proposer, self.report(random)),
            16 => (Role::Client, self.ack(random)),
            17 => (random.one_of(&Role::GROUPS), self.hello(random)),
            _ => (random.one_of(&Role::GROUPS), self.unknown(random)),
        }
    }

    /// A process that started long before this test.
    fn sender(&self, role: Role, random: &mut Random) -> ProcessId {
        ProcessId { role, id: random.one_of(&IDS), incarnation: random.one_of(&[0, 1, 77]) }
    }

    /// A ballot below that of every real proposer: round 1 of an early start.
    fn past(&self, random: &mut Random) -> Ballot {
        Ballot::new(1, random.one_of(&[0, 1]), random.one_of(&[0, 1, 77]))
    }

    fn far(&self, random: &mut Random) -> u64 {
        random.one_of(&FAR)
    }

    fn ranges(&self, random: &mut Random) -> Vec<RangeRecord> {
        let record = |first: u64, count: u32| RangeRecord { first: first.into(), count: count.into() };
        match random.below(5) {
            0 => vec![record(0, u32::MAX)],
            1 => vec![record(u64::MAX - 3, 2)],
            2 => vec![record(0, 1), record(1 << 40, u32::MAX), record(u64::MAX - 700, 600)],
            3 => (0..wire::RANGES_MAX as u64).map(|at| record(at << 33, u32::MAX)).collect(),
            _ => vec![RangeRecord::new(Range::new(1 << 62, u64::MAX - 1))],
        }
    }

    /// A batch with one entry of an unknown client, sometimes longer than a packet of this cluster.
    fn batch(&self, random: &mut Random) -> Vec<u8> {
        let length = random.one_of(&[1, 100, 1_382, 9_000]);
        let header = wire::EntryHeader::new(random.one_of(&IDS), random.next(), random.next() >> 16, length);
        [header.as_bytes(), &random.bytes(length)].concat()
    }

    /// An entry that comes far too early, or belongs to an outdated session.
    fn submit(&mut self, random: &mut Random) -> Vec<u8> {
        let number = random.one_of(&[5, 255, 256, 1 << 20, (1 << 48) - 1]);
        let length = random.one_of(&[1, 100, 1_382, 9_000]);
        let bytes = random.bytes(length);
        let sender = self.sender(Role::Client, random);
        self.encode(sender, 0, &Submit::new(sender.incarnation, number), &[&bytes])
    }

    fn phase1a(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Proposer, random);
        let ballot = self.past(random).into();
        let from = random.one_of(&[0, u64::MAX, u64::MAX - 1, 1 << 40]);
        self.encode(sender, 0, &Phase1a { ballot, from: from.into() }, &[])
    }

    fn phase1b(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Acceptor, random);
        let ballot = self.past(random);
        let (from, until) = random.one_of(&[(0, u64::MAX), (u64::MAX, u64::MAX), (7, 1 << 40)]);
        let far = self.far(random);
        let body = Phase1b {
            ballot: ballot.into(),
            from: from.into(),
            until: until.into(),
            complete_until: random.one_of(&[0, 1]).into(),
            top: far.into(),
            ..Phase1b::new_zeroed()
        };
        let run = wire::Run {
            first: from.into(),
            count: random.one_of(&[1, u32::MAX]).into(),
            ballot: ballot.into(),
        };
        let runs = if random.below(2) == 0 { &[] } else { run.as_bytes() };
        self.encode(sender, 0, &body, &[runs])
    }

    /// Proposes instances far ahead in an outdated ballot.
    fn phase2a(&mut self, random: &mut Random) -> Vec<u8> {
        let id = random.one_of(&[0, 1]);
        let sender = ProcessId { role: Role::Proposer, id, incarnation: random.one_of(&[0, 1, 77]) };
        let (instance, decided_until) = (self.far(random), random.one_of(&[0, 1, u64::MAX]));
        let batch = self.batch(random);
        self.encode(sender, 0, &Phase2a::new(instance, decided_until, 1), &[&batch])
    }

    /// Votes for everything in an outdated ballot.
    fn phase2b(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Acceptor, random);
        let ranges = self.ranges(random);
        let body = Phase2b {
            ballot: self.past(random).into(),
            decided_until: random.one_of(&[0, 7, u64::MAX]).into(),
            complete_until: random.one_of(&[0, 1, u64::MAX]).into(),
            room: self.room(random),
            ..Phase2b::new_zeroed()
        };
        self.encode(sender, 0, &body, &[ranges.as_bytes()])
    }

    fn room(&self, random: &mut Random) -> Room {
        Room {
            read_until: random.one_of(&[0, u64::MAX]).into(),
            space: random.one_of(&[0, u32::MAX]).into(),
            drops: random.one_of(&[0, u32::MAX]).into(),
        }
    }

    fn nack(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Acceptor, random);
        let promised = Ballot::new(Ballot::ROUND_MAX, u16::MAX, u64::MAX).into();
        let refused = self.past(random).into();
        self.encode(sender, 0, &Nack { refused, promised }, &[])
    }

    /// A heartbeat of an unknown proposer that is behind all others.
    fn heartbeat(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = ProcessId { role: Role::Proposer, id: random.one_of(&[9, 65_535]), incarnation: 7 };
        let body = Heartbeat { ballot: self.past(random).into(), decided_until: self.far(random).into() };
        let flags = random.one_of(&[0, flags::ASK, flags::LEADING | flags::UNFIT, flags::UNFIT]);
        self.encode(sender, flags, &body, &[])
    }

    fn watermark(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Proposer, random);
        let body = Watermark {
            ballot: self.past(random).into(),
            decided_until: self.far(random).into(),
            proposed_until: random.one_of(&[0, u64::MAX]).into(),
        };
        let flags = random.one_of(&[0, flags::ASK]);
        self.encode(sender, flags, &body, &[])
    }

    fn catch_up(&mut self, random: &mut Random) -> Vec<u8> {
        let role = random.one_of(&[Role::Proposer, Role::Acceptor, Role::Learner]);
        let sender = self.sender(role, random);
        let ranges = self.ranges(random);
        let body = CatchUp { have_until: random.one_of(&[0, u64::MAX]).into() };
        self.encode(sender, 0, &body, &[ranges.as_bytes()])
    }

    fn fetch(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Proposer, random);
        let ranges = self.ranges(random);
        let ballot = if random.below(2) == 0 { Ballot::ZERO } else { self.past(random) };
        let body = Fetch::new(ballot, self.address);
        self.encode(sender, 0, &body, &[ranges.as_bytes()])
    }

    fn value(&mut self, random: &mut Random) -> Vec<u8> {
        let role = random.one_of(&[Role::Proposer, Role::Acceptor]);
        let sender = self.sender(role, random);
        let batch = self.batch(random);
        let body = Repair { instance: self.far(random).into(), ballot: self.past(random).into() };
        let flags = random.one_of(&[0, flags::DECIDED]);
        self.encode(sender, flags, &body, &[&batch])
    }

    /// A report of a receiver without any room, or with nothing but room.
    fn report(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = ProcessId { role: Role::Learner, id: random.one_of(&[9, 65_535]), incarnation: 7 };
        let ballot = self.past(random).into();
        let body = Report { ballot, room: self.room(random), delivered_until: self.far(random).into() };
        self.encode(sender, 0, &body, &[])
    }

    /// An ack for an outdated session.
    fn ack(&mut self, random: &mut Random) -> Vec<u8> {
        let sender = self.sender(Role::Proposer, random);
        let mut record = AckRecord::new_zeroed();
        (record.client, record.status) = (random.one_of(&IDS).into(), random.one_of(&[0, 1, 2]));
        (record.incarnation, record.credit) = (random.one_of(&[0, 1]).into(), u32::MAX.into());
        record.decided_until = random.one_of(&[0, (1 << 48) - 1]).into();
        record.received_until = ((1 << 48) - 1).into();
        record.beyond = [0xff; 32];
        let body = Ack { ballot: self.past(random).into(), heard: 0xffff.into(), blank: 0.into() };
        let flags = random.one_of(&[0, flags::LEADING]);
        self.encode(sender, flags, &body, &[record.as_bytes()])
    }

    fn hello(&mut self, random: &mut Random) -> Vec<u8> {
        let role = random.one_of(&Role::GROUPS);
        let incarnation = random.one_of(&[0, 1, u64::MAX]);
        let sender = ProcessId { role, id: random.one_of(&IDS), incarnation };
        let flags = random.one_of(&[0, flags::ASK]);
        self.encode(sender, flags, &Hello { answered: random.next().into() }, &[])
    }

    /// Sets a field of the header that this version does not know, and corrects the tag.
    fn unknown(&mut self, random: &mut Random) -> Vec<u8> {
        let mut packet = match random.below(3) {
            0 => self.hello(random),
            1 => self.phase2b(random),
            _ => self.phase2a(random),
        };
        let strange = [(2, 0), (2, 2), (3, 0), (3, 15), (3, 255), (6, 0), (6, 5), (6, 255), (7, 255)];
        let (at, byte) = random.one_of(&strange);
        match random.below(8) {
            0 => packet[24] ^= 0x55, // of the cluster id: named, not read
            _ => packet[at] = byte,
        }
        let tag = wire::tag(&packet);
        packet[32..HEADER_LEN].copy_from_slice(&tag);
        packet
    }
}
