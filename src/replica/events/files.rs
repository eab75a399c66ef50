//! The files in which a replica keeps the events that have left its tail.
//!
//! A file is written once. Its name says which event it follows and which is its last, so the list of names is the
//! whole index, and a gap is a last event that no file follows.
//!
//! A snapshot holds the tail, and the files are durable up to that tail before the snapshot counts. A replica that
//! loads a state cuts the files back to its tail, and the replay writes the rest again.

use super::block::{self, Block};
use super::{EventId, EventRecord};
use crate::pure_std::io;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::iter::Peekable;

/// Bytes of event files that a replica keeps by default.
pub const EVENT_FILE_BYTES: u64 = 1 << 30;
/// A file has about this many bytes, which take the replica's thread a millisecond or two.
const FILE_BYTES: u64 = 1 << 20;
/// A reader holds one block, which has at most this many bytes unless it is a single event.
const BLOCK_BYTES: usize = 32 << 10;
const SUFFIX: &str = ".events";

/// The directory of the event files, on a real or a simulated file system.
pub trait EventStorage {
    /// The name and the length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    fn write(&self, name: &str, contents: &[u8]) -> io::Result<()>;
    fn read_exact(&self, name: &str, offset: u64, to: &mut [u8]) -> io::Result<()>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// The free bytes of the file system.
    fn room(&self) -> io::Result<u64>;
    /// A reader has not got the events that this file should have.
    fn on_unreadable(&self, _name: &str, _error: &io::Error) {}
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct EventFile {
    number: u64,
    pub follows: EventId,
    /// The file may hold further events, which were cut off.
    pub last: EventId,
    /// When the replica had its first event at the latest, in seconds since 1970.
    pub time: u64,
    bytes: u64,
}

#[derive(Default)]
pub(super) struct EventFiles {
    /// The oldest first.
    files: VecDeque<EventFile>,
    /// The index of the first file after the last gap, as of the last [`EventFiles::trim`].
    after_gap: usize,
    limit: u64,
    /// The number of the next file, and of the first one that may not be durable.
    next: u64,
    unsynced: u64,
}

/// Reads the events of one file.
pub(super) struct FileCursor {
    file: EventFile,
    /// That of the next block.
    offset: u64,
    /// With the index of the next event.
    block: Option<(Arc<Block>, usize)>,
    /// The last event that was read.
    pub after: EventId,
}

impl EventFile {
    fn name(&self) -> String {
        let EventFile { number, follows, last, time, .. } = self;
        format!("{number:010}_{follows}_{last}_{time}{SUFFIX}")
    }

    fn parse((name, bytes): (String, u64)) -> Option<EventFile> {
        let [number, follows, last, time] = Vec::from_iter(name.strip_suffix(SUFFIX)?.split('_'))[..] else {
            return None;
        };
        let (follows, last) = (follows.parse().ok()?, last.parse().ok()?);
        Some(EventFile { number: number.parse().ok()?, follows, last, time: time.parse().ok()?, bytes })
    }

    /// Whether the event after this one may be in the file.
    fn may_continue(&self, id: EventId) -> bool {
        id == self.follows || self.follows.rank() < id.rank() && id.rank() < self.last.rank()
    }
}

impl EventFiles {
    /// Finds the files of earlier runs. They will take at most `limit` bytes.
    pub(super) fn open(storage: &dyn EventStorage, limit: u64) -> EventFiles {
        let mut files = Vec::from_iter(storage.list().into_iter().flatten().filter_map(EventFile::parse));
        files.sort_by_key(|file| file.number);
        let next = files.last().map_or(0, |last| last.number + 1);
        EventFiles { files: files.into(), after_gap: 0, limit, next, unsynced: next }
    }

    /// How long a file should be. A small limit needs short files, because they are deleted whole.
    pub(super) fn file_bytes(&self) -> usize {
        FILE_BYTES.min(self.limit / 16) as usize
    }

    /// The files that may have the event after this one, the newest first.
    pub(super) fn continuing(&self, id: EventId) -> Vec<EventFile> {
        self.files.iter().rev().filter(|file| file.may_continue(id)).copied().collect()
    }

    /// The oldest file from which the events lead to this one without a gap.
    pub(super) fn first_before(&self, end: EventId) -> Option<&EventFile> {
        self.files.back().filter(|newest| newest.last == end)?;
        self.files.get(self.after_gap)
    }

    /// Writes the first of these events into a new file, and returns how many those are. If that fails, they
    /// leave a gap.
    pub(super) fn append<'a>(
        &mut self,
        storage: &dyn EventStorage,
        (follows, time): (EventId, u64),
        events: impl ExactSizeIterator<Item = &'a EventRecord>,
    ) -> usize {
        let (count, mut events) = (events.len(), events.peekable());
        let (contents, last) = self.encode(follows, &mut events);
        let file = EventFile { number: self.next, follows, last, time, bytes: contents.len() as u64 };
        self.next += 1;
        match storage.write(&file.name(), &contents) {
            Ok(()) => self.files.push_back(file),
            Err(_) => _ = storage.remove(&file.name()), // A part of it may exist.
        }
        count - events.len()
    }

    /// Returns the contents of one file, and its last event. Ids rise within a file, so that its name tells which
    /// ones it has. The first event after a migration has a lower id, and so gets a file of its own.
    fn encode<'a>(
        &self,
        follows: EventId,
        events: &mut Peekable<impl Iterator<Item = &'a EventRecord>>,
    ) -> (Vec<u8>, EventId) {
        let (file_bytes, block_bytes) = (self.file_bytes(), BLOCK_BYTES.min(self.file_bytes() / 4));
        let (mut contents, mut last, mut block) =
            (Vec::with_capacity(file_bytes + block_bytes), follows, Vec::new());
        let continues = |event: &EventRecord, last: EventId| {
            last == follows || follows.rank() < last.rank() && last.rank() < event.id.rank()
        };
        while let Some(first) = events.next_if(|event| contents.len() <= file_bytes && continues(event, last))
        {
            let mut bytes = Block::OVERHEAD + block::stored_bytes(first);
            last = first.id;
            block.clear();
            block.push(first);
            while let Some(event) = events
                .next_if(|event| bytes + block::stored_bytes(event) <= block_bytes && continues(event, last))
            {
                (bytes, last) = (bytes + block::stored_bytes(event), event.id);
                block.push(event);
            }
            block::write(&mut contents, &block);
        }
        (contents, last)
    }

    /// Deletes the oldest files beyond the limit. The files also take no more than the disk has left, so they give
    /// way to the log and the snapshots.
    pub(super) fn trim(&mut self, storage: &dyn EventStorage) {
        // Each save may add a short file, and this bounds their number.
        let least = self.file_bytes() as u64 / 16;
        let mut bytes: u64 = self.files.iter().map(|file| file.bytes.max(least)).sum();
        let mut room = if bytes > 0 { storage.room().unwrap_or(u64::MAX) } else { 0 };
        while let Some(oldest) = self.files.pop_front_if(|_| bytes > self.limit.min(room)) {
            let _ = storage.remove(&oldest.name()); // The next start finds it again.
            (bytes, room) = (bytes - oldest.bytes.max(least), room.saturating_add(oldest.bytes));
        }
        let follows_gap = |at: &usize| self.files[at - 1].last != self.files[*at].follows;
        self.after_gap = (1..self.files.len()).rfind(follows_gap).unwrap_or(0);
    }

    /// Removes the events after this one. If the files lack it, the next one begins after a gap.
    pub(super) fn cut_after(&mut self, storage: &dyn EventStorage, id: EventId) {
        let has_id = |file: &EventFile| {
            [file.follows, file.last].contains(&id)
                || file.may_continue(id) && FileCursor::open(storage, *file, id).is_some()
        };
        let Some(at) = self.files.iter().rposition(has_id) else { return };
        let (whole, kept) = (self.files[at], EventFile { last: id, ..self.files[at] });
        self.remove_from(storage, at + 1);
        if whole.follows == id || whole != kept && storage.rename(&whole.name(), &kept.name()).is_err() {
            self.remove_from(storage, at);
        } else {
            (self.files[at], self.unsynced) = (kept, self.unsynced.min(kept.number));
        }
    }

    /// Deletes the files from this index on.
    pub(super) fn remove_from(&mut self, storage: &dyn EventStorage, index: usize) {
        for file in self.files.drain(index..).rev() {
            let _ = storage.remove(&file.name()); // The next start cuts the files again.
        }
    }

    /// The names of the files that the host has yet to make durable.
    pub(super) fn take_unsynced(&mut self) -> Vec<String> {
        let first = core::mem::replace(&mut self.unsynced, self.next);
        self.files.iter().filter(|file| file.number >= first).map(EventFile::name).collect()
    }
}

impl FileCursor {
    /// `None`: the file does not have the event after this one.
    pub(super) fn open(storage: &dyn EventStorage, file: EventFile, id: EventId) -> Option<FileCursor> {
        let mut cursor = FileCursor { file, offset: 0, block: None, after: file.follows };
        while cursor.after != id {
            cursor.next(storage)?;
        }
        cursor.load(storage).map(|()| cursor)
    }

    /// Returns a block and an index in it. `None`: the file ends here, or was cut, deleted or damaged.
    #[inline]
    pub(super) fn next(&mut self, storage: &dyn EventStorage) -> Option<(Arc<Block>, usize)> {
        self.load(storage)?;
        let (block, index) = self.block.take()?;
        self.after = block.id(index);
        // A reader that stalls after a long event must not keep it in memory.
        if index + 1 < block.len() && self.after != self.file.last {
            self.block = Some((Arc::clone(&block), index + 1));
        }
        Some((block, index))
    }

    #[inline]
    fn load(&mut self, storage: &dyn EventStorage) -> Option<()> {
        if self.block.is_none() {
            self.block = Some((self.read_block(storage)?.into(), 0));
        }
        Some(())
    }

    #[cold]
    fn read_block(&mut self, storage: &dyn EventStorage) -> Option<Block> {
        let name = (self.after != self.file.last).then(|| self.file.name())?;
        self.read_block_of(storage, &name).inspect_err(|error| storage.on_unreadable(&name, error)).ok()
    }

    fn read_block_of(&mut self, storage: &dyn EventStorage, name: &str) -> io::Result<Block> {
        let damage = || io::Error::new(io::ErrorKind::InvalidData, "the file is damaged");
        let left = self.file.bytes.saturating_sub(self.offset);
        let mut bytes = vec![0; left.min(BLOCK_BYTES as u64) as usize];
        storage.read_exact(name, self.offset, &mut bytes)?;
        let length = Block::length(&bytes).filter(|length| *length <= left).ok_or_else(damage)?;
        let read = bytes.len();
        bytes.resize(length as usize, 0);
        if bytes.len() > read {
            storage.read_exact(name, self.offset + read as u64, &mut bytes[read..])?;
        }
        Block::parse(&bytes, self.offset).inspect(|_| self.offset += length).ok_or_else(damage)
    }
}
