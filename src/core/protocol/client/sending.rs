//! How a client sends its entries: for the first time, after a loss, and after a timeout.

use super::{Client, Nanos};
use crate::limits::LEADER_BACKLOG;
use crate::protocol::transport::flow::cost;
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, RESEND_LIMIT};
use crate::protocol::transport::sending::{ItemFate, Load, Probes, Timeout, TimeoutCause, Turn};
use crate::protocol::{Outbox, To};
use wire::{BEYOND_BITS, HEADER_LEN};

/// The client backs off after it has sent an entry this often. The leader is then refusing it, not losing it.
const PROMPT_SENDS: u16 = 24;
/// How often an entry goes only to the leader in the client's own node. After eight timeouts that leader may be
/// cut off, so the others are asked too.
const SIBLING_SENDS: u16 = 8 * PROBE_PACKETS as u16;

impl Client {
    /// Tells the sender how long an answer of the leader takes at least.
    #[inline]
    pub(super) fn adapt_timeout(&mut self, out: &Outbox) {
        let queued = if self.is_paused() { LEADER_BACKLOG } else { self.sender.estimate().answer_delay };
        self.sender.set_least_delay(out.host().round_trips.through_leader().max(queued));
    }

    /// Sends the entries that are lost, and then new ones.
    #[inline]
    pub(super) fn send_entries(&mut self, now: Nanos, out: &mut Outbox) {
        let turn = Turn { is_drained: self.lacking(self.received_until()).next().is_none(), copies: 1 };
        self.sender.begin_turn(now, turn, |sender| {
            (self.entries.decided_until()..self.sent_until)
                .filter(|number| !self.leader.has(*number) && now >= sender.item(*number).overdue_from)
                .map(|number| self.entries.packet_length(number))
                .sum()
        });
        self.send_missed(now, out);
        self.send_new(now, out);
    }

    /// The retransmission timer has fired.
    pub(super) fn on_retransmit_timer(&mut self, now: Nanos, out: &mut Outbox) {
        if !self.session.is_open() {
            self.sender.back_off();
            self.ask_at_once();
        } else if self.sender.on_timer(now, None, out) {
            self.probe(now, out);
        }
    }

    /// Nothing has got through for a whole timeout, so the client repeats its oldest entries.
    pub(super) fn probe(&mut self, now: Nanos, out: &mut Outbox) {
        let mut items: Probes = self.lacking(self.decided_until()).take(PROBE_PACKETS).collect();
        // If the leader has everything, its disks are slow or it is gone. The path is fine.
        let may_be_lost = !items.is_empty();
        if items.is_empty() && self.has_entries_in_flight() {
            // Everything has come, but the client does not hear that it is decided. It asks
            // by sending the first entry again.
            let _ = items.push(self.decided_until());
        }
        let was_answered = self.route.on_timeout();
        let Some(&first) = items.first() else { return };
        let times = self.sender.item(first).sending.times;
        // A leader in this node loses nothing, and answers at once unless it has stepped down.
        let asks_sibling = was_answered && times < SIBLING_SENDS;
        if let Some(sibling) = self.route.leader().filter(|leader| asks_sibling && out.is_sibling(*leader)) {
            let cause = if may_be_lost { TimeoutCause::Loss } else { TimeoutCause::Unknown };
            let timeout = Timeout { items: &items, cause, length: 0 };
            for number in self.sender.choose_probes(now, timeout) {
                self.send_to(now, number, sibling, out);
            }
            return;
        }
        let tested = self.route.on_probes(now, was_answered && may_be_lost);
        let on_link = items.iter().filter(|_| !out.host().is_loopback);
        let timeout = Timeout {
            items: &items,
            cause: match may_be_lost {
                true => TimeoutCause::Loss,
                false => TimeoutCause::Delay { has_asked: was_answered && times > 1 },
            },
            length: on_link.map(|number| self.entries.packet_length(*number)).max().unwrap_or(0),
        };
        for number in self.sender.choose_probes(now, timeout) {
            self.send(now, number, out);
        }
        if let Some(leader) = tested {
            self.send_to(now, first, leader, out);
        }
    }

    /// Whether entries were sent to the present leader that are not decided.
    #[inline]
    pub(super) fn has_entries_in_flight(&self) -> bool {
        self.sent_until > self.decided_until()
    }

    /// Sends the entries that are closed, as far as the leader's credit and the path allow.
    fn send_new(&mut self, now: Nanos, out: &mut Outbox) {
        let (first, credit) = (self.received_until(), self.leader.credit(self.setup.layout.packet));
        let mut in_flight: u64 = self.lacking(first).map(|number| self.price(number)).sum();
        let reach = first + BEYOND_BITS as u64; // An ack can tell of no entries beyond that.
        while self.sent_until < self.entries.closed_until().min(reach) {
            let price = self.price(self.sent_until);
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

    /// Sends again at once what was lost on the way to the leader: it has not come, though packets
    /// that left later were heard.
    fn send_missed(&mut self, now: Nanos, out: &mut Outbox) {
        for number in self.received_until()..self.sent_until {
            let sending = match self.sender.judge(now, number, self.leader.heard_until(), out) {
                ItemFate::Lost(sending) => sending,
                ItemFate::InFlight => break,
                ItemFate::Repeated => continue,
            };
            let doublings = sending.times.saturating_sub(PROMPT_SENDS).min(10);
            let waited = now.saturating_sub(sending.at) > self.sender.estimate().round_trip << doublings;
            // A policer explains the many sendings, and its pace already bounds the next ones.
            let is_due = sending.times < RESEND_LIMIT || waited || self.sender.estimate().is_policed;
            if !self.leader.has(number) && is_due {
                self.sender.on_loss(now, number);
                if !self.sender.is_clear(now, out) {
                    return;
                }
                self.send(now, number, out);
            }
        }
    }

    /// Sends an entry on the present route.
    fn send(&mut self, now: Nanos, number: u64, out: &mut Outbox) {
        let to = self.route.choose(now, self.sender.estimate().is_policed, out);
        self.send_to(now, number, to, out);
    }

    #[inline]
    fn send_to(&mut self, now: Nanos, number: u64, to: To, out: &mut Outbox) {
        let has_link = !out.host().is_loopback && !out.is_sibling(to);
        let load = if has_link { Load::Packet(self.entries.packet_length(number)) } else { Load::None };
        let again = self.sender.on_sent(now, number, out.sequence(), load);
        out.count_repeats(u64::from(again));
        self.entries.send(self.session.number(), number, to, again, out);
    }

    /// The first entry that the leader may lack.
    #[inline]
    fn received_until(&self) -> u64 {
        self.decided_until().max(self.leader.received_until())
    }

    /// The entries from `first` on that were sent, and that the leader lacks as far as the client knows.
    #[inline]
    fn lacking(&self, first: u64) -> impl Iterator<Item = u64> {
        (first..self.sent_until).filter(|number| !self.leader.has(*number))
    }

    /// What an entry takes of the leader's credit.
    #[inline]
    fn price(&self, number: u64) -> u64 {
        cost(self.entries.length(number) + HEADER_LEN)
    }

    /// Whether the leader wants nothing more until it has decided some of this client's entries.
    #[inline]
    fn is_paused(&self) -> bool {
        self.leader.refuses_entries() && self.has_entries_in_flight()
    }
}
