//! The events that a service emits, and the tail of them that every replica keeps.
//!
//! All replicas compute the same events, so events need no packets and no entries. Every id that a
//! subscriber holds names a real event, or the start. So a replica resumes a subscriber only after an id that
//! it finds, and never has to compare the positions of two logs.
//!
//! Events that leave the tail stay in the replica's [files], where a subscriber finds them by the same ids.

mod block;
mod board;
mod files;
mod reader;
#[cfg(test)]
mod tests;

pub use board::{EventBoard, EventStart, EventsLost};
pub use files::{EVENT_FILE_BYTES, EventStorage};
pub use reader::{EventReader, Progress, SharedEvent};

use super::envelope::{put_bytes, put_numbers, take_bytes, take_number};
use crate::protocol::safety::value_list::ValueOrigin;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;
use twox_hash::XxHash3_64;

/// Begins the tail in the bookkeeping. Bookkeeping without one has its number of timers here.
const TAIL: [u8; 24] = [0xfd; 24];
/// About the memory that an event takes beside its key and its value. It is the same on every platform.
const OVERHEAD: usize = 128;

/// Names an event, at every replica of its service. Store its text to resume after that event.
///
/// The text is `INSTANCE.INDEX.NUMBER-TAG`. The first two are from the position of the command. Ids have no
/// order, because a migration begins with instance 0 again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct EventId {
    instance: u64,
    index: u32,
    /// Counts the events of one command, from 1 on.
    number: u32,
    /// A hash of the command's session and sequence number. Unlike the log's id, it stays the same for the
    /// commands that a restore keeps, and differs for those that take the places of the others.
    ///
    /// From level 5 on it also covers the keys of all the command's events. So a release that emits
    /// other events does not find the id, and cannot resume at the wrong one.
    tag: u32,
}

/// A text is no [`EventId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParseEventIdError;

/// An event as a state machine emits it.
#[derive(Clone, PartialEq, Eq)]
pub struct Emission {
    pub key: Box<str>,
    pub json: Box<str>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct EventRecord {
    pub id: EventId,
    pub content: Emission,
}

/// The newest events, without a gap.
#[derive(Clone, Debug, Default)]
pub struct EventTail {
    /// The event before the oldest one that is kept.
    floor: EventId,
    events: VecDeque<Arc<EventRecord>>,
    bytes: usize,
}

impl EventId {
    /// Comes before the first event of a service. Its text is `start`.
    pub const START: EventId = EventId { instance: 0, index: 0, number: 0, tag: 0 };

    /// Grows from event to event within one log.
    fn rank(self) -> (u64, u32, u32) {
        (self.instance, self.index, self.number)
    }

    fn write(self, to: &mut Vec<u8>) {
        put_numbers(to, [self.instance, self.index.into(), self.number.into(), self.tag.into()]);
    }

    fn read(from: &mut &[u8]) -> Option<EventId> {
        let instance = take_number(from)?;
        let mut small = || take_number(from)?.try_into().ok();
        Some(EventId { instance, index: small()?, number: small()?, tag: small()? })
    }
}

impl EventTail {
    /// The id of the newest event.
    pub fn last(&self) -> EventId {
        self.id_before(self.events.len())
    }

    /// The id of the event before the oldest one.
    pub fn floor(&self) -> EventId {
        self.floor
    }

    /// The events that follow this one. `None`: the tail does not reach it.
    pub fn after(&self, id: EventId) -> Option<impl Iterator<Item = &Arc<EventRecord>>> {
        Some(self.events.range(self.index_after(id)?..))
    }

    /// Adds the events of one value. All of them stay until the next call, however large they are.
    pub(super) fn append(
        &mut self,
        origin: &ValueOrigin,
        emitted: Vec<Emission>,
        bytes_kept: usize,
        tags_keys: bool,
    ) {
        while self.bytes > bytes_kept {
            self.drop_oldest();
        }
        let ValueOrigin { position, client, session, sequence } = *origin;
        let sender = [client.into(), session, sequence].map(u64::to_be_bytes);
        let keys = emitted.iter().filter(|_| tags_keys).map(|event| event.key.as_bytes());
        let tag = keys.fold(XxHash3_64::oneshot(sender.as_flattened()), XxHash3_64::oneshot_with_seed) as u32;
        for (content, number) in emitted.into_iter().zip(1..) {
            let id = EventId { instance: position.instance, index: position.index, number, tag };
            self.push(Arc::new(EventRecord { id, content }));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Writes nothing for a service that has never emitted an event.
    pub(super) fn write(&self, to: &mut Vec<u8>) {
        if self.is_empty() {
            return;
        }
        to.extend_from_slice(&TAIL);
        self.floor.write(to);
        put_numbers(to, [self.events.len() as u64]);
        for event in &self.events {
            event.id.write(to);
            put_bytes(to, event.content.key.as_bytes());
            put_bytes(to, event.content.json.as_bytes());
        }
    }

    pub(super) fn read(from: &mut &[u8]) -> Option<EventTail> {
        let Some(rest) = from.strip_prefix(&TAIL) else { return Some(EventTail::default()) };
        *from = rest;
        let mut tail = EventTail { floor: EventId::read(from)?, ..EventTail::default() };
        for _ in 0..take_number(from)? {
            let id = EventId::read(from)?;
            let mut text = || str::from_utf8(take_bytes(from)?).ok().map(Box::from);
            tail.push(Arc::new(EventRecord { id, content: Emission { key: text()?, json: text()? } }));
        }
        Some(tail)
    }

    /// Searches from the end, where most subscribers resume.
    fn index_after(&self, id: EventId) -> Option<usize> {
        (0..=self.events.len()).rfind(|index| self.id_before(*index) == id)
    }

    fn id_before(&self, index: usize) -> EventId {
        index.checked_sub(1).map_or(self.floor, |index| self.events[index].id)
    }

    fn push(&mut self, event: Arc<EventRecord>) {
        self.bytes += event.size();
        self.events.push_back(event);
    }

    fn drop_oldest(&mut self) {
        let oldest = self.events.pop_front().expect("the caller has found the tail too long");
        (self.floor, self.bytes) = (oldest.id, self.bytes - oldest.size());
    }
}

impl EventRecord {
    fn size(&self) -> usize {
        OVERHEAD + self.content.key.len() + self.content.json.len()
    }
}

impl fmt::Debug for Emission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.key, self.json)
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            EventId::START => f.write_str("start"),
            EventId { instance, index, number, tag } => write!(f, "{instance}.{index}.{number}-{tag:08x}"),
        }
    }
}

impl FromStr for EventId {
    type Err = ParseEventIdError;

    fn from_str(text: &str) -> Result<EventId, ParseEventIdError> {
        let parse = || {
            let (instance, rest) = text.split_once('.')?;
            let (index, rest) = rest.split_once('.')?;
            let (number, tag) = rest.split_once('-')?;
            Some(EventId {
                instance: instance.parse().ok()?,
                index: index.parse().ok()?,
                number: number.parse().ok()?,
                tag: u32::from_str_radix(tag, 16).ok()?,
            })
        };
        if text == "start" { Ok(EventId::START) } else { parse().ok_or(ParseEventIdError) }
    }
}

impl fmt::Display for ParseEventIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the id of an event looks like 17.3.1-5f3c09aa")
    }
}

impl core::error::Error for ParseEventIdError {}

paxos_core::serde_as_text!(EventId);
