//! Where a client keeps each entry, and when it makes long ones.
//!
//! Every role pays for each instance, and a value that lies in two entries must be copied together. So under
//! load a client fills entries that span several packets, if the leader in its node welcomes them. They lie in a
//! second ring behind the usual one, so that entries of either length adjoin and form runs.

use super::{Client, FRONT, SentEntry};
use crate::limits::LONG_ENTRY_BACKLOG;
use wire::ENTRY_OVERHEAD;

/// Callers that wait for their replies come in bursts, and the backlog is short when each begins.
const LOADED_TURNS: u8 = 8;

#[derive(Default)]
pub(super) struct LongEntries {
    is_allowed: bool,
    /// New entries are long, as far as the ring has room.
    is_active: bool,
    /// For how many more turns with new entries the client counts as loaded.
    loaded_turns: u8,
    /// Bytes of a long entry. 0 until the ring is needed.
    room: usize,
    /// How many long entries were closed, and how many of them are decided.
    closed: usize,
    decided: usize,
    /// Bytes of all closed entries that are not decided, long or not.
    backlog: usize,
}

impl Client {
    /// Names the log whose leader wants long entries now, if one does. Entries that were begun stay as they are.
    #[inline]
    pub fn allow_long_entries(&mut self, log_id: Option<u32>) {
        // Before its first decision the client may still go over to another log, which could not take them.
        self.long.is_allowed = log_id == Some(self.log_id) && self.decided_until > 0;
    }

    /// Chooses the length of the next entries. Only a turn that brings new ones shows that the load is over.
    #[inline]
    pub(super) fn adapt_entry_length(&mut self, has_new_entries: bool) {
        let long = &mut self.long;
        long.loaded_turns = match long.backlog >= LONG_ENTRY_BACKLOG.min(self.slots.len() / 2) * self.room {
            true => LOADED_TURNS,
            false => long.loaded_turns.saturating_sub(has_new_entries.into()),
        };
        if long.is_active != (long.is_allowed && long.loaded_turns > 0) {
            self.switch_entry_length();
        }
    }

    #[cold]
    fn switch_entry_length(&mut self) {
        let Some(batch) = self.setup.fill().span_room() else { return };
        self.long.is_active ^= true;
        self.long.room = batch - ENTRY_OVERHEAD;
        self.bytes.resize(self.long_place(self.ring_length()), 0);
        self.renew_empty_entry();
    }

    /// Gives the next entry its slot and its memory.
    #[inline]
    pub(super) fn begin_entry(&mut self) {
        let (at, is_long) =
            (self.slot(self.closed_until), self.long.is_active && !self.lacks_long_entries(0));
        let (place, room) = match is_long {
            true => (self.long_place(self.long.closed % self.ring_length()), self.long.room),
            false => (at * self.stride(self.room), self.room),
        };
        self.slots[at] = SentEntry { place: place as u32, is_long, ..SentEntry::default() };
        self.open_room = room;
    }

    /// The next entry may have become another length, unless it has begun.
    pub(super) fn renew_empty_entry(&mut self) {
        if !self.is_full() && !self.open() {
            self.begin_entry();
        }
    }

    #[inline]
    pub(super) fn note_closed(&mut self, entry: SentEntry) {
        self.long.closed += usize::from(entry.is_long);
        self.long.backlog += entry.length;
    }

    #[inline]
    pub(super) fn note_decided(&mut self, entry: SentEntry) {
        self.long.decided += usize::from(entry.is_long);
        self.long.backlog -= entry.length;
    }

    #[inline]
    pub(super) fn makes_long_entries(&self) -> bool {
        self.long.is_active
    }

    /// Whether it wants long entries, and no more than this many eighths of them are free. Callers that can wait
    /// do so then, because short entries would only lengthen the queue.
    #[inline]
    pub(super) fn lacks_long_entries(&self, eighths: usize) -> bool {
        self.long.is_active
            && self.ring_length() - (self.long.closed - self.long.decided) <= self.ring_length() * eighths / 8
    }

    #[inline]
    fn ring_length(&self) -> usize {
        self.slots.len().div_ceil(4)
    }

    fn long_place(&self, index: usize) -> usize {
        self.slots.len() * self.stride(self.room) + index * self.stride(self.long.room)
    }

    /// Bytes of a full packet with an entry of this length, so that full ones adjoin.
    #[inline]
    fn stride(&self, room: usize) -> usize {
        FRONT + room + self.setup.layout.trailer
    }
}
