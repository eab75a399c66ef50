//! The retransmission timer of a [`Sender`], and the probes that follow a timeout.
//!
//! The timer runs while items are in flight. Progress never moves it, because that would cost each answer a
//! timer. When it fires, the sender decides whether a timeout has really passed.

use super::Sender;
use super::rto::{PROBE_PACKETS, RESEND_LIMIT};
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
    /// How many copies of each probe cross the sender's link.
    pub copies: usize,
    /// Beside the probes, the role sends a single copy of the oldest item on another route.
    pub tests_route: bool,
}

/// Why the answers may be missing.
#[derive(Clone, Copy)]
pub(crate) enum TimeoutCause {
    /// The receiver lacks the items.
    Loss,
    /// The receiver has the items, and is slow or gone, so the probes only ask for an answer. `has_asked` tells
    /// whether earlier probes have done so already.
    Delay { has_asked: bool },
    /// The items are lost, or wait for a disk. In a long stall, `stalled_since` is the time of the last progress.
    Unknown { stalled_since: Option<Nanos> },
}

impl Sender {
    /// The round trip of an answer, including the time that the receiver takes.
    #[inline]
    pub(crate) fn round_trip(&self) -> Nanos {
        self.rto.round_trip()
    }

    /// How long to wait for an answer.
    #[inline]
    pub(crate) fn timeout(&self) -> Nanos {
        self.rto.timeout()
    }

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

    /// Whether answers must still show if a timeout came too early. Otherwise a role that tells the
    /// [timer](Sender::on_timer) its last progress need not find out [that of each answer](super::Progress).
    #[inline]
    pub(crate) fn doubts_timeout(&self) -> bool {
        self.rto.is_watching()
    }

    #[inline]
    pub(crate) fn is_timer_running(&self) -> bool {
        self.waiting_since.is_some()
    }

    /// Starts the timer unless it runs. Returns whether it has started now.
    #[inline]
    pub(crate) fn start_timer(&mut self, now: Nanos, out: &mut Outbox) -> bool {
        let starts = self.waiting_since.is_none();
        if starts {
            self.waiting_since = Some(now);
            out.arm(self.settings.retransmit_timer, now + self.timeout());
        }
        starts
    }

    /// Ends the present wait, so that the next one gets a whole timeout.
    #[inline]
    pub(crate) fn reset_timer(&mut self) {
        self.waiting_since = None;
    }

    /// The role has sent what it could. The timer runs for as long as any item `is_waiting`.
    #[inline]
    pub(crate) fn end_turn(&mut self, now: Nanos, is_waiting: bool, out: &mut Outbox) {
        if is_waiting {
            self.start_timer(now, out);
        } else {
            self.reset_timer();
            out.disarm(self.settings.retransmit_timer);
        }
    }

    /// The timer has fired. Returns whether that is a timeout. The end of the turn starts the timer again.
    ///
    /// If the role knows when it last made `progress`, the timeout counts from then. Otherwise there is none if
    /// any answer since the last call has brought progress.
    pub(crate) fn on_timer(&mut self, now: Nanos, progress: Option<Nanos>, out: &mut Outbox) -> bool {
        let since = self.waiting_since.take();
        if let Some(progress) = progress {
            let Some(since) = since.map(|since| since.max(progress)) else { return false };
            if now < since + self.timeout() {
                self.start_timer(since, out);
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
        let Timeout { items, cause, length, copies, tests_route } = timeout;
        let oldest = items.first().map(|item| self.sending(*item));
        let (is_loss, is_question) = match cause {
            TimeoutCause::Loss => (true, false),
            // Several packets only help against loss. While the cluster stalls, all its clients ask at once.
            TimeoutCause::Delay { has_asked } => (false, has_asked || self.rto.is_backed_off()),
            // With many copies, too few items are in flight for a later one to reveal the loss.
            TimeoutCause::Unknown { .. } => (self.path.has_many_copies(), false),
        };
        if let Some(oldest) = oldest.filter(|_| is_loss) {
            self.path.lost(now, oldest.at);
        }
        if let TimeoutCause::Unknown { stalled_since: Some(progress) } = cause {
            self.path.note_stall(now, progress, length * copies);
        }
        // Where answers have lately been late and not lost, the copies of several probes would fill the queue.
        let is_slow = self.path.has_many_copies() && self.rto.was_early();
        let count = if is_question || is_slow { 1 } else { self.path.probes(length) };
        let probes: Probes = items.iter().copied().cycle().take(count).collect();
        self.rto.count_probe((probes.len() * copies + usize::from(tests_route)) * length);
        // The arrival of a later item ends the back-off, but not the stall.
        let times = oldest.map_or(0, |oldest| oldest.times.saturating_add(1 + u16::from(tests_route)));
        if is_question && times >= RESEND_LIMIT {
            self.rto.limit_probe_rate();
        }
        probes
    }
}
