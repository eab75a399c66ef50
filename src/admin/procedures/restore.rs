//! `paxos restore` and `paxos backup --verify`. Whatever verifies can be restored (invariant 16).

use super::backup::contents::{Contents, StoredService, unpack_head};
use super::backup::file::{BackupReader, invalid, lacks_part};
use super::replay::{LogReplay, ReplayedLog};
use super::saves::{is_registered, lowered};
use crate::journal::{Journal, Medium};
use crate::protocol::safety::lineage::Place;
use crate::protocol::safety::recovery::{Founding, Restoration};
use crate::protocol::safety::succession::{Fork, LogPhase};
use crate::pure_std::io::{self, Read, Seek};
use crate::replica::store::{Directory, SnapshotStore};
use alloc::vec::Vec;
use core::fmt;
use wire::{Batch, ServiceName};

/// A backup that can be read several times.
pub trait BackupSource {
    type Reader: Read + Seek;

    /// Reads it from its beginning. `activity` says what for.
    fn open(&mut self, activity: &'static str) -> io::Result<Self::Reader>;
}

/// The directories that a restore writes. The data directory may be a mount point, so it cannot be
/// written aside and renamed. Instead a marker keeps its acceptor from starting until all is there.
pub trait RestoreTarget {
    type Medium: Medium;
    type Directory: Directory;

    /// Whether the data directory has files, and no marker.
    fn is_in_use(&mut self) -> io::Result<bool>;
    /// Makes the marker durable, and keeps other restores out.
    fn mark(&mut self) -> io::Result<()>;
    /// Removes what an earlier attempt has written of the journal, and opens an empty one.
    fn new_journal(&mut self) -> io::Result<Journal<Self::Medium>>;
    /// Opens the snapshot directory with this index in [`RestoreOptions::states`].
    fn state_directory(&mut self, index: usize) -> io::Result<Self::Directory>;
    /// Removes the marker, durably.
    fn unmark(&mut self) -> io::Result<()>;
}

pub struct RestoreOptions {
    /// For each snapshot directory: the service that it is for. `None`: the only one, or the one without
    /// a name.
    pub states: Vec<Option<ServiceName>>,
    /// States may be left out.
    pub log_only: bool,
    /// The longest batch that the packets of the new cluster hold.
    pub batch_room: usize,
    pub founding: Founding,
}

#[derive(Debug)]
pub enum RestoreError {
    Backup(io::Error),
    Data(io::Error),
    /// The index of the directory.
    State(usize, io::Error),
    /// The options do not fit the backup.
    Misfit(Misfit),
    NotEmpty,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// The packets are too short by this many bytes.
    Packets(usize),
    /// No directory was named for the state of this service.
    Unplaced(ServiceName),
    /// A directory was named for this service, and the backup cannot start it.
    Missing(Option<ServiceName>),
}

/// A backup of which every byte is checked.
pub struct VerifiedBackup {
    pub contents: Contents,
    pub log: ReplayedLog,
}

/// What a backup says that it holds. This skips the log and the states, and so checks neither.
pub fn read_contents(source: &mut impl BackupSource) -> io::Result<Contents> {
    BackupReader::new(source.open("reading")?)?.contents()
}

/// Checks that a cluster can start from a backup, and each replica from its state.
pub fn verify(source: &mut impl BackupSource) -> io::Result<VerifiedBackup> {
    let contents = read_contents(source)?;
    let mut reader = BackupReader::new(source.open("verifying")?)?;
    let mut replay = LogReplay::new(contents.instances.start);
    while let Some(batch) = reader.next_batch(&contents)? {
        replay.push(batch);
    }
    reader.finish()?;
    let backup = VerifiedBackup { log: replay.finish().ok_or_else(lacks_part)?, contents };
    if backup.contents.states.iter().any(|state| backup.first_needed(state).is_none()) {
        return Err(invalid("the log in the backup does not continue its state"));
    }
    Ok(backup)
}

/// Restores a backup. After a failure or a crash at any step, the same call finishes the work.
pub fn restore(
    source: &mut impl BackupSource,
    target: &mut impl RestoreTarget,
    options: &RestoreOptions,
) -> Result<VerifiedBackup, RestoreError> {
    restore_verified(verify(source).map_err(RestoreError::Backup)?, source, target, options)
}

/// The same, after [`verify`] has read this source.
pub fn restore_verified(
    mut backup: VerifiedBackup,
    source: &mut impl BackupSource,
    target: &mut impl RestoreTarget,
    options: &RestoreOptions,
) -> Result<VerifiedBackup, RestoreError> {
    let states = options.assign(&backup).map_err(RestoreError::Misfit)?;
    if target.is_in_use().map_err(RestoreError::Data)? {
        return Err(RestoreError::NotEmpty);
    }
    target.mark().map_err(RestoreError::Data)?;
    let placed = Vec::from_iter(states.iter().map(|(_, state)| **state));
    for (index, state) in states {
        let reader = source.open("restoring the state").and_then(BackupReader::new);
        let mut bytes = reader.map_err(RestoreError::Backup)?.into_state(state.stream);
        let installed = target.state_directory(index).and_then(|to| install(to, state, &mut bytes));
        installed.map_err(|error| RestoreError::State(index, error))?;
    }
    backup.log.sessions.phase = LogPhase::Open;
    let mut journal = target.new_journal().map_err(RestoreError::Data)?;
    backup.write_log(source, &mut journal, options.founding.clone(), &placed)?;
    drop(journal);
    target.unmark().map_err(RestoreError::Data)?;
    Ok(backup)
}

fn install(directory: impl Directory, service: &StoredService, bytes: &mut impl Read) -> io::Result<()> {
    let head = unpack_head(service, bytes)?;
    SnapshotStore::new(directory).install(head, |to| io::copy(bytes, to).map(drop))
}

impl VerifiedBackup {
    /// The first instance that a replica needs with this state.
    fn first_needed(&self, state: &StoredService) -> Option<u64> {
        match self.log.place(state.position, self.contents.log_id, self.contents.decided_until) {
            Place::Here(from) => Some(from.instance),
            _ => None,
        }
    }

    /// Copies the log without the end that a migration has given it. That end names the successor, and
    /// would lead the clients of the copy into the cluster that has the real order.
    fn write_log<M: Medium>(
        &self,
        source: &mut impl BackupSource,
        journal: &mut Journal<M>,
        founding: Founding,
        placed: &[StoredService],
    ) -> Result<(), RestoreError> {
        let (contents, ending) = (&self.contents, self.log.ending.as_ref());
        let instances =
            contents.instances.start..ending.map_or(contents.instances.end, |end| end.instance + 1);
        let reader = source.open("restoring the log").and_then(BackupReader::new);
        let mut reader = reader.map_err(RestoreError::Backup)?;
        let mut restoration = Restoration::new(instances.clone(), founding.clone());
        for instance in instances.clone() {
            let batch = reader.next_batch(contents).map_err(RestoreError::Backup)?;
            let batch = match ending.filter(|end| end.instance == instance) {
                Some(end) => Batch::parse(&end.values),
                None => batch,
            };
            let batch = batch.ok_or_else(|| RestoreError::Backup(lacks_part()))?;
            restoration.push(journal, batch).map_err(RestoreError::Data)?;
        }
        // A replica that gets no state here replays all of the log, or has a database of its own.
        let needs = |service: ServiceName| {
            let state = placed.iter().find(|state| state.name == service);
            state.and_then(|state| self.first_needed(state)).unwrap_or(instances.start)
        };
        let fork = Fork::new(contents.log_id, contents.decided_until.min(instances.end));
        restoration
            .finish(journal, fork, &lowered(&self.log.sessions, &founding.retired, needs))
            .map_err(RestoreError::Data)
    }
}

impl RestoreOptions {
    /// Returns each directory that gets a state, with that state.
    fn assign<'a>(&self, backup: &'a VerifiedBackup) -> Result<Vec<(usize, &'a StoredService)>, Misfit> {
        let contents = &backup.contents;
        let fragments_room = if contents.level >= wire::level::stored::MEMBERS { wire::SPAN_MAX } else { 0 };
        if usize::from(contents.longest_batch) > self.batch_room.max(fragments_room) {
            let excess = usize::from(contents.longest_batch) - self.batch_room;
            return Err(Misfit::Packets(excess));
        }
        let mut assigned = Vec::new();
        for (index, service) in self.states.iter().enumerate() {
            let is_meant = |state: &&StoredService| match service {
                Some(name) => state.name == *name,
                None => {
                    let is_only = contents.states.len() == 1 && !self.states.contains(&Some(state.name));
                    !state.name.is_named() || is_only
                }
            };
            // A service that was down during the backup replays the log. Any other name may be mistyped.
            let is_known = is_registered(&backup.log.sessions, service.unwrap_or_default());
            match contents.states.iter().find(is_meant) {
                Some(state) => assigned.push((index, state)),
                None if contents.is_whole && (contents.states.is_empty() || is_known) => {}
                None => return Err(Misfit::Missing(*service)),
            }
        }
        let is_unplaced = |state: &&StoredService| assigned.iter().all(|(_, placed)| placed != state);
        match contents.states.iter().find(is_unplaced) {
            Some(state) if !self.log_only => Err(Misfit::Unplaced(state.name)),
            _ => Ok(assigned),
        }
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Misfit::Packets(excess) => write!(
                f,
                "its batches need {excess} bytes more than the packets of this configuration have. Restore it \
                 with the `mtu` and `key` settings of the old cluster, then change them with `paxos migrate`"
            ),
            Misfit::Unplaced(name) if !name.is_named() => f.write_str(
                "it holds a replica's state. Name an empty snapshot directory with --state DIR, which for a \
                 node is the folder `replica` in its data directory. Or add --log-only",
            ),
            Misfit::Unplaced(name) => write!(
                f,
                "it holds the state of the service `{name}`. Name an empty snapshot directory with --state \
                 {name}=DIR, or add --log-only"
            ),
            Misfit::Missing(Some(name)) => {
                write!(f, "it holds no state of a service `{name}`; `paxos backup --verify` lists its states")
            }
            Misfit::Missing(None) => f.write_str(
                "it holds no state for a directory without a service's name, so it cannot start that replica; \
                 `paxos backup --verify` lists its states",
            ),
        }
    }
}
