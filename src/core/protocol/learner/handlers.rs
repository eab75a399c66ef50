//! What a learner does with each kind of packet that has passed [`Learner::screen`].
//!
//! [`LearnedLog::learn`](super::LearnedLog::learn) reads the proposals, votes and decisions in every packet
//! first. The handlers note what the learner must report or ask, and when it must stop.

use super::{Learner, PEERS};
use crate::protocol::{Nanos, Outbox, Stop};
use core::net::SocketAddr;
use wire::{Admission, Body, Checkpoint, Packet, Phase2a, Repair, Retention, Role, flags};

impl Learner {
    #[inline]
    pub(super) fn dispatch(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        if packet.sender.role == Role::Learner && self.peers.first() != Some(&from) {
            self.peers.retain(|peer| *peer != from);
            self.peers.truncate(PEERS - 1);
            let _ = self.peers.insert(0, from); // The line above has made room.
        }
        self.learned.learn(packet);
        match packet.body {
            Body::Phase2a(body, _) => self.on_phase2a(from, packet, body, out),
            Body::Watermark(_) => self.on_watermark(now, from, packet, out),
            Body::Repair(body, _) if packet.has(flags::DECIDED) => self.on_repair(packet, body),
            Body::Prefix(body) if !packet.has(flags::ASK) => {
                self.catch_up.repaired(body.asked.get().saturating_sub(1))
            }
            Body::Checkpoint(body) => self.on_checkpoint(now, packet.sender.id, body, out),
            Body::ReadIndex(..) => self.hears_voter(from, packet),
            Body::JoinAnswer(..) if packet.header.log.get() != 0 => self.on_join_answer(now, from, packet),
            Body::Members(_, list) => self.former.hears_members(list),
            Body::Admission(body, _) => self.on_admission(now, packet, body, out),
            Body::Pressure(body, _) => self.controls.hears(self.log_id(), body.wanted.get()),
            Body::Retention(body, _) => self.on_retention(body),
            _ => {} // The log has read it, or the replica's link does.
        }
        if let Some(link) = &mut self.link {
            link.hears(now, packet, self.reader.ballot().proposer());
        }
    }

    /// The first or the last proposal of a run. Those between go straight to [`Learner::note_read`].
    #[inline]
    fn on_phase2a(&mut self, from: SocketAddr, packet: &Packet<'_>, body: &Phase2a, out: &mut Outbox) {
        out.admit_run();
        self.reader.heard(body.ballot(packet.sender), from);
        self.note_read(packet, body);
    }

    /// Counts a proposal for the next report to the leader.
    #[inline]
    pub(super) fn note_read(&mut self, packet: &Packet<'_>, body: &Phase2a) {
        self.reader.read(body.ballot(packet.sender), body.instance.get(), packet.header.length.get().into());
    }

    /// A leader tells how far the log goes, and may ask for a report.
    fn on_watermark(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Watermark(body) = packet.body else { return };
        let ballot = body.ballot.get();
        self.reader.heard(ballot, from);
        if packet.has(flags::ASK) {
            self.reader.asked_behind(ballot, body.proposed_until.get());
        }
        if ballot < self.reader.ballot() || body.proposed_until.get() < self.seen_until() {
            self.hears_lag(now, body, out);
        } else {
            self.end.lag.end();
        }
        if ballot >= self.reader.ballot() {
            self.hears_end(body);
            if [body.decided_until.get(), body.proposed_until.get()] == [self.delivered_until(); 2] {
                self.learned.compare_with(ballot);
            }
            self.attendance.hears_leader(now, packet.sender);
        }
    }

    /// Another process has sent a decided batch.
    fn on_repair(&mut self, packet: &Packet<'_>, body: &Repair) {
        self.catch_up.weigh(packet);
        self.catch_up.repaired(body.instance.get());
    }

    /// An acceptor tells what it keeps. The learner stops if nobody can send its next instance any more.
    fn on_checkpoint(&mut self, now: Nanos, acceptor: u16, body: &Checkpoint, out: &mut Outbox) {
        let next = self.delivered_until();
        if body.kept_from.get() > next {
            self.catch_up.repaired(next); // This is an answer, so the learner soon asks the next acceptor.
        }
        let Some(kept_from) = self.learned.hears_checkpoint(acceptor, body) else { return };
        // Another acceptor may still have the instance, so the learner waits for it until a timeout.
        let since = self.trimmed.filter(|(instance, _)| *instance == next).map_or(now, |(_, since)| since);
        self.trimmed = Some((next, since));
        if self.learned.is_gone() || now >= since + self.setup.suspect {
            out.stop(Stop::Trimmed { next, kept_from });
        }
    }

    /// A member of the log tells its promise, and how far it has accepted anything.
    fn on_join_answer(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>) {
        let Body::JoinAnswer(body, told) = packet.body else { return };
        self.hears_voter(from, packet);
        if body.ballot.get().epoch() < self.learned.epoch() {
            self.former.hears_acceptor(now, packet.sender.id, body, told.len());
        }
        let sent = (packet.sender, packet.header.sequence());
        if let Some(until) = self.end.hears_acceptor(now, sent, body, told) {
            self.learned.refuse_beyond(until.max(self.learned.window().known()));
        }
    }

    /// A leader tells on which terms the learner may attend.
    fn on_admission(&mut self, now: Nanos, packet: &Packet<'_>, body: &Admission, out: &mut Outbox) {
        if self.attendance.hears_verdict(now, packet.sender, body, out) {
            self.attend(now, out);
        }
    }

    /// A leader that holds clients back wants the replica to save beyond the newest checkpoint.
    fn on_retention(&mut self, body: &Retention) {
        // While a release is in flight no position counts, and nobody could save beyond that.
        if body.holds_clients == 1 && body.newest.get() < u64::MAX {
            self.controls.hears(self.log_id(), body.newest.get() + 1);
        }
    }
}
