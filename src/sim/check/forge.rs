//! Packets that no honest process sends, for the tests of the checkers.

use super::{Checked, Checker};
use crate::failure::{Failure, Rule};
use crate::stream::Stream;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use wire::{
    Ballot, EntryHeader, FixedBody, Layout, Packet, Phase1b, Phase2a, Phase2b, ProcessId, Range, RangeRecord,
    Role, Run, Stamp,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

/// No two packets have one number.
static SEQUENCE: AtomicU64 = AtomicU64::new(0);

/// The incarnation of a forged process is its id.
pub fn process(role: Role, id: u16) -> ProcessId {
    ProcessId { role, id, incarnation: id.into() }
}

pub fn proposer(id: u16) -> ProcessId {
    process(Role::Proposer, id)
}

pub fn acceptor(id: u16) -> ProcessId {
    process(Role::Acceptor, id)
}

pub fn ballot(round: u64, proposer: u16) -> Ballot {
    Ballot::new(round, proposer, proposer.into())
}

/// A packet of log 7 as bytes.
pub fn packet<B: FixedBody>(sender: ProcessId, flags: u8, body: &B, tail: &[&[u8]]) -> Vec<u8> {
    packet_of(7, sender, flags, body, tail)
}

/// A packet of any log as bytes.
pub fn packet_of<B: FixedBody>(log: u32, sender: ProcessId, flags: u8, body: &B, tail: &[&[u8]]) -> Vec<u8> {
    let mut bytes = vec![0; 1472];
    let layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
    let sequence = SEQUENCE.fetch_add(1, Relaxed);
    let length = wire::encode(&mut bytes, layout, sender, Stamp { sequence, log, flags }, body, tail);
    bytes.truncate(length);
    bytes
}

/// A batch of one entry of client 1.
pub fn batch(number: u64, text: &str) -> Vec<u8> {
    batch_of(1, number, text)
}

/// A batch of one entry, from this session of client 1.
pub fn batch_of(incarnation: u64, number: u64, text: &str) -> Vec<u8> {
    let mut bytes = EntryHeader::new(1, incarnation, number, text.len()).as_bytes().to_vec();
    bytes.extend_from_slice(text.as_bytes());
    bytes
}

pub fn proposal(sender: ProcessId, round: u64, instance: u64, decided_until: u64, text: &str) -> Vec<u8> {
    packet(sender, 0, &Phase2a::new(instance, decided_until, round), &[&batch(instance, text)])
}

/// A vote of one of three acceptors. Its life has the same number as its id.
pub fn vote(sender: ProcessId, ballot: Ballot, decided_until: u64, ranges: &[Range]) -> Vec<u8> {
    let records: Vec<RangeRecord> = ranges.iter().map(|range| RangeRecord::new(*range)).collect();
    let lives = [1, 2, 3].map(U64::new);
    let body = Phase2b {
        ballot: ballot.into(),
        decided_until: decided_until.into(),
        complete_until: 0.into(),
        life: sender.incarnation.into(),
        lives: (lives.len() as u16).into(),
        ..Phase2b::new_zeroed()
    };
    packet(sender, 0, &body, &[lives.as_bytes(), records.as_bytes()])
}

/// A page of 1b for instances `0..until`.
pub fn promise(sender: ProcessId, ballot: Ballot, until: u64, blind_until: u64, runs: &[Run]) -> Vec<u8> {
    let body = Phase1b {
        ballot: ballot.into(),
        from: 0.into(),
        until: until.into(),
        complete_until: 0.into(),
        top: until.into(),
        life: sender.incarnation.into(),
        blind_until: blind_until.into(),
        lives: 0.into(),
        reserved: [0; 6],
    };
    packet(sender, 0, &body, &[runs.as_bytes()])
}

/// Shows the bytes of a packet to a check.
pub fn seen(bytes: &[u8], check: impl FnOnce(&Packet<'_>) -> Checked) -> Checked {
    check(&Packet::parse(bytes).expect("a forged packet can be read"))
}

/// Shows a packet to the whole checker.
pub fn told(checker: &mut Checker, streams: &[Stream], bytes: &[u8]) -> Checked {
    seen(bytes, |packet| checker.sent(0, packet, None, streams))
}

/// The rule that is broken.
pub fn broken(result: Checked) -> Rule {
    match result {
        Err(Failure::Violation { rule, .. }) => rule,
        other => panic!("{other:?} breaks no rule"),
    }
}
