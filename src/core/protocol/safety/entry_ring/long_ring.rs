//! Where each entry lies in memory.
//!
//! Long entries, which span several packets, lie in a second ring behind the usual one. So entries of either
//! length adjoin, and form runs.

use super::{EntryRing, EntrySlot, FRONT};

/// The ring of the long entries.
#[derive(Default)]
pub(super) struct LongRing {
    /// New entries are long, as far as this ring has room.
    is_active: bool,
    /// Bytes of a long entry. 0 until the ring is needed.
    room: usize,
    /// How many long entries were closed, and how many of them are decided.
    closed: usize,
    decided: usize,
}

impl LongRing {
    #[inline]
    pub(super) fn count_closed(&mut self, entry: EntrySlot) {
        self.closed += usize::from(entry.is_long);
    }

    #[inline]
    pub(super) fn count_decided(&mut self, entry: EntrySlot) {
        self.decided += usize::from(entry.is_long);
    }
}

impl EntryRing {
    /// Whether new entries are long.
    #[inline]
    pub fn makes_long_entries(&self) -> bool {
        self.long.is_active
    }

    /// Switches between short entries and long ones, which always have this `room`. Entries that were begun
    /// stay as they are.
    #[cold]
    pub fn switch_entry_length(&mut self, room: usize) {
        self.long.is_active ^= true;
        self.long.room = room;
        self.bytes.resize(self.long_place(self.long_capacity()), 0);
        self.renew_empty_entry();
    }

    /// Gives the next entry its slot and its memory.
    #[inline]
    pub(super) fn begin_entry(&mut self) {
        let (at, is_long) =
            (self.slot(self.closed_until), self.long.is_active && !self.lacks_long_entries(0));
        let (place, room) = match is_long {
            true => (self.long_place(self.long.closed % self.long_capacity()), self.long.room),
            false => (at * self.stride(self.room), self.room),
        };
        self.slots[at] = EntrySlot { place: place as u32, is_long, ..EntrySlot::default() };
        self.open_room = room;
    }

    /// Chooses the length of the next entry again, unless it has begun.
    pub(super) fn renew_empty_entry(&mut self) {
        if !self.is_full() && !self.is_open() {
            self.begin_entry();
        }
    }

    /// Whether the ring makes long entries, and at most `eighths`/8 of their places are free. A caller that can
    /// wait should then do so, because short entries would only lengthen the queue.
    #[inline]
    pub(super) fn lacks_long_entries(&self, eighths: usize) -> bool {
        self.long.is_active
            && self.long_capacity() - (self.long.closed - self.long.decided)
                <= self.long_capacity() * eighths / 8
    }

    #[inline]
    fn long_capacity(&self) -> usize {
        self.slots.len().div_ceil(4)
    }

    fn long_place(&self, index: usize) -> usize {
        self.slots.len() * self.stride(self.room) + index * self.stride(self.long.room)
    }

    /// Bytes of a full packet with an entry of this length, so that full ones adjoin.
    #[inline]
    fn stride(&self, room: usize) -> usize {
        FRONT + room + self.trailer
    }
}
