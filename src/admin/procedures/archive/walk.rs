//! Reads the log of an archive across its files, and cuts it into values as a learner does.

use super::selection::Outline;
use super::{Archive, ArchiveFile, ArchiveSource, Moment, Timestamp};
use crate::limits::MS;
use crate::procedures::backup::contents::{Contents, Origin, StoredService};
use crate::procedures::backup::file::{BackupReader, Sighting, lacks_part};
use crate::procedures::replay::{FirstCheckpoint, NO_INTERVAL};
use crate::protocol::safety::deliver::{Deliver, ValueFormat};
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::output::LineOutput;
use crate::protocol::safety::sessions::{Sessions, last_tail};
use crate::protocol::safety::value_list::{Position, ValueCursor, ValueOrigin};
use crate::replica::envelope::Envelope;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;
use wire::{Batch, MemberList};

/// A full backup from which reading can begin.
#[derive(Clone)]
pub(super) struct Base {
    pub file: ArchiveFile,
    pub contents: Contents,
    pub outline: Rc<Outline>,
    checkpoint: FirstCheckpoint,
}

/// Hands out consecutive batches.
pub(super) struct BatchCursor<R> {
    /// The instance after the present one.
    pub next: u64,
    pub sighting: Option<Sighting>,
    /// Of the file that has the present batch.
    pub file_time: Timestamp,
    pub origin: Option<Origin>,
    bytes: Vec<u8>,
    open: Option<Box<OpenFile<R>>>,
}

struct OpenFile<R> {
    file: ArchiveFile,
    contents: Contents,
    reader: BackupReader<R>,
    next: u64,
    /// Another file takes over here.
    until: u64,
}

/// Hands out the values of consecutive instances.
pub struct Walk<R> {
    pub(super) batches: BatchCursor<R>,
    deliver: Deliver,
    output: LineOutput,
    /// A single backup has no sightings, so the stamps of its commands must do.
    uses_stamps: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct ArchivedValue<'a> {
    pub origin: ValueOrigin,
    pub time: Option<Timestamp>,
    pub bytes: &'a [u8],
}

impl ArchivedValue<'_> {
    pub fn moment(&self) -> Moment {
        Moment { position: self.origin.position, time: self.time }
    }
}

impl Base {
    pub(super) fn log_state(&self) -> LogState {
        self.checkpoint.state().unwrap_or_else(|| LogState::new(NO_INTERVAL))
    }
}

impl<S: ArchiveSource> Archive<S> {
    /// Begins a walk at the first instance of a full backup. `None`: that is damaged.
    pub fn walk_from(&mut self, full: ArchiveFile) -> Option<Walk<S::Reader>> {
        self.base(full).map(|base| self.walk_from_base(&base))
    }

    /// The last member list that the archive has. `None`: the cluster still has its founders.
    pub fn last_members(&mut self) -> Option<MemberList> {
        let mut walk = self.catalog.fulls().into_iter().rev().find_map(|full| self.walk_from(full))?;
        while self.advance(&mut walk) {}
        walk.sessions().members.clone()
    }

    /// Moves a walk to the next instance. Returns false if no intact file has that.
    pub fn advance(&mut self, walk: &mut Walk<S::Reader>) -> bool {
        walk.deliver.values.clear();
        let instance = walk.batches.next;
        let Some(batch) = self.next_batch(&mut walk.batches) else { return false };
        walk.deliver.instance(instance, batch, last_tail(batch), batch.as_bytes(), &mut walk.output);
        true
    }

    pub(super) fn base(&mut self, file: ArchiveFile) -> Option<Base> {
        if !self.catalog.contains(file) {
            return None;
        }
        self.try_file(file, |source| {
            let (contents, mut reader) = (source.contents()?, source.reader()?);
            let (mut checkpoint, mut until) = (FirstCheckpoint::new(file.first), file.first);
            let mut is_complete = file.first == 0;
            while !is_complete {
                let batch = reader.next_batch(&contents)?.ok_or_else(lacks_part)?;
                is_complete = checkpoint.push(until, batch).is_some();
                until += 1;
            }
            // Only the entry that names an earlier log explains a position in it, and that may come last.
            let needs = |state: &StoredService| match state.position.log_id == file.log_id {
                true => (*state, state.position.instance.saturating_add(1)),
                false => (*state, file.until),
            };
            let states = contents.states.iter().map(needs).collect();
            let outline = Outline { file, is_whole: contents.is_whole, checkpoint_until: until, states };
            Ok(Base { file, contents, outline: outline.into(), checkpoint })
        })
    }

    pub(super) fn walk_from_base(&self, base: &Base) -> Walk<S::Reader> {
        let from = Position { log_id: self.log_id, ..Position::START };
        let mut deliver = Deliver::new(ValueFormat::List, from, wire::SPAN_MAX);
        deliver.resume(base.log_state());
        let (output, uses_stamps) = (LineOutput::default(), self.source.is_single_backup());
        Walk { batches: BatchCursor::new(base), deliver, output, uses_stamps }
    }

    pub(super) fn next_batch<'a>(&mut self, cursor: &'a mut BatchCursor<S::Reader>) -> Option<Batch<'a>> {
        loop {
            let instance = cursor.next;
            if self.read_batch(cursor)? == instance {
                cursor.next += 1;
                return Some(Batch::again(&cursor.bytes));
            }
        }
    }

    /// Skips the batches that a file has before the next one, as far as `budget` bytes go. Returns
    /// whether some of the budget is left.
    pub(super) fn approach(&mut self, cursor: &mut BatchCursor<S::Reader>, budget: &mut u64) -> bool {
        while *budget > 0
            && self.open_holder(cursor).is_some_and(|next| next < cursor.next)
            && self.read_batch_of_open_file(cursor).is_some()
        {
            *budget = budget.saturating_sub(cursor.bytes.len() as u64 + 1);
        }
        *budget > 0
    }

    /// Reads another batch of the best file for the next instance. Returns the instance of that batch.
    fn read_batch(&mut self, cursor: &mut BatchCursor<S::Reader>) -> Option<u64> {
        loop {
            self.open_holder(cursor)?;
            if let read @ Some(_) = self.read_batch_of_open_file(cursor) {
                return read;
            }
        }
    }

    fn read_batch_of_open_file(&mut self, cursor: &mut BatchCursor<S::Reader>) -> Option<u64> {
        let mut open = cursor.open.take()?;
        let file = open.file;
        let batch = open.reader.next_batch(&open.contents).and_then(|batch| batch.ok_or_else(lacks_part));
        let batch = batch.map_err(|error| self.set_aside(file, &error)).ok()?;
        cursor.bytes.clear();
        cursor.bytes.extend_from_slice(batch.as_bytes());
        (cursor.sighting, cursor.file_time) = (open.reader.sighting(), open.file.time);
        open.next += 1;
        Some(cursor.open.insert(open).next - 1)
    }

    /// Opens the best file for the next instance, unless that is open. Returns where its reader stands.
    fn open_holder(&mut self, cursor: &mut BatchCursor<S::Reader>) -> Option<u64> {
        loop {
            if let Some(open) = cursor.open.as_ref().filter(|open| cursor.next < open.until) {
                return Some(open.next);
            }
            // An open file would keep its room on the disk after it is deleted.
            cursor.open = None;
            let (file, until) = self.catalog.holder(cursor.next)?;
            cursor.open = self.try_file(file, |source| {
                let (contents, reader) = (source.contents()?, source.reader()?);
                cursor.origin.clone_from(&contents.origin);
                Ok(Box::new(OpenFile { file, contents, reader, next: file.first, until }))
            });
        }
    }
}

impl<R> BatchCursor<R> {
    pub(super) fn new(base: &Base) -> BatchCursor<R> {
        let (file_time, origin) = (base.file.time, base.contents.origin.clone());
        BatchCursor { file_time, origin, ..BatchCursor::at(base.file.first) }
    }

    pub(super) fn at(next: u64) -> BatchCursor<R> {
        BatchCursor {
            next,
            sighting: None,
            file_time: Timestamp(0),
            origin: None,
            bytes: Vec::new(),
            open: None,
        }
    }

    /// The present batch.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl<R> Walk<R> {
    /// The values that end in the present instance.
    pub fn values(&self) -> impl Iterator<Item = ArchivedValue<'_>> {
        let (mut cursor, seen) =
            (ValueCursor::default(), self.batches.sighting.map(|sighting| sighting.seen));
        core::iter::from_fn(move || {
            let (origin, bytes) = self.deliver.values.next(&mut cursor, &self.batches.bytes)?;
            let stamp = || Some(Envelope::open(origin.session, origin.sequence, bytes)?.time?.div_ceil(MS));
            let time = if self.uses_stamps { stamp() } else { seen };
            Some(ArchivedValue { origin, time: time.map(Timestamp), bytes })
        })
    }

    /// The instance after the present one.
    pub fn next_instance(&self) -> u64 {
        self.batches.next
    }

    /// When the file with the present instance was finished.
    pub fn file_time(&self) -> Timestamp {
        self.batches.file_time
    }

    pub(super) fn sessions(&self) -> &Sessions {
        self.deliver.sessions()
    }

    /// The last value so far, without its time. It may precede the walk.
    pub fn last_value(&self) -> Option<Moment> {
        let end = self.sessions().end;
        let position = Position { log_id: self.deliver.from.log_id, index: end.index.checked_sub(1)?, ..end };
        Some(Moment { position, time: None })
    }
}
