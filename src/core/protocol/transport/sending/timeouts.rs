//! The retransmission timer of a [`Sender`], and the probes that follow a timeout.
//!
//! The timer runs while items are in flight. Progress never moves it, because that would cost each answer a
//! timer. When it fires, the sender decides whether a timeout has really passed.

use super::Sender;
use super::rto::PROBE_PACKETS;
use crate::protocol::{Nanos, Outbox};

/// The items that a timeout repeats.
pub(crate) type Probes = heapless::Vec<u64, PROBE_PACKETS>;

/// What a role knows about a timeout.
pub(crate) struct Timeout<'a> {
    /// The oldest items that it waits for.
    pub items: &'a [u64],
    pub cause: TimeoutCause,
    /// Bytes of the longest of them, or 0 if they cross no link.
    pub length: usize,
}

/// Why the answers may be missing.
#[derive(Clone, Copy)]
pub(crate) enum TimeoutCause {
    /// The receiver lacks the items.
    Loss,
    /// The receiver has the items, and is slow or gone, so the probes only ask for an answer. `has_asked` tells
    /// whether earlier probes have done so already.
    Delay { has_asked: bool },
    /// The items are lost, or wait for a disk.
    Unknown,
    /// Nothing has arrived `since` a time long ago. `copies` says how often each probe crosses the link.
    Stall { since: Nanos, copies: usize },
}

impl Sender {
    /// Sets the shortest time that an answer can take. The timeout stays above it.
    #[inline]
    pub(crate) fn set_least_delay(&mut self, delay: Nanos) {
        self.rto.set_path(delay);
    }

    /// Lengthens the timeout after an unanswered request that is not an item, such as a phase 1a.
    pub(crate) fn back_off(&mut self) {
        self.rto.expired();
    }

    /// Resets the timeout to its usual length, because the role has made progress or asks somebody else.
    #[inline]
    pub(crate) fn end_back_off(&mut self) {
        self.rto.progress();
    }

    /// Ends the present wait, so that the next one gets a whole timeout.
    #[inline]
    pub(crate) fn reset_timer(&mut self) {
        self.waiting_since = None;
    }

    /// The role has sent what it could. The timer runs for as long as the role `is_waiting` for an answer.
    /// Returns whether the timer has started now.
    #[inline]
    pub(crate) fn end_turn(&mut self, now: Nanos, is_waiting: bool, out: &mut Outbox) -> bool {
        let starts = is_waiting && self.waiting_since.is_none();
        if starts {
            self.waiting_since = Some(now);
            out.arm(self.settings.retransmit_timer, now + self.rto.timeout());
        } else if !is_waiting {
            self.reset_timer();
            out.disarm(self.settings.retransmit_timer);
        }
        starts
    }

    /// The timer has fired. Returns whether that is a timeout. The end of the turn starts the timer again.
    ///
    /// If the role knows when it last made `progress`, the timeout counts from then. Otherwise there is none if
    /// any answer since the last call has brought progress.
    pub(crate) fn on_timer(&mut self, now: Nanos, progress: Option<Nanos>, out: &mut Outbox) -> bool {
        let since = self.waiting_since.take();
        if let Some(progress) = progress {
            let Some(since) = since.map(|since| since.max(progress)) else { return false };
            if now < since + self.rto.timeout() {
                self.end_turn(since, true, out);
                return false;
            }
        } else if core::mem::take(&mut self.has_progressed) {
            self.end_back_off();
            return false;
        }
        self.rto.probes(now, out.sequence());
        true
    }

    /// Returns the probes for a timeout, which take turns among its items. They need not wait until the path
    /// [is clear](Sender::is_clear).
    pub(crate) fn choose_probes(&mut self, now: Nanos, timeout: Timeout<'_>) -> Probes {
        let Timeout { items, cause, length } = timeout;
        let mut is_question = false;
        match (cause, items.first()) {
            (TimeoutCause::Loss, Some(oldest)) => self.path.lost(now, self.sendings.get(*oldest).at),
            (TimeoutCause::Delay { has_asked }, _) => is_question = has_asked || self.rto.is_backed_off(),
            (TimeoutCause::Stall { since, copies }, _) => {
                self.path.policer.note_stall(now, since, length * copies)
            }
            _ => {}
        }
        // Several packets only help against loss. While the cluster stalls, all its clients ask at once.
        let count = if is_question { 1 } else { self.path.probes(length) };
        items.iter().copied().cycle().take(count).collect()
    }
}
