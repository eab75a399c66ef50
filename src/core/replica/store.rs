//! A replica's two snapshots, and the order of writes that makes them survive a power cut.

use super::snapshot::{SnapshotHead, SnapshotReader, SnapshotWriter};
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, ErrorKind, Read, Write};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

pub const CURRENT: &str = "snapshot";
pub const PREVIOUS: &str = "snapshot.old";
const UNFINISHED: &str = "snapshot.new";
const DAMAGED: &str = "snapshot.damaged";
pub const DIVERGED: &str = "snapshot.diverged";
/// A position follows. Such a file may be the last copy of its commands, so nothing removes it.
pub const AHEAD: &str = "snapshot.ahead-";

/// A directory of a real or simulated file system. A missing file is [`ErrorKind::NotFound`].
pub trait Directory {
    type File: Read + Write;

    fn open(&mut self, name: &str) -> io::Result<Self::File>;
    /// Creates or truncates a file.
    fn create(&mut self, name: &str) -> io::Result<Self::File>;
    /// Makes the contents of a file durable, and returns their length.
    fn sync_file(&mut self, file: Self::File) -> io::Result<u64>;
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&mut self, name: &str) -> io::Result<()>;
    /// Makes the names durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// Which of the two snapshots a new one displaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Displaced {
    Previous,
    Current,
}

/// What a replica has saved.
pub struct SnapshotStore<D> {
    directory: D,
    /// Files that failed verification, and why.
    damage: Vec<(&'static str, io::Error)>,
    /// Files whose states hold commands that a recovery or a restore has dropped, with their positions.
    ahead: Vec<(&'static str, Position)>,
    /// The file that was restored last.
    loaded: Option<(&'static str, Position)>,
}

/// The state with which a replica starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Its last command.
    pub last: Option<Position>,
    /// The length of its snapshot. `None`: the state is empty, or the state machine stores it.
    pub snapshot_bytes: Option<u64>,
}

impl StoredState {
    pub fn resume_at(&self) -> Position {
        self.last.map_or(Position::START, Position::next)
    }
}

impl<D: Directory> SnapshotStore<D> {
    pub fn new(directory: D) -> SnapshotStore<D> {
        SnapshotStore { directory, damage: Vec::new(), ahead: Vec::new(), loaded: None }
    }

    /// Restores the newest intact snapshot, unless the state machine has `committed` a position
    /// itself. Changes no file.
    ///
    /// # Errors
    /// When a file has a newer format or cannot be opened, `restore` refuses an intact snapshot, or the
    /// state has diverged. `restore` gets the bookkeeping and the state.
    pub fn load(
        &mut self,
        committed: Option<Position>,
        restore: impl FnOnce(&[u8], &mut dyn Read) -> io::Result<()>,
    ) -> io::Result<StoredState> {
        // The previous run may have died between a rename and its sync.
        self.directory.sync()?;
        if if_present(self.directory.open(DIVERGED))?.is_some() {
            return Err(io::Error::other(format!(
                "`{DIVERGED}` holds a state that differed from that of the other replicas, and the saved one may, too. \
                 Move the directory aside, and start with an empty directory and state"
            )));
        }
        let mut intact = None;
        for name in [CURRENT, PREVIOUS] {
            if committed.is_some() || intact.is_some() {
                self.read(name, |_| Ok(()))?; // only to refuse a newer format
            } else {
                // A separate pass, because a failed `restore` cannot be undone.
                intact = self.read(name, |reader| Ok((name, reader.position, reader.finish()?)))?;
            }
        }
        let last = committed.or(intact.map(|(_, position, _)| position));
        if let Some((name, ..)) = intact {
            self.restore(name, restore)?;
        }
        Ok(StoredState { last, snapshot_bytes: intact.map(|(.., bytes)| bytes) })
    }

    /// The log does not continue the snapshot that was loaded. Restores the one before it, and returns
    /// its last command. Changes no file: the next save keeps the refused one under another name.
    ///
    /// # Errors
    /// When `restore` fails. The state machine may then hold a part of a state.
    pub fn load_older(
        &mut self,
        restore: impl FnOnce(&[u8], &mut dyn Read) -> io::Result<()>,
    ) -> io::Result<Option<Position>> {
        let refused = self.loaded.take();
        self.ahead.extend(refused);
        if !matches!(refused, Some((CURRENT, _))) || self.read(PREVIOUS, SnapshotReader::finish)?.is_none() {
            return Ok(None);
        }
        self.restore(PREVIOUS, restore).map(Some)
    }

    /// Describes each damaged file that [`SnapshotStore::load`] passed over.
    pub fn damage(&self) -> impl Iterator<Item = String> {
        self.damage.iter().map(|(name, error)| format!("`{name}` is unusable: {error}"))
    }

    /// Writes a snapshot, and returns its length. The newest intact one survives a crash at any step.
    pub fn save(
        &mut self,
        head: impl Into<SnapshotHead>,
        displaced: Displaced,
        state: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<u64> {
        let bytes = self.write(UNFINISHED, head.into(), state).inspect_err(|error| {
            let _ = self.directory.remove(UNFINISHED); // otherwise the next attempt truncates it
            if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
                let _ = self.remove_previous(); // a disk with room for two snapshots must suffice
            }
        })?;
        for (name, position) in &self.ahead {
            if_present(self.directory.rename(name, &format!("{AHEAD}{position}")))?;
        }
        (self.ahead, self.loaded) = (Vec::new(), None);
        let is_damaged = self.damage.iter().any(|(name, _)| *name == CURRENT);
        if is_damaged || displaced == Displaced::Previous {
            if_present(self.directory.rename(CURRENT, if is_damaged { DAMAGED } else { PREVIOUS }))?;
        }
        self.damage.clear();
        self.directory.rename(UNFINISHED, CURRENT)?;
        self.directory.sync()?;
        Ok(bytes)
    }

    /// Writes the first snapshot of a directory, unless an earlier attempt has done so.
    pub fn install(
        &mut self,
        head: impl Into<SnapshotHead>,
        state: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let head = head.into();
        let found = self.read(CURRENT, |mut reader| {
            let found = (reader.position, core::mem::take(&mut reader.bookkeeping));
            reader.finish().map(|_| found)
        })?;
        if found == Some((head.position, head.bookkeeping.clone())) {
            return self.directory.sync();
        }
        for name in [CURRENT, PREVIOUS] {
            if if_present(self.directory.open(name))?.is_some() {
                let sentence = "the directory already has a snapshot; name an empty one";
                return Err(io::Error::new(ErrorKind::AlreadyExists, sentence));
            }
        }
        self.save(head, Displaced::Previous, state).map(drop)
    }

    /// Keeps a diverged state for inspection. Even an incomplete file makes every later load fail.
    pub fn set_aside(
        &mut self,
        head: SnapshotHead,
        state: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let written = self.write(DIVERGED, head, state);
        self.directory.sync().and(written).map(drop)
    }

    fn restore(
        &mut self,
        name: &'static str,
        restore: impl FnOnce(&[u8], &mut dyn Read) -> io::Result<()>,
    ) -> io::Result<Position> {
        let mut reader = SnapshotReader::new(self.directory.open(name)?)?;
        let (position, bookkeeping) = (reader.position, core::mem::take(&mut reader.bookkeeping));
        let restored = restore(&bookkeeping, &mut reader).and_then(|()| reader.finish());
        restored.map_err(|error| about(&format!("the state machine cannot restore `{name}`"), &error))?;
        self.loaded = Some((name, position));
        Ok(position)
    }

    /// `None`: the file is missing or damaged.
    fn read<T>(
        &mut self,
        name: &'static str,
        parse: impl FnOnce(SnapshotReader<D::File>) -> io::Result<T>,
    ) -> io::Result<Option<T>> {
        let file = if_present(self.directory.open(name)).map_err(|error| about(name, &error))?;
        match file.map(|file| SnapshotReader::new(file).and_then(parse)).transpose() {
            Err(error) if error.kind() == ErrorKind::Unsupported => Err(about(name, &error)),
            Err(error) => {
                self.damage.push((name, error));
                Ok(None)
            }
            parsed => parsed,
        }
    }

    fn write(
        &mut self,
        name: &str,
        head: SnapshotHead,
        state: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<u64> {
        let mut writer = SnapshotWriter::new(self.directory.create(name)?, head)?;
        state(&mut writer)?;
        self.directory.sync_file(writer.finish()?)
    }

    /// Fails unless the current snapshot is intact, durable and of use.
    fn remove_previous(&mut self) -> io::Result<()> {
        if !self.ahead.is_empty() {
            return Err(ErrorKind::InvalidInput.into()); // the log does not continue the current one
        }
        self.directory.open(PREVIOUS)?;
        SnapshotReader::new(self.directory.open(CURRENT)?)?.finish()?;
        self.directory.sync()?;
        self.directory.remove(PREVIOUS)
    }
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn about(subject: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{subject}: {error}"))
}
