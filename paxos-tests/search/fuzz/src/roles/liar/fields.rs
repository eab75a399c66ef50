//! Fields that the bytes of the script choose, mostly near what the role said.

use super::super::super::input::Input;
use super::{IDS, INCARNATIONS, Liar};
use paxos_core::protocol::round_limit::{LEAP, PLAUSIBLE};
use wire::{Ballot, EntryHeader, ProcessId, RangeRecord, Role, Room};
use zerocopy::IntoBytes;
use zerocopy::byteorder::big_endian::U64;

impl Liar {
    pub(super) fn sender(&self, role: Role, input: &mut Input<'_>) -> ProcessId {
        let choice = usize::from(input.byte());
        ProcessId { role, id: IDS[choice & 7], incarnation: INCARNATIONS[choice >> 3 & 7] }
    }

    /// Mostly one of the set, in its first start.
    pub(super) fn acceptor(&self, input: &mut Input<'_>) -> ProcessId {
        let choice = usize::from(input.byte());
        let ids = &self.setup.acceptors;
        let id = if choice & 0xc0 == 0xc0 { IDS[choice & 7] } else { ids[(choice & 7) % ids.len()] };
        ProcessId { role: Role::Acceptor, id, incarnation: INCARNATIONS[choice >> 3 & 7] }
    }

    pub(super) fn life(&self, input: &mut Input<'_>) -> u64 {
        input.one_of(&INCARNATIONS)
    }

    pub(super) fn lives(&self, input: &mut Input<'_>) -> Vec<U64> {
        let choice = input.byte();
        let all = self.setup.acceptors.len();
        match choice {
            0x00..=0x7f => vec![0.into(); all],
            0x80..=0xbf => vec![77.into(); all],
            0xc0..=0xef => (0..all).map(|_| self.life(input).into()).collect(),
            _ => vec![77.into(); usize::from(choice & 15)],
        }
    }

    /// Mostly near what the role mentioned, or small.
    pub(super) fn instance(&self, input: &mut Input<'_>) -> u64 {
        const FAR: [u64; 16] = [
            u64::MAX,
            u64::MAX - 1,
            u64::MAX - 2,
            u64::MAX - 3,
            u64::MAX - 600,
            1 << 63,
            1 << 48,
            (1 << 48) - 1,
            1 << 33,
            1 << 32,
            8192,
            8191,
            4096,
            4095,
            2048,
            2047,
        ];
        let choice = input.byte();
        match choice {
            0x00..=0x3f => choice.into(),
            0x40..=0xbf => self.instance.saturating_add((choice & 0x7f).into()).saturating_sub(32),
            0xc0..=0xdf => FAR[usize::from(choice & 15)],
            _ => u64::from(input.u16()),
        }
    }

    /// Mostly what the role said last, or a little higher or lower.
    pub(super) fn ballot(&mut self, input: &mut Input<'_>) -> Ballot {
        let choice = input.byte();
        let ballot = |round: u64, id: u16| Ballot::new(round.min(Ballot::ROUND_MAX), id, 77);
        let (near, id) = (u64::from(choice & 7), IDS[usize::from(choice >> 3 & 3)]);
        let made = match choice {
            0x00..=0x4f => self.ballot,
            0x50..=0x6f => ballot(near, id),
            0x70..=0x8f => ballot(self.highest.round().saturating_add(near), id),
            0x90..=0xaf => ballot(self.ballot.round().saturating_sub(near), id),
            0xb0..=0xbf => self.highest,
            0xc0..=0xcf => Ballot::ZERO,
            0xd0..=0xdf => ballot(Ballot::ROUND_MAX - near, id),
            0xe0..=0xef => ballot((self.highest.round().max(PLAUSIBLE) + LEAP).saturating_sub(near), id),
            _ => ballot((self.ballot.round().max(PLAUSIBLE) + LEAP + 3).saturating_sub(near), id),
        };
        self.highest = self.highest.max(made);
        made
    }

    /// Ranges as a packet may hold them, mostly.
    pub(super) fn ranges(&self, input: &mut Input<'_>) -> Vec<RangeRecord> {
        let count = input.byte();
        let count = if count == u8::MAX { wire::RANGES_MAX as u8 } else { count % 4 + 1 };
        let mut first = self.instance(input);
        let mut ranges = Vec::new();
        for _ in 0..count {
            let choice = input.byte();
            let length = if choice == u8::MAX { u32::MAX } else { u32::from(choice % 64) + 1 };
            ranges.push(RangeRecord { first: first.into(), count: length.into() });
            first = first.saturating_add(u64::from(length) + 1 + u64::from(choice >> 6));
        }
        ranges
    }

    /// Zero to three entries of any session, mostly in order.
    pub(super) fn batch(&mut self, input: &mut Input<'_>) -> Vec<u8> {
        let mut bytes = Vec::new();
        let shape = input.byte();
        if shape >> 4 == 0xc && self.knows(wire::Kind::Request) {
            bytes.extend_from_slice(&self.control_batch(input));
        }
        for _ in 0..shape % 4 {
            let choice = usize::from(input.byte());
            let (id, incarnation) = (choice & 7, choice >> 3 & 7);
            let number = if choice < 0xc0 {
                let next = &mut self.numbers[id][incarnation];
                core::mem::replace(next, *next + 1)
            } else {
                self.instance(input) & ((1 << 48) - 1)
            };
            let piece = self.piece(input);
            let header = EntryHeader::new(IDS[id], INCARNATIONS[incarnation], number, piece.len());
            bytes.extend_from_slice(header.as_bytes());
            bytes.extend_from_slice(&piece);
        }
        bytes
    }

    pub(super) fn control(&self, input: &mut Input<'_>) -> wire::Control {
        let (id, number) = (input.one_of(&IDS), self.instance(input));
        match input.byte() % 4 {
            0 => wire::Control::Raise { level: 2 },
            1 => wire::Control::Saved { replica: id, until: number },
            2 => wire::Control::Release { before: number },
            _ => wire::Control::Expire { client: id, session: input.one_of(&INCARNATIONS), next: number },
        }
    }

    /// Of a stream: up to a packet full or a few fragments, with newlines or without.
    pub(super) fn piece(&self, input: &mut Input<'_>) -> Vec<u8> {
        let choice = input.byte();
        let length = match usize::from(choice) {
            any if self.makes_long_pieces => 2900 - 6 * any,
            short @ ..0xf0 => short / 4 + 1,
            0xfd => 2900,
            long => long % 16 * 92 + 2,
        };
        let mut piece = vec![b'a' + choice % 16; length];
        if choice & 3 != 3 {
            piece[(length - 1) / (usize::from(choice & 3) + 1)] = b'\n';
        }
        piece
    }

    pub(super) fn room(&self, read_until: u64, input: &mut Input<'_>) -> Room {
        let choice = input.byte();
        let space = [212_992, 4_608, 0, u32::MAX][usize::from(choice & 3)];
        Room { read_until: read_until.into(), space: space.into(), drops: u32::from(choice >> 2).into() }
    }
}
