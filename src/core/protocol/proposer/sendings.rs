//! When a leader sent each instance, and how often.

use alloc::boxed::Box;

use super::super::Nanos;
use zerocopy::FromZeros;

/// How an instance was sent.
#[derive(Clone, Copy, Debug, FromZeros)]
pub(super) struct Sending {
    instance: u64,
    /// When it was sent last.
    pub at: Nanos,
    /// The sequence number of the packet that carried it last.
    pub sequence: u64,
    pub times: u16,
}

/// The latest sendings.
pub(super) struct Sendings {
    /// By instance modulo their number.
    table: Box<[Sending]>,
    /// One past the highest instance that was sent.
    top: u64,
}

impl Sendings {
    /// Of so many instances, a power of two.
    pub fn new(instances: usize) -> Sendings {
        let table = <[Sending]>::new_box_zeroed_with_elems(instances).expect("memory for the table");
        Sendings { table, top: 0 }
    }

    #[inline]
    fn at(&self, instance: u64) -> usize {
        instance as usize & (self.table.len() - 1)
    }

    /// How an instance was sent; `times` is 0 when it was not.
    #[inline]
    pub fn get(&self, instance: u64) -> Sending {
        let sending = self.table[self.at(instance)];
        if sending.instance == instance {
            sending
        } else {
            Sending { instance, at: 0, sequence: 0, times: 0 }
        }
    }

    /// An instance leaves now, in the packet of this sequence number. Returns whether it was sent
    /// before.
    #[inline]
    pub fn mark(&mut self, instance: u64, at: Nanos, sequence: u64) -> bool {
        let times = self.get(instance).times;
        let place = self.at(instance);
        self.table[place] = Sending { instance, at, sequence, times: times.saturating_add(1) };
        self.top = self.top.max(instance + 1);
        times > 0
    }

    /// A new ballot begins to send with this instance.
    pub fn forget_from(&mut self, first: u64) {
        for instance in first.max(self.top.saturating_sub(self.table.len() as u64))..self.top {
            let at = self.at(instance);
            let sending = &mut self.table[at];
            if sending.instance >= first {
                sending.instance = u64::MAX;
            }
        }
        self.top = self.top.min(first);
    }
}
