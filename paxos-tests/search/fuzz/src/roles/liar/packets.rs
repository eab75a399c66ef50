//! Packets that are both answers and said unasked.

use super::super::super::input::Input;
use super::Liar;
use wire::{
    Ack, AckRecord, BEYOND_BITS, Ballot, Phase1a, Phase1b, Phase2b, ProcessId, RUNS_MAX, Range, Role, Run,
    Submit, flags,
};
use zerocopy::{FromZeros, IntoBytes};

impl Liar {
    pub(super) fn submit(&mut self, number: u64, input: &mut Input<'_>) -> Vec<u8> {
        let client = self.sender(Role::Client, input);
        let piece = self.piece(input);
        let number = number & ((1 << 48) - 1);
        self.encode(client, 0, &Submit::new(client.incarnation, number), &[&piece], input)
    }

    pub(super) fn vote(
        &mut self,
        acceptor: ProcessId,
        ballot: Ballot,
        ranges: &[u8],
        read_until: u64,
        input: &mut Input<'_>,
    ) -> Vec<u8> {
        let lives = self.lives(input);
        let body = Phase2b {
            ballot: ballot.into(),
            decided_until: self.instance(input).into(),
            complete_until: self.instance(input).into(),
            room: self.room(read_until, input),
            life: acceptor.incarnation.into(),
            lives: (lives.len() as u16).into(),
            heard_until: wire::sequence_field(input.u16().into()),
        };
        self.encode(acceptor, 0, &body, &[lives.as_bytes(), ranges], input)
    }

    pub(super) fn promise(
        &mut self,
        acceptor: ProcessId,
        asked: &Phase1a,
        how: u8,
        input: &mut Input<'_>,
    ) -> Vec<u8> {
        let count = if how == u8::MAX { RUNS_MAX } else { usize::from(how >> 3) % 4 };
        let mut runs = Vec::new();
        let mut until = asked.from.get();
        for _ in 0..count {
            let choice = input.byte();
            let first = until.saturating_add(u64::from(choice >> 6));
            let length = if choice & 63 == 63 { 4096 } else { u64::from(choice & 63) + 1 };
            until = first.saturating_add(length);
            let ballot = self.ballot(input).min(asked.ballot.get());
            runs.push(Run::new(Range::new(first, until), ballot));
        }
        let complete_until = if how & 4 == 0 { 0 } else { self.instance(input) };
        let top = if how & 2 == 0 { until } else { self.instance(input).max(until) };
        let blind_until = if how & 1 == 0 { 0 } else { self.instance(input) };
        let lives = self.lives(input);
        let body = Phase1b {
            ballot: asked.ballot,
            from: asked.from,
            until: until.into(),
            complete_until: complete_until.into(),
            top: top.into(),
            life: acceptor.incarnation.into(),
            blind_until: blind_until.into(),
            lives: (lives.len() as u16).into(),
            reserved: [0; 6],
        };
        self.encode(acceptor, 0, &body, &[lives.as_bytes(), runs.as_bytes()], input)
    }

    /// Of the role itself, when it is a client.
    pub(super) fn acknowledge(
        &mut self,
        proposer: ProcessId,
        until: u64,
        how: u8,
        input: &mut Input<'_>,
    ) -> Vec<u8> {
        let mut record = AckRecord::new_zeroed();
        let client = if how & 1 == 0 { self.me } else { self.sender(Role::Client, input) };
        let until = until & ((1 << 48) - 1);
        record.client = client.id.into();
        record.incarnation = client.incarnation.into();
        record.status = if how & 0xc0 == 0xc0 { how >> 1 & 3 } else { 0 };
        if how & 0xc8 == 0xc8 {
            record.incarnation = self.life(input).into();
        }
        record.received_until = until.into();
        record.decided_until = until.saturating_sub((how >> 1 & 7).into()).into();
        record.credit = input.one_of(&[u32::MAX, 0, 2304, 100_000]).into();
        let beyond = input.byte();
        if how & 0x10 != 0 {
            record.beyond[usize::from(beyond) % (BEYOND_BITS / 8)] = beyond;
        }
        let ballot = self.ballot(input);
        let body = Ack { ballot: ballot.into(), heard: 7.into(), blank: 0.into() };
        let flags = if how & 0x20 == 0 { flags::LEADING } else { 0 };
        self.encode(proposer, flags, &body, &[record.as_bytes()], input)
    }
}
