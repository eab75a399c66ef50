//! The network: it holds each packet that was ever sent, once.
//!
//! A packet stays there for ever. Its receivers may take it at any moment: once, often or never. So
//! loss, duplication, delay and reordering need no steps of their own.
//!
//! The packets are real ones, encoded and parsed. Fields that safety does not depend on are zero:
//! sequence numbers, and those for flow control and for catching up. So packets that say the same
//! are equal. Each 2b is split into one for each instance, because the shipped `VoteTally` counts
//! instance by instance.

use crate::process::Start;
use crate::shape::{BALLOTS, INSTANCES, Plant, Shape};
use core::net::{Ipv4Addr, SocketAddr};
use paxos_core::protocol::To;
use std::collections::HashMap;
use std::sync::{Arc, RwLock};
use wire::{
    BallotField, Body, CHECKPOINT, Checkpoint, EntryHeader, ExpiredLife, FixedBody, JoinAnswer, Layout,
    Packet, Phase1a, Phase2a, Phase2b, ProcessId, Range, RangeRecord, Repair, Role, Stamp, Watermark,
    Witness, flags,
};
use zerocopy::{FromZeros, IntoBytes};

pub const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
/// The log that all acceptors are members of at first.
pub const LOG: u32 = 7;

/// Tells who takes a packet, and what it counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// From a proposer to every acceptor.
    Proposer,
    /// A blank acceptor asks the other ones.
    Join { slot: u8 },
    /// An answer to the blank acceptor in this slot.
    Help { slot: u8 },
    /// A 1b in the ballot with this index.
    Promise { ballot: u8 },
    /// A 2b for one instance, in the ballot with this index.
    Vote { ballot: u8, instance: u8 },
}

/// Identifies a packet: its kind in the upper bits, then its number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PacketId(u32);

impl PacketId {
    const NUMBER: u32 = 20;

    fn new(kind: Kind, number: usize) -> PacketId {
        let (sort, first, second) = match kind {
            Kind::Proposer => (0, 0, 0),
            Kind::Join { slot } => (1, slot, 0),
            Kind::Help { slot } => (2, slot, 0),
            Kind::Promise { ballot } => (3, ballot, 0),
            Kind::Vote { ballot, instance } => (4, ballot, instance),
        };
        assert!(number < 1 << PacketId::NUMBER && first < 16 && second < 16);
        let kind = sort << 8 | u32::from(first) << 4 | u32::from(second);
        PacketId(kind << PacketId::NUMBER | number as u32)
    }

    pub fn kind(self) -> Kind {
        let (first, second) = ((self.0 >> 24 & 15) as u8, (self.0 >> 20 & 15) as u8);
        match self.0 >> 28 {
            0 => Kind::Proposer,
            1 => Kind::Join { slot: first },
            2 => Kind::Help { slot: first },
            3 => Kind::Promise { ballot: first },
            _ => Kind::Vote { ballot: first, instance: second },
        }
    }

    fn number(self) -> usize {
        (self.0 & ((1 << PacketId::NUMBER) - 1)) as usize
    }
}

impl core::fmt::Debug for PacketId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{:?}#{}", self.kind(), self.number())
    }
}

#[derive(Debug)]
pub struct Sealed {
    pub from: SocketAddr,
    pub kind: Kind,
    packet: Packet<'static>,
}

impl Sealed {
    pub fn packet(&self) -> Packet<'_> {
        self.packet
    }
}

/// The address of the process in a slot.
pub fn address(slot: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 1000 + slot as u16))
}

/// The address of the proposer of a ballot.
fn proposer(ballot: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 2000 + ballot as u16))
}

/// Proposers propose the no-op, or a value of their own for each ballot.
pub const NOOP: u8 = 1;

pub fn own(ballot: usize) -> u8 {
    ballot as u8 + 2
}

/// The batch of a value, or of a checkpoint that says the same.
fn batch(value: u8, is_checkpoint: bool) -> Vec<u8> {
    if value <= NOOP {
        return Vec::new();
    }
    if is_checkpoint {
        // Of the log below instance 1, in one piece; no learner needs that any more.
        let piece =
            [&1_u64.to_be_bytes()[..], &1_u32.to_be_bytes(), &u64::MAX.to_be_bytes(), &[value]].concat();
        return [EntryHeader::new(0, CHECKPOINT, 0, piece.len()).as_bytes(), &piece].concat();
    }
    let mut bytes = EntryHeader::new(value.into(), 1, 0, 1).as_bytes().to_vec();
    bytes.push(b'a' + value);
    bytes
}

/// The value of a batch.
pub fn value(bytes: &[u8]) -> u8 {
    let says = |value: &u8| [false, true].iter().any(|is_checkpoint| batch(*value, *is_checkpoint) == bytes);
    (NOOP..=own(BALLOTS)).find(says).expect("of a known value")
}

pub fn encode<B: FixedBody>(
    sender: ProcessId,
    (log, flags): (u32, u8),
    body: &B,
    tail: &[&[u8]],
) -> Box<[u8]> {
    let mut buffer = [0; 1472];
    let length = wire::encode(&mut buffer, LAYOUT, sender, Stamp { sequence: 0, log, flags }, body, tail);
    buffer[..length].into()
}

type Key = (SocketAddr, Option<SocketAddr>, Box<[u8]>);

/// All packets so far, by number.
#[derive(Default)]
struct Table {
    numbers: HashMap<Key, PacketId>,
    packets: Vec<Arc<Sealed>>,
}

/// A packet for each instance and value.
type ByInstance<const VALUES: usize> = [[PacketId; VALUES]; INSTANCES + 1];

/// Every packet that a proposer can send in one ballot.
#[derive(Clone, Copy)]
struct OfProposer {
    prepare: ByInstance<1>,
    propose: ByInstance<VALUES>,
    watermark: ByInstance<1>,
    decision: ByInstance<VALUES>,
}

const VALUES: usize = BALLOTS + 2;

pub struct Packets {
    shape: Shape,
    table: RwLock<Table>,
    of_proposers: Vec<OfProposer>,
}

impl Packets {
    pub fn new(shape: &Shape) -> Packets {
        let mut packets =
            Packets { shape: shape.clone(), table: RwLock::default(), of_proposers: Vec::new() };
        packets.of_proposers = (0..shape.ballots).map(|ballot| packets.all_of_proposer(ballot)).collect();
        packets
    }

    fn all_of_proposer(&self, ballot: usize) -> OfProposer {
        let number = Shape::ballot(ballot);
        let field = BallotField::from(number);
        let value = |at: u64, value: usize| batch(value as u8, self.shape.trims && at == 1);
        let at = core::array::from_fn::<u64, { INSTANCES + 1 }, _>(|at| at as u64);
        OfProposer {
            prepare: at
                .map(|at| [self.of_proposer(ballot, 0, &Phase1a { ballot: field, from: at.into() }, &[])]),
            propose: at.map(|at| {
                let body = Phase2a::new(at, 0, number.round());
                core::array::from_fn(|of| self.of_proposer(ballot, 0, &body, &value(at, of)))
            }),
            watermark: at.map(|at| {
                let (decided_until, proposed_until) = (at.into(), at.into());
                [self.of_proposer(
                    ballot,
                    0,
                    &Watermark { ballot: field, decided_until, proposed_until },
                    &[],
                )]
            }),
            decision: at.map(|at| {
                let body = Repair { instance: at.into(), ballot: field };
                core::array::from_fn(|of| self.of_proposer(ballot, flags::DECIDED, &body, &value(at, of)))
            }),
        }
    }

    pub fn get(&self, id: PacketId) -> Arc<Sealed> {
        self.table.read().expect("no reader panics").packets[id.number()].clone()
    }

    fn number(&self, from: SocketAddr, to: Option<SocketAddr>, bytes: Box<[u8]>, kind: Kind) -> PacketId {
        let key = (from, to, bytes);
        if let Some(id) = self.table.read().expect("no writer panics").numbers.get(&key) {
            return *id;
        }
        let mut table = self.table.write().expect("no writer panics");
        let next = PacketId::new(kind, table.packets.len());
        let bytes = key.2.clone();
        let id = *table.numbers.entry(key).or_insert(next);
        if id == next {
            // Packets are few, and parsing them at every use would take half of the search's time.
            let packet = Packet::parse(Box::leak(bytes)).expect("only what can be read is sent");
            table.packets.push(Arc::new(Sealed { from, kind, packet }));
        }
        id
    }

    fn of_proposer<B: FixedBody>(&self, ballot: usize, flags: u8, body: &B, tail: &[u8]) -> PacketId {
        let number = Shape::ballot(ballot);
        let sender =
            ProcessId { role: Role::Proposer, id: number.proposer(), incarnation: number.incarnation() };
        self.number(proposer(ballot), None, encode(sender, (LOG, flags), body, &[tail]), Kind::Proposer)
    }

    /// A proposer reports that this acceptor has begun a second life.
    pub fn over(&self, acceptor: usize) -> PacketId {
        self.of_proposer(0, 0, &ExpiredLife::new(acceptor as u16 + 1, Start::life(2)), &[])
    }

    /// An acceptor that has forgotten the first instance says so.
    pub fn trimmed(&self, acceptor: usize) -> PacketId {
        let until = || 2.into();
        let body = Checkpoint {
            kept_from: 1.into(),
            oldest_first: 1.into(),
            oldest_until: until(),
            latest: 1.into(),
            latest_first: 1.into(),
            latest_until: until(),
        };
        let sender = ProcessId { role: Role::Acceptor, id: acceptor as u16 + 1, incarnation: Start::life(1) };
        self.number(address(acceptor), None, encode(sender, (LOG, 0), &body, &[]), Kind::Proposer)
    }

    pub fn prepare(&self, ballot: usize, from: usize) -> PacketId {
        self.of_proposers[ballot].prepare[from][0]
    }

    pub fn propose(&self, ballot: usize, instance: usize, value: u8) -> PacketId {
        self.of_proposers[ballot].propose[instance][usize::from(value)]
    }

    pub fn watermark(&self, ballot: usize, until: usize) -> PacketId {
        self.of_proposers[ballot].watermark[until][0]
    }

    pub fn decision(&self, ballot: usize, instance: usize, value: u8) -> PacketId {
        self.of_proposers[ballot].decision[instance][usize::from(value)]
    }

    /// Turns a packet from an acceptor's outbox into those that the network keeps. Packets that no
    /// property depends on are left out.
    pub fn of_acceptor(&self, slot: usize, to: To, bytes: &[u8]) -> Vec<PacketId> {
        let packet = Packet::parse(bytes).expect("only what can be read is sent");
        let (sender, head) = (packet.sender, (packet.header.log.get(), packet.header.flags));
        let plant = self.shape.plant;
        let to = match to {
            To::Peer(to) => Some(to),
            To::Group(_) => None,
        };
        let (bytes, kind) = match packet.body {
            Body::Phase1b(body, told, runs) => {
                let Some(ballot) = self.shape.place(body.ballot.get()) else { return Vec::new() };
                let mut body = *body;
                if matches!(plant, Plant::BlindnessUntold | Plant::TrimmedIsNothing) {
                    body.blind_until = 0.into();
                }
                if plant == Plant::TrimmedIsNothing {
                    body.complete_until = 0.into();
                }
                (
                    encode(sender, head, &body, &[told.as_bytes(), runs.as_bytes()]),
                    Kind::Promise { ballot: ballot as u8 },
                )
            }
            Body::Phase2b(body, told, ranges) => {
                let Some(ballot) = self.shape.place(body.ballot.get()) else { return Vec::new() };
                let body = Phase2b {
                    ballot: body.ballot,
                    life: body.life,
                    lives: body.lives,
                    ..Phase2b::new_zeroed()
                };
                let vote = |instance: u64| {
                    let range = RangeRecord::new(Range::new(instance, instance + 1));
                    let kind = Kind::Vote { ballot: ballot as u8, instance: instance as u8 };
                    let bytes = encode(sender, (LOG, 0), &body, &[told.as_bytes(), range.as_bytes()]);
                    self.number(address(slot), None, bytes, kind)
                };
                return RangeRecord::all(ranges)
                    .flat_map(|range| range.first..range.until)
                    .map(vote)
                    .collect();
            }
            Body::Join(body) => (encode(sender, head, body, &[]), Kind::Join { slot: slot as u8 }),
            Body::JoinAnswer(body, _) if body.joiner.get() == 0 => return Vec::new(),
            Body::JoinAnswer(body, told) => {
                let from = slot;
                let slot = (to.expect("help is for one").port() - 1000) as u8;
                let mut body = JoinAnswer { complete_until: 0.into(), ..*body };
                if plant == Plant::MemoryTrusted && body.former.get() > Start::life(1) {
                    // As if it had never helped that life.
                    let witness = Witness::new(body.joiner.get(), body.life.get(), head.0);
                    let helped = vec![0_u8; size_of_val(told)];
                    let bytes = encode(sender, (head.0, 0), &witness, &[&helped]);
                    return vec![self.number(address(from), to, bytes, Kind::Help { slot })];
                }
                let rejoined = body.life.get() >= Start::life(2);
                if plant == Plant::HelpersTellNoTop || plant == Plant::RejoinedHelpersTellNoTop && rejoined {
                    body.top = 0.into();
                }
                // Whoever asks learns its latest life from `joiner`, and only whether it had a
                // former one. An answer that notes nothing down says no more than that its sender
                // would help.
                let mut told = told.to_vec();
                if head.1 & flags::ASK != 0 {
                    (body.life, body.former) = (0.into(), 0.into());
                    told.iter_mut().for_each(|life| *life = 0.into());
                } else {
                    body.former = u64::from(body.former.get() != 0).into();
                    told[self.shape.acceptor(slot.into())] = body.joiner;
                }
                (encode(sender, head, &body, &[told.as_bytes()]), Kind::Help { slot })
            }
            Body::Witness(body, helped) => {
                let slot = (to.expect("it is for one").port() - 1000) as u8;
                (encode(sender, head, body, &[helped.as_bytes()]), Kind::Help { slot })
            }
            _ => return Vec::new(), // hellos, refusals, requests and answers that bring no news
        };
        vec![self.number(address(slot), to, bytes, kind)]
    }

    /// Whether one life of an acceptor gave both answers. An answer that notes nothing down names
    /// no life.
    pub fn same_helper(&self, earlier: PacketId, later: PacketId) -> bool {
        let (earlier, later) = (self.get(earlier), self.get(later));
        let life = |answer: &Sealed| match answer.packet().body {
            Body::JoinAnswer(body, _) => body.life.get(),
            Body::Witness(body, _) => body.life.get(),
            _ => unreachable!("only answers are compared"),
        };
        (earlier.from, life(&earlier)) == (later.from, life(&later))
    }

    /// Makes the help of an acceptor that promises no fence, and a packet that tells this acceptor
    /// of the new life.
    pub fn unfenced(&self, join: PacketId, helped: PacketId) -> (PacketId, PacketId) {
        let (join, helped) = (self.get(join), self.get(helped));
        let (asked, given) = (join.packet(), helped.packet());
        let (Body::Join(request), Body::JoinAnswer(body, told)) = (asked.body, given.body) else {
            unreachable!("help answers a request")
        };
        let head = (given.header.log.get(), given.header.flags);
        let asked_kind = join.kind;
        let body = JoinAnswer { ballot: request.ballot, ..*body };
        let bytes = encode(given.sender, head, &body, &[told.as_bytes()]);
        let granted = self.number(helped.from, Some(join.from), bytes, helped.kind);
        let note = announcement(asked.sender, request.life.get(), told);
        (granted, self.number(join.from, None, note, asked_kind))
    }
}

fn announcement(sender: ProcessId, life: u64, told: &[zerocopy::byteorder::big_endian::U64]) -> Box<[u8]> {
    let body = JoinAnswer { life: life.into(), ..JoinAnswer::new_zeroed() };
    encode(sender, (LOG, 0), &body, &[told.as_bytes()])
}
