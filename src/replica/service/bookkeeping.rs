//! How a service stores what it keeps beside the state machine's state.
//!
//! A snapshot has all of it, as its *bookkeeping*. A database stores a *record* with each value instead.
//! Most records hold only the changes. Once they outweigh the whole, a record of the whole replaces them.

use super::contract::ShapeRecord;
use super::identity::Label;
use super::{FIRST_VERSION, Machine, Service, Switches, Unsupported};
use crate::envelope::{put_bytes, put_numbers, take_bytes, take_number};
use crate::events::EventTail;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, ErrorKind, Read};
use crate::replies::Replies;
use crate::snapshot::SnapshotHead;
use crate::timeline::Timeline;
use crate::timers::Timers;
use alloc::vec::Vec;

/// Records of changes may take this many bytes, however short the whole is.
const CHANGES_MIN: usize = if cfg!(test) { 1 << 10 } else { 256 << 10 };

/// From level 7 on, this stands in place of the shape while a typed service has only skipped values.
const UNUSED: [u8; 24] = [0xfb; 24];

const WHOLE: u64 = 0;
const CHANGES: u64 = 1;
const HAS_TIMELINE: u64 = 2;
const IS_STAMPED: u64 = 4;
const HAS_REPLY: u64 = 8;

/// What a value has done, beyond changing timers.
#[derive(Clone, Copy, Default)]
pub(super) struct Changes {
    pub is_stamped: bool,
    pub has_reply: bool,
    /// No record of changes can describe it.
    pub needs_whole: bool,
}

struct Bookkeeping {
    label: Label,
    shape: Option<ShapeRecord>,
    is_unused: bool,
    events: EventTail,
    now: Nanos,
    timers: Timers,
    replies: Replies,
    timeline: Option<Timeline>,
}

/// A copy of the bookkeeping that shares its entries with the service. Taking one is quick, so another thread can
/// encode it while the commands go on.
pub struct BookkeepingCopy {
    /// The label and the shape, which are short, in their stored form.
    front: Vec<u8>,
    events: EventTail,
    now: Nanos,
    timers: Timers,
    replies: Replies,
    timeline: Option<Timeline>,
}

/// The [`SnapshotHead`] of the state after this command, before it is encoded.
pub struct PendingHead {
    pub position: Position,
    pub bookkeeping: BookkeepingCopy,
}

impl From<PendingHead> for SnapshotHead {
    fn from(PendingHead { position, bookkeeping }: PendingHead) -> SnapshotHead {
        SnapshotHead { position, bookkeeping: bookkeeping.encode() }
    }
}

impl BookkeepingCopy {
    pub fn encode(self) -> Vec<u8> {
        let BookkeepingCopy { front: mut bytes, events, now, timers, replies, timeline } = self;
        events.write(&mut bytes);
        if !bytes.is_empty() || now > 0 || timers.count > 0 || !replies.is_empty() {
            put_numbers(&mut bytes, [now]);
            timers.write(&mut bytes);
            replies.write(&mut bytes);
            timeline.iter().for_each(|timeline| timeline.write(&mut bytes));
            replies.write_scopes(&mut bytes);
        }
        bytes
    }
}

impl<M: Machine> Service<M> {
    /// What a snapshot holds beside the state machine's bytes. It has the format of the oldest release that
    /// knows the features in use. Without any it is empty.
    pub fn bookkeeping(&mut self) -> Vec<u8> {
        self.copy_bookkeeping().encode()
    }

    /// The same, not yet encoded.
    pub fn copy_bookkeeping(&mut self) -> BookkeepingCopy {
        self.copy(0)
    }

    /// The same for a peer.
    pub fn offered_bookkeeping(&mut self) -> BookkeepingCopy {
        self.copy(self.identity.type_hash)
    }

    /// Replaces the whole state with that of a snapshot. [`Service::restored`] must follow.
    pub fn restore(&mut self, bookkeeping: &[u8], state: &mut dyn Read) -> io::Result<()> {
        let unknown = || io::Error::new(ErrorKind::Unsupported, "its timers or replies have a newer format");
        let unsupported = |error: Unsupported| io::Error::other(error);
        let mut bookkeeping = Bookkeeping::parse(bookkeeping).ok_or_else(unknown)?;
        self.identity.check_stored(bookkeeping.label).map_err(unsupported)?;
        self.machine.set_service_version(bookkeeping.label.version.max(self.identity.lowest));
        self.adopt(bookkeeping.shape.take(), bookkeeping.label.version.max(FIRST_VERSION))
            .map_err(unsupported)?;
        self.batches.open();
        self.steps = Default::default();
        self.machine.restore(state)?;
        self.machine.take_emitted(); // those of a command that has failed
        self.install(bookkeeping).map_err(unsupported)?;
        self.ask_position().map_err(unsupported)
    }

    /// The restored snapshot was intact, and ends with the command at this position. [`Service::end_batch`] follows.
    pub fn restored(&mut self, position: Position) {
        if self.record_room.is_some() {
            self.store_record(position, Changes { needs_whole: true, ..Changes::default() });
        }
    }

    /// Takes what a database has stored, if it stores records.
    pub(super) fn load_records(&mut self) -> Result<(), Unsupported> {
        let Some(records) = self.machine.load_records() else { return Ok(()) };
        self.record_room = Some(0);
        if records.is_empty() {
            return Ok(());
        }
        let (bookkeeping, last) = Bookkeeping::replay(&records).ok_or(Unsupported::Records)?;
        if self.machine.position() != Some(last) {
            return Err(Unsupported::Records);
        }
        self.identity.check_stored(bookkeeping.label)?;
        self.install(bookkeeping)
    }

    /// Has a database store the record of the value at this position.
    pub(super) fn store_record(&mut self, position: Position, changes: Changes) {
        let (mut body, room) = (Vec::new(), self.record_room.unwrap_or(0));
        let kind =
            if changes.needs_whole || room == 0 { WHOLE } else { self.write_changes(&mut body, changes) };
        self.record_room = Some(if kind == WHOLE {
            body = self.bookkeeping();
            self.machine.timers().into_iter().for_each(Timers::track_changes);
            body.len().max(CHANGES_MIN)
        } else {
            room.saturating_sub(body.len())
        });
        let mut record = Vec::with_capacity(body.len() + 5 * size_of::<u64>());
        put_numbers(&mut record, [position.log_id.into(), position.instance, position.index.into(), kind]);
        put_bytes(&mut record, &body);
        self.callback = super::Callback::StoreRecord;
        self.machine.store_record(position, &record, kind == WHOLE);
    }

    /// Returns the kind of the record.
    fn write_changes(&mut self, to: &mut Vec<u8>, changes: Changes) -> u64 {
        put_numbers(to, [self.now]);
        match self.machine.timers().map(|timers| timers.write_changes(to)) {
            Some(true) => {}
            Some(false) => return WHOLE, // the state machine has replaced its timers
            None => put_numbers(to, [0, 0]),
        }
        self.timeline.iter().for_each(|timeline| timeline.write(to));
        if changes.has_reply {
            self.replies.write_newest(to);
        }
        let flag = |is_set: bool, flag: u64| if is_set { flag } else { 0 };
        CHANGES
            | flag(self.timeline.is_some(), HAS_TIMELINE)
            | flag(changes.is_stamped, IS_STAMPED)
            | flag(changes.has_reply, HAS_REPLY)
    }

    fn copy(&mut self, type_hash: u64) -> BookkeepingCopy {
        let mut front = Vec::new();
        let version = if self.awaits_begin { Label::UNBEGUN } else { self.version };
        let label = Label { name: self.identity.name, version, type_hash };
        let is_of_level_4 = self.active_shape().is_some() || !self.events.is_empty();
        if label != Label::NONE || self.timeline.is_some() || is_of_level_4 {
            label.write(&mut front);
            self.write_shape(&mut front);
            if self.is_unused && self.switches.has_level_7 && label.name.is_named() {
                front.extend_from_slice(&UNUSED);
            }
        }
        let (events, replies) = (EventTail::clone(&self.events), self.replies.clone());
        let timers = self.machine.timers().cloned().unwrap_or_default();
        BookkeepingCopy { front, events, now: self.now, timers, replies, timeline: self.timeline }
    }

    fn install(&mut self, bookkeeping: Bookkeeping) -> Result<(), Unsupported> {
        let Bookkeeping { label, is_unused, events, now, timers, replies, timeline, .. } = bookkeeping;
        self.is_unused = is_unused;
        if is_unused {
            self.switch(Switches { has_level_7: true, ..self.switches });
        }
        *self.events = events;
        self.has_taken_name = label.name != self.identity.name;
        self.awaits_name = self.has_taken_name && self.active_shape().is_some();
        self.is_restored = true;
        match self.machine.timers() {
            Some(own) => *own = timers,
            None if timers.is_empty() => {}
            None => return Err(Unsupported::Timers),
        }
        (self.now, self.replies, self.timeline) = (now, replies, timeline);
        (self.awaits_begin, self.version) =
            (label.version == Label::UNBEGUN, label.version.max(FIRST_VERSION));
        // `restore` may have replaced the whole state machine.
        self.machine.set_service_version(self.version.max(self.identity.lowest));
        self.show_time(false);
        Ok(())
    }
}

impl Bookkeeping {
    fn parse(mut bytes: &[u8]) -> Option<Bookkeeping> {
        let (from, timeline) = (&mut bytes, None);
        let label = Label::read(from).unwrap_or(Label::NONE);
        let shape = ShapeRecord::read(from);
        let is_unused = from.strip_prefix(&UNUSED).inspect(|rest| *from = rest).is_some();
        let events = EventTail::read(from)?;
        if from.is_empty() {
            let (timers, replies) = Default::default();
            return Some(Bookkeeping { label, shape, is_unused, events, now: 0, timers, replies, timeline });
        }
        let (now, timers, mut replies) = (take_number(from)?, Timers::read(from)?, Replies::read(from)?);
        let timeline = match from.is_empty() {
            true => None,
            false => Some(replies.read_ids(from).and_then(|()| Timeline::read(from))?),
        };
        replies.read_scopes(from);
        from.is_empty().then_some(Bookkeeping {
            label,
            shape,
            is_unused,
            events,
            now,
            timers,
            replies,
            timeline,
        })
    }

    /// Returns what these records amount to, and the position of the last.
    fn replay(mut records: &[u8]) -> Option<(Bookkeeping, Position)> {
        let (from, mut result) = (&mut records, None::<(Bookkeeping, Position)>);
        while !from.is_empty() {
            let (log_id, instance) = (take_number(from)?.try_into().ok()?, take_number(from)?);
            let position = Position::new(log_id, instance, take_number(from)?.try_into().ok()?);
            let bookkeeping = match (take_number(from)?, take_bytes(from)?) {
                (WHOLE, body) => Bookkeeping::parse(body)?,
                (kind, body) => result?.0.changed(kind, body)?,
            };
            result = Some((bookkeeping, position));
        }
        result
    }

    fn changed(mut self, kind: u64, mut body: &[u8]) -> Option<Bookkeeping> {
        let from = &mut body;
        self.now = take_number(from)?;
        self.timers.read_changes(from)?;
        if kind & HAS_TIMELINE != 0 {
            self.timeline = Some(Timeline::read(from)?);
        }
        if kind & IS_STAMPED != 0 {
            self.replies.date(self.now);
        }
        if kind & HAS_REPLY != 0 {
            self.replies.read_newest(from)?;
        }
        from.is_empty().then_some(self)
    }
}
