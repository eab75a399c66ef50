//! How a client sends its entries: for the first time, and again.

use super::super::outbox::{Outbox, To};
use super::{Client, DETOUR_TIME, DIRECT_FAILURES, FIRST_CREDIT, FRONT, Nanos};
use crate::protocol::transport::flow::cost;
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, RESEND_LIMIT};
use crate::protocol::transport::sending::{ItemFate, Probes, Timeout, TimeoutCause};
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

    /// Tells the sender how much the leader still lacks, although it should have arrived by now.
    #[cold]
    pub(super) fn review_path(&mut self, now: Nanos) {
        let overdue = (self.decided_until..self.sent_until)
            .filter(|number| !self.ack.has(*number) && self.sender.is_overdue(now, *number))
            .map(|number| FRONT + self.slots[self.slot(number)].length)
            .sum();
        self.sender.on_review(now, overdue);
    }

    /// Sends an entry straight to the leader, unless that path is in doubt.
    fn send(&mut self, now: Nanos, number: u64, out: &mut Outbox) {
        // Behind a policer the timeouts were no sign of a blocked path, and a detour would add copies.
        let is_blocked = self.direct_failures >= DIRECT_FAILURES
            && now < self.detour_ends
            && !self.sender.path().is_policed();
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
        let again = self.sender.on_sent(now, number, out.sequence(), length);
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
            self.sender.on_drained();
        }
        // An ack can tell of no entries beyond that.
        let reach = self.ack.received_until.get().max(self.decided_until) + BEYOND_BITS as u64;
        while self.sent_until < self.closed_until.min(reach) {
            let price = cost(self.slots[self.slot(self.sent_until)].length + HEADER_LEN);
            if in_flight > 0 && in_flight + price > credit
                || self.is_paused()
                || !self.sender.is_clear(now, out)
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
        let lacking = (self.decided_until..self.sent_until).filter(|number| !self.ack.has(*number));
        let mut items: Probes = lacking.take(PROBE_PACKETS).collect();
        // If the leader has everything, its disks are slow or it is gone. The path is fine.
        let may_be_lost = !items.is_empty();
        if items.is_empty() && self.sent_until > self.decided_until {
            // Everything has come, but the client does not hear that it is decided. It asks
            // by sending the first entry again.
            let _ = items.push(self.decided_until);
        }
        let was_answered = !core::mem::replace(&mut self.is_overdue, true);
        let (Some(&first), leader) = (items.first(), self.direct.map(To::Peer)) else { return };
        let times = self.sender.sending(first).times;
        // A leader in this node loses nothing, and answers at once unless it has stepped down.
        let sibling =
            leader.filter(|leader| was_answered && times < SIBLING_SENDS && out.is_sibling(*leader));
        self.direct_failures +=
            u32::from(sibling.is_none() && leader.is_some() && was_answered && may_be_lost);
        // A lone entry gets no ack before its decision, so a slow disk looks like a blocked path. The
        // answer to one last direct packet tells them apart.
        let tested = leader.filter(|_| sibling.is_none() && self.direct_failures >= DIRECT_FAILURES);
        let cause = match (may_be_lost, sibling) {
            (true, _) => TimeoutCause::Loss,
            (false, Some(_)) => TimeoutCause::Unknown { stalled_since: None },
            (false, None) => TimeoutCause::Delay { has_asked: was_answered && times > 1 },
        };
        let on_link = items.iter().filter(|_| sibling.is_none() && !out.host().is_loopback);
        let length = on_link.map(|number| FRONT + self.slots[self.slot(*number)].length).max().unwrap_or(0);
        let (copies, tests_route) = (out.host().proposer_copies, tested.is_some());
        for number in
            self.sender.choose_probes(now, Timeout { items: &items, cause, length, copies, tests_route })
        {
            match sibling {
                Some(sibling) => self.send_to(now, number, sibling, out),
                None => self.send(now, number, out),
            }
        }
        if let Some(leader) = tested {
            self.detour_ends = now + DETOUR_TIME;
            self.send_to(now, first, leader, out);
        }
    }

    /// Sends again at once what was lost on the way to the leader: it has not come, though packets
    /// that left later were heard.
    pub(super) fn send_missed(&mut self, now: Nanos, out: &mut Outbox) {
        let first = self.decided_until.max(self.ack.received_until.get());
        for number in first..self.sent_until {
            let sending = match self.sender.judge(now, number, self.ack.heard_until(), out) {
                ItemFate::Lost(sending) => sending,
                ItemFate::InFlight => break,
                ItemFate::Repeated => continue,
            };
            let doublings = sending.times.saturating_sub(PROMPT_SENDS).min(10);
            let waited = now.saturating_sub(sending.at) > self.sender.round_trip() << doublings;
            // A policer explains the many sendings, and its pace already bounds the next ones.
            let is_due = sending.times < RESEND_LIMIT || waited || self.sender.path().is_policed();
            if !self.ack.has(number) && is_due {
                self.sender.on_loss(now, number);
                if !self.sender.is_clear(now, out) {
                    return;
                }
                self.send(now, number, out);
            }
        }
    }
}
