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
//! Only the sender sees its [congestion controller](congestion) and its [timeout](rto). [`path`] has what a role
//! may ask about them.

mod answers;
pub(super) mod congestion;
mod path;
pub mod rto;
mod sendings;
mod timeouts;

pub(in crate::protocol) use answers::{Answer, Arrivals, Confirmation, ItemFate, Progress};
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
    /// Many such senders may share one short queue, so each may slow down further than a lone one.
    pub is_one_of_many: bool,
    /// A loss after several timeouts [collapses](Controller::collapse) the window.
    pub collapses: bool,
}

/// What a process knows about one path, and about the items that it has sent on it.
pub(in crate::protocol) struct Sender {
    settings: SenderSettings,
    path: Controller,
    rto: Rto,
    sendings: Sendings,
    /// Since when the retransmission timer runs.
    waiting_since: Option<Nanos>,
    /// An answer has brought progress since the last [`Sender::on_timer`].
    has_progressed: bool,
}

impl Sender {
    pub(crate) fn new(settings: SenderSettings) -> Sender {
        let path = Controller::new(settings.packet, FIRST_WINDOW, settings.timed_packets);
        Sender {
            path: if settings.is_one_of_many { path.one_of_many() } else { path },
            rto: Rto::new(settings.timeout.start, settings.timeout.end),
            sendings: Sendings::new(settings.items),
            waiting_since: None,
            has_progressed: false,
            settings,
        }
    }

    /// When an item was sent, and how often.
    #[inline]
    pub(crate) fn sending(&self, item: u64) -> Sending {
        self.sendings.get(item)
    }

    /// Whether a packet may leave now. If not, a confirmation or the pace timer brings the next chance.
    #[inline]
    pub(crate) fn is_clear(&self, now: Nanos, out: &mut Outbox) -> bool {
        self.path.is_clear(now, self.settings.pace_timer, out)
    }

    /// An item leaves in the packet of this sequence number. It has a `length` if it counts as in flight on a
    /// link. Returns whether it has left before.
    #[inline]
    pub(crate) fn on_sent(&mut self, now: Nanos, item: u64, sequence: u64, length: Option<usize>) -> bool {
        let is_repeat = self.sendings.mark(item, now, sequence);
        if let Some(length) = length {
            self.path.sent(now, sequence, length, is_repeat);
        }
        is_repeat
    }

    /// Like [`Sender::on_sent`], for an item that the role asks for. A repeat may only mean that the request was
    /// lost, so it counts against the path only if the answer `was_lost`.
    pub(crate) fn on_requested(
        &mut self,
        now: Nanos,
        item: u64,
        sequence: u64,
        length: usize,
        was_lost: bool,
    ) -> bool {
        self.path.sent(now, sequence, length, was_lost);
        self.sendings.mark(item, now, sequence)
    }

    /// Whether a packet that nobody confirms may leave: see [`Controller::try_send_extra`].
    pub(crate) fn try_send_extra(&mut self, now: Nanos, length: usize, may_borrow: bool) -> bool {
        self.path.try_send_extra(now, length, may_borrow)
    }

    /// From now on the sender's link carries each new packet this often.
    #[inline]
    pub(crate) fn set_copies(&mut self, copies: usize) {
        self.path.set_copies(copies);
    }

    /// Packets take an unknown path from now on, and begin with a `window` of so many bytes.
    pub(crate) fn change_path(&mut self, window: usize) {
        self.path.restart(window);
    }

    /// The items from this one on count as never sent, and nothing waits for them.
    pub(crate) fn rewind(&mut self, first: u64) {
        self.sendings.forget_from(first);
        self.reset_timer();
    }
}
