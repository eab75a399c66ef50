//! What an acceptor does with each kind of packet that its [eligibility](super::eligibility) has admitted.
//!
//! Phase 1a and phase 2a are plain Paxos, and their rules are in
//! [`AcceptorState`](crate::protocol::safety::acceptor_state::AcceptorState). Votes and refusals leave at the
//! end of the turn, so that one packet answers many.

use super::{Acceptor, SCAN};
use crate::limits::MS;
use crate::protocol::{IgnoreReason, Nanos, Outbox, To};
use core::net::SocketAddr;
use wire::{
    Ballot, Body, ClockReading, ExpiredLife, Fetch, Hello, Packet, Phase1a, Phase2a, RangeRecord,
    ReadRequest, Role, Room, Upgrade, Watermark, flags,
};
use zerocopy::FromZeros;

impl Acceptor {
    #[inline]
    pub(super) fn dispatch(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let role = packet.sender.role;
        match packet.body {
            Body::Phase1a(body) => self.on_phase1a(from, packet, body, out),
            Body::Phase2a(body, _) => self.on_phase2a(now, from, packet, body, out),
            Body::Watermark(body) => self.on_watermark(now, from, packet, body, out),
            Body::Repair(..) if packet.has(flags::DECIDED) => self.on_repair(packet, out),
            Body::Fetch(body, ranges) => self.on_fetch(from, body, ranges),
            Body::CatchUp(_, ranges) => self.on_catch_up(from, role, ranges, out),
            Body::ReadRequest(body) => self.on_read_request(from, packet, body, out),
            Body::ClockReading(body) if role == Role::Learner => on_clock_reading(now, from, body, out),
            Body::ExpiredLife(body) => self.on_expired_life(now, body, out),
            Body::Retention(body, _) => self.state.hears_retention(body, packet.extensions().only_copy, out),
            Body::Upgrade(body) if packet.has(flags::ASK) => self.on_upgrade(now, from, body, out),
            Body::Checkpoint(body) => self.state.hears_checkpoint(body),
            Body::Hello(body, _) => self.on_hello(now, from, packet, body, out),
            Body::LogDigest(_) | Body::SeatReport(..) => {} // The eligibility has read them.
            _ => out.ignore(IgnoreReason::ForOthers),
        }
    }

    /// A candidate asks for a promise. The acceptor gives it unless it has promised a higher ballot.
    fn on_phase1a(&mut self, from: SocketAddr, packet: &Packet<'_>, body: &Phase1a, out: &mut Outbox) {
        let ballot = body.ballot.get();
        if self.levels.is_below(packet.sender, self.state.level()) {
            return out.ignore(IgnoreReason::OutdatedSender); // This candidate cannot read the log.
        }
        if self.promise_budget.is_spent() && ballot > self.promised() {
            return out.ignore(IgnoreReason::NoSpace);
        }
        if self.store().top() == 0 && ballot >= self.promised() {
            self.eligibility.identity.answer(from, out); // the leader of a new log must know its founders' levels
        }
        let to = if packet.has(flags::ASK) { To::Group(Role::Proposer) } else { To::Peer(from) };
        if !self.state.prepare(ballot, body.from.get(), to, out) {
            self.refusal_due = Some((from, ballot));
        }
    }

    /// A leader proposes a batch. The acceptor accepts it unless it has promised a higher ballot.
    pub(super) fn accept(&mut self, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Phase2a(body, batch) = packet.body else { return };
        let ballot = body.ballot(packet.sender);
        if self.state.refuses(ballot) {
            self.refusal_due = Some((from, ballot));
        } else if self.takes_proposal(body.instance.get(), batch.as_bytes().len(), out) {
            let in_order = ballot == self.promised() && self.vote_timing.is_next(&self.state, body);
            self.state.accept(packet, out);
            self.vote_timing.set_ballot(self.state.promised());
            self.vote_timing.accepted(body, packet, in_order);
            if body.instance.get() + 1 == self.vote_timing.read_until {
                self.disk.expects_more = packet.has(flags::WAITING);
            }
        } else {
            // As if the batch had not come: the leader goes on without an acceptor that does not
            // read.
            self.state.learn(packet, out);
            out.ignore(IgnoreReason::NoSpace);
        }
    }

    /// The first or the last proposal of a run. Those between go straight to [`Acceptor::accept`].
    #[inline]
    fn on_phase2a(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Phase2a,
        out: &mut Outbox,
    ) {
        self.accept(from, packet, out);
        self.hears_leader(now, body.ballot(packet.sender), from, packet);
        out.admit_run();
    }

    /// A leader tells how far the log is decided, and may ask for a vote.
    fn on_watermark(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Watermark,
        out: &mut Outbox,
    ) {
        let ballot = body.ballot.get();
        if ballot < self.promised() {
            self.refusal_due = Some((from, ballot));
        }
        self.state.learn(packet, out);
        self.hears_leader(now, ballot, from, packet);
        if ballot == self.promised() && packet.has(flags::ASK) {
            // Nobody else waits for a node's vote on nothing.
            let is_routine =
                self.state.votes().is_empty() && !out.host().siblings.is_empty() && out.host().is_unicast;
            self.vote_timing.asked_behind(body.proposed_until.get(), is_routine);
        }
    }

    /// Another process has sent a decided batch.
    fn on_repair(&mut self, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Repair(body, batch) = packet.body else { return };
        let instance = body.instance.get();
        self.catch_up.weigh(packet);
        self.catch_up.repaired(instance);
        self.healing.repaired(instance);
        if !self.state.wants(instance, SCAN) {
            out.ignore(IgnoreReason::UnwantedRepair);
        } else if self.has_room(batch.as_bytes().len(), out) {
            self.state.learn(packet, out);
        } else {
            out.ignore(IgnoreReason::NoSpace);
        }
    }

    /// A proposer asks for batches. Only the promised leader hears of undecided ones.
    fn on_fetch(&mut self, from: SocketAddr, body: &Fetch, ranges: &[RangeRecord]) {
        let ballot = body.ballot.get();
        if ballot.is_zero() || ballot == self.promised() {
            self.history.ask(body, ranges);
        } else {
            self.refusal_due = Some((from, ballot));
        }
    }

    /// A learner asks for decided batches. So does the gateway of this node, with learners outside the node.
    fn on_catch_up(&mut self, from: SocketAddr, role: Role, ranges: &[RangeRecord], out: &mut Outbox) {
        if role == Role::Learner || out.is_sibling(To::Peer(from)) {
            self.history.ask(&Fetch::new(Ballot::ZERO, from), ranges);
        } else {
            out.ignore(IgnoreReason::ForOthers);
        }
    }

    /// A replica asks how far the log may be decided, so that it can read.
    fn on_read_request(
        &mut self,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &ReadRequest,
        out: &mut Outbox,
    ) {
        // Its votes may have gone only to the leader, and the read must not depend on that one.
        match self.state.votes().last().is_some_and(|last| last.until > body.delivered_until.get()) {
            true if self.disk.is_running() => self.vote_timing.due = true,
            true => self.state.vote(To::Peer(from), 0, Room::new_zeroed(), out),
            false => {}
        }
        self.state.answer_read(To::Peer(from), packet.sender.incarnation, body, out);
    }

    /// Another process knows a later life of this acceptor.
    fn on_expired_life(&mut self, now: Nanos, body: &ExpiredLife, out: &mut Outbox) {
        let change = self.state.life_over(now, body, out);
        self.changed(now, change, out);
    }

    /// The leader asks for how long all servers have supported the next level. An acceptor without a disk
    /// continues the count of the others, so that a restart does not begin it anew.
    fn on_upgrade(&mut self, now: Nanos, from: SocketAddr, question: &Upgrade, out: &mut Outbox) {
        let now_s = out.host().epoch.saturating_add(now) / (1000 * MS);
        let begun =
            question.age().map(|age| now_s.saturating_sub(if out.is_durable() { 0 } else { age.into() }));
        self.upgraded_at_s = self.upgraded_at_s.or(begun).filter(|_| question.hears_older == 0);
        let age = self.upgraded_at_s.map(|at| u32::try_from(now_s.saturating_sub(at)).unwrap_or(u32::MAX));
        out.send(To::Peer(from), &Upgrade::new(age), &[]);
    }

    /// Another process greets, and may ask how this acceptor stands.
    fn on_hello(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &Hello,
        out: &mut Outbox,
    ) {
        let role = packet.sender.role;
        if let Some(level) = body.level().filter(|_| !role.is_guest()) {
            self.levels.greeted(now, packet.sender, None, level);
        }
        if !packet.has(flags::ASK) {
            return;
        }
        if role == Role::Acceptor {
            self.announce_due = true;
        } else {
            self.reports.is_due |= role == Role::Proposer;
            self.vote_timing.due = true;
        }
        // An acceptor asks the peers that it has heard for a digest, and a proposer needs the protocol level.
        if matches!(role, Role::Acceptor | Role::Proposer) && body.level().is_some() {
            self.eligibility.identity.answer(from, out);
        }
    }
}

/// A replica asks for the time of this host.
fn on_clock_reading(now: Nanos, from: SocketAddr, body: &ClockReading, out: &mut Outbox) {
    let unix_ns = out.host().epoch.saturating_add(now).into();
    out.send(To::Peer(from), &ClockReading { unix_ns, ..*body }, &[]);
}
