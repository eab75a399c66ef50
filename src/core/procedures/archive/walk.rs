//! Reads the log of an archive across its files, and cuts it into values as a learner does.

use super::{Archive, ArchiveFile, ArchiveSource, Moment, Timestamp};
use crate::limits::MS;
use crate::procedures::backup::contents::{Contents, Origin};
use crate::procedures::backup::file::{BackupReader, Sighting, lacks_part};
use crate::procedures::replay::{FirstCheckpoint, NO_INTERVAL};
use crate::protocol::safety::deliver::{Deliver, ValueFormat};
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::output::LineOutput;
use crate::protocol::safety::sessions::{Sessions, last_tail};
use crate::protocol::safety::value_list::{Position, ValueCursor, ValueOrigin};
use crate::pure_std::io;
use crate::replica::envelope::Envelope;
use alloc::vec::Vec;
use wire::Batch;

/// A full backup from which reading can begin.
#[derive(Clone)]
pub(super) struct Base {
    pub file: ArchiveFile,
    pub contents: Contents,
    checkpoint: FirstCheckpoint,
    /// One past the last piece of that checkpoint.
    checkpoint_until: u64,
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
    open: Option<OpenFile<R>>,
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
    pub fn log_state(&self) -> LogState {
        self.checkpoint.state().unwrap_or_else(|| LogState::new(NO_INTERVAL))
    }

    /// A restore with the states needs all instances below this one.
    pub fn states_until(&self) -> u64 {
        // Only the entry that names an earlier log explains a position in it, and that may come last.
        let until = |position: Position| match position.log_id == self.file.log_id {
            true => position.instance.saturating_add(1),
            false => self.file.until,
        };
        self.contents.states.iter().map(|state| until(state.position)).fold(self.checkpoint_until, u64::max)
    }

    /// Any restore needs all instances below this one.
    pub fn needed_until(&self) -> u64 {
        if self.contents.is_whole { self.checkpoint_until } else { self.states_until() }
    }
}

impl<S: ArchiveSource> Archive<S> {
    /// Begins a walk at the first instance of a full backup. `None`: that is damaged.
    pub fn walk_from(&mut self, full: ArchiveFile) -> Option<Walk<S::Reader>> {
        self.base(full).map(|base| self.walk_from_base(&base))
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
        if !self.catalog.files.contains(&file) {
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
            Ok(Base { file, contents, checkpoint, checkpoint_until: until })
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
            let Some(open) = cursor.open.as_mut().filter(|open| cursor.next < open.until) else {
                let (file, until) = self.catalog.holder(cursor.next)?;
                cursor.open = self.try_file(file, |source| {
                    let (contents, reader) = (source.contents()?, source.reader()?);
                    cursor.origin.clone_from(&contents.origin);
                    Ok(OpenFile { file, contents, reader, next: file.first, until })
                });
                continue;
            };
            if let Err(error) = open.copy_batch(cursor.next, &mut cursor.bytes) {
                self.set_aside(open.file, &error);
                cursor.open = None;
                continue;
            }
            (cursor.sighting, cursor.file_time) = (open.reader.sighting(), open.file.time);
            cursor.next += 1;
            return Some(Batch::again(&cursor.bytes));
        }
    }
}

impl<R> BatchCursor<R> {
    pub fn new(base: &Base) -> BatchCursor<R> {
        let (next, file_time, origin) = (base.file.first, base.file.time, base.contents.origin.clone());
        BatchCursor { next, sighting: None, file_time, origin, bytes: Vec::new(), open: None }
    }
}

impl<R: io::Read> OpenFile<R> {
    fn copy_batch(&mut self, instance: u64, to: &mut Vec<u8>) -> io::Result<()> {
        loop {
            let batch = self.reader.next_batch(&self.contents)?.ok_or_else(lacks_part)?;
            self.next += 1;
            if self.next > instance {
                to.clear();
                to.extend_from_slice(batch.as_bytes());
                return Ok(());
            }
        }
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
        let Position { instance, index, .. } = self.sessions().end;
        let position = Position { instance, index: index.checked_sub(1)?, ..self.deliver.from };
        Some(Moment { position, time: None })
    }
}
