//! Sending packets until they have arrived, at the pace that their path allows.
//!
//! A leader sends instances, a client sends entries, and a process that catches up over a long path asks
//! for instances. Each has one [`Sender`], which knows such an *item* by its number. The role keeps the items
//! and writes the packets. It tells its sender what happens, and the sender decides:
//!
//! | the role tells | the sender decides | where |
//! |---|---|---|
//! | what leaves | whether more may leave | this file |
//! | what the receivers have | which items are lost | [`answers`] |
//! | that the retransmission timer has fired | whether that is a timeout, and which probes leave | [`timeouts`] |
//!
//! A sender waits for one of three reasons. Its [window](congestion) is full, and a confirmation will make room.
//! Or its pace is used up, and the pace timer will fire. Or nobody answers, and the [timeout](rto) will bring probes.
//! A role also waits for the [credit](super::flow) of its receivers, which protects their buffers and not the path.
//!
//! Only the sender changes its congestion controller and its timeout. A role sees their [estimate](Sender::estimate).

mod answers;
pub(super) mod congestion;
mod estimate;
pub mod rto;
mod sendings;
mod timeouts;

pub(in crate::protocol) use answers::{Answer, Arrivals, Confirmation, ItemFate};
pub(in crate::protocol) use timeouts::{Probes, Timeout, TimeoutCause};

use crate::limits::FIRST_WINDOW;
use crate::protocol::{Nanos, Outbox};
use congestion::Controller;
use core::ops::Range;
use rto::Rto;
use sendings::{Sending, Sendings};

/// How the senders of the roles differ.
pub(in crate::protocol) struct SenderSettings {
    /// Bytes of a full packet.
    pub packet: usize,
    /// How many of the latest items the sender remembers, a power of two.
    pub items: usize,
    /// How many packets in flight it can time.
    pub timed_packets: usize,
    /// The bounds of the timeout: see [`Rto::new`].
    pub timeout: Range<Nanos>,
    /// The role's timer for timeouts.
    pub retransmit_timer: usize,
    /// The role's timer that only causes a turn, when a packet may leave or has become lost.
    pub pace_timer: usize,
    /// A loss after several timeouts [collapses](Controller::collapse) the window.
    pub collapses: bool,
}

/// What a sender knows about one item.
pub(in crate::protocol) struct Item {
    pub sending: Sending,
    /// From then on it should have arrived.
    pub overdue_from: Nanos,
    /// Until then it may arrive although later items have, because the path reorders.
    pub may_arrive_until: Nanos,
}

/// What a role knows when it begins to send.
pub(in crate::protocol) struct Turn {
    /// No item is in flight any more, although some packets may never be confirmed.
    pub is_drained: bool,
    /// How often the sender's link carries each new packet.
    pub copies: usize,
}

/// What a sending puts on the path.
#[derive(Clone, Copy)]
pub(in crate::protocol) enum Load {
    /// It crosses no link, or nobody will confirm it.
    None,
    /// A packet of this length.
    Packet(usize),
    /// The answer to a request. A repeat may only mean that the request was lost, so it counts against the path
    /// only if the answer `was_lost`.
    Answer { length: usize, was_lost: bool },
}

/// What a process knows about one path, and about the items that it has sent on it.
pub(in crate::protocol) struct Sender {
    settings: SenderSettings,
    path: Controller,
    rto: Rto,
    sendings: Sendings,
    /// The sequence number of the first packet on the present path.
    path_since: Option<u64>,
    /// Since when the retransmission timer runs.
    waiting_since: Option<Nanos>,
    /// An answer has brought progress since the last [`Sender::on_timer`].
    has_progressed: bool,
}

impl Sender {
    pub(crate) fn new(settings: SenderSettings) -> Sender {
        Sender {
            path: Controller::new(settings.packet, FIRST_WINDOW, settings.timed_packets),
            rto: Rto::new(settings.timeout.start, settings.timeout.end),
            sendings: Sendings::new(settings.items),
            path_since: None,
            waiting_since: None,
            has_progressed: false,
            settings,
        }
    }

    /// How an item was sent, and when it is due. It is always inlined, like [`Sender::estimate`].
    #[inline(always)]
    pub(crate) fn item(&self, item: u64) -> Item {
        let sending = self.sendings.get(item);
        let overdue_from = match sending.times {
            0 => Nanos::MAX,
            1 => sending.at + self.rto.timeout(),
            _ => 0,
        };
        Item { sending, overdue_from, may_arrive_until: self.path.may_arrive_until(sending.at) }
    }

    /// The role is about to send. Now and then the sender asks how many bytes are `overdue`, to detect a policer.
    #[inline]
    pub(crate) fn begin_turn(&mut self, now: Nanos, turn: Turn, overdue: impl FnOnce(&Sender) -> usize) {
        if turn.is_drained {
            self.path.forget_flight();
        }
        self.path.set_copies(turn.copies);
        if self.path.policer.is_period_over(now, self.path.round_trip()) {
            let overdue = overdue(self) as u64;
            self.path.policer.end_period(now, overdue);
        }
    }

    /// Whether a packet may leave now. If not, a confirmation or the pace timer brings the next chance.
    #[inline]
    pub(crate) fn is_clear(&self, now: Nanos, out: &mut Outbox) -> bool {
        self.path.is_clear(now, self.settings.pace_timer, out)
    }

    /// An item leaves in the packet of this sequence number. Returns whether it has left before.
    #[inline]
    pub(crate) fn on_sent(&mut self, now: Nanos, item: u64, sequence: u64, load: Load) -> bool {
        let is_same_path = self.sendings.get(item).sequence >= *self.path_since.get_or_insert(sequence);
        let is_repeat = self.sendings.mark(item, now, sequence);
        match load {
            Load::None => {}
            // What a former path has lost says nothing about this one. Its repeats would look like a policer's drops.
            Load::Packet(length) => self.path.sent(now, sequence, length, is_repeat && is_same_path),
            Load::Answer { length, was_lost } => self.path.sent(now, sequence, length, was_lost),
        }
        is_repeat
    }

    /// Whether a packet that nobody confirms may leave: see [`Controller::try_send_extra`].
    pub(crate) fn try_send_extra(&mut self, now: Nanos, length: usize, may_borrow: bool) -> bool {
        self.path.try_send_extra(now, length, may_borrow)
    }

    /// Packets take an unknown path from now on, and begin with a `window` of so many bytes.
    pub(crate) fn change_path(&mut self, window: usize) {
        self.path.restart(window);
        self.path_since = None;
    }

    /// The items from this one on count as never sent, and nothing waits for them.
    pub(crate) fn rewind(&mut self, first: u64) {
        self.sendings.forget_from(first);
        self.reset_timer();
    }
}
