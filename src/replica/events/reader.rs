//! A subscriber's way through the files and the tail.
//!
//! It reads files without the board's lock, so a slow disk delays no command. The methods get that lock through
//! a function.

use super::block::Block;
use super::board::{EventBoard, EventStart, EventsLost, SubscriberId, Taken};
use super::files::{EventStorage, FileCursor};
use super::{EventId, EventRecord};
use alloc::sync::Arc;
use core::ops::DerefMut;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use core::task::Waker;

/// After skipping this many events with other prefixes, a reader lets its thread do other work.
const SKIPPED_MAX: usize = 20_000;

pub struct EventReader {
    id: SubscriberId,
    prefix: Arc<str>,
    /// `Some`: it reads a file.
    cursor: Option<FileCursor>,
    /// See [`EventBoard::cuts`], with the count when the cursor was opened.
    cuts: (Arc<AtomicU64>, u64),
    /// The last event that it wants.
    end: Option<EventId>,
}

/// An event in the tail, or in a block that was read from a file.
#[derive(Clone)]
pub enum SharedEvent {
    Recent(Arc<EventRecord>),
    Stored(Arc<Block>, usize),
}

/// What [`EventReader::next`] has come to.
pub enum Progress {
    Event(SharedEvent),
    /// It has no event now. [`EventReader::watch`] tells when it may have one.
    Idle,
    /// It has only skipped events so far, and should be asked again.
    Busy,
    /// It has passed its [end](EventReader::end_at_present).
    Done,
}

impl EventReader {
    /// The replica must have caught up, or it would take the id of a newer event for a lost one.
    pub fn open<B: DerefMut<Target = EventBoard>>(
        (board, storage): (impl Fn() -> B, &dyn EventStorage),
        prefix: &str,
        start: EventStart,
    ) -> Result<EventReader, EventsLost> {
        let (prefix, mut locked) = (Arc::<str>::from(prefix), board());
        let id = locked.subscribe(Arc::clone(&prefix), start);
        let (cuts, after) = ((Arc::clone(&locked.cuts), 0), locked.bookmark(id));
        let mut reader = EventReader { id, prefix, cursor: None, cuts, end: None };
        let is_in_tail = locked.is_hidden() || locked.resume(id, after).is_ok();
        drop(locked);
        if !is_in_tail {
            reader.seek((&board, storage), after).inspect_err(|_| board().unsubscribe(id))?;
        }
        Ok(reader)
    }

    pub fn close(&self, board: &mut EventBoard) {
        board.unsubscribe(self.id);
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Has the reader end with the newest event that there is now.
    pub fn end_at_present(&mut self, board: &mut EventBoard) {
        board.set_end(self.id, *self.end.insert(board.last()));
    }

    #[inline]
    pub fn next<B: DerefMut<Target = EventBoard>>(
        &mut self,
        (board, storage): (impl Fn() -> B, &dyn EventStorage),
    ) -> Result<Progress, EventsLost> {
        for _ in 0..SKIPPED_MAX {
            let after = match &mut self.cursor {
                Some(cursor) if Some(cursor.after) == self.end => return Ok(Progress::Done),
                Some(cursor) if self.cuts.0.load(Relaxed) != self.cuts.1 => cursor.after,
                Some(cursor) => match cursor.next(storage) {
                    Some((block, index)) if block.key(index).starts_with(&*self.prefix) => {
                        return Ok(Progress::Event(SharedEvent::Stored(block, index)));
                    }
                    Some(_) => continue,
                    None => cursor.after,
                },
                None => match board().take(self.id) {
                    Taken::Event(event) => return Ok(Progress::Event(SharedEvent::Recent(event))),
                    Taken::Nothing => return Ok(Progress::Idle),
                    Taken::End => return Ok(Progress::Done),
                    Taken::Behind(after) => after,
                },
            };
            if !self.seek((&board, storage), after)? {
                return Ok(Progress::Idle);
            }
        }
        Ok(Progress::Busy)
    }

    /// Whether [`EventReader::next`] may have an event or an error. If not, the waker is due once it has.
    pub fn watch(&self, board: &mut EventBoard, waker: &Waker) -> bool {
        board.watch(self.id, waker)
    }

    /// The newest id after which the subscriber can resume without missing an event.
    pub fn bookmark(&self, board: &EventBoard) -> EventId {
        self.cursor.as_ref().map_or_else(|| board.bookmark(self.id), |cursor| cursor.after)
    }

    /// Finds the event after this one. Returns false while the events are hidden, because the files may be cut.
    #[cold]
    fn seek<B: DerefMut<Target = EventBoard>>(
        &mut self,
        (board, storage): (&impl Fn() -> B, &dyn EventStorage),
        after: EventId,
    ) -> Result<bool, EventsLost> {
        let mut searched = None;
        loop {
            let mut locked = board();
            let files = locked.files.continuing(after);
            if locked.is_hidden() {
                return Ok(false);
            }
            // The event may have moved from the tail into a file while the reader has searched.
            if files.is_empty() || searched.as_ref() == Some(&files) {
                locked.resume(self.id, after)?;
                self.end.inspect(|end| locked.set_end(self.id, *end));
                self.cursor = None;
                return Ok(true);
            }
            let cuts = locked.cuts.load(Relaxed);
            drop(locked);
            if let Some(cursor) = files.iter().find_map(|file| FileCursor::open(storage, *file, after)) {
                (self.cursor, self.cuts.1) = (Some(cursor), cuts);
                return Ok(true);
            }
            searched = Some(files);
        }
    }
}

impl SharedEvent {
    #[inline]
    pub fn id(&self) -> EventId {
        match self {
            SharedEvent::Recent(event) => event.id,
            SharedEvent::Stored(block, index) => block.id(*index),
        }
    }

    #[inline]
    pub fn key(&self) -> &str {
        match self {
            SharedEvent::Recent(event) => &event.content.key,
            SharedEvent::Stored(block, index) => block.key(*index),
        }
    }

    #[inline]
    pub fn json(&self) -> &str {
        match self {
            SharedEvent::Recent(event) => &event.content.json,
            SharedEvent::Stored(block, index) => block.json(*index),
        }
    }
}
