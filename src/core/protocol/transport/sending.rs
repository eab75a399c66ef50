//! Sending packets until they have arrived, at the pace that their path allows.
//!
//! A leader sends instances, a client sends entries, and a process that catches up over a long path asks
//! for instances. Each has one [`Sender`], which knows such an *item* by its number.

pub(in crate::protocol) mod congestion;
pub mod rto;
mod sendings;

use crate::protocol::{Nanos, Outbox};
use congestion::Controller;
use rto::{PROBE_PACKETS, Rto};
use sendings::{Sending, Sendings};

/// The items that a timeout repeats.
pub(in crate::protocol) type Probes = heapless::Vec<u64, PROBE_PACKETS>;

/// What a process knows about one path, and about the items that it has sent on it.
pub(in crate::protocol) struct Sender {
    pub path: Controller,
    pub rto: Rto,
    pub sendings: Sendings,
}

impl Sender {
    /// Remembers the latest so many `items`, which is a power of two.
    pub fn new(path: Controller, rto: Rto, items: usize) -> Sender {
        Sender { path, rto, sendings: Sendings::new(items) }
    }

    #[inline]
    pub fn sending(&self, item: u64) -> Sending {
        self.sendings.get(item)
    }

    /// An item leaves in the packet of this sequence number. It has a `length` if it crosses a link.
    /// Returns whether it has left before.
    #[inline]
    pub fn sent(&mut self, now: Nanos, item: u64, sequence: u64, length: Option<usize>) -> bool {
        let is_repeat = self.sendings.mark(item, now, sequence);
        if let Some(length) = length {
            self.path.sent(now, sequence, length, is_repeat);
        }
        is_repeat
    }

    /// An answer names this item as the newest. Returns whether that has measured a round trip. It has not if
    /// the item was repeated, because the answer may be to either copy (RFC 6298 §3).
    #[inline]
    pub fn measure(&mut self, now: Nanos, item: u64) -> bool {
        let sending = self.sending(item);
        if sending.times == 1 {
            self.rto.measured(now.saturating_sub(sending.at));
        }
        sending.times == 1
    }

    /// Whether an item is lost, if a receiver lacks it that has heard the packet before `heard_until`. If it
    /// may only be late, this `timer` fires when that has ended.
    #[inline]
    pub fn is_lost(
        &self,
        now: Nanos,
        sending: &Sending,
        heard_until: u64,
        timer: usize,
        out: &mut Outbox,
    ) -> bool {
        if !sending.is_overtaken(heard_until) {
            return false;
        }
        let until = self.path.may_arrive_until(sending.at);
        if now < until {
            out.arm(timer, until);
        }
        now >= until
    }

    /// A receiver has an item that seemed lost, and has heard the packet before `heard_until`. If no
    /// repeat can have brought the item, the path has reordered packets.
    pub fn hole_closed(&mut self, now: Nanos, item: u64, heard_until: u64) {
        let sending = self.sending(item);
        if sending.times == 1 || sending.sequence >= heard_until {
            self.path.note_reordering(now);
        }
    }

    /// Whether an item should have arrived by now.
    pub fn is_overdue(&self, now: Nanos, item: u64) -> bool {
        let sending = self.sending(item);
        sending.times > 1 || sending.times == 1 && now >= sending.at + self.rto.timeout()
    }

    /// The item has not arrived, or its answer is overdue.
    pub fn lost(&mut self, now: Nanos, item: u64) {
        self.path.lost(now, self.sending(item).at);
    }

    /// Returns `count` probes, which take turns among the `waiting` items. Each puts so many `bytes` on the link.
    pub fn probes(&mut self, waiting: &[u64], count: usize, bytes: usize) -> Probes {
        let probes: Probes = waiting.iter().copied().cycle().take(count).collect();
        self.rto.count_probe(probes.len() * bytes);
        probes
    }
}
