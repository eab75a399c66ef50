//! A recovery from a replica's state that the surviving log does not continue.
//!
//! A replica learns from any majority, so its state may be ahead of its own node's acceptor. The commands
//! in between then exist only in that state. The recovered log therefore drops all its instances, and
//! begins with a checkpoint which says that the values up to the state are trimmed. Every reader at
//! another position is refused, so none skips the gap, and other replicas fetch the state.

use super::Survey;
use crate::journal::{Journal, Medium};
use crate::procedures::backup::contents::service_of;
use crate::procedures::replay::LogReplay;
use crate::protocol::safety::checkpoint::CheckpointWriter;
use crate::protocol::safety::digest::Digest;
use crate::protocol::safety::lineage::Place;
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::memory::Memory;
use crate::protocol::safety::recovery::Recovery;
use crate::protocol::safety::sessions::{OMITTED_DIGEST, Session};
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, Read};
use crate::replica::snapshot::SnapshotReader;
use alloc::vec::Vec;
use wire::{Ballot, Batch, ServiceName, level};

/// A snapshot of which every byte is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SavedState {
    pub service: ServiceName,
    /// Its last command.
    pub last: Position,
}

impl SavedState {
    pub fn verify<R: Read>(snapshot: SnapshotReader<R>) -> io::Result<SavedState> {
        let state = SavedState { service: service_of(&snapshot), last: snapshot.position };
        snapshot.finish().map(|_| state)
    }
}

impl Survey {
    /// For an acceptor that remembers no log. The recovered one can then begin only at a state, and
    /// continues the log of the first of them.
    pub fn of_states<M: Medium>(
        states: &[SavedState],
        memory: &Memory,
        journal: &mut Journal<M>,
    ) -> Option<Survey> {
        let recovery = Recovery::of_log(states.first()?.last.log_id, memory, journal);
        Some(Survey { recovery, log: None, start: None })
    }

    /// Whether the recovered log continues one of these states.
    pub fn continues_any(&self, states: &[SavedState]) -> bool {
        states.iter().any(|state| self.continues(state.last).is_some())
    }

    /// The newest of the states at which the log could begin, unless the log continues a newer one anyway.
    pub fn detached_state(&self, states: &[SavedState]) -> Option<SavedState> {
        let is_detached = |state: &SavedState| match (&self.log, self.place(state.last)) {
            (None, _) => state.last.log_id == self.recovery.remains.log,
            (_, Some(Place::Future)) => true,
            (Some(log), Some(Place::Trimmed)) => {
                !log.sessions.lineage.migrated_from(state.last.log_id) && !self.serves(state.service, states)
            }
            _ => false,
        };
        let detached = states.iter().copied().filter(is_detached);
        detached.max_by_key(|state| state.last.offset()).filter(|_| !self.has_moved())
    }

    /// That state, if it is ahead of the log and its service has no other that fits.
    pub fn stranded_state(&self, states: &[SavedState]) -> Option<SavedState> {
        self.detached_state(states).filter(|state| {
            self.place(state.last) != Some(Place::Trimmed) && !self.serves(state.service, states)
        })
    }

    /// That state, if the log is of no use to any service. The operator then has nothing to choose.
    pub fn only_start(&self, states: &[SavedState]) -> Option<SavedState> {
        self.stranded_state(states).filter(|state| {
            self.log.as_ref().is_none_or(|log| {
                !log.is_whole() && log.sessions.saved.services().all(|service| service == state.service)
            })
        })
    }

    /// Lets the recovered log begin after a [detached state](Survey::detached_state). A batch has `room` bytes.
    pub fn begin_at(&mut self, state: SavedState, room: usize) {
        let at = self.recovery.remains.until.max(state.last.instance + 1);
        let mut writer = CheckpointWriter::new(room);
        writer.begin(Ballot::ZERO, at, &self.take_log_state(at, state.last.next()));
        let (mut pieces, mut replay) = (Vec::new(), LogReplay::new(at));
        while writer.writes(Ballot::ZERO) {
            let (headers, bytes) = writer.piece(at);
            let piece = [&headers, bytes].concat();
            replay.push(Batch::parse(&piece).expect("it is one entry"));
            pieces.push(piece);
        }
        self.recovery.substitute(at, pieces);
        (self.log, self.start) = (replay.finish(), Some(state.last));
    }

    fn serves(&self, service: ServiceName, states: &[SavedState]) -> bool {
        states.iter().any(|state| state.service == service && self.continues(state.last).is_some())
    }

    /// What the log amounts to below instance `at`, if its values end at `end`.
    fn take_log_state(&mut self, at: u64, end: Position) -> LogState {
        let mut state = LogState { digest: Digest::beginning_at(at), ..LogState::default() };
        let sessions = &mut state.sessions;
        match self.log.take() {
            Some(log) => *sessions = log.sessions,
            // Only a state of level 7 has a digest in its position.
            None => sessions.level = if end.digest == 0 { level::RULES } else { level::HISTORY },
        }
        // Nobody knows how many values of a client the state holds. Without a digest `--resume` refuses to guess.
        for (client, session) in Vec::from_iter(sessions.opened().map(|(client, session)| (client, *session)))
        {
            sessions
                .resume(client, Session { partial: 0, ended: true, input_digest: OMITTED_DIGEST, ..session });
        }
        (sessions.end, sessions.phase, sessions.members) =
            (Position { log_id: 0, ..end }, LogPhase::Open, None);
        sessions.lineage.cut(self.recovery.remains.log, end);
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::{Frame, LogMembership, Owner};
    use crate::procedures::tests::memory_disk::MemoryDisk;
    use crate::protocol::safety::recovery::Founding;
    use wire::EntryHeader;
    use zerocopy::IntoBytes;

    const OLD: u32 = 7;
    const NEW: u32 = 9;

    fn open(disk: MemoryDisk) -> (Memory, Journal<MemoryDisk>) {
        let mut memory = Memory::default();
        let (journal, _) = Journal::open(disk, Owner { cluster: 5, acceptor: 1 }, 77, &mut memory).unwrap();
        (memory, journal)
    }

    /// It has one decided value.
    fn survivor() -> (Memory, Journal<MemoryDisk>) {
        let ((_, mut journal), mut frame) = (open(MemoryDisk::new(1 << 16)), Frame::default());
        let lives = heapless::Vec::from_iter([1]);
        frame.standing(&LogMembership {
            log: OLD,
            life: 1,
            helped: lives.clone(),
            lives,
            ..Default::default()
        });
        let batch = [EntryHeader::new(1, 1, 0, 2).as_bytes(), b"a\n"].concat();
        frame.accepted(0, Ballot::new(3, 1, 1), true, Batch::parse(&batch).unwrap());
        journal.commit(&mut frame).unwrap();
        open(journal.into_medium())
    }

    fn state(instance: u64, index: u32) -> SavedState {
        SavedState { service: ServiceName::NONE, last: Position::new(OLD, instance, index) }
    }

    #[test]
    fn a_log_that_is_of_use_is_dropped_only_on_request() {
        let (memory, mut journal) = survivor();
        let mut survey = Survey::of(&memory, &mut journal).unwrap();
        let (ahead, mixed) = ([state(90, 0), state(50, 0)], [state(90, 0), state(0, 0)]);
        assert_eq!((survey.detached_state(&mixed), survey.stranded_state(&mixed)), (Some(mixed[0]), None));
        assert_eq!((survey.stranded_state(&ahead), survey.only_start(&ahead)), (Some(ahead[0]), None));
        survey.begin_at(state(20, 0), 1000);
        assert_eq!(survey.only_start(&ahead), Some(ahead[0]), "the log is trimmed now");
        assert_eq!(survey.only_start(&[state(0, 0)]), None, "a peer may have a later state");
    }

    #[test]
    fn a_state_needs_no_log_and_one_of_another_log_is_not_used() {
        let (memory, mut journal) = open(MemoryDisk::new(1 << 16));
        let states = [state(50, 0), state(90, 0)];
        assert!(Survey::of_states(&[], &memory, &mut journal).is_none());
        let mut survey = Survey::of_states(&states, &memory, &mut journal).unwrap();
        assert_eq!((survey.only_start(&states), survey.continues_any(&states)), (Some(states[1]), false));
        survey.begin_at(states[1], 1000);
        assert!(survey.continues_any(&states));

        let (memory, mut journal) = survivor();
        let survey = Survey::of(&memory, &mut journal).unwrap();
        let foreign = [SavedState { last: Position { log_id: NEW, ..states[0].last }, ..states[0] }];
        assert_eq!((survey.detached_state(&foreign), survey.continues_any(&foreign)), (None, false));
    }

    #[test]
    fn only_the_chosen_state_continues_even_within_its_instance() {
        let (memory, mut journal) = survivor();
        let mut survey = Survey::of(&memory, &mut journal).unwrap();
        survey.begin_at(state(5_000_000, 3), 100);
        let nodes = [crate::protocol::members::founder(1, "db".into(), [0; 2])].into();
        survey
            .commit(&mut journal, Founding { log_id: NEW, nodes, have_changed: true, retired: Vec::new() })
            .unwrap();

        let (memory, mut journal) = open(journal.into_medium());
        let plan = Recovery::of_log(NEW, &memory, &mut journal);
        let recovered = Survey::of_plan(plan, &memory, &mut journal).unwrap();
        let place = |instance, index| recovered.place(state(instance, index).last).unwrap();
        assert_eq!(place(5_000_000, 3), Place::Here(Position::new(NEW, 5_000_000, 4)));
        assert_eq!([place(0, 0), place(5_000_000, 2)], [Place::Trimmed; 2]);
        assert!(
            [place(5_000_000, 4), place(5_000_001, 0)]
                .iter()
                .all(|later| matches!(later, Place::Lost { .. }))
        );
    }
}
