//! How values are cut into entries.
//!
//! An entry of lines needs no more than its newlines. An entry with any other value lists where its values end.

use super::{CARRIED_MAX, END, EntryRing};

impl EntryRing {
    /// Takes as much of `bytes` as there is room for, and returns how much. Each newline ends a value.
    /// A value may be handed in piece by piece.
    pub fn offer(&mut self, bytes: &[u8]) -> usize {
        if self.lists {
            self.close_entry();
        }
        let mut taken = 0;
        while taken < bytes.len() && !self.is_full() {
            let room = self.value_room() - self.length(self.closed_until);
            let piece = &bytes[taken..bytes.len().min(taken + room)];
            self.append(piece, b"", memchr::memchr_iter(b'\n', piece).count());
            taken += piece.len();
            if piece.len() == room {
                self.close_entry();
            }
        }
        taken
    }

    /// Takes as much of a value as there is room for, and returns how much. Its end counts as one more
    /// byte. Until that is taken too, the next call must hand in the rest. The value may have any bytes.
    pub fn offer_value(&mut self, value: &[u8]) -> usize {
        self.take(value, true)
    }

    /// Takes a whole value for which it [has room](EntryRing::has_room_for). The value's end is listed, which
    /// takes two bytes and spares this process and every learner the search for newlines.
    #[inline(always)]
    pub fn offer_listed(&mut self, value: &[u8]) {
        if self.fits_list(value) {
            self.ends.push((self.length(self.closed_until) + value.len() + 1) as u16);
            self.append(value, b"\n", 1);
        } else {
            assert!(self.cut(value, true, true) > value.len(), "there was room for it");
        }
    }

    /// Whether the open entry has a list, and room for this whole value.
    #[inline]
    fn fits_list(&self, value: &[u8]) -> bool {
        let used = self.length(self.closed_until) + END * (self.ends.len() + 1);
        self.lists && used + value.len() < self.value_room()
    }

    /// Takes a piece of a value. It `ends` there, or else the next call hands in more of it.
    pub(super) fn take(&mut self, value: &[u8], ends: bool) -> usize {
        // An entry with a list takes any value, so one that fits there need not be searched.
        self.cut(value, ends, self.fits_list(value) || memchr::memchr(b'\n', value).is_some())
    }

    /// Like [`EntryRing::take`]. `needs_list`: the entries that get the piece must list where values end.
    fn cut(&mut self, value: &[u8], ends: bool, needs_list: bool) -> usize {
        let mut taken = 0;
        while taken < value.len() + usize::from(ends) && !self.is_full() {
            let slot = &self.slots[self.slot(self.closed_until)];
            let lists = needs_list || self.lists;
            let end = if lists { END } else { 0 };
            // An entry of lines can become one with a list only if every end is known.
            let room = (slot.values == self.ends.len() as u64 || !lists)
                .then(|| self.value_room().checked_sub(slot.length + end * self.ends.len()))
                .flatten();
            let Some(room) = room else {
                self.close_entry();
                continue;
            };
            self.lists = lists;
            let rest = &value[taken..];
            if !ends && rest.len() <= room {
                self.append(rest, b"", 0);
                return value.len();
            }
            if rest.len() + end < room {
                self.ends.push((slot.length + rest.len() + 1) as u16);
                self.append(rest, b"\n", 1);
                return value.len() + 1;
            }
            // The value ends in a later entry, so it may fill this one. Only full packets form a run.
            // If only its end does not fit, the run breaks here. Equally long values would meet that again
            // after the same few packets, so a varying part of this one moves to the next entry.
            let carried = self.closed_until as usize % (rest.len().min(CARRIED_MAX) + 1);
            let piece = &rest[..if rest.len() < room { rest.len() - carried } else { room }];
            self.append(piece, b"", 0);
            taken += piece.len();
            self.close_entry();
        }
        taken
    }

    /// Whether a value of this length can be taken as a whole.
    #[inline]
    pub fn has_room_for(&self, length: usize) -> bool {
        let free = self.slots.len() as u64 - (self.closed_until - self.decided_until);
        // One may be open, and almost full. A value that ends in an entry takes a list of one end.
        let room = self.room - self.reserved() - 2 * END;
        free > 1 && (free as usize - 1) * room > length && !self.lacks_long_entries(0)
    }

    /// Whether an eighth of the packets that the ring can keep is free. To wait for more would let the cluster run dry.
    pub fn has_much_room(&self) -> bool {
        8 * (self.closed_until - self.decided_until) <= 7 * self.slots.len() as u64
            && !self.lacks_long_entries(1)
    }

    /// Appends a piece and its `end` to the open entry. `values`: how many values end in these bytes.
    #[inline]
    fn append<const N: usize>(&mut self, piece: &[u8], end: &[u8; N], values: usize) {
        let at = self.slot(self.closed_until);
        let slot = &mut self.slots[at];
        let (place, behind) = self.bytes[slot.end()..].split_at_mut(piece.len());
        place.copy_from_slice(piece);
        behind[..N].copy_from_slice(end);
        slot.length += piece.len() + N;
        slot.values += values as u64;
        self.progress.offered += values as u64;
    }

    /// Bytes of the open entry for values and the list of their ends.
    #[inline]
    fn value_room(&self) -> usize {
        self.open_room - self.reserved()
    }
}
