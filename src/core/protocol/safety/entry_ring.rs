//! A client's entries, from their first byte until they are decided.
//!
//! The client's input is a stream of values, and the ring [cuts](filling) it into numbered entries. Only the
//! last entry is *open*, and may grow. Only *closed* ones can be sent, and they never change again. So it is
//! harmless to submit an entry twice. The caller decides when to close an entry early, and when to send one.
//!
//! ```text
//! │ forgotten     │ closed        │ open │ free
//! 0         decided_until   closed_until
//! ```
//!
//! Each entry lies where its packet needs it, so that the first sending copies nothing.

mod digests;
mod filling;
mod long_ring;

pub use digests::InputHasher;

use crate::limits::CLIENT_BYTES;
use crate::protocol::{Outbox, Setup, To};
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use digests::Hashers;
use long_ring::LongRing;
use wire::{Entry, HEADER_LEN, LISTED, Submit};

/// Bytes that each end takes in the list of an entry.
const END: usize = size_of::<u16>();
/// Bytes that an entry may leave unused when it cannot be filled exactly.
const CARRIED_MAX: usize = 64;
/// Bytes of a packet before its entry.
const FRONT: usize = HEADER_LEN + size_of::<Submit>();

/// How many of a client's values were offered and decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientProgress {
    /// Values handed in.
    pub offered: u64,
    /// Of these, decided.
    pub decided: u64,
}

/// The entries of one client that are not decided.
pub struct EntryRing {
    /// The entries, indexed by their number modulo the count of slots, which is a power of two.
    slots: Box<[EntrySlot]>,
    /// Packets, each with an entry in its place.
    bytes: Vec<u8>,
    /// Bytes of an entry that fills one packet, and bytes of the packet behind it.
    room: usize,
    trailer: usize,
    long: LongRing,
    /// Every entry below is decided.
    decided_until: u64,
    /// Entries below are closed. The entry after them may be open.
    closed_until: u64,
    /// Bytes of the closed entries that are not decided.
    backlog: usize,
    /// Bytes that the open entry may have.
    open_room: usize,
    /// Where values end in the open entry, as far as they were handed in one by one.
    ends: Vec<u16>,
    /// Whether the open entry gets a list of those `ends`. It needs one if a value in it may contain a newline.
    lists: bool,
    /// `None`: the entries carry no [`digests`].
    hashers: Option<Box<Hashers>>,
    progress: ClientProgress,
}

/// One entry, kept until it is decided.
#[derive(Clone, Copy, Debug, Default)]
struct EntrySlot {
    /// Where its packet begins in the client's memory.
    place: u32,
    /// It has room for several packets.
    is_long: bool,
    length: usize,
    /// How it tells where values end: see [`wire::EntryHeader::ends`].
    ends: u16,
    /// Values that end in it.
    values: u64,
}

impl EntrySlot {
    /// Where its next byte goes.
    #[inline]
    fn end(&self) -> usize {
        self.place as usize + FRONT + self.length
    }
}

impl EntryRing {
    pub fn new(setup: &Setup) -> EntryRing {
        EntryRing::starting_at(setup, 0, 1)
    }

    /// Creates an empty ring whose next entry is `first`, with at least `least` slots.
    fn starting_at(setup: &Setup, first: u64, least: usize) -> EntryRing {
        let (room, trailer) = (setup.fill().entry_room(), setup.layout.trailer);
        let most = (setup.sizes.pipeline as usize / 2).min(CLIENT_BYTES / room);
        let capacity = (1 << most.ilog2()).max(least.next_power_of_two());
        let mut ring = EntryRing {
            slots: vec![EntrySlot::default(); capacity].into_boxed_slice(),
            bytes: vec![0; capacity * (FRONT + room + trailer)],
            room,
            trailer,
            long: LongRing::default(),
            decided_until: first,
            closed_until: first,
            backlog: 0,
            open_room: room,
            ends: Vec::with_capacity(room),
            lists: false,
            hashers: None,
            progress: ClientProgress::default(),
        };
        ring.begin_entry();
        ring
    }

    /// Closes the open entry, if there is one.
    #[inline]
    pub fn flush(&mut self) {
        if self.is_open() {
            self.close_entry();
        }
    }

    /// Returns the number of an entry that has not left yet, and closes an empty one if it must. `has_left`
    /// tells whether a closed entry was ever sent. `None`: there is no room for one now.
    pub fn mark(&mut self, has_left: impl FnOnce(u64) -> bool) -> Option<u64> {
        if self.is_open() {
            return Some(self.closed_until);
        }
        let last = self.closed_until.checked_sub(1).filter(|last| *last >= self.decided_until);
        let unsent = last.and_then(|last| (!has_left(last)).then_some(last));
        if unsent.is_none() && !self.is_full() {
            self.lists = true;
            self.close_entry();
            return Some(self.closed_until - 1);
        }
        unsent
    }

    /// Submits a closed entry in this `session`. The packet leaves from the ring's [memory](EntryRing::memory),
    /// unless it needs fragments. If it leaves `again`, a copy does, because a turn may repeat it more than once.
    #[inline]
    pub fn send(&mut self, session: u64, number: u64, to: To, again: bool, out: &mut Outbox) {
        debug_assert!((self.decided_until..self.closed_until).contains(&number));
        let slot = &self.slots[self.slot(number)];
        let body = Submit { ends: slot.ends.into(), ..Submit::new(session, number) };
        let (place, end) = (slot.place as usize, FRONT + slot.length);
        let bytes = &mut self.bytes[place..][..end + self.trailer];
        if again || bytes.len() > out.layout().packet && !out.is_sibling(to) {
            out.send_spanning(to, 0, &body, &bytes[FRONT..end]);
        } else {
            out.send_in_place(to, 0, &body, (bytes, place));
        }
    }

    /// Forgets the entries below, which are closed and decided.
    #[inline]
    pub fn forget_until(&mut self, decided: u64) {
        debug_assert!(decided <= self.closed_until);
        while self.decided_until < decided {
            let (was_full, slot) = (self.is_full(), self.slots[self.slot(self.decided_until)]);
            self.progress.decided += slot.values;
            self.backlog -= slot.length;
            self.long.count_decided(slot);
            self.hash_decided();
            self.decided_until += 1;
            if was_full {
                self.begin_entry();
            }
        }
        if self.makes_long_entries() {
            self.renew_empty_entry();
        }
    }

    /// A ring for the cluster in which the order goes on, with all that is not decided yet. A packet may have
    /// more or less room there, so the entries are cut anew. They begin with the same number.
    pub fn cut_anew(&mut self, setup: &Setup) -> EntryRing {
        self.flush();
        let room = setup.fill().entry_room() - (2 * END + CARRIED_MAX + self.reserved());
        let undecided = self.decided_until..self.closed_until;
        let entries: usize =
            undecided.clone().map(|number| self.length(number).max(self.room).div_ceil(room)).sum();
        let mut next = EntryRing::starting_at(setup, self.decided_until, entries + 1);
        next.hashers = self.hashers.take().map(Hashers::rewound);
        next.progress = ClientProgress { offered: self.progress.decided, ..self.progress };
        for number in undecided {
            let entry = self.entry(number);
            for value in entry.values() {
                next.take(value, true);
            }
            next.take(&entry.bytes()[entry.whole()..], false);
            if entry.bytes().is_empty() {
                next.mark(|_| false);
            }
        }
        assert_eq!(next.progress, self.progress, "there is room for all that is not decided");
        next
    }

    /// Every entry below is decided.
    #[inline]
    pub fn decided_until(&self) -> u64 {
        self.decided_until
    }

    /// Every entry below is closed.
    #[inline]
    pub fn closed_until(&self) -> u64 {
        self.closed_until
    }

    #[inline]
    pub fn progress(&self) -> ClientProgress {
        self.progress
    }

    /// How many entries the ring can hold, a power of two.
    #[inline]
    pub fn capacity(&self) -> usize {
        self.slots.len()
    }

    /// Whether values wait in an entry that may still grow.
    #[inline]
    pub fn is_open(&self) -> bool {
        !self.is_full() && self.length(self.closed_until) > 0
    }

    /// Whether every slot holds a closed entry.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.closed_until - self.decided_until == self.slots.len() as u64
    }

    /// Whether everything that was offered is decided.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.decided_until == self.closed_until && !self.is_open()
    }

    /// Whether the closed entries would fill so many packets.
    #[inline]
    pub fn has_backlog(&self, packets: usize) -> bool {
        self.backlog >= packets * self.room
    }

    /// Bytes of an entry that is not decided.
    #[inline]
    pub fn length(&self, number: u64) -> usize {
        self.slots[self.slot(number)].length
    }

    /// Bytes of its packet, without the trailer.
    #[inline]
    pub fn packet_length(&self, number: u64) -> usize {
        FRONT + self.length(number)
    }

    /// A closed entry that is not decided. It names no client and no session.
    pub fn entry(&self, number: u64) -> Entry<'_> {
        let slot = &self.slots[self.slot(number)];
        let piece = &self.bytes[slot.place as usize + FRONT..slot.end()];
        Entry { client: 0, incarnation: 0, number, ends: slot.ends, piece }
    }

    /// The memory from which the packets leave.
    #[inline]
    pub fn memory(&self) -> &[u8] {
        &self.bytes
    }

    #[inline]
    fn slot(&self, number: u64) -> usize {
        number as usize & (self.slots.len() - 1)
    }

    fn close_entry(&mut self) {
        let at = self.slot(self.closed_until);
        let slot = &mut self.slots[at];
        slot.ends = slot.values as u16; // no packet has more
        if core::mem::take(&mut self.lists) {
            slot.ends |= LISTED;
            for end in &self.ends {
                self.bytes[slot.end()..][..END].copy_from_slice(&end.to_be_bytes());
                slot.length += END;
            }
        }
        self.append_digest();
        self.ends.clear();
        self.backlog += self.slots[at].length;
        self.long.count_closed(self.slots[at]);
        self.closed_until += 1;
        if !self.is_full() {
            self.begin_entry();
        }
    }
}
