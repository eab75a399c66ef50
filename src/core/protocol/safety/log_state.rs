//! What the log below an instance amounts to: all that a process must know to go on from there.
//!
//! That is how the session of each client stands, the beginning of each value whose end has not come
//! yet, and the digest. It is a function of the log alone, so every process comes to the same.

use alloc::vec::Vec;

use super::digest::{Digest, DigestRecord};
use super::lineage::{self, Lineage};
use super::saved::SavedPositions;
use super::sessions::{self, EntryVerdict, Session, Sessions};
use super::succession::{self, LogPhase, PositionRecord};
use super::value_list::Position;
use wire::{Batch, Entry, MemberList, level};
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

#[derive(Default)]
pub struct LogState {
    pub sessions: Sessions,
    pub unfinished: UnfinishedValues,
    pub digest: Digest,
}

/// How a session stands, in a checkpoint.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct SessionRecord {
    incarnation: U64,
    next: U64,
    values: U64,
    former: U64,
    /// Bytes of an unfinished value. They follow the records of all sessions, in the same order.
    partial: U32,
    client: U16,
    ended: u8,
    reserved: u8,
}

/// How the log begins and ends, in a checkpoint.
#[derive(Clone, Copy, Debug, Default, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct PhaseRecord {
    end: PositionRecord,
    /// Its log is 0 if no other log goes on in this one.
    origin: PositionRecord,
    ancestors: [U32; lineage::WORDS],
    /// Bytes of the successor's configuration, which follow; 0: the log has not ended.
    successor: U32,
    is_reserved: u8,
}

impl LogState {
    /// The state of an empty log. Leaders write checkpoints at this interval.
    pub fn new(interval: u64) -> LogState {
        LogState { digest: Digest::new(interval), ..LogState::default() }
    }

    /// Applies the next instance. `tail` is that of its batch, see [`sessions::entries`].
    pub fn instance(
        &mut self,
        batch: Batch<'_>,
        tail: usize,
        mut each: impl FnMut(&Entry<'_>, EntryVerdict),
    ) {
        self.sessions.instance = self.digest.until();
        self.digest.instance(batch);
        for (entry, tail) in sessions::entries(batch, tail) {
            let verdict = self.sessions.apply(&entry, tail);
            if entry.is_migration() {
                succession::apply(&entry, verdict, &mut self.sessions, &mut self.unfinished);
            } else if matches!(verdict, EntryVerdict::Deliver { .. } | EntryVerdict::Breaks) {
                let partial = self.sessions.get(entry.client).partial as usize;
                self.unfinished.follow(entry.client, entry.bytes(), partial);
            } else if let EntryVerdict::Expires { client } = verdict {
                self.unfinished.forget(client);
            }
            each(&entry, verdict);
        }
    }

    /// Appends a copy for a checkpoint.
    pub fn copy_to(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(self.digest.record().as_bytes());
        let successor = match &self.sessions.phase {
            LogPhase::Ended { successor } => successor.as_bytes(),
            _ => &[],
        };
        let phase = PhaseRecord {
            end: self.sessions.end.into(),
            origin: self.sessions.origin.unwrap_or_default().into(),
            ancestors: self.sessions.lineage.to_words().map(U32::new),
            successor: (successor.len() as u32).into(),
            is_reserved: (self.sessions.phase == LogPhase::Reserved).into(),
        };
        bytes.extend_from_slice(phase.as_bytes());
        bytes.extend_from_slice(successor);
        let count = self.sessions.opened().count() as u32;
        bytes.extend_from_slice(&count.to_be_bytes());
        for (client, session) in self.sessions.opened() {
            let record = SessionRecord {
                incarnation: session.incarnation.into(),
                next: session.next.into(),
                values: session.values.into(),
                former: session.former.into(),
                partial: session.partial.into(),
                client: client.into(),
                ended: session.ended.into(),
                reserved: 0,
            };
            bytes.extend_from_slice(record.as_bytes());
        }
        for (client, session) in self.sessions.opened() {
            let unfinished = self.unfinished.get(client);
            assert_eq!(unfinished.len(), session.partial as usize, "the session knows how long it is");
            bytes.extend_from_slice(unfinished);
        }
        if self.sessions.level >= level::stored::CONTROLS {
            bytes.push(self.sessions.level);
            self.sessions.saved.copy_to(bytes);
            for (_, session) in self.sessions.opened() {
                bytes.extend_from_slice(&session.input_digest.to_be_bytes());
            }
        }
        if self.sessions.level >= level::stored::MEMBERS {
            let list = self.sessions.members.as_ref().and_then(MemberList::to_bytes).unwrap_or_default();
            bytes.extend_from_slice(&(list.len() as u16).to_be_bytes());
            bytes.extend_from_slice(&list);
        }
        if self.sessions.level >= level::HISTORY {
            let unsaved = &self.sessions.unsaved.0;
            bytes.extend([unsaved.start, unsaved.end].into_iter().flat_map(u64::to_be_bytes));
        }
    }

    /// Reads a copy. `None` when it is none.
    pub fn from_bytes(bytes: &[u8], interval: u64) -> Option<LogState> {
        let (digest, rest) = DigestRecord::ref_from_prefix(bytes).ok()?;
        let (phase, rest) = PhaseRecord::ref_from_prefix(rest).ok()?;
        let (successor, rest) = rest.split_at_checked(phase.successor.get() as usize)?;
        let (count, rest) = U32::ref_from_prefix(rest).ok()?;
        let (records, mut rest) =
            <[SessionRecord]>::ref_from_prefix_with_elems(rest, count.get() as usize).ok()?;
        let mut state = LogState::new(interval);
        state.digest.resume(digest);
        state.sessions.phase = match (phase.is_reserved, str::from_utf8(successor).ok()?) {
            (0, "") => LogPhase::Open,
            (0, successor) => LogPhase::Ended { successor: successor.into() },
            _ => LogPhase::Reserved,
        };
        state.sessions.end = phase.end.into();
        state.sessions.lineage = Lineage::from_words(phase.ancestors.map(U32::get));
        state.sessions.origin = Some(phase.origin.into()).filter(|origin: &Position| origin.log_id != 0);
        for record in records {
            let (client, partial) = (record.client.get(), record.partial.get());
            let (unfinished, after) = rest.split_at_checked(partial as usize)?;
            rest = after;
            state.unfinished.follow(client, unfinished, unfinished.len());
            let session = Session {
                incarnation: record.incarnation.get(),
                next: record.next.get(),
                values: record.values.get(),
                former: record.former.get(),
                partial,
                ended: record.ended != 0,
                input_digest: 0,
            };
            state.sessions.resume(client, session);
        }
        if let Some((&level @ level::stored::CONTROLS..=level::HIGHEST, added)) = rest.split_first() {
            state.sessions.level = level;
            (state.sessions.saved, rest) = SavedPositions::from_prefix(added)?;
            for client in records.iter().map(|record| record.client.get()) {
                let (digest, after) = U64::ref_from_prefix(rest).ok()?;
                state
                    .sessions
                    .resume(client, Session { input_digest: digest.get(), ..*state.sessions.get(client) });
                rest = after;
            }
        }
        if state.sessions.level >= level::stored::MEMBERS {
            let (length, after) = U16::ref_from_prefix(rest).ok()?;
            let (list, after) = after.split_at_checked(length.get().into())?;
            state.sessions.members = if list.is_empty() { None } else { Some(MemberList::parse(list)?) };
            rest = after;
        }
        if state.sessions.level >= level::HISTORY {
            let ([start, end], after) = <[U64; 2]>::ref_from_prefix(rest).ok()?;
            (state.sessions.unsaved.0, rest) = (start.get()..end.get(), after);
        }
        rest.is_empty().then_some(state)
    }
}

/// By client: the beginning of a value whose end has not come. Most processes hear of few clients,
/// so the table grows as they come.
#[derive(Default)]
pub struct UnfinishedValues(Vec<Vec<u8>>);

/// When a long value is done, its client keeps no more memory than this.
const KEPT: usize = 4 << 10;

impl UnfinishedValues {
    #[inline]
    pub fn get(&self, client: u16) -> &[u8] {
        self.0.get(sessions::slot(client)).map_or(&[], |unfinished| unfinished)
    }

    #[inline]
    pub fn of(&mut self, client: u16) -> &mut Vec<u8> {
        let slot = sessions::slot(client);
        if self.0.len() <= slot {
            self.0.resize_with(slot + 1, Vec::new);
        }
        &mut self.0[slot]
    }

    /// The session of this client has another entry, after which `partial` bytes are unfinished.
    #[inline]
    fn follow(&mut self, client: u16, bytes: &[u8], partial: usize) {
        if partial == 0 && self.get(client).is_empty() {
            return;
        }
        let begins = partial <= bytes.len();
        if begins {
            self.forget(client);
        }
        self.of(client).extend_from_slice(if begins { &bytes[bytes.len() - partial..] } else { bytes });
    }

    /// Replaces the unfinished value of a client.
    #[inline]
    pub fn set(&mut self, client: u16, bytes: &[u8]) {
        self.follow(client, bytes, bytes.len());
    }

    /// Drops the unfinished value of a client.
    #[inline]
    pub fn forget(&mut self, client: u16) {
        empty(self.of(client));
    }
}

/// Drops an unfinished value, and gives back the memory of a long one.
#[inline]
pub fn empty(unfinished: &mut Vec<u8>) {
    unfinished.clear();
    unfinished.shrink_to(KEPT);
}
