//! What a proposer does with each kind of packet that has passed its [screening](super::screening).
//!
//! A candidate collects promises in [`Proposer::on_phase1b`], and a leader counts votes in
//! [`Proposer::on_phase2b`]. Both propose at the end of the turn, by the rules of
//! [`Proposals`](crate::protocol::safety::proposals::Proposals).

use super::{Proposer, Stage};
use crate::protocol::{IgnoreReason, Nanos, Outbox, To};
use core::net::SocketAddr;
use wire::{Body, Hello, Nack, Packet, Phase2a, RangeRecord, Report, Role, Watermark, flags};

impl Proposer {
    #[inline]
    pub(super) fn dispatch(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        match packet.body {
            Body::Phase1a(body) => self.proposals.heard_of(body.ballot.get()),
            Body::Phase1b(..) => self.on_phase1b(now, from, packet, out),
            Body::Phase2a(body, _) => self.on_phase2a(now, from, packet, body, out),
            Body::Phase2b(..) => self.on_phase2b(now, from, packet, out),
            Body::Nack(body) => self.on_nack(now, packet, body, out),
            Body::Submit(..) => self.on_submit(now, from, packet, out),
            Body::Watermark(body) => self.on_watermark(now, from, packet, body, out),
            Body::Heartbeat(_) => self.on_heartbeat(now, from, packet, out),
            Body::Reach(..) => self.election.hears(now, packet, self.highest()),
            Body::Repair(..) => self.on_repair(now, packet, out),
            Body::CatchUp(..) => self.on_catch_up(now, from, packet, out),
            Body::Prefix(body) if packet.has(flags::ASK) => self.on_prefix(now, from, body, out),
            Body::Upgrade(body) if packet.sender.role == Role::Acceptor => {
                self.upgrade.on_answer(now, packet.sender.id, body);
            }
            Body::Report(body) => self.on_report(now, from, packet, body, out),
            Body::Join(_) => self.on_join(from, out),
            Body::Request(..) => self.on_request(now, from, packet, out),
            Body::Pressure(body, _) => self.on_pressure(now, packet.sender.id, body, out),
            Body::Checkpoint(body) => self.proposals.hears_checkpoint(body),
            Body::Hello(body, _) => self.on_hello(now, from, packet, body, out),
            Body::Members(..) | Body::SeatReport(..) | Body::ServiceReport(..) => {} // The screening has read them.
            _ => out.ignore(IgnoreReason::ForOthers),
        }
    }

    /// A leader proposes a batch, which this proposer keeps as a learner does.
    #[inline]
    fn on_phase2a(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Phase2a,
        out: &mut Outbox,
    ) {
        self.hears_leader(now, body.ballot(packet.sender), from, out);
        self.hears_proposal(body, packet);
        out.admit_run();
    }

    /// An acceptor has refused a ballot, because it has promised a higher one.
    fn on_nack(&mut self, now: Nanos, packet: &Packet<'_>, body: &Nack, out: &mut Outbox) {
        if body.refused.get() == self.proposals.ballot() {
            self.outranked(now, body.promised.get(), packet.has(flags::FENCE), out);
        }
    }

    /// A client submits an entry.
    #[inline]
    fn on_submit(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        self.submit(now, from, packet, out);
        out.admit_run();
    }

    /// A leader tells how far the log is decided, and may ask how far this proposer has read.
    fn on_watermark(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Watermark,
        out: &mut Outbox,
    ) {
        let ballot = body.ballot.get();
        self.hears_leader(now, ballot, from, out);
        self.proposals.learn(packet);
        if packet.has(flags::ASK) {
            self.follower.reader.asked_behind(ballot, body.proposed_until.get());
        }
    }

    /// Another process has sent a decided batch, or an acceptor one that this candidate has fetched.
    fn on_repair(&mut self, now: Nanos, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Repair(body, batch) = packet.body else { return };
        let (instance, ballot) = (body.instance.get(), body.ballot.get());
        if packet.has(flags::DECIDED) {
            self.catch_up.weigh(packet);
            self.catch_up.repaired(instance);
            self.outranked(now, ballot, false, out);
            self.proposals.learn(packet);
            self.forward_repair(packet, out);
        } else if self.proposals.accepted_elsewhere(instance, ballot, batch)
            && let Stage::Preparing(candidate) = &mut self.stage
        {
            candidate.progress = now;
        }
    }

    /// Another process asks for decided batches.
    fn on_catch_up(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::CatchUp(body, ranges) = packet.body else { return };
        let end = RangeRecord::all(ranges).last().map_or(0, |range| range.until);
        self.catch_up.overheard(now, body.have_until.get(), end);
        let is_awaited = !self.is_outdated(packet.sender) && !self.guests.is_passive(packet.sender);
        if packet.sender.role == Role::Learner && is_awaited {
            self.follower.askers.asks(now, packet.sender, body.have_until.get());
        }
        self.repair(now, from, packet, out);
    }

    /// A learner compares what it has delivered. Whoever answers its requests for batches answers this too.
    fn on_prefix(&mut self, now: Nanos, from: SocketAddr, question: &wire::Prefix, out: &mut Outbox) {
        let answers = self.serves_repairs() || self.stands_in_for_leader(now);
        if let Some(answer) = self.proposals.prefix(question.asked.get()).filter(|_| answers) {
            out.send(To::Peer(from), &answer, &[]);
        }
    }

    /// A receiver tells the leader how far it has read, and how much room it has.
    fn on_report(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Report,
        out: &mut Outbox,
    ) {
        let is_current = body.ballot.get() == self.proposals.ballot() && !self.is_outdated(packet.sender);
        let Some(mut phase2) = self.phase2().filter(|_| is_current) else { return };
        phase2.traffic.flow.heard(now, packet.sender, &body.room, out);
        phase2.traffic.flow.delivered(packet.sender, body.delivered_until.get());
        phase2.leader.tenure.stragglers.note_progress(from, body.delivered_until.get());
        if packet.sender.role == Role::Acceptor {
            phase2.confirm_reading(now, packet.sender.id, body.room.read_until.get());
        }
    }

    /// An acceptor has no log. If its disk is only not mounted, it must not found a new log while a proposer
    /// knows what is decided in one.
    fn on_join(&mut self, from: SocketAddr, out: &mut Outbox) {
        if self.decided_until() > 0 {
            self.heartbeat(To::Peer(from), 0, out);
        }
    }

    /// A learner asks for a control entry, or for another member list.
    fn on_request(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Request(body, batch) = packet.body else { return };
        if let Some(control) = batch.control() {
            self.requested(now, (packet.sender.id, body.applied_until.get()), control, out);
        } else if let Some(list) = batch.members() {
            self.members_requested(now, from, list, out);
        }
    }

    /// Another process greets, or says that it ends.
    fn on_hello(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Hello,
        out: &mut Outbox,
    ) {
        let sender = packet.sender;
        if body.ends(sender) {
            self.traffic.flow.ends(sender);
            self.levels.forget(sender);
            if sender.role == Role::Proposer {
                self.election.ends(now, sender);
            }
        } else if sender.role == Role::Acceptor && packet.header.log.get() == 0 {
            self.acceptors.hears_blank(now, sender.id);
        } else if sender.role == Role::Learner && packet.has(flags::ASK) && self.leads() {
            self.watermark(To::Peer(from), flags::ASK, out);
        }
    }
}
