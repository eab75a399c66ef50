//! Sessions: each client's entries exactly once, in order, as a function of the log alone.
//!
//! Each client id has one live session. When a client starts again, its new session replaces the
//! former one. Leaders, followers and learners feed the same log to this table, so they all come to
//! the same verdicts. An entry that was decided twice, under two leaders, is delivered once.

mod controls;

use alloc::vec::Vec;

use super::lineage::Lineage;
use super::only_copy::UnsavedValues;
use super::saved::SavedPositions;
use super::succession::LogPhase;
use super::value_list::Position;
use crate::limits::{PARTIAL_MAX, SESSIONS, STATE_MAX, VALUE_MAX};
use core::cmp::Ordering;
use wire::{AckRecord, Batch, Control, Entry, MIGRATION, MemberList, SessionStatus, Successor, level};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromBytes, FromZeros, IntoBytes};

/// How a client's session stands at the frontier of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// The number of the session, which usually is the client's incarnation: see
    /// [`crate::protocol::client`].
    pub incarnation: u64,
    /// The number of the next entry.
    pub next: u64,
    /// Values of this client that were delivered, in this session and the earlier ones.
    pub values: u64,
    /// Those of the earlier ones.
    pub former: u64,
    /// Bytes of a value whose end has not come yet.
    pub partial: u32,
    /// The session broke a limit. Nothing more of it is delivered.
    pub ended: bool,
    /// The client's own digest of its `values`. 0 if the last of them is from level 1, which has none, and
    /// [`OMITTED_DIGEST`] if it came without one later.
    pub input_digest: u64,
}

/// See [`Session::input_digest`].
pub const OMITTED_DIGEST: u64 = 1;

/// What [`AckRecord::beyond`] holds in the answer to a client that asks for its latest session.
/// All zeros at protocol level 1.
#[derive(Clone, Copy, FromBytes, IntoBytes)]
#[repr(C)]
pub struct InputNote {
    pub takes_digests: u8,
    padding: [u8; 7],
    pub digest: U64,
    /// How many values the digest covers.
    pub values: U64,
    reserved: [u8; 8],
}

/// What the log says about an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryVerdict {
    /// It is the session's next entry. `fresh`: the first of a new session.
    Deliver { fresh: bool },
    /// It was decided before.
    Duplicate,
    /// An entry before it is missing. The client will submit it again.
    Gap,
    /// A later start of the client has replaced the session.
    Superseded,
    /// The entry breaks a limit. It and all that follow in its session are void.
    Breaks,
    /// The session ended before.
    Ended,
    /// The entry belongs to no session: it is a piece of a checkpoint.
    Checkpoint,
    /// It is a control entry, and concerns no session.
    Control,
    /// It is a control entry that ends the session of this client, and drops its unfinished value.
    Expires { client: u16 },
    /// The log has ended, or has not begun: see [`LogPhase`].
    Closed,
}

pub struct Sessions {
    /// By [`slot`], up to the highest one in use. It has the capacity for all.
    table: Vec<Session>,
    partial: usize,
    /// The protocol level of the log.
    pub level: u8,
    /// By level, the instance that raised the log to it. 0 if that was before the last checkpoint
    /// which this table has read.
    raised_at: [u64; level::HIGHEST as usize + 1],
    pub saved: SavedPositions,
    /// It is empty below level 7.
    pub unsaved: UnsavedValues,
    /// Whether the log takes what clients submit.
    pub phase: LogPhase,
    /// The instance whose entries are applied.
    pub instance: u64,
    /// Behind the last value of this log, without its id: that many values end in that instance.
    pub end: Position,
    /// Behind the last value of the log that goes on here, if one does.
    pub origin: Option<Position>,
    pub lineage: Lineage,
    /// The last member list that was decided. `None`: the log has its founders.
    pub members: Option<MemberList>,
}

impl Default for Sessions {
    fn default() -> Sessions {
        Sessions {
            table: Vec::with_capacity(SESSIONS),
            partial: 0,
            level: level::stored::BASE,
            raised_at: Default::default(),
            saved: SavedPositions::default(),
            unsaved: UnsavedValues::default(),
            phase: LogPhase::Open,
            instance: 0,
            end: Position::START,
            origin: None,
            lineage: Lineage::default(),
            members: None,
        }
    }
}

impl Sessions {
    #[inline]
    pub fn get(&self, client: u16) -> &Session {
        const NONE: Session = Session {
            incarnation: 0,
            next: 0,
            values: 0,
            former: 0,
            partial: 0,
            ended: false,
            input_digest: 0,
        };
        self.table.get(slot(client)).unwrap_or(&NONE)
    }

    #[inline]
    fn make_slot(&mut self, client: u16) {
        if self.table.len() <= slot(client) {
            self.table.resize(slot(client) + 1, Session::default());
        }
    }

    /// All clients that have had a session, with the latest one.
    pub fn opened(&self) -> impl Iterator<Item = (u16, &Session)> {
        let clients = [MIGRATION].into_iter().chain(0..MIGRATION);
        clients.zip(&self.table).filter(|(_, session)| session.incarnation > 0)
    }

    /// Takes a session from a checkpoint.
    pub fn resume(&mut self, client: u16, session: Session) {
        self.partial -= self.get(client).partial as usize;
        self.partial += session.partial as usize;
        self.make_slot(client);
        self.table[slot(client)] = session;
    }

    /// Whether the order is still in another log, so that this one must take no value and answer no read.
    /// `continues`: the configuration says so. Until it is reserved, such a log looks like an empty order.
    #[inline]
    pub fn awaits_order(&self, continues: bool) -> bool {
        self.phase == LogPhase::Reserved || continues && self.lineage.is_empty()
    }

    /// Whether no client has submitted anything.
    pub fn is_unused(&self) -> bool {
        self.end == Position::START && self.opened().all(|(client, _)| client == MIGRATION)
    }

    /// Behind the last value of the order, which may be in an earlier log than this one with `log_id`.
    #[inline]
    pub fn order_end(&self, log_id: u32) -> Position {
        let here = Position { log_id, ..self.end };
        if self.end == Position::START { self.origin.unwrap_or(here) } else { here }
    }

    /// Goes on with the sessions of another log, whose last value is before `origin`.
    pub fn go_on(&mut self, sessions: Sessions, origin: Position) {
        let (own, instance) = (*self.get(MIGRATION), self.instance);
        let phase = LogPhase::Open;
        let (level, saved) = (self.level, sessions.saved.in_successor());
        // The nodes delete the former log once they trim this one.
        let unsaved =
            UnsavedValues(0..u64::from(level >= level::HISTORY && sessions.only_copy_from() < u64::MAX));
        *self = Sessions {
            level,
            saved,
            unsaved,
            phase,
            instance,
            end: Position::START,
            origin: Some(origin),
            ..sessions
        };

        self.members = None;
        self.resume(MIGRATION, own);
    }

    /// What a leader may tell a client of its session: whether it is open, and which of its entries
    /// are decided.
    pub fn ack(&self, client: u16, session: u64) -> AckRecord {
        let latest = self.get(client);
        let (status, decided_until) = match latest.incarnation.cmp(&session) {
            Ordering::Less => (SessionStatus::Open, 0),
            Ordering::Equal if latest.ended => (SessionStatus::Ended, latest.next),
            Ordering::Equal => (SessionStatus::Open, latest.next),
            Ordering::Greater => (SessionStatus::Superseded, 0),
        };
        AckRecord {
            client: client.into(),
            status: status as u8,
            incarnation: latest.incarnation.max(session).into(),
            decided_until: decided_until.into(),
            former_values: if decided_until > 0 { latest.former.into() } else { 0.into() },
            ..AckRecord::new_zeroed()
        }
    }

    /// The [`InputNote`] for this client.
    pub fn input_note(&self, client: u16) -> [u8; size_of::<InputNote>()] {
        let (mut note, session) = (InputNote::new_zeroed(), self.get(client));
        if self.level >= level::stored::CONTROLS {
            (note.takes_digests, note.digest, note.values) =
                (1, session.input_digest.into(), session.values.into());
        }
        zerocopy::transmute!(note)
    }

    /// What a client may be told of its entries when the log has ended. [`MIGRATION`] stands for all clients.
    pub fn successor(&self, client: u16) -> Successor {
        let session = if client == MIGRATION { Session::default() } else { *self.get(client) };
        Successor {
            client: client.into(),
            reserved: 0.into(),
            session: session.incarnation.into(),
            decided_until: session.next.into(),
            former_values: session.former.into(),
        }
    }

    /// How many bytes of an entry belong to complete values. The entry must be the one that was
    /// applied last, and be delivered.
    #[inline]
    pub fn whole(&self, entry: &Entry<'_>) -> usize {
        entry.bytes().len().saturating_sub(self.get(entry.client).partial as usize)
    }

    /// Applies the next entry of the log. `tail` is how many of its bytes belong to a value that does
    /// not end in it, see [`entries`].
    pub fn apply(&mut self, entry: &Entry<'_>, tail: usize) -> EntryVerdict {
        if entry.incarnation == 0 {
            return match Control::of(entry) {
                Some(control) => self.apply_control(control),
                None => self.apply_members(entry),
            };
        }
        let migrates = entry.is_migration();
        let is_open = matches!(self.phase, LogPhase::Open);
        if !is_open && !migrates {
            return EntryVerdict::Closed;
        }
        self.make_slot(entry.client);
        let session = &mut self.table[slot(entry.client)];
        if entry.incarnation < session.incarnation {
            return EntryVerdict::Superseded;
        }
        let fresh = entry.incarnation > session.incarnation;
        if fresh {
            if entry.number != 0 {
                return EntryVerdict::Gap;
            }
            self.partial -= session.partial as usize;

            let Session { values, input_digest, .. } = *session;
            *session = Session {
                incarnation: entry.incarnation,
                values,
                former: values,
                input_digest,
                ..Session::default()
            };
        }
        if session.ended {
            return EntryVerdict::Ended;
        }
        if entry.number != session.next {
            return if entry.number < session.next { EntryVerdict::Duplicate } else { EntryVerdict::Gap };
        }
        session.next += 1;
        let before = session.partial as usize;
        let after = if tail < entry.bytes().len() { tail } else { before + tail };
        self.partial -= before;
        let breaks = match migrates {
            true => self.partial + after > STATE_MAX,
            false => is_too_long(before, entry) || self.partial + after > PARTIAL_MAX,
        };
        if breaks {
            (session.ended, session.partial) = (true, 0);
            return EntryVerdict::Breaks;
        }
        if self.level >= level::HISTORY && !migrates {
            self.unsaved.note(self.instance, entry, before > 0);
        }
        self.partial += after;
        session.partial = after as u32;
        session.values = session.values.wrapping_add(entry.count().into()); // a client may lie
        if entry.count() > 0 && !migrates {
            let none = if self.level >= level::stored::CONTROLS { OMITTED_DIGEST } else { 0 };
            session.input_digest = entry.input_digest().unwrap_or(none);
            let before = if self.end.instance == self.instance { self.end.index } else { 0 };
            let index = before.saturating_add(entry.count().into());
            self.end = Position { instance: self.instance, index, ..Position::START };
        }
        EntryVerdict::Deliver { fresh }
    }
}

/// The place of a client in a table. [`MIGRATION`], the highest id, comes first. Otherwise one
/// migration would make every later checkpoint search all 65,536 places.
#[inline]
pub fn slot(client: u16) -> usize {
    client.wrapping_add(1).into()
}

/// How many bytes of an entry belong to a value that does not end in it.
#[inline]
pub fn tail(entry: &Entry<'_>) -> usize {
    entry.bytes().len() - entry.whole()
}

/// The [`tail`] of the last entry of a batch.
#[inline]
pub fn last_tail(batch: Batch<'_>) -> usize {
    // `Iterator::last` would copy each entry through memory. That stalls the processor until the copy of the
    // batch, which has just begun, has reached its cache.
    let mut entries = batch.entries();
    while let Some(entry) = entries.next() {
        if entries.is_done() {
            return tail(&entry);
        }
    }
    0
}

/// The entries of a batch, each with its [`tail`]. `last` is that of the last one, which was found
/// when the batch came. So nobody searches the last entry again, and most batches have only one.
#[inline]
pub fn entries(batch: Batch<'_>, last: usize) -> impl Iterator<Item = (Entry<'_>, usize)> {
    let mut entries = batch.entries();
    core::iter::from_fn(move || {
        let entry = entries.next()?;
        let tail = if entries.is_done() { last } else { tail(&entry) };
        Some((entry, tail))
    })
}

/// Whether a value is too long, of which `before` bytes came earlier and the rest begins here.
#[inline(always)] // its usual answer takes three instructions
fn is_too_long(before: usize, entry: &Entry<'_>) -> bool {
    // It is hardly ever necessary to look for the end of the value.
    let length = entry.bytes().len();
    before + length > VALUE_MAX && before + entry.values().next().map_or(length, <[u8]>::len) > VALUE_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::EntryHeader;
    use zerocopy::IntoBytes;

    impl Sessions {
        fn next(&mut self, entry: &Entry<'_>) -> EntryVerdict {
            self.apply(entry, tail(entry))
        }
    }

    fn entry(client: u16, incarnation: u64, number: u64, piece: &[u8]) -> Entry<'_> {
        Entry { client, incarnation, number, ends: 0, piece }
    }

    #[test]
    fn an_entry_decided_twice_is_delivered_once() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.next(&entry(1, 5, 0, b"a\n")), EntryVerdict::Deliver { fresh: true });
        assert_eq!(sessions.next(&entry(1, 5, 0, b"a\n")), EntryVerdict::Duplicate);
        assert_eq!(sessions.next(&entry(1, 5, 1, b"b\n")), EntryVerdict::Deliver { fresh: false });
        assert_eq!(sessions.next(&entry(1, 5, 0, b"a\n")), EntryVerdict::Duplicate);
    }

    #[test]
    fn an_entry_that_jumps_the_queue_waits_to_be_submitted_again() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.next(&entry(1, 5, 1, b"b\n")), EntryVerdict::Gap, "of an unknown session");
        sessions.next(&entry(1, 5, 0, b"a\n"));
        assert_eq!(sessions.next(&entry(1, 5, 2, b"c\n")), EntryVerdict::Gap);
        assert_eq!(sessions.next(&entry(1, 5, 1, b"b\n")), EntryVerdict::Deliver { fresh: false });
        assert_eq!(sessions.next(&entry(1, 5, 2, b"c\n")), EntryVerdict::Deliver { fresh: false });
    }

    #[test]
    fn a_later_start_takes_over_and_the_earlier_one_stays_out() {
        let mut sessions = Sessions::default();
        sessions.next(&entry(1, 5, 0, b"half a val"));
        assert_eq!(sessions.partial, 10);
        assert_eq!(sessions.next(&entry(1, 6, 0, b"x\n")), EntryVerdict::Deliver { fresh: true });
        assert_eq!(sessions.partial, 0);
        assert_eq!(sessions.next(&entry(1, 5, 1, b"ue\n")), EntryVerdict::Superseded);
        assert_eq!(
            sessions.next(&entry(2, 5, 0, b"y\n")),
            EntryVerdict::Deliver { fresh: true },
            "others are untouched"
        );
    }

    #[test]
    fn values_are_counted_over_all_sessions_of_a_client() {
        let mut sessions = Sessions::default();
        let lines = |incarnation, number, ends, piece| Entry { ends, ..entry(1, incarnation, number, piece) };
        sessions.next(&lines(5, 0, 2, b"a\nb\nhalf"));
        sessions.next(&lines(5, 0, 2, b"a\nb\nhalf"));
        assert_eq!(sessions.ack(1, 5).former_values.get(), 0);
        assert_eq!(sessions.ack(1, 6).former_values.get(), 0, "more of them may still come");
        sessions.next(&lines(6, 0, wire::LISTED, b""));
        assert_eq!(sessions.ack(1, 6).former_values.get(), 2);
        sessions.next(&lines(5, 1, 1, b"a value\n"));
        sessions.next(&lines(6, 1, 1, b"c\n"));
        assert_eq!((sessions.ack(1, 6).former_values.get(), sessions.get(1).values), (2, 3));
        sessions.next(&lines(7, 0, 1, b"d\n"));
        assert_eq!((sessions.ack(1, 7).former_values.get(), sessions.get(1).values), (3, 4));
    }

    #[test]
    fn a_value_of_the_longest_length_passes_and_one_byte_more_ends_the_session() {
        for (extra, expected) in [(0, EntryVerdict::Deliver { fresh: false }), (1, EntryVerdict::Breaks)] {
            let mut sessions = Sessions::default();
            let piece = vec![b'v'; 1024];
            for number in 0..1024 {
                sessions.next(&entry(1, 5, number, &piece));
            }
            let last = [&vec![b'v'; extra][..], b"\nnext"].concat();
            assert_eq!(sessions.next(&entry(1, 5, 1024, &last)), expected);
            let after = sessions.next(&entry(1, 5, 1025, b"\n"));
            assert_eq!(after == EntryVerdict::Ended, expected == EntryVerdict::Breaks);
            assert_eq!(sessions.partial, 0);
        }
    }

    #[test]
    fn unfinished_values_are_bounded_over_all_sessions() {
        let mut sessions = Sessions::default();
        let piece = vec![b'v'; VALUE_MAX];
        for client in 0..256 {
            assert_eq!(sessions.next(&entry(client, 5, 0, &piece)), EntryVerdict::Deliver { fresh: true });
        }
        assert_eq!(sessions.next(&entry(256, 5, 0, b"v")), EntryVerdict::Breaks);
        assert_eq!(sessions.next(&entry(3, 5, 1, b"\n")), EntryVerdict::Deliver { fresh: false });
        assert_eq!(sessions.next(&entry(257, 5, 0, b"v")), EntryVerdict::Deliver { fresh: true });
    }

    #[test]
    fn each_entry_of_a_batch_comes_with_its_own_tail() {
        let pieces: [&[u8]; 5] = [b"a\n", b"a\nbc", b"abc", b"\n", b"\n\nx"];
        for first in pieces {
            for last in pieces {
                // 10 is a newline: the headers are full of them.
                let headers =
                    [first, last].map(|piece| EntryHeader::new(10, 0x0A0A_0A0A, 0x0A0A, piece.len()));
                let bytes = [headers[0].as_bytes(), first, headers[1].as_bytes(), last].concat();
                let batch = Batch::parse(&bytes).unwrap();
                let tails: Vec<usize> = entries(batch, last_tail(batch)).map(|(_, tail)| tail).collect();
                let alone = |piece| tail(&entry(1, 1, 0, piece));
                assert_eq!(tails, [alone(first), alone(last)], "{first:?} {last:?}");
            }
        }
    }
}
