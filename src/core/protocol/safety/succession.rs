//! How the order goes on in another cluster: `paxos migrate`.
//!
//! A running cluster can change its [members](super::epochs), but not its groups or its `mtu`. To change
//! those, its log ends, and the log of another cluster goes on from there [RSM-Reconf]. `paxos migrate` has
//! three values decided for that, as a client with an id of its own:
//!
//! 1. *Reserve*, in the new log. What clients submit there does not count any more, until the log begins.
//! 2. *End*, in the old log, with the new configuration. What is decided behind it does not count. Clients
//!    and learners go over to the new cluster.
//! 3. *Begin*, in the new log, with what the old log amounts to. From here on clients are served. Each
//!    session goes on where it stood.
//!
//! So whether an entry counts is still a function of the log alone, and each value is delivered once,
//! in one of the two logs.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::lineage::Ancestor;
use super::log_state::{LogState, UnfinishedValues};
use super::sessions::{EntryVerdict, Sessions};
use super::value_list::Position;
use wire::{Entry, EntryHeader, LISTED, Layout, MIGRATION, PACKET_MIN, Successor, TRAILER_LEN};
use zerocopy::byteorder::big_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// What becomes of entries that clients submit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LogPhase {
    /// They count.
    #[default]
    Open,
    /// They do not count yet: another log will go on here.
    Reserved,
    /// They do not count any more. The order goes on in the cluster with this configuration.
    Ended { successor: String },
}

/// A value of `paxos migrate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command<'a> {
    Reserve,
    End {
        successor: &'a str,
    },
    /// `origin` is behind the last value of the old log. `state` is a copy of what that log amounts to.
    Begin {
        origin: Position,
        state: &'a [u8],
    },
}

/// Bytes of the configuration. The shortest packets have room for it.
pub const SUCCESSOR_MAX: usize = SHORTEST.room_behind(size_of::<Successor>());
const SHORTEST: Layout = Layout { packet: PACKET_MIN, cluster: 0, trailer: TRAILER_LEN };

const RESERVE: u8 = 1;
const END: u8 = 2;
const BEGIN: u8 = 3;

/// A [`Position`] without its digest, in a checkpoint or a command.
#[derive(Clone, Copy, Debug, Default, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct PositionRecord {
    log_id: U32,
    instance: U64,
    index: U32,
}

impl From<Position> for PositionRecord {
    fn from(position: Position) -> PositionRecord {
        let Position { log_id, instance, index, .. } = position;
        PositionRecord { log_id: log_id.into(), instance: instance.into(), index: index.into() }
    }
}

impl From<PositionRecord> for Position {
    fn from(record: PositionRecord) -> Position {
        Position::new(record.log_id.get(), record.instance.get(), record.index.get())
    }
}

impl<'a> Command<'a> {
    /// The value that stands for it.
    pub fn to_value(self) -> Vec<u8> {
        match self {
            Command::Reserve => vec![RESERVE],
            Command::End { successor } => [&[END], successor.as_bytes()].concat(),
            Command::Begin { origin, state } => {
                [&[BEGIN], PositionRecord::from(origin).as_bytes(), state].concat()
            }
        }
    }

    fn of(value: &'a [u8]) -> Option<Command<'a>> {
        let (kind, rest) = value.split_first()?;
        match *kind {
            RESERVE => Some(Command::Reserve),
            END => str::from_utf8(rest).ok().map(|successor| Command::End { successor }),
            BEGIN => {
                let (origin, state) = PositionRecord::ref_from_prefix(rest).ok()?;
                Some(Command::Begin { origin: (*origin).into(), state })
            }
            _ => None,
        }
    }
}

/// The entry with which a recovered or restored log names its predecessor.
///
/// It has a number that no session reaches. So it needs no knowledge of the sessions, no client can
/// get it proposed, and older releases skip it as an entry after a gap.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct Fork {
    log_id: U32,
    shared_until: U64,
}

impl Fork {
    const NUMBER: u64 = 1 << 47;

    pub fn new(log_id: u32, shared_until: u64) -> Fork {
        Fork { log_id: log_id.into(), shared_until: shared_until.into() }
    }

    /// The bytes of a batch with only this entry.
    pub fn to_batch(self) -> Vec<u8> {
        let header = EntryHeader::new(MIGRATION, 1, Fork::NUMBER, size_of::<Fork>());
        [EntryHeader { ends: LISTED.into(), ..header }.as_bytes(), self.as_bytes()].concat()
    }

    /// Whether [`Fork::to_batch`] has made this batch.
    pub fn is_batch(batch: wire::Batch<'_>) -> bool {
        batch.entries().next().is_some_and(|entry| entry.is_migration() && Fork::ancestor(&entry).is_some())
    }

    fn ancestor(entry: &Entry<'_>) -> Option<Ancestor> {
        let fork = Fork::ref_from_bytes(entry.piece).ok().filter(|_| entry.number == Fork::NUMBER)?;
        Some(Ancestor { log_id: fork.log_id.get(), shared_until: Some(fork.shared_until.get()) })
    }
}

/// Applies a [`Fork`] or an entry of `paxos migrate`. `unfinished` has the beginnings of values.
pub fn apply(
    entry: &Entry<'_>,
    verdict: EntryVerdict,
    sessions: &mut Sessions,
    unfinished: &mut UnfinishedValues,
) {
    if let Some(ancestor) = Fork::ancestor(entry) {
        sessions.members = None;
        return sessions.lineage.push(ancestor);
    }
    if matches!(verdict, EntryVerdict::Deliver { fresh: true } | EntryVerdict::Breaks) {
        unfinished.forget(MIGRATION);
    }
    if !matches!(verdict, EntryVerdict::Deliver { .. }) {
        return;
    }
    for value in entry.values() {
        let mut whole = core::mem::take(unfinished.of(MIGRATION));
        whole.extend_from_slice(value);
        if let Some(command) = Command::of(&whole) {
            command.apply(sessions, unfinished);
        }
    }
    unfinished.of(MIGRATION).extend_from_slice(&entry.bytes()[entry.whole()..]);
}

impl Command<'_> {
    /// Does nothing where it makes no sense. `paxos migrate` looks what has come of it.
    fn apply(self, sessions: &mut Sessions, unfinished: &mut UnfinishedValues) {
        match (self, &sessions.phase) {
            (Command::Reserve, LogPhase::Open) if sessions.is_unused() => sessions.phase = LogPhase::Reserved,
            (Command::End { successor }, LogPhase::Open) if successor.len() <= SUCCESSOR_MAX => {
                sessions.phase = LogPhase::Ended { successor: successor.into() };
            }
            (Command::Begin { origin, state }, LogPhase::Reserved) => {
                let Some(state) = LogState::from_bytes(state, 1) else { return };
                if state.sessions.level > sessions.level {
                    return; // older processes of this log cannot read that state
                }
                sessions.go_on(state.sessions, origin);
                *unfinished = state.unfinished;
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::safety::sessions::last_tail;
    use wire::Batch;

    const OLD: u32 = 7;

    /// Decides an entry of this client's session 1 in the next instance.
    fn decide(state: &mut LogState, client: u16, number: u64, ends: u16, piece: &[u8]) -> EntryVerdict {
        let mut header = EntryHeader::new(client, 1, number, piece.len());
        header.ends = ends.into();
        let bytes = [header.as_bytes(), piece].concat();
        let batch = Batch::parse(&bytes).expect("it was just made");
        let mut found = None;
        state.instance(batch, last_tail(batch), |_, verdict| found = Some(verdict));
        found.expect("the batch has an entry")
    }

    fn command(state: &mut LogState, number: u64, command: Command<'_>) -> LogPhase {
        let value = command.to_value();
        let piece = [&value[..], b"\n", &(value.len() as u16 + 1).to_be_bytes()].concat();
        decide(state, MIGRATION, number, LISTED | 1, &piece);
        state.sessions.phase.clone()
    }

    /// An old log with a value and the beginning of one, which has ended; and its end.
    fn ended() -> (LogState, Position) {
        let mut old = LogState::new(1);
        decide(&mut old, 1, 0, 1, b"a\nhalf a ");
        let successor = "new".to_owned();
        assert_eq!(command(&mut old, 0, Command::End { successor: "new" }), LogPhase::Ended { successor });
        let end = old.sessions.order_end(OLD);
        assert_eq!(end, Position::new(OLD, 0, 1));
        (old, end)
    }

    fn begin(new: &mut LogState, number: u64, old: &LogState, origin: Position) -> LogPhase {
        command(new, number, Command::Begin { origin, state: &copy(old) })
    }

    #[test]
    fn a_session_goes_on_in_the_next_log_in_the_middle_of_a_value() {
        let (mut old, end) = ended();
        assert_eq!(decide(&mut old, 1, 1, 1, b"value\n"), EntryVerdict::Closed, "the log has ended");
        let mut new = LogState::new(1);
        assert_eq!(command(&mut new, 0, Command::Reserve), LogPhase::Reserved);
        assert_eq!(decide(&mut new, 1, 1, 1, b"value\n"), EntryVerdict::Closed, "it has not begun");
        assert_eq!(begin(&mut new, 1, &old, end), LogPhase::Open);
        assert_eq!(new.unfinished.get(1), b"half a ");
        assert_eq!(new.sessions.order_end(OLD + 1), end, "there is no later value yet");
        assert_eq!(decide(&mut new, 1, 0, 1, b"a\n"), EntryVerdict::Duplicate);
        assert_eq!(decide(&mut new, 1, 1, 1, b"value\n"), EntryVerdict::Deliver { fresh: false });
        assert_eq!(new.sessions.order_end(OLD + 1), Position::new(OLD + 1, 4, 1));
    }

    #[test]
    fn a_log_ends_and_begins_once() {
        let (mut old, end) = ended();
        let successor = "new".to_owned();
        assert_eq!(command(&mut old, 1, Command::End { successor: "other" }), LogPhase::Ended { successor });
        let mut new = LogState::new(1);
        command(&mut new, 0, Command::Reserve);
        begin(&mut new, 1, &old, end);
        decide(&mut new, 1, 1, 1, b"value\n");
        begin(&mut new, 2, &old, end);
        assert_eq!(decide(&mut new, 1, 1, 1, b"value\n"), EntryVerdict::Duplicate);
    }

    #[test]
    fn a_log_with_values_of_its_own_takes_no_other_one() {
        let (old, end) = ended();
        let mut new = LogState::new(1);
        decide(&mut new, 2, 0, 1, b"its own\n");
        assert_eq!(command(&mut new, 0, Command::Reserve), LogPhase::Open);
        begin(&mut new, 1, &old, end);
        assert_eq!(new.sessions.get(1).next, 0);
    }

    #[test]
    fn a_fork_is_recorded_in_any_phase_and_touches_no_session() {
        let (mut state, _) = ended();
        let before = *state.sessions.get(MIGRATION);
        let bytes = Fork::new(OLD, 1).to_batch();
        let batch = Batch::parse(&bytes).expect("it was just made");
        state.instance(batch, last_tail(batch), |_, verdict| assert_eq!(verdict, EntryVerdict::Gap));
        let state = LogState::from_bytes(&copy(&state), 1).expect("a copy");
        let ancestor = Ancestor { log_id: OLD, shared_until: Some(1) };
        assert_eq!(state.sessions.lineage.since(OLD), Some(&[ancestor][..]));
        assert_eq!(*state.sessions.get(MIGRATION), before);
    }

    fn copy(state: &LogState) -> Vec<u8> {
        let mut bytes = Vec::new();
        state.copy_to(&mut bytes);
        bytes
    }
}
