//! How a client sends its entries: for the first time, and again.

use super::super::outbox::{Outbox, To};
use super::{Client, DETOUR_TIME, DIRECT_FAILURES, FIRST_CREDIT, FRONT, Nanos, PACE};
use crate::protocol::transport::flow::cost;
use crate::protocol::transport::sending::Probes;
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, RESEND_LIMIT};
use wire::{BEYOND_BITS, HEADER_LEN, Role, Submit};

/// The client backs off after it has sent an entry this often. The leader is then refusing it, not losing it.
const PROMPT_SENDS: u16 = 24;
/// After eight timeouts the leader in the client's own node may be cut off, so the others are asked too.
const SIBLING_SENDS: u16 = 8 * PROBE_PACKETS as u16;

impl Client {
    /// The cost of the entries that are on the way to the leader, as far as the client knows.
    #[inline]
    pub(super) fn in_flight(&self) -> u64 {
        let first = self.decided_until.max(self.ack.received_until.get());
        (first..self.sent_until)
            .filter(|number| !self.ack.has(*number))
            .map(|number| cost(self.slots[self.slot(number)].length + HEADER_LEN))
            .sum()
    }

    /// Tells the controller how much the leader still lacks, although it should have arrived by now.
    #[cold]
    pub(super) fn review_path(&mut self, now: Nanos) {
        let overdue = (self.decided_until..self.sent_until)
            .filter(|number| !self.ack.has(*number) && self.sender.is_overdue(now, *number))
            .map(|number| FRONT + self.slots[self.slot(number)].length)
            .sum();
        self.sender.path.review(now, overdue);
    }

    /// Sends an entry straight to the leader, unless that path is in doubt.
    fn send(&mut self, now: Nanos, number: u64, out: &mut Outbox) {
        // Behind a policer the timeouts were no sign of a blocked path, and a detour would add copies.
        let is_blocked = self.direct_failures >= DIRECT_FAILURES
            && now < self.detour_ends
            && !self.sender.path.is_policed();
        let to = match self.direct {
            Some(leader) if !self.is_overdue && !is_blocked => To::Peer(leader),
            _ => {
                self.detoured_until = out.sequence() + 1;
                To::Group(Role::Proposer)
            }
        };
        self.send_to(now, number, to, out);
    }

    #[inline]
    fn send_to(&mut self, now: Nanos, number: u64, to: To, out: &mut Outbox) {
        let slot = &self.slots[self.slot(number)];
        let length = (!out.host().is_loopback && !out.is_sibling(to)).then_some(FRONT + slot.length);
        let again = self.sender.sent(now, number, out.sequence(), length);
        out.count_repeats(u64::from(again));
        let body = Submit { ends: slot.ends.into(), ..Submit::new(self.session, number) };
        let (place, end) = (slot.place as usize, FRONT + slot.length);
        let packet = &mut self.bytes[place..][..end + self.setup.layout.trailer];
        if again || packet.len() > self.setup.layout.packet && !out.is_sibling(to) {
            out.send_spanning(to, 0, &body, &packet[FRONT..end]); // perhaps more than once in this turn
        } else {
            out.send_in_place(to, 0, &body, (packet, place));
        }
    }

    /// Whether the leader wants nothing more until it has decided some of this client's entries.
    #[inline]
    pub(super) fn is_paused(&self) -> bool {
        self.ack.credit == 0 && self.leader.is_some() && self.decided_until < self.sent_until
    }

    pub(super) fn send_new(&mut self, now: Nanos, out: &mut Outbox) {
        let credit = match self.leader {
            Some(_) => u64::from(self.ack.credit.get()),
            None => FIRST_CREDIT * cost(self.setup.layout.packet),
        };
        let mut in_flight = self.in_flight();
        if in_flight == 0 {
            self.sender.path.forget_flight();
        }
        // An ack can tell of no entries beyond that.
        let reach = self.ack.received_until.get().max(self.decided_until) + BEYOND_BITS as u64;
        while self.sent_until < self.closed_until.min(reach) {
            let price = cost(self.slots[self.slot(self.sent_until)].length + HEADER_LEN);
            if in_flight > 0 && in_flight + price > credit
                || self.is_paused()
                || !self.sender.path.is_clear(now, PACE, out)
            {
                return;
            }
            in_flight += price;
            self.send(now, self.sent_until, out);
            self.sent_until += 1;
        }
    }

    /// Nothing has got through for a whole timeout, so the client repeats its oldest entries.
    pub(super) fn probe(&mut self, now: Nanos, out: &mut Outbox) {
        self.sender.rto.probes(now, out.sequence());
        let waiting = (self.decided_until..self.sent_until).filter(|number| !self.ack.has(*number));
        let mut probe: Probes = waiting.take(PROBE_PACKETS).collect();
        // If the leader has everything, its disks are slow or it is gone. The path is fine.
        let may_be_lost = !probe.is_empty();
        if probe.is_empty() && self.sent_until > self.decided_until {
            // Everything has come, but the client does not hear that it is decided. It asks
            // by sending the first entry again.
            let _ = probe.push(self.decided_until);
        }
        let was_answered = !core::mem::replace(&mut self.is_overdue, true);
        let (Some(&first), leader) = (probe.first(), self.direct.map(To::Peer)) else { return };
        if may_be_lost {
            self.sender.lost(now, first);
        }
        // A leader in this node loses nothing, and answers at once unless it has stepped down.
        let asks_sibling = was_answered && self.sender.sending(first).times < SIBLING_SENDS;
        if let Some(sibling) = leader.filter(|leader| asks_sibling && out.is_sibling(*leader)) {
            let probe = probe.iter().cycle().take(self.sender.path.probes(0));
            return probe.for_each(|number| self.send_to(now, *number, sibling, out));
        }
        let on_link = probe.iter().filter(|_| !out.host().is_loopback);
        let length = on_link.map(|number| FRONT + self.slots[self.slot(*number)].length).max().unwrap_or(0);
        // Several packets only help against loss. While the cluster stalls, all its clients ask at once.
        let has_asked = was_answered && self.sender.sending(first).times > 1;
        let is_stalled = !may_be_lost && (has_asked || self.sender.rto.is_backed_off());
        let count = if is_stalled { 1 } else { self.sender.path.probes(length) };
        for number in self.sender.probes(&probe, count, length * out.host().proposer_copies) {
            self.send(now, number, out);
        }
        self.direct_failures += u32::from(leader.is_some() && was_answered && may_be_lost);
        // A lone entry gets no ack before its decision, so a slow disk looks like a blocked path. The
        // answer to one last direct packet tells them apart.
        if let Some(leader) = leader.filter(|_| self.direct_failures >= DIRECT_FAILURES) {
            self.detour_ends = now + DETOUR_TIME;
            self.sender.rto.count_probe(length);
            self.send_to(now, first, leader, out);
        }
        // The arrival of a later entry ends the back-off, but not the stall.
        if is_stalled && self.sender.sending(first).times >= RESEND_LIMIT {
            self.sender.rto.limit_probe_rate();
        }
    }

    /// Sends again at once what was lost on the way to the leader: it has not come, though packets
    /// that left later were heard.
    pub(super) fn send_missed(&mut self, now: Nanos, out: &mut Outbox) {
        let first = self.decided_until.max(self.ack.received_until.get());
        for number in first..self.sent_until {
            let sending = self.sender.sending(number);
            let lost = self.sender.is_lost(now, &sending, self.ack.heard_until(), PACE, out);
            if !lost && sending.times == 1 {
                break; // all that comes after it was sent later
            }
            let doublings = sending.times.saturating_sub(PROMPT_SENDS).min(10);
            let waited = now.saturating_sub(sending.at) > self.sender.rto.round_trip() << doublings;
            // A policer explains the many sendings, and its pace already bounds the next ones.
            let is_due = sending.times < RESEND_LIMIT || waited || self.sender.path.is_policed();
            if lost && !self.ack.has(number) && is_due {
                self.sender.lost(now, number);
                if !self.sender.path.is_clear(now, PACE, out) {
                    return;
                }
                self.send(now, number, out);
            }
        }
    }
}
