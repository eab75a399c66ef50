//! Everybody else: makes packets with right tags that say anything.

mod answer;
mod cluster;
mod fields;
mod fragments;
mod make;
mod packets;

use super::super::input::Input;
use super::super::packet::make_right;
use paxos_core::protocol::Setup;
use std::collections::VecDeque;
use wire::{
    Ballot, Body, FixedBody, HEADER_LEN, Kind, Layout, PACKET_MAX, Packet, Phase2a, ProcessId, RangeRecord,
    Role, Stamp,
};
use zerocopy::IntoBytes;

/// What was said last: packets to answer.
const RECENT: usize = 32;

const IDS: [u16; 8] = [1, 2, 3, 0, 65535, 9, 4, 2];
/// Starts before, at and after that of the role.
const INCARNATIONS: [u64; 8] = [77, 78, 1000, 1, 0, 999, 1001, u64::MAX];

pub struct Liar {
    layout: Layout,
    me: ProcessId,
    setup: Setup,
    sequence: u64,
    recent: VecDeque<Vec<u8>>,
    /// By client and start: the number of its next entry.
    numbers: [[u64; INCARNATIONS.len()]; IDS.len()],
    /// The ballot and the instance that were mentioned last, and the highest ballot of all.
    ballot: Ballot,
    instance: u64,
    highest: Ballot,
    /// The log that the role belongs to.
    log: u32,
    /// The kinds that existed when the script was made.
    kinds: &'static [Kind],
    makes_long_pieces: bool,
}

impl Liar {
    pub fn new(setup: &Setup, kinds: &'static [Kind]) -> Liar {
        Liar {
            layout: Layout { packet: PACKET_MAX, ..setup.layout },
            me: setup.me,
            setup: setup.clone(),
            sequence: 0,
            recent: VecDeque::new(),
            numbers: [[0; INCARNATIONS.len()]; IDS.len()],
            ballot: Ballot::new(1, 2, 77),
            instance: 0,
            highest: Ballot::ZERO,
            log: 7,
            kinds,
            makes_long_pieces: false,
        }
    }

    /// A choice that came with this kind must take no bytes from a script that is older.
    pub fn knows(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind)
    }

    /// The role has started again.
    pub fn restarted(&mut self, me: ProcessId) {
        self.me = me;
    }

    /// Somebody said this: the role, or one of the others, who answer each other as well.
    pub fn overhear(&mut self, bytes: &[u8], packet: &Packet<'_>) {
        if self.recent.len() == RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(bytes.to_vec());
        // A proposer speaks for itself: what others make up would only hide which ballot it is in.
        if self.me.role == Role::Proposer && packet.sender != self.me {
            return;
        }
        if packet.sender == self.me && packet.header.log.get() != 0 {
            self.log = packet.header.log.get();
        }
        let ballot = match packet.body {
            Body::Phase1a(body) => Some(body.ballot.get()),
            Body::Phase1b(body, ..) => Some(body.ballot.get()),
            Body::Phase2a(body, _) => {
                self.instance = body.instance.get();
                Some(body.ballot(packet.sender))
            }
            Body::Phase2b(body, _, ranges) => {
                self.instance = ranges.last().map_or(self.instance, |range| range.range().until - 1);
                Some(body.ballot.get())
            }
            Body::Watermark(body) => Some(body.ballot.get()),
            Body::Nack(body) => Some(body.promised.get()),
            Body::Heartbeat(body) => Some(body.ballot.get()),
            Body::Join(body) => Some(body.ballot.get()),
            Body::CatchUp(_, ranges) => {
                self.instance = ranges[0].first.get();
                None
            }
            Body::Submit(body, _) => {
                self.instance = body.number();
                None
            }
            _ => None,
        };
        if let Some(ballot) = ballot.filter(|ballot| !ballot.is_zero()) {
            self.ballot = ballot;
            self.highest = self.highest.max(ballot);
        }
    }

    /// What lets an honest role go one instance further: first what comes before its turn, then
    /// what comes after.
    pub fn advance(&mut self, late: bool) -> Vec<Vec<u8>> {
        let zeros = &mut Input::new(&[]);
        match (self.me.role, late) {
            (Role::Proposer, false) => {
                let next = &mut self.numbers[0][0];
                let number = core::mem::replace(next, *next + 1);
                vec![self.submit(number, zeros)]
            }
            (Role::Proposer, true) => {
                let (instance, ballot) = (self.instance, self.ballot);
                let votes = [RangeRecord { first: instance.into(), count: 1.into() }];
                let acceptor = |id: &u16| ProcessId { role: Role::Acceptor, id: *id, incarnation: 77 };
                let acceptors: Vec<ProcessId> = self.setup.acceptors.iter().map(acceptor).collect();
                acceptors
                    .into_iter()
                    .map(|one| self.vote(one, ballot, votes.as_bytes(), instance.saturating_add(1), zeros))
                    .collect()
            }
            (Role::Learner | Role::Acceptor, false) => {
                let instance = self.instance.saturating_add(1).min(u64::MAX - 2);
                let ballot = self.ballot;
                let (id, incarnation) = (ballot.proposer(), ballot.incarnation());
                let sender = ProcessId { role: Role::Proposer, id, incarnation };
                let body = Phase2a::new(instance, instance + 1, ballot.round());
                vec![self.encode(sender, 0, &body, &[], zeros)]
            }
            _ => Vec::new(),
        }
    }

    /// A packet whose kind and body are bytes of the script as they stand.
    pub fn raw(&mut self, input: &mut Input<'_>) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_LEN];
        let choices = input.take(4);
        for (at, choice) in [3, 6, 7, 9].into_iter().zip(choices) {
            bytes[at] = *choice;
        }
        self.sequence += 1;
        bytes[12..16].copy_from_slice(&(self.sequence as u32).to_be_bytes());
        bytes[23] = 77;
        bytes[24..28].copy_from_slice(&self.layout.cluster.to_be_bytes());
        bytes[28..32].copy_from_slice(&self.log.to_be_bytes());
        let length = usize::from(input.byte());
        bytes.extend_from_slice(input.take(length));
        make_right(&mut bytes);
        bytes
    }

    /// Up to four bytes of it changed, and its tag right again.
    pub fn damage(&mut self, mut packet: Vec<u8>, input: &mut Input<'_>) -> Vec<u8> {
        for _ in 0..=input.byte() % 4 {
            let at = usize::from(input.u16()) % packet.len();
            packet[at] ^= input.byte();
        }
        make_right(&mut packet);
        packet
    }

    fn encode<B: FixedBody>(
        &mut self,
        sender: ProcessId,
        flags: u8,
        body: &B,
        tail: &[&[u8]],
        input: &mut Input<'_>,
    ) -> Vec<u8> {
        // Mostly the next one, of the same log.
        let choice = input.byte();
        self.sequence += 1;
        let late = if choice >= 0xe0 { u64::from(choice & 15) } else { 0 };
        let log = if choice & 0xf0 == 0xd0 { u32::from(choice & 3) } else { self.log };
        let stamp = Stamp { sequence: self.sequence.saturating_sub(late), log, flags };
        let mut bytes = vec![0; PACKET_MAX];
        let length = wire::encode(
            &mut bytes,
            wire::Layout { packet: PACKET_MAX, ..self.layout },
            sender,
            stamp,
            body,
            tail,
        );
        bytes.truncate(length);
        bytes
    }
}
