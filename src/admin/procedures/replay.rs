//! Applies a stored log from its first kept instance, as a learner of the restored cluster will.

use crate::protocol::safety::checkpoint::{CheckpointFinder, Piece};
use crate::protocol::safety::lineage::{Extent, Place, place};
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::sessions::{EntryVerdict, Sessions, last_tail};
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use alloc::vec::Vec;
use wire::{Batch, EntryHeader, MIGRATION};
use zerocopy::IntoBytes;

/// The interval of checkpoints matters only to the comparison of digests, which is left to the cluster.
pub(super) const NO_INTERVAL: u64 = u64::MAX;

/// Takes the batches of a log that begins at instance 0 or at a checkpoint.
pub struct LogReplay {
    first: u64,
    /// `None`: the pieces of the first checkpoint are still to come.
    state: Option<LogState>,
    checkpoint: FirstCheckpoint,
    /// The batches before the last of those pieces.
    waiting: Vec<Vec<u8>>,
    trimmed_end: Position,
    ending: Option<Ending>,
}

/// Where `paxos migrate` has ended a log.
#[derive(Clone, Debug)]
pub struct Ending {
    pub instance: u64,
    /// The batch of that instance without the command, and without the entries that it has voided.
    pub values: Vec<u8>,
}

/// What a stored log amounts to.
pub struct ReplayedLog {
    pub sessions: Sessions,
    /// Just after the last value that is trimmed.
    pub trimmed_end: Position,
    pub ending: Option<Ending>,
}

/// Collects the pieces of the checkpoint with which a stored log begins.
#[derive(Clone)]
pub(super) struct FirstCheckpoint {
    at: u64,
    finder: CheckpointFinder,
    bytes: Vec<u8>,
}

impl FirstCheckpoint {
    pub(super) fn new(at: u64) -> FirstCheckpoint {
        FirstCheckpoint { at, finder: CheckpointFinder::default(), bytes: Vec::new() }
    }

    /// Takes the batch of the next instance. Returns the state if that completes it.
    pub(super) fn push(&mut self, instance: u64, batch: Batch<'_>) -> Option<LogState> {
        let piece = Piece::of(batch.as_bytes()).filter(|piece| piece.at == self.at)?;
        if piece.number == 0 {
            self.bytes.clear();
        }
        self.bytes.extend_from_slice(piece.bytes);
        self.finder.piece(instance, &piece).and_then(|_| self.state())
    }

    pub(super) fn state(&self) -> Option<LogState> {
        LogState::from_bytes(&self.bytes, NO_INTERVAL)
    }
}

impl LogReplay {
    pub fn new(first: u64) -> LogReplay {
        LogReplay {
            first,
            state: (first == 0).then(|| LogState::new(NO_INTERVAL)),
            checkpoint: FirstCheckpoint::new(first),
            waiting: Vec::new(),
            trimmed_end: Position::START,
            ending: None,
        }
    }

    /// Takes the batch of the next instance.
    pub fn push(&mut self, batch: Batch<'_>) {
        if self.state.is_some() {
            return self.apply(batch);
        }
        let instance = self.first + self.waiting.len() as u64;
        self.waiting.push(batch.as_bytes().into());
        if let Some(state) = self.checkpoint.push(instance, batch) {
            (self.trimmed_end, self.state) = (state.sessions.end, Some(state));
            for bytes in core::mem::take(&mut self.waiting) {
                self.apply(Batch::parse(&bytes).expect("it is a copy"));
            }
            // A restore drops what follows the end, so the log would lose its own checkpoint.
            if self.state.as_ref().is_some_and(has_ended) {
                self.state = None;
            }
        }
    }

    /// `None`: no cluster can start from these batches, because their checkpoint is incomplete.
    pub fn finish(self) -> Option<ReplayedLog> {
        let LogReplay { state, trimmed_end, ending, .. } = self;
        state.map(|state| ReplayedLog { sessions: state.sessions, trimmed_end, ending })
    }

    fn apply(&mut self, batch: Batch<'_>) {
        let state = self.state.as_mut().expect("the checkpoint is read");
        let may_end = !has_ended(state) && batch.entries().any(|entry| entry.is_migration());
        let (instance, mut values) = (state.digest.until(), Vec::new());
        state.instance(batch, last_tail(batch), |entry, verdict| {
            if may_end && !entry.is_migration() && verdict != EntryVerdict::Closed {
                values.extend_from_slice(EntryHeader::of(entry).as_bytes());
                values.extend_from_slice(entry.piece);
            }
        });
        if may_end && has_ended(state) {
            self.ending = Some(Ending { instance, values });
        }
    }
}

impl ReplayedLog {
    /// Where a state that ends with the command `last` continues, if the log has this id and is
    /// certain below `until`.
    pub fn place(&self, last: Position, log_id: u32, until: u64) -> Place {
        place(last.next(), &self.sessions, Extent { log_id, trimmed_end: self.trimmed_end, until })
    }

    /// Whether no value of the order precedes these batches.
    pub fn is_whole(&self) -> bool {
        self.trimmed_end == Position::START && !has_earlier_values(&self.sessions)
    }
}

/// Whether values of the order are in a cluster from which it has migrated here.
pub(super) fn has_earlier_values(log: &Sessions) -> bool {
    log.origin.is_some_and(|origin| origin.offset() > (0, 0))
}

/// How many clients have had a session.
pub(super) fn count_sessions(log: &Sessions) -> u32 {
    log.opened().filter(|(client, _)| *client != MIGRATION).count() as u32
}

fn has_ended(state: &LogState) -> bool {
    matches!(state.sessions.phase, LogPhase::Ended { .. })
}
