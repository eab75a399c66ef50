//! A replica's snapshots, and the order of writes that makes them survive a power cut.

use super::last_batch::ChecksumRecord;
use super::snapshot::{SnapshotHead, SnapshotReader, SnapshotWriter};
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, ErrorKind, Read, Write};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use zerocopy::IntoBytes;

pub const CURRENT: &str = "snapshot";
pub const PREVIOUS: &str = "snapshot.old";
/// The last [early save](super::early_saves). Releases before 0.8 ignore it, so it counts only if it
/// is later than the regular snapshot, in the same log.
pub const EARLY: &str = "snapshot.early";
/// See [`super::last_batch`].
const CHECKSUM: &str = "snapshot.checksum";
const UNFINISHED: &str = "snapshot.new";
const DAMAGED: &str = "snapshot.damaged";
pub const DIVERGED: &str = "snapshot.diverged";
/// A position follows. Such a file may be the last copy of its commands, so nothing removes it.
pub const AHEAD: &str = "snapshot.ahead-";

/// An early save needs free space for this many snapshots, and some more bytes. It must take nothing
/// that a regular save or the log needs.
const EARLY_ROOM: (u64, u64) = (3, 1 << 20);

/// A directory of a real or simulated file system. A missing file is [`ErrorKind::NotFound`].
pub trait Directory {
    type File: Read + Write;

    fn open(&mut self, name: &str) -> io::Result<Self::File>;
    /// Creates or truncates a file.
    fn create(&mut self, name: &str) -> io::Result<Self::File>;
    /// The same for contents of a fixed length. It need not truncate, which costs a write to the disk.
    fn overwrite(&mut self, name: &str) -> io::Result<Self::File> {
        self.create(name)
    }
    /// Makes the contents of a file durable, and returns their length.
    fn sync_file(&mut self, file: Self::File) -> io::Result<u64>;
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&mut self, name: &str) -> io::Result<()>;
    /// Makes the names durable.
    fn sync(&mut self) -> io::Result<()>;
    /// The free bytes of the file system.
    fn room(&mut self) -> io::Result<u64>;
}

/// Which snapshot a new one displaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Displaced {
    Previous,
    Current,
    Early,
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
    /// The length of the snapshot that was loaded or written last.
    bytes: u64,
}

/// The state with which a replica starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Its last command.
    pub last: Option<Position>,
    /// The last command that a restart would find without the early snapshot. The log is kept from there on.
    pub regular: Option<Position>,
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
        SnapshotStore { directory, damage: Vec::new(), ahead: Vec::new(), loaded: None, bytes: 0 }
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
        mut restore: impl FnMut(&[u8], &mut dyn Read) -> io::Result<()>,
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
        let regular = committed.or(intact.map(|(_, position, _)| position));
        let (mut stored, mut refusal) = (StoredState { last: regular, regular, snapshot_bytes: None }, None);
        let early = if committed.is_none() { self.find_early(regular)? } else { None };
        // A canary may have written the early snapshot in a form that the former release cannot read.
        for (name, position, bytes) in early.into_iter().chain(intact) {
            match self.restore(name, &mut restore) {
                Ok(_) => {
                    self.damage.extend(refusal.take().map(|error| (EARLY, error)));
                    (stored.last, stored.snapshot_bytes, self.bytes) = (Some(position), Some(bytes), bytes);
                    break;
                }
                Err(error) => _ = refusal.get_or_insert(error),
            }
        }
        refusal.map_or(Ok(stored), Err)
    }

    /// Verifies the early snapshot, unless it is outdated. `regular` is the last command of the newest intact
    /// one beside it.
    fn find_early(&mut self, regular: Option<Position>) -> io::Result<Option<(&'static str, Position, u64)>> {
        // A crash may have come just after a damaged snapshot was set aside.
        let has_damage = !self.damage.is_empty() || self.directory.open(DAMAGED).is_ok();
        let is_newer =
            |early: Position| regular.map_or(has_damage, |last| last.log_id == early.log_id && last < early);
        let verify = |reader: SnapshotReader<D::File>| {
            is_newer(reader.position).then(|| Ok((EARLY, reader.position, reader.finish()?))).transpose()
        };
        self.read(EARLY, verify).map(Option::flatten)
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
        let is_refused = |name: &&str| refused.is_some_and(|(refused, _)| refused == *name);
        for name in [EARLY, CURRENT, PREVIOUS].into_iter().skip_while(|name| !is_refused(name)).skip(1) {
            if self.read(name, SnapshotReader::finish)?.is_some() {
                return self.restore(name, restore).map(Some);
            }
        }
        Ok(None)
    }

    /// The last command of this state with the checksum of its batch, for
    /// [`Learner::continue_after`](crate::protocol::learner::Learner::continue_after).
    pub fn load_checksum(&mut self, stored: StoredState) -> Option<(Position, u64)> {
        let (last, mut record) = (stored.last?, ChecksumRecord::default());
        self.directory.open(CHECKSUM).ok()?.read_exact(record.as_mut_bytes()).ok()?;
        Some((last, record.checksum_at(last)?))
    }

    /// If this fails, the next start accepts the state without a comparison.
    pub fn store_checksum(&mut self, last: Position, checksum: u64) {
        let record = ChecksumRecord::new(last, checksum);
        let _ = self.directory.overwrite(CHECKSUM).and_then(|mut file| file.write_all(record.as_bytes()));
    }

    /// Opens the early snapshot, if it ends with this command.
    pub fn open_early(&mut self, last: Position) -> Option<SnapshotReader<D::File>> {
        self.directory.open(EARLY).and_then(SnapshotReader::new).ok().filter(|early| early.position == last)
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
        let is_early = displaced == Displaced::Early;
        if is_early && self.directory.room().is_ok_and(|room| room < EARLY_ROOM.0 * self.bytes + EARLY_ROOM.1)
        {
            return Err(io::Error::new(ErrorKind::StorageFull, "the disk is nearly full"));
        }
        let bytes = self.write(UNFINISHED, head.into(), state).inspect_err(|error| {
            let _ = self.directory.remove(UNFINISHED); // otherwise the next attempt truncates it
            if !is_early && matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
                let _ = self.make_room(); // a disk with room for two snapshots must suffice
            }
        })?;
        self.bytes = bytes;
        if is_early {
            self.directory.rename(UNFINISHED, EARLY)?;
            return self.directory.sync().map(|()| bytes);
        }
        self.make_current(UNFINISHED, displaced)
    }

    /// Makes the early snapshot, which was loaded, the regular one, and returns its length. It survives a crash at
    /// any step.
    pub fn promote(&mut self) -> io::Result<u64> {
        self.directory.open(EARLY)?; // without it, the current one must stay
        self.make_current(EARLY, Displaced::Previous)
    }

    fn make_current(&mut self, newest: &str, displaced: Displaced) -> io::Result<u64> {
        for (name, position) in &self.ahead {
            if_present(self.directory.rename(name, &format!("{AHEAD}{position}")))?;
        }
        (self.ahead, self.loaded) = (Vec::new(), None);
        let is_damaged = self.damage.iter().any(|(name, _)| *name == CURRENT);
        if is_damaged || displaced == Displaced::Previous {
            if_present(self.directory.rename(CURRENT, if is_damaged { DAMAGED } else { PREVIOUS }))?;
        }
        self.damage.clear();
        self.directory.rename(newest, CURRENT)?;
        let _ = self.directory.remove(EARLY); // it is outdated, so it only takes space
        self.directory.sync()?;
        Ok(self.bytes)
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

    /// Removes the early snapshot, or else the previous one. Fails unless the current snapshot is intact,
    /// durable and of use.
    fn make_room(&mut self) -> io::Result<()> {
        if !self.ahead.is_empty() {
            return Err(ErrorKind::InvalidInput.into()); // the log does not continue the current one
        }
        let spare = if self.directory.open(EARLY).is_ok() { EARLY } else { PREVIOUS };
        self.directory.open(spare)?;
        SnapshotReader::new(self.directory.open(CURRENT)?)?.finish()?;
        self.directory.sync()?;
        self.directory.remove(spare)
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
