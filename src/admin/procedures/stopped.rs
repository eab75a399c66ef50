//! Looks at the directories of a stopped node, and backs them up. Nothing here can write to them.

use super::backup::contents::{Contents, StoredService, pack_state, service_of};
use super::backup::file::{BackupWriter, FRAME, Sink};
use super::backup::{BackupError, BackupOptions, Need, Warning};
use super::recover::{RecoverError, Survey};
use super::replay::{ReplayedLog, count_sessions};
use super::saves::{is_registered, services};
use crate::journal::{Journal, LogPrefix, LogRecord, Owner, ReadOnly, SegmentReader, scan};
use crate::protocol::safety::lineage::Place;
use crate::protocol::safety::memory::Memory;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, Read};
use crate::replica::service::version_of;
use crate::replica::snapshot::SnapshotReader;
use crate::replica::store::EARLY;
use alloc::string::String;
use alloc::vec::Vec;

/// The journal of an acceptor that does not run.
pub struct StoppedLog<S> {
    pub journal: Journal<ReadOnly<S>>,
    pub memory: Memory,
}

/// A snapshot file of which only the head is read.
pub struct StoredSnapshot<R> {
    /// For messages.
    pub path: String,
    pub reader: SnapshotReader<R>,
}

/// A backup of a stopped node.
pub struct StoppedBackup<W> {
    pub contents: Contents,
    pub warnings: Vec<Warning>,
    pub sink: W,
}

impl<S: SegmentReader> StoppedLog<S> {
    /// Reads a log as a start of its acceptor would. That start would set a badly damaged log aside.
    pub fn open(source: S, owner: Owner) -> Result<StoppedLog<S>, RecoverError> {
        let (log, is_lost) = StoppedLog::read(source, owner)?;
        if is_lost { Err(RecoverError::Damaged) } else { Ok(log) }
    }

    /// The same, but a badly damaged log reads as an empty one, as it does after that start.
    pub fn open_or_empty(source: S, owner: Owner) -> Result<StoppedLog<S>, RecoverError> {
        StoppedLog::read(source, owner).map(|(log, _)| log)
    }

    fn read(source: S, owner: Owner) -> Result<(StoppedLog<S>, bool), RecoverError> {
        let mut memory = Memory::default();
        let (journal, report) = Journal::open(ReadOnly::new(source), owner, 0, &mut memory)?;
        Ok((StoppedLog { journal, memory }, report.lost()))
    }

    pub fn survey(&mut self) -> Result<Survey, RecoverError> {
        Survey::of(&self.memory, &mut self.journal)
    }

    /// Writes what `paxos recover` would keep of the log, and the newest of the snapshots that fits.
    pub fn back_up<W: Sink, R: Read>(
        &mut self,
        survey: &Survey,
        mut snapshots: Vec<StoredSnapshot<R>>,
        (options, sink): (&BackupOptions, W),
    ) -> Result<StoppedBackup<W>, BackupError> {
        let log = check_log(survey, options)?;
        let (mut writer, mut warnings) = (BackupWriter::new(sink)?, Vec::new());
        let batches = |instance, batch: wire::Batch<'_>| writer.batch(instance, batch);
        survey.recovery.read(&self.memory, &mut self.journal, batches)?;
        let mut contents = Contents {
            origin: Some(options.origin.clone()),
            log_id: survey.recovery.remains.log,
            level: log.sessions.level,
            decided_until: survey.recovery.shared_until(),
            is_whole: log.is_whole(),
            sessions: count_sessions(&log.sessions),
            ..writer.contents.clone()
        };
        snapshots
            .retain(|snapshot| !options.log_only && survey.continues(snapshot.reader.position).is_some());
        // A backup replays to no point before its state. So an early snapshot comes first only after an upgrade,
        // which release 0.8 saved only there. The next release may lack the version of the others.
        snapshots.sort_by_key(|StoredSnapshot { path, reader }| {
            (version_of(&reader.bookkeeping), !path.ends_with(EARLY), survey.continues(reader.position))
        });
        while let Some(snapshot) = snapshots.pop() {
            if contents.states.iter().all(|state| state.name != service_of(&snapshot.reader)) {
                contents.states.extend(copy_state(snapshot, &mut writer)?);
            }
        }
        for service in services(&log.sessions).into_iter().filter(|_| !options.log_only) {
            match Need::of(service, &log.sessions, log.trimmed_end != Position::START) {
                _ if contents.states.iter().any(|state| state.name == service) => {}
                Some(need) => return Err(BackupError::NoSnapshot { service, need }),
                None if is_registered(&log.sessions, service) => warnings.push(Warning::NoState(service)),
                None => {}
            }
        }
        writer.finish(&contents)?;
        Ok(StoppedBackup { contents, warnings, sink: writer.into_sink() })
    }
}

impl<S: SegmentReader> StoppedLog<LogPrefix<S>> {
    /// Reads the intact beginning of a badly damaged log. Returns `None` if that has no usable instance.
    pub fn open_beginning(source: S, owner: Owner) -> Result<Option<Self>, RecoverError> {
        let mut memory = Memory::default();
        let Some(mut journal) = LogPrefix::open(source, owner, &mut memory)? else { return Ok(None) };
        // The lost records may have trimmed the log, and then its oldest segments are gone.
        let (first, missing) = (memory.only_on_disk().first, journal.missing(memory.only_on_disk()));
        if missing.first() == Some(&first) {
            let mut checkpoints = Vec::new();
            scan(&mut journal.medium, Some(owner), &mut |_, record| {
                if let LogRecord::Checkpoint(checkpoint) = record {
                    checkpoints.extend(checkpoint.trims.then_some(checkpoint.at));
                }
                Ok(())
            })?;
            checkpoints.retain(|at| *at > first && missing.binary_search(at).is_err());
            let Some(until) = checkpoints.into_iter().min() else { return Ok(None) };
            memory.recall(LogRecord::Trimmed { until, segment: 0 });
        }
        Ok((memory.remains().until > 0).then_some(StoppedLog { journal, memory }))
    }
}

impl Survey {
    /// Where the recovered log continues a state that ends with this command. `None`: the log is damaged.
    pub fn place(&self, last: Position) -> Option<Place> {
        if self.start.is_some_and(|start| start.log_id == last.log_id && start.offset() < last.offset()) {
            return Some(Place::Future);
        }
        Some(self.log.as_ref()?.place(last, self.recovery.remains.log, self.recovery.shared_until()))
    }

    pub(super) fn continues(&self, last: Position) -> Option<Position> {
        if let Place::Here(from) = self.place(last)? { Some(from) } else { None }
    }
}

fn check_log<'a>(survey: &'a Survey, options: &BackupOptions) -> Result<&'a ReplayedLog, BackupError> {
    let (remains, shared_until) = (&survey.recovery.remains, survey.recovery.shared_until());
    if shared_until < remains.decided_until.max(survey.recovery.blind_until) {
        return Err(BackupError::Hole { instance: shared_until });
    }
    let log = survey.log.as_ref().ok_or(BackupError::NothingLeft)?;
    if matches!(log.sessions.phase, LogPhase::Ended { .. }) && !options.log_only {
        return Err(BackupError::Moved);
    }
    options.check_log(remains.log, &log.sessions).map(|()| log)
}

/// `None`: the snapshot is damaged.
fn copy_state<R: Read>(
    snapshot: StoredSnapshot<R>,
    writer: &mut BackupWriter<impl Sink>,
) -> io::Result<Option<StoredService>> {
    let (name, position) = (service_of(&snapshot.reader), snapshot.reader.position);
    let mut stored = StoredService { name, position, bytes: 0, stream: writer.open_stream() };
    let (mut state, mut chunk) = (pack_state(snapshot.reader), Vec::new());
    loop {
        chunk.clear();
        match state.by_ref().take(FRAME as u64).read_to_end(&mut chunk) {
            Err(_) => return Ok(None),
            Ok(0) => return Ok(Some(stored)),
            Ok(length) => stored.bytes += length as u64,
        }
        writer.state(stored.stream, &chunk)?;
    }
}
