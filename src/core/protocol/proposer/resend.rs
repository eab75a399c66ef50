//! What the leader sends again, because it was lost or nobody answers.

use super::super::outbox::{Outbox, To};
use super::{Nanos, PACE, Proposer, RETRANSMIT, STALL};
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, RESEND_LIMIT};
use crate::protocol::transport::sending::{Probes, Sender};
use core::net::SocketAddr;
use wire::{Phase2b, Range, Role, flags};

/// Instances that a turn sends again at most.
const RESEND: usize = 128;
/// If a stalled leader has lost so many copies of a proposal, its path is blocked.
const BLOCKED_TIMES: u16 = 4;

impl Proposer {
    /// Sends again at once what was lost on the way to an acceptor: its vote leaves the instance
    /// out, though it has heard packets that left later.
    pub(super) fn send_missed(&mut self, now: Nanos, out: &mut Outbox) {
        self.leader
            .sender
            .rto
            .set_path(out.host().round_trips.quorum.max(self.leader.sender.path.answer_delay()));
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
            let slow = self.leader.flow.has_left((Role::Acceptor, id));
            let waited = if slow { 2 * self.leader.sender.rto.round_trip() } else { 0 };
            let left_out = self.proposals.window().tally.left_out(acceptor, ballot, undecided);
            for instance in left_out.iter().flat_map(|range| range.first..range.until) {
                let sending = self.leader.sender.sending(instance);
                let lost =
                    self.leader.sender.is_lost(now, &sending, self.leader.heard_until[acceptor], PACE, out);
                if !lost && sending.times == 1 {
                    break; // all that comes after it was sent later
                }
                let early = now.saturating_sub(sending.at) < waited;
                // After so many attempts the acceptors probably have no space. The timer's probes find out.
                let is_refused = sending.times >= RESEND_LIMIT && sending.at >= self.fitness.progress;
                if !lost || early || self.has_majority(instance) {
                    continue;
                }
                if sending.times >= BLOCKED_TIMES && now >= self.fitness.progress + STALL {
                    out.publish_blocked_path(now);
                }
                if is_refused {
                    continue;
                }
                self.leader.sender.lost(now, instance);
                // Timeouts alone could mean a slow disk, and a loss alone could be random.
                if self.leader.sender.rto.is_backed_off() {
                    self.leader.sender.path.collapse();
                }
                if left == 0 || out.room() == 0 || !self.leader.sender.path.is_clear(now, PACE, out) {
                    return; // the next votes show the rest
                }
                left -= 1;
                self.pause_long_entries(now);
                self.resend_2a(now, instance, out);
            }
        }
    }

    /// Whether an acceptor has heard packets that left well after an undecided instance.
    pub(super) fn may_have_lost(&self) -> bool {
        // If the first one was sent only once, all others left later.
        let first = self.leader.sender.sending(self.frontier());
        let heard = &self.leader.heard_until[..self.acceptors.set.len()];
        self.frontier() < self.leader.sent_until
            && (first.times != 1 || heard.iter().any(|until| first.is_overtaken(*until)))
    }

    pub(super) fn has_majority(&self, instance: u64) -> bool {
        let votes = self.proposals.window().tally.count(self.proposals.ballot(), instance);
        votes >= self.acceptors.set.majority()
    }

    /// Measures a round trip by the newest vote, if the leader sent its instance only once. Such a
    /// vote has not waited for anything else. The acceptor of this node tells nothing about the network.
    pub(super) fn measure(&mut self, now: Nanos, from: SocketAddr, vote: &Phase2b, out: &mut Outbox) {
        if out.host().siblings.contains(&from) {
            return;
        }
        let top = self.proposals.window().tally.top(self.proposals.ballot()).min(vote.room.read_until.get());
        if top > self.leader.measured_until {
            self.leader.measured_until = top;
            if self.leader.sender.measure(now, top - 1) {
                let Sender { path, rto, .. } = &self.leader.sender;
                out.publish_path(rto.round_trip(), path.is_limiting(), path.is_policed());
            }
        }
    }

    /// The retransmission timer fired: sends some of what no majority has accepted.
    pub(super) fn resend(&mut self, now: Nanos, out: &mut Outbox) {
        let progress = self.fitness.progress;
        let Some(since) = self.leader.waiting_since.map(|since| since.max(progress)) else { return };
        let due = since + self.leader.sender.rto.timeout();
        if now < due {
            self.leader.waiting_since = Some(since);
            out.arm(RETRANSMIT, due);
            return;
        }
        self.leader.waiting_since = None; // set again by the turn
        self.leader.sender.rto.probes(now, out.sequence());
        let undecided = self.frontier()..self.leader.sent_until;
        let waiting = undecided.filter(|instance| !self.has_majority(*instance));
        let probe: Probes = waiting.take(PROBE_PACKETS).collect();
        // With many copies, too few proposals are in flight for a later one to reveal the loss.
        if let Some(first) = probe.first().filter(|_| self.leader.sender.path.has_many_copies()) {
            self.leader.sender.lost(now, *first);
        }
        let on_link = probe.iter().filter(|_| !out.host().is_loopback);
        let length = on_link.map(|instance| self.packet_length(*instance)).max().unwrap_or(0);
        let copies = match self.repeats_to_all(out) {
            true => out.host().copies,
            false => self.acceptors.set.len(),
        };
        if now >= progress + STALL {
            self.leader.sender.path.note_stall(now, progress, length * copies);
        }
        // Where answers have lately been late and not lost, the copies of several probes would fill the queue.
        let is_slow = self.leader.sender.path.has_many_copies() && self.leader.sender.rto.was_early();
        let count = if is_slow { 1 } else { self.leader.sender.path.probes(length) };
        for instance in self.leader.sender.probes(&probe, count, length * copies) {
            self.resend_2a(now, instance, out);
        }
        if probe.is_empty() {
            self.watermark(To::Group(Role::Acceptor), flags::ASK, out);
        }
    }
}
