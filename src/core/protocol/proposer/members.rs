//! How a proposer passes the member list on, and when a leader changes it.
//!
//! A command asks for a list. The leader first asks the acceptors for fresh reports, and refuses a list that
//! would stop the cluster or lose a state. It gives a newcomer its vote by itself, once that has caught up.

use super::super::outbox::{Outbox, To};
use super::super::safety::ballots::Stage;
use super::super::safety::epochs::{dropped_newcomers, epoch_of};
use super::super::safety::succession::LogPhase;
use super::leader::Leader;
use super::{FLOW, Nanos, Proposer, RETRANSMIT};
use crate::limits::MS;
use crate::members::ChangeRefusal;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::{Ballot, Body, MemberList, Members, Packet, Role, Seat, flags, level};
use zerocopy::{FromZeros, IntoBytes};

/// How many no-ops are in flight while a leader fills the rest of an epoch. Values go in between.
const FILL_AHEAD: u64 = 64;
/// How long the acceptors have at least to answer, before the leader refuses a list.
const INQUIRY: Nanos = 300 * MS;

/// What an acceptor said last, with the present list.
#[derive(Clone, Copy)]
struct Report {
    id: u16,
    at: Nanos,
    life: u64,
    kept_from: u64,
}

#[derive(Default)]
pub(super) struct MemberWatch {
    reports: Vec<Report>,
    /// The version that a command asks for, since when it does, and when it last did.
    inquiry: Option<(u32, Nanos, Nanos)>,
    /// The list to propose next.
    wanted: Option<MemberList>,
    /// The last list that was proposed, by ballot and version.
    proposed: (Ballot, u32),
    /// How far the log was decided when the newcomers were asked last, and the time before.
    marks: [Option<u64>; 2],
    /// The version of the list in the applied log, and an instance below which it was decided.
    logged: (u32, u64),
    /// The acceptors were told that this epoch has decided something.
    has_told_progress: bool,
}

/// Following the list.
impl Proposer {
    /// Takes the lists and reports in a packet. Returns whether the packet is of an epoch that it knows.
    #[inline]
    pub(super) fn follows_members(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) -> bool {
        let epoch = epoch_of(packet);
        // The list may have come before this proposer knew its log.
        if (epoch > self.proposals.epoch() || matches!(packet.body, Body::Members(..)))
            && let Some(list) = out.newer_members(self.log.log_id(), self.proposals.members())
        {
            self.adopt(now, list, out);
        }
        match packet.body {
            Body::Members(..) => self.hears_report(now, packet),
            Body::Phase2b(..) if epoch < self.proposals.epoch() => self.tell_members(To::Peer(from), 0, out),
            Body::Join(_) => self.tell_members(To::Peer(from), 0, out),
            _ => {}
        }
        epoch <= self.proposals.epoch()
    }

    /// Tells the list to a process that has just proven that it runs, or that greets. Its
    /// configuration may be outdated.
    #[inline]
    pub(super) fn introduce_members(&self, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        if let Body::Hello(hello, _) = packet.body
            && packet.header.cluster.get() == self.setup.layout.cluster
        {
            let answers =
                hello.asked() == Some((packet.sender.role, packet.sender.id)) && !packet.has(flags::ASK);
            let is_served = packet.has(flags::ASK) || self.leads() && packet.sender.role == Role::Client;
            if answers || hello.level().is_some() && is_served {
                self.tell_members(To::Peer(from), 0, out);
            }
        }
    }

    pub(super) fn tell_members(&self, to: To, flags: u8, out: &mut Outbox) {
        if let Some(list) = self.proposals.members().and_then(MemberList::to_bytes) {
            let body = Members { holds_until: self.decided_until().into(), ..Members::new_zeroed() };
            out.send_flagged(to, flags, &body, &[list.as_bytes()]);
        }
    }

    /// Only voters lead, so that a node that leaves also gives up the lead.
    pub(super) fn may_lead(&self) -> bool {
        self.proposals.members().is_none_or(|list| list.votes(self.setup.me.id))
    }

    /// Whether a learner that has applied this much knows the last list in the log. Only then can it tell
    /// whether its node has left, so only then does its saved position count.
    pub(super) fn knows_members(&self, applied_until: u64) -> bool {
        applied_until >= self.members.logged.1
    }

    /// Takes the list that the log has just decided, if it has.
    pub(super) fn learn_members(&mut self, now: Nanos, out: &mut Outbox) {
        let Some(version) = self.proposals.sessions().members.as_ref().map(|list| list.version) else {
            return;
        };
        if version != self.members.logged.0 {
            self.members.logged = (version, self.decided_until());
            self.leader.controls.forget_requests();
        }
        if let Some(list) = self.proposals.newly_decided_members(self.log.log_id()) {
            self.adopt(now, list.clone(), out);
        }
        // A replaced node ends on this news. Its successor may start at once, and must find the id free.
        let is_under_way = |list: &MemberList| list.begins > 0 && self.decided_until() > list.begins;
        if !self.members.has_told_progress
            && self.leads()
            && self.proposals.members().is_some_and(is_under_way)
        {
            self.members.has_told_progress = true;
            self.tell_members(To::Group(Role::Acceptor), 0, out);
        }
    }

    fn hears_report(&mut self, now: Nanos, packet: &Packet<'_>) {
        let (Body::Members(body, bytes), Some(list)) = (packet.body, self.proposals.members()) else {
            return;
        };
        let (id, life, holds_until) = (packet.sender.id, body.life.get(), body.holds_until.get());
        let is_current = MemberList::identify(bytes) == Some((list.log, list.version));
        let Some(node) = list.node(id).filter(|_| is_current && life != 0 && packet.has(flags::DURABLE))
        else {
            return;
        };
        self.members.reports.retain(|report| report.id != id);
        self.members.reports.push(Report { id, at: now, life, kept_from: body.kept_from.get() });
        let has_caught_up = matches!(self.members.marks, [Some(last), Some(before)]
            if holds_until >= before && holds_until.saturating_add(self.setup.sizes.pipeline / 2) >= last);
        if node.seat == Seat::Joining && has_caught_up && list.ends.is_none() && self.members.wanted.is_none()
        {
            let mut next = MemberList { version: list.version + 1, ..list.clone() };
            next.nodes.iter_mut().filter(|node| node.id == id).for_each(|node| node.seat = Seat::Entering);
            self.members.wanted = Some(next);
        }
    }

    fn adopt(&mut self, now: Nanos, list: MemberList, out: &mut Outbox) {
        let was_active = self.stage() != Stage::Following;
        self.members = MemberWatch { logged: self.members.logged, ..MemberWatch::default() };
        out.follow_members(&list);
        self.log.follow_members(&list);
        self.election.follow_members(&list);
        let voters = self.proposals.adopt(list);
        self.tell_members(To::Group(Role::Acceptor), 0, out);
        if was_active {
            self.tell_members(To::Group(Role::Client), 0, out);
        }
        let Some(voters) = voters else { return };
        let client_heard = self.leader.client_heard;
        self.leader = Leader::new(&self.setup, &voters);
        self.leader.client_heard = client_heard;
        self.leader.flow.own_space(self.space);
        self.acceptors.change_set(voters);
        out.disarm(RETRANSMIT);
        out.disarm(FLOW);
        match (was_active, self.may_lead()) {
            (true, true) => self.campaign(now, out),
            (true, false) => self.step_down(now, out),
            (false, _) => self.heartbeat(To::Group(Role::Proposer), 0, out),
        }
    }
}

/// Changing the list.
impl Proposer {
    /// Asks the newcomers how far they have come.
    pub(super) fn look_after_newcomers(&mut self, out: &mut Outbox) {
        let waits =
            |list: &MemberList| list.ends.is_some() || list.nodes.iter().any(|node| !node.seat.votes());
        if self.leads() && self.proposals.members().is_some_and(waits) {
            self.members.marks = [Some(self.decided_until()), self.members.marks[0]];
            self.tell_members(To::Group(Role::Acceptor), flags::ASK, out);
        } else {
            self.members.marks = [None; 2];
        }
    }

    /// A command asks for this list, again and again.
    pub(super) fn members_requested(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        list: MemberList,
        out: &mut Outbox,
    ) {
        if !self.leads() {
            return;
        }
        if !self.is_next(&list) {
            return self.tell_members(To::Peer(from), 0, out);
        }
        let patience = INQUIRY.max(self.setup.suspect / 2);
        let since = match self.members.inquiry {
            Some((version, since, last)) if version == list.version && now < last + INQUIRY => since,
            _ => now,
        };
        self.members.inquiry = Some((list.version, since, now));
        let (refusal, is_final) = match self.objection(&list, since) {
            None => return self.members.wanted = Some(list),
            Some(ChangeRefusal::Moved) => (ChangeRefusal::Moved, true),
            // A low level is not final at once, because the command may see a raise before the leader applies it.
            Some(refusal) => (refusal, now >= since + patience),
        };
        if is_final {
            let (cause, culprit) = refusal.to_wire();
            let body = Members {
                declined: list.version.into(),
                cause,
                culprit: culprit.into(),
                ..Members::new_zeroed()
            };
            out.send(To::Peer(from), &body, &[]);
        }
        self.tell_members(To::Group(Role::Acceptor), flags::ASK, out);
    }

    /// The leader's turn: proposes the list that is wanted, and brings a sealed epoch to its end.
    #[inline]
    pub(super) fn lead_members(&mut self, now: Nanos) {
        if self.members.wanted.is_some() && self.proposals.takes_control() {
            self.propose_members(now);
        }
        if let Some(list) = self.proposals.members() {
            // Nodes that have left run until something is decided without them.
            let until = list.ends.unwrap_or(if list.begins > 0 { list.begins.saturating_add(1) } else { 0 });
            self.proposals.fill(until.min(self.frontier() + FILL_AHEAD.min(self.setup.sizes.pipeline)));
        }
    }

    #[cold]
    fn propose_members(&mut self, now: Nanos) {
        let Some(mut list) = self.members.wanted.take() else { return };
        let proposal = (self.proposals.ballot(), list.version);
        if !self.is_next(&list)
            || !self.proposals.sessions().takes_members(&list)
            || self.members.proposed == proposal
        {
            return;
        }
        self.members.proposed = proposal;
        let seals = list.nodes.iter().any(|node| node.seat.votes() != node.seat.will_vote());
        for node in &mut list.nodes {
            let known = self.acceptors.set.index(node.id).map_or(0, |at| self.proposals.lives().of(at));
            let report = self.members.reports.iter().find(|report| report.id == node.id);
            node.next_life = match report {
                _ if !seals || !node.seat.will_vote() => 0,
                Some(report) if now < report.at + self.setup.suspect => report.life,
                _ => known.max(node.life).max(report.map_or(0, |report| report.life)),
            };
        }
        self.proposals.propose_members(list, seals);
        self.leader.controls.proposed_until = self.proposals.proposed_until();
    }

    /// Whether this list can follow the present one: it leaves the present epoch as it is.
    fn is_next(&self, list: &MemberList) -> bool {
        let seats = |list: &MemberList| {
            list.voters().map(|node| (node.id, node.since, node.life)).collect::<Vec<_>>()
        };
        let is_next = match self.proposals.members() {
            Some(present) => {
                (present.version + 1, present.epoch, present.begins)
                    == (list.version, list.epoch, list.begins)
                    && present.ends.is_none()
                    && seats(present) == seats(list)
            }
            None => {
                (1, 0, 0, None) == (list.version, list.epoch, list.begins, list.ends)
                    && seats(list).into_iter().eq(self.setup.acceptors.iter().map(|id| (*id, 0, 0)))
            }
        };
        is_next && list.log == self.log.log_id()
    }

    /// Why the list must not be proposed, judged by the reports that have come since this time.
    fn objection(&self, list: &MemberList, since: Nanos) -> Option<ChangeRefusal> {
        let sessions = self.proposals.sessions();
        if sessions.level < level::MEMBERS {
            return Some(ChangeRefusal::Level);
        }
        if sessions.phase != LogPhase::Open || self.awaits_migration() {
            return Some(ChangeRefusal::Moved);
        }
        let Some(present) = self.proposals.members() else {
            let (me, heard) = (self.setup.me.id, self.acceptors.heard_lately(since));
            let running = self.setup.acceptors.iter().enumerate().filter(|(at, _)| heard & 1 << at != 0);
            let alone = running.map(|(_, id)| *id).find(|id| *id != me && !self.election.knows(*id));
            return alone.or((!list.votes(me)).then_some(me)).map(|id| ChangeRefusal::NoNode { id });
        };
        let fresh = || self.members.reports.iter().filter(move |report| report.at > since);
        let is_silent = |id: &u16| fresh().all(|report| report.id != *id);
        if let Some(id) = list.leader.filter(|id| present.leader != Some(*id) && is_silent(id)) {
            return Some(ChangeRefusal::Silent { id });
        }
        let voter = list.voters().find(|node| !node.seat.will_vote()).map(|node| node.id);
        let leaver = voter.or_else(|| dropped_newcomers(present, list).next())?;
        let mut silent = list.next_voters().map(|node| node.id).filter(is_silent);
        if 2 * silent.clone().count() >= list.next_voters().count() {
            return silent.next().map(|silent| ChangeRefusal::NoMajority { silent });
        }
        let kept_from = fresh().map(|report| report.kept_from).max().unwrap_or(0);
        // Until the list is decided, acceptors may trim up to the leaver's position, and an undecided entry may raise
        // that. They trim past another state only at four times `keep`, so a state within `keep` has a margin.
        let wanted = self.recent_pressures(since).map(|pressure| pressure.wanted.get()).max().unwrap_or(0);
        let may_rise = self.frontier() < self.leader.controls.proposed_until;
        let is_last_copy = |service| {
            sessions.saved.of(service).find(|(replica, _)| *replica == leaver).is_some_and(|(_, own)| {
                let needed = kept_from.max(if may_rise { wanted } else { wanted.min(own) });
                sessions.saved.of(service).all(|(replica, until)| replica == leaver || until < needed)
            })
        };
        sessions.saved.services().any(is_last_copy).then_some(ChangeRefusal::LastState { id: leaver })
    }
}
