//! What a [`Sender`] concludes from the answers of its receivers.

use super::Sender;
use super::sendings::Sending;
use crate::protocol::{Nanos, Outbox};

/// What one receiver has said about the items.
pub(crate) struct Answer {
    /// The receiver has heard the packets below this sequence number, or they are lost.
    pub heard_until: u64,
    /// An item that is later than all that were answered before. An earlier one may have waited for others, so
    /// only this one measures a round trip.
    pub newest: Option<u64>,
    /// An item that the receiver lacked in its last answer, and has now.
    pub closed_hole: Option<u64>,
    pub arrivals: Option<Arrivals>,
    /// It is the answer that the role has waited for.
    pub is_progress: bool,
}

/// How many of the items from `first` on have reached a receiver, and how many have not.
pub(crate) struct Arrivals {
    pub first: u64,
    pub arrived: u64,
    pub lost: u64,
}

/// How far the packets have left the path. With several receivers, a majority must have them.
pub(crate) struct Confirmation {
    /// Every packet below this sequence number has arrived, or is lost.
    pub until: u64,
    /// The receiver has answered without waiting for its disk.
    pub is_prompt: bool,
    /// Another receiver sets the pace than before, and it may be farther away.
    pub has_new_pacemaker: bool,
}

impl Confirmation {
    /// The confirmation of a path's only receiver.
    #[inline]
    pub(crate) fn until(until: u64) -> Confirmation {
        Confirmation { until, is_prompt: false, has_new_pacemaker: false }
    }
}

/// What has become of an item that a receiver lacks.
pub(crate) enum ItemFate {
    /// This sending of it is lost.
    Lost(Sending),
    /// Its first sending may still arrive. So may all later items, because they left after it.
    InFlight,
    /// A repeat of it may still arrive, which says nothing about later items.
    Repeated,
}

impl Sender {
    /// A receiver has answered. Returns whether that has measured a round trip.
    #[inline(always)]
    pub(crate) fn on_answer(&mut self, now: Nanos, answer: Answer) -> bool {
        if let Some(sending) = answer.closed_hole.map(|item| self.sendings.get(item))
            && (sending.times == 1 || sending.sequence >= answer.heard_until)
        {
            self.path.note_reordering(now); // No repeat can have brought the item.
        }
        if let Some(Arrivals { first, arrived, lost }) = answer.arrivals {
            self.path.count_arrivals(now, self.sendings.get(first).at, arrived, lost);
        }
        // The answer to a repeated item may be to either copy (RFC 6298 §3).
        let timed = answer.newest.map(|item| self.sendings.get(item)).filter(|sending| sending.times == 1);
        if let Some(sending) = timed {
            self.rto.measured(now.saturating_sub(sending.at));
        }
        if answer.is_progress {
            self.has_progressed = true;
            self.rto.answered(now, answer.heard_until);
        }
        timed.is_some()
    }

    /// Notes the arrival of an item that the role has asked for. If it answers the last request for that item,
    /// returns the sequence number below which it confirms the packets.
    ///
    /// Earlier items have confirmed the packets below `heard_until`. The item `is_fresh` if no request from
    /// before this sender existed can have brought it.
    pub(crate) fn on_received(
        &mut self,
        now: Nanos,
        item: u64,
        heard_until: u64,
        is_fresh: bool,
    ) -> Option<u64> {
        let sending = self.sendings.get(item);
        // An item that was asked for twice and comes this soon answers the earlier request.
        let is_early = now - sending.at < self.path.distance();
        let seemed_lost = sending.is_overtaken(heard_until) && now >= self.path.may_arrive_until(sending.at);
        if is_early && sending.times > 1 || sending.times == 1 && seemed_lost {
            self.path.note_reordering(now);
            return None;
        }
        (sending.times > 0 && (!is_early || is_fresh)).then_some(sending.sequence + 1)
    }

    /// Packets have left the path, which makes room for others.
    #[inline]
    pub(crate) fn on_confirmation(&mut self, now: Nanos, confirmation: Confirmation) {
        if confirmation.has_new_pacemaker {
            self.path.doubt_distance();
        }
        self.path.confirm(now, confirmation.until, confirmation.is_prompt);
    }

    /// Judges an item that a receiver lacks, which has heard the packet before `heard_until`. If the item may
    /// only be late, the pace timer fires when that has ended.
    #[inline]
    pub(crate) fn judge(&self, now: Nanos, item: u64, heard_until: u64, out: &mut Outbox) -> ItemFate {
        let sending = self.sendings.get(item);
        if sending.is_overtaken(heard_until) {
            let until = self.path.may_arrive_until(sending.at);
            if now >= until {
                return ItemFate::Lost(sending);
            }
            out.arm(self.settings.pace_timer, until);
        }
        if sending.times == 1 { ItemFate::InFlight } else { ItemFate::Repeated }
    }

    /// An item is lost, and the role needs to repeat it.
    pub(crate) fn on_loss(&mut self, now: Nanos, item: u64) {
        self.path.lost(now, self.sendings.get(item).at);
        // Timeouts alone could mean a slow disk, and a loss alone could be random.
        if self.settings.collapses && self.rto.is_backed_off() {
            self.path.collapse();
        }
    }
}
