//! When each item was sent, and how often.

use alloc::boxed::Box;

use super::rto::REORDER_THRESHOLD;
use crate::protocol::Nanos;
use zerocopy::FromZeros;

/// How an item was sent.
#[derive(Clone, Copy, Debug, FromZeros)]
pub(crate) struct Sending {
    item: u64,
    /// When it was sent last.
    pub at: Nanos,
    /// The sequence number of the packet that carried it last.
    pub sequence: u64,
    pub times: u16,
}

impl Sending {
    /// Whether the item is lost, if a receiver lacks it that has heard the packet before `heard_until`. The order
    /// of packets tells of a loss, not the time that has passed, which a long queue stretches (RFC 9002 §6.1.1).
    #[inline]
    pub(crate) fn is_overtaken(&self, heard_until: u64) -> bool {
        self.sequence + REORDER_THRESHOLD < heard_until
    }
}

/// The latest sendings.
pub(super) struct Sendings {
    /// By item modulo their number.
    table: Box<[Sending]>,
    /// One past the highest item that was sent.
    top: u64,
}

impl Sendings {
    /// Of so many items, a power of two.
    pub(super) fn new(items: usize) -> Sendings {
        let table = <[Sending]>::new_box_zeroed_with_elems(items).expect("memory for the table");
        Sendings { table, top: 0 }
    }

    #[inline]
    fn at(&self, item: u64) -> usize {
        item as usize & (self.table.len() - 1)
    }

    /// How an item was sent; `times` is 0 when it was not.
    #[inline]
    pub(super) fn get(&self, item: u64) -> Sending {
        let sending = self.table[self.at(item)];
        if sending.item == item { sending } else { Sending { item, at: 0, sequence: 0, times: 0 } }
    }

    /// An item leaves now, in the packet of this sequence number. Returns whether it has left before.
    #[inline]
    pub(super) fn mark(&mut self, item: u64, at: Nanos, sequence: u64) -> bool {
        let times = self.get(item).times;
        let place = self.at(item);
        self.table[place] = Sending { item, at, sequence, times: times.saturating_add(1) };
        self.top = self.top.max(item + 1);
        times > 0
    }

    /// The items from this one on count as never sent.
    pub(super) fn forget_from(&mut self, first: u64) {
        for item in first.max(self.top.saturating_sub(self.table.len() as u64))..self.top {
            let at = self.at(item);
            let sending = &mut self.table[at];
            if sending.item >= first {
                sending.item = u64::MAX;
            }
        }
        self.top = self.top.min(first);
    }
}
