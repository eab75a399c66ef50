//! What the leader sends again, because it was lost or nobody answers.

use super::{Nanos, Outbox, Phase2, STALL, To};
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, RESEND_LIMIT};
use crate::protocol::transport::sending::{ItemFate, Probes, Timeout, TimeoutCause};
use wire::{Range, Role, flags};

/// Instances that a turn sends again at most.
const RESEND: usize = 128;
/// If a stalled leader has lost so many copies of a proposal, its path is blocked.
const BLOCKED_TIMES: u16 = 4;

impl Phase2<'_> {
    /// Sends again at once what was lost on the way to an acceptor: its vote leaves the instance
    /// out, though it has heard packets that left later.
    pub(super) fn send_missed(&mut self, now: Nanos, out: &mut Outbox) {
        let sender = &mut self.traffic.sender;
        sender.set_least_delay(out.host().round_trips.quorum.max(sender.estimate().answer_delay));
        if !self.may_have_lost() {
            return;
        }
        let mut left = RESEND;
        let (frontier, ballot) = (self.frontier(), self.proposals.ballot());
        let undecided = Range::new(frontier, self.leader.sent_until.max(frontier));
        for acceptor in 0..self.acceptors.set.len() {
            // The others decide without one that does not keep up. What it missed is sent again
            // only when they have not.
            let id = self.acceptors.set.ids()[acceptor];
            let slow = self.traffic.flow.has_left((Role::Acceptor, id));
            let waited = if slow { 2 * self.traffic.sender.estimate().round_trip } else { 0 };
            let left_out = self.proposals.window().tally.left_out(acceptor, ballot, undecided);
            for instance in left_out.iter().flat_map(|range| range.first..range.until) {
                let sending =
                    match self.traffic.sender.judge(now, instance, self.leader.heard_until[acceptor], out) {
                        ItemFate::Lost(sending) => sending,
                        ItemFate::InFlight => break,
                        ItemFate::Repeated => continue,
                    };
                let early = now.saturating_sub(sending.at) < waited;
                // After so many attempts the acceptors probably have no space. The timer's probes find out.
                let is_refused = sending.times >= RESEND_LIMIT && sending.at >= self.progress;
                if early || self.has_majority(instance) {
                    continue;
                }
                if sending.times >= BLOCKED_TIMES && now >= self.progress + STALL {
                    out.publish_blocked_path(now);
                }
                if is_refused {
                    continue;
                }
                self.traffic.sender.on_loss(now, instance);
                if left == 0 || out.room() == 0 || !self.traffic.sender.is_clear(now, out) {
                    return; // the next votes show the rest
                }
                left -= 1;
                self.traffic.pause_long_entries(now);
                self.resend_2a(now, instance, out);
            }
        }
    }

    /// Whether an acceptor has heard packets that left well after an undecided instance.
    pub(super) fn may_have_lost(&self) -> bool {
        // If the first one was sent only once, all others left later.
        let first = self.traffic.sender.item(self.frontier()).sending;
        let heard = &self.leader.heard_until[..self.acceptors.set.len()];
        self.frontier() < self.leader.sent_until
            && (first.times != 1 || heard.iter().any(|until| first.is_overtaken(*until)))
    }

    pub(super) fn has_majority(&self, instance: u64) -> bool {
        let votes = self.proposals.window().tally.count(self.proposals.ballot(), instance);
        votes >= self.acceptors.set.majority()
    }

    /// The retransmission timer fired: sends some of what no majority has accepted.
    pub(super) fn resend(&mut self, now: Nanos, out: &mut Outbox) {
        let progress = self.progress;
        if !self.traffic.sender.on_timer(now, Some(progress), out) {
            return;
        }
        let undecided = self.frontier()..self.leader.sent_until;
        let items: Probes =
            undecided.filter(|instance| !self.has_majority(*instance)).take(PROBE_PACKETS).collect();
        let on_link = items.iter().filter(|_| !out.host().is_loopback);
        let copies = if self.repeats_to_all(out) { out.host().copies } else { self.acceptors.set.len() };
        let timeout = Timeout {
            items: &items,
            cause: if now >= progress + STALL {
                TimeoutCause::Stall { since: progress, copies }
            } else {
                TimeoutCause::Unknown
            },
            length: on_link.map(|instance| self.packet_length(*instance)).max().unwrap_or(0),
        };
        for instance in self.traffic.sender.choose_probes(now, timeout) {
            self.resend_2a(now, instance, out);
        }
        if items.is_empty() {
            self.watermark(To::Group(Role::Acceptor), flags::ASK, out);
        }
    }
}
