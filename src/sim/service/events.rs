//! The event files of a replica, and a subscriber that checks them across crashes, undos and transfers.
//!
//! The simulator keeps a plain list of the events that have led to the replica's state. The subscriber must get
//! each of them once and in that order, and may be lost only where the files have a right to a gap.

use super::subject::Live;
use crate::Chance;
use paxos_replica::events::{
    Emission, EventBoard, EventId, EventReader, EventStart, EventStorage, EventTail, Progress, SharedEvent,
};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;

/// So small that a run has many files and blocks, and a long one deletes some.
const LIMIT: u64 = 16 << 10;
/// The files have room for at least this many of the events of the built-in state machine.
const SURELY_KEPT: usize = 100;

/// What survives a run of the replica. Clones share it.
#[derive(Clone, Default)]
pub struct EventDisk(Rc<RefCell<Folder>>);

#[derive(Default)]
struct Folder {
    files: BTreeMap<String, Vec<u8>>,
    /// The files at the last sync, and the names of those whose contents were not durable.
    synced: BTreeMap<String, Vec<u8>>,
    unsynced: BTreeSet<String>,
    is_full: bool,
    history: History,
}

#[derive(Default)]
struct History {
    /// The event before the first one in the list. The replica has come there by a transfer.
    floor: EventId,
    events: Vec<(EventId, Emission)>,
    /// The events below this index may be deleted, or lie before a write that has failed.
    gapless_from: usize,
    /// The last event that the subscriber has got. It resumes there after a restart.
    bookmark: Option<EventId>,
}

/// The part of one run of a replica.
pub struct EventHost {
    disk: EventDisk,
    board: RefCell<EventBoard>,
    reader: Option<EventReader>,
    chance: Chance,
}

impl EventDisk {
    /// Each change since the last sync may be lost, and a new file may be torn.
    fn lose_power(&self, chance: &mut Chance) {
        let Folder { files, synced, unsynced, .. } = &mut *self.0.borrow_mut();
        for name in std::mem::take(unsynced) {
            match files.get_mut(&name) {
                Some(contents) if chance.once_in(2) => {
                    contents.truncate(chance.below(contents.len() as u64 + 1) as usize)
                }
                Some(_) if chance.once_in(2) => _ = files.remove(&name),
                _ => {}
            }
        }
        for (name, contents) in &*synced {
            if !files.contains_key(name) && chance.once_in(2) {
                files.insert(name.clone(), contents.clone());
            }
        }
        synced.clone_from(files);
    }
}

impl EventStorage for EventDisk {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(self
            .0
            .borrow()
            .files
            .iter()
            .map(|(name, contents)| (name.clone(), contents.len() as u64))
            .collect())
    }

    fn write(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        let folder = &mut *self.0.borrow_mut();
        folder.unsynced.insert(name.into());
        folder.files.insert(name.into(), contents[..contents.len() >> usize::from(folder.is_full)].into());
        if folder.is_full {
            folder.history.gapless_from = folder.history.events.len();
        }
        (!folder.is_full).ok_or(ErrorKind::StorageFull.into())
    }

    fn read_exact(&self, name: &str, offset: u64, to: &mut [u8]) -> io::Result<()> {
        let folder = self.0.borrow();
        let contents = folder.files.get(name).ok_or(ErrorKind::NotFound)?;
        contents.get(offset as usize..).unwrap_or_default().read_exact(to)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let folder = &mut *self.0.borrow_mut();
        let contents = folder.files.remove(from).ok_or(ErrorKind::NotFound)?;
        // A rename is atomic, so a power cut leaves durable contents under one of the two names.
        if folder.unsynced.remove(from) {
            folder.unsynced.insert(to.into());
        }
        folder.files.insert(to.into(), contents);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.borrow_mut().files.remove(name).map(drop).ok_or(ErrorKind::NotFound.into())
    }

    fn room(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl History {
    /// How many events of the list come up to this one.
    fn count_with(&self, id: EventId) -> Option<usize> {
        self.events
            .iter()
            .rposition(|(own, _)| *own == id)
            .map(|at| at + 1)
            .or((id == self.floor).then_some(0))
    }

    fn last(&self) -> EventId {
        self.events.last().map_or(self.floor, |(id, _)| *id)
    }

    fn extend(&mut self, tail: &EventTail) {
        let news = tail.after(self.last()).expect("the tail continues the list");
        self.events.extend(news.map(|event| (event.id, event.content.clone())));
    }

    /// The replica has loaded a state with this tail.
    fn restore(&mut self, tail: &EventTail) {
        match self.count_with(tail.floor()) {
            Some(count) => {
                let trimmed = self.events.len().saturating_sub(SURELY_KEPT);
                self.gapless_from = self.gapless_from.max(trimmed).min(count);
                self.events.truncate(count);
            }
            None => *self = History { floor: tail.floor(), ..History::default() },
        }
        self.extend(tail);
    }
}

impl EventHost {
    pub fn open(disk: &EventDisk, stored: Option<&EventTail>, seed: u64) -> EventHost {
        disk.0.borrow_mut().history.restore(stored.unwrap_or(&EventTail::default()));
        let board = EventBoard::open(disk, LIMIT, stored).into();
        EventHost { disk: disk.clone(), board, reader: None, chance: Chance::new(seed) }
    }

    pub fn publish(&mut self, live: &Live, is_hidden: bool) {
        self.disk.0.borrow_mut().history.extend(live.0.events());
        self.board.get_mut().set_hidden(is_hidden);
        self.board.get_mut().publish(live.0.events());
    }

    pub fn restore(&mut self, live: &Live, is_hidden: bool) {
        self.board.get_mut().set_hidden(is_hidden);
        self.board.get_mut().restore(&self.disk, live.0.events(), 0);
        self.disk.0.borrow_mut().history.restore(live.0.events());
    }

    pub fn clear(&mut self) {
        self.board.get_mut().clear(&self.disk);
        (self.disk.0.borrow_mut().history, self.reader) = Default::default();
    }

    pub fn lose_power(mut self) {
        self.disk.lose_power(&mut self.chance);
    }

    pub fn flush_for_save(&mut self) {
        let names = self.board.get_mut().flush_for_save(&self.disk, 0);
        let folder = &mut *self.disk.0.borrow_mut();
        folder.unsynced.retain(|name| !names.contains(name));
        folder.synced.clone_from(&folder.files);
    }

    /// Writes what is due, and lets the subscriber read if it may. Returns what is worth counting.
    pub fn turn(&mut self, reads: bool) -> Option<&'static str> {
        if self.disk.0.borrow().history.events.is_empty() {
            return None;
        }
        self.disk.0.borrow_mut().is_full = self.chance.once_in(200);
        self.board.get_mut().flush(&self.disk, 0);
        if !reads {
            return None;
        }
        self.board.get_mut().set_hidden(false);
        self.chance.once_in(8).then(|| self.read())?
    }

    fn read(&mut self) -> Option<&'static str> {
        let chance = &mut self.chance;
        let sources = (|| self.board.borrow_mut(), &self.disk as &dyn EventStorage);
        let folder = self.disk.0.borrow();
        let (history, mut outcome) = (&folder.history, None);
        // A subscriber that has reached the end begins again far back, and so does one whose event is undone.
        let resumed =
            history.bookmark.and_then(|id| history.count_with(id)).filter(|at| *at < history.events.len());
        let mut at = resumed.unwrap_or_else(|| chance.below(history.events.len() as u64) as usize);
        let after = at.checked_sub(1).map_or(history.floor, |last| history.events[last].0);
        self.reader.take_if(|_| resumed.is_none()).inspect(|reader| reader.close(&mut sources.0()));
        self.reader =
            self.reader.take().or_else(|| EventReader::open(sources, "", EventStart::After(after)).ok());
        let mut bookmark = Some(after);
        for (id, content) in history.events[at..].iter().take(1 + chance.below(20) as usize) {
            let Some(Ok(Progress::Event(event))) = self.reader.as_mut().map(|reader| reader.next(sources))
            else {
                let may_be_lost = at < history.gapless_from || at + SURELY_KEPT < history.events.len();
                assert!(may_be_lost, "the replica has lost the event {id}, which its files should have");
                (bookmark, outcome) = (None, Some("subscriber lost at a gap"));
                break;
            };
            let is_right = (event.id(), event.key(), event.json()) == (*id, &*content.key, &*content.json);
            assert!(is_right, "a subscriber gets the event {} instead of {id}", event.id());
            (at, bookmark) = (at + 1, Some(*id));
            outcome =
                outcome.or(matches!(event, SharedEvent::Stored(..)).then_some("event read from a file"));
        }
        drop(folder);
        self.disk.0.borrow_mut().history.bookmark = bookmark;
        outcome
    }
}
