//! Following: who leads, and whether the leader serves the clients and learners.

use super::super::flow::ReadReporter;
use super::super::notice::Notice;
use super::super::outbox::{Outbox, To};
use super::super::safety::ballots::Stage;
use super::askers::{Askers, Service};
use super::{CAMPAIGN, FLOW, Nanos, Proposer, RETRANSMIT};
use core::net::SocketAddr;
use wire::{Ballot, Packet, Role, flags};

pub(super) struct Follower {
    /// The ballot of the leader that was reported last.
    ballot: Ballot,
    pub reader: ReadReporter,
    /// Clients and learners that ask the leader for something.
    pub askers: Askers,
}

impl Follower {
    pub fn new(suspect: Nanos) -> Follower {
        Follower { ballot: Ballot::ZERO, reader: ReadReporter::default(), askers: Askers::new(suspect) }
    }
}

impl Proposer {
    /// A packet of another proposer that leads `ballot`.
    pub(super) fn hears_leader(
        &mut self,
        now: Nanos,
        ballot: Ballot,
        from: SocketAddr,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) {
        self.outranked(now, ballot, false, out);
        self.follower.reader.heard(ballot, from);
        self.election.leads(now, ballot, packet.header.sequence());
        self.candidate.was_cut_off &= !self.election.is_led();
        if ballot > self.follower.ballot && self.stage() == Stage::Following {
            self.follower.ballot = ballot;
            self.follower.askers.begin(now);
            out.notice(Notice::Following { ballot });
        }
    }

    /// An acceptor or another leader showed this ballot. If that ends this proposer's own ballot,
    /// it follows. A `fence` is no rival, only an acceptor that comes back, so the proposer may try
    /// again sooner.
    pub(super) fn outranked(&mut self, now: Nanos, by: Ballot, fence: bool, out: &mut Outbox) {
        if !self.proposals.outranked(by) {
            return;
        }
        let own = self.proposals.ballot();
        out.notice(match fence {
            true => Notice::Fenced { acceptor: by.proposer(), own },
            false => Notice::Deposed { own, by },
        });
        let (candidate, suspect) = (&mut self.candidate, self.setup.suspect);
        if fence {
            candidate.starts_at = now + candidate.fences.wait_after(by, &self.acceptors.set, suspect);
        } else {
            candidate.put_off(now, suspect);
        }
        self.give_way(now, out);
        if !fence {
            self.election.claims(now, by);
        }
    }

    /// Gives up the lead, or a campaign, and lets others try first.
    pub(super) fn step_down(&mut self, now: Nanos, out: &mut Outbox) {
        self.candidate.put_off(now, self.setup.suspect);
        self.give_way(now, out);
    }

    fn give_way(&mut self, now: Nanos, out: &mut Outbox) {
        self.proposals.step_down();
        self.leader.end();
        self.fitness.progress = now;
        self.follower.askers.begin(now);
        self.repairs.forget_requests();
        self.heartbeat(To::Group(Role::Proposer), 0, out);
        out.disarm(RETRANSMIT);
        out.disarm(FLOW);
        out.arm(CAMPAIGN, self.candidate.starts_at);
    }

    /// Judges the other proposers, and the leader.
    pub(super) fn judge_others(&mut self, now: Nanos, out: &mut Outbox) {
        let follows = self.stage() == Stage::Following;
        let waits = follows
            && self.may_lead()
            && self.hears_majority(now, self.setup.suspect)
            && !self.should_lead(now);
        if self.election.look(now, waits, out) {
            self.heartbeat(To::Group(Role::Proposer), flags::ASK, out);
        }
        if self.election.is_led() {
            self.candidate.was_cut_off = false;
        } else if follows && !self.hears_majority(now, self.setup.suspect) {
            self.notice_cut_off(now); // also if another follower, cut off with this one, should lead
        }
        let service = self.follower.askers.look(now, !follows);
        if service >= Service::Slow && follows {
            self.heartbeat(To::Group(Role::Proposer), flags::WAITING, out);
        }
        if service == Service::None && waits {
            self.election.depose(now, out);
            self.follower.askers.begin(now);
        }
    }

    /// The leader of this ballot, or of a lower one, offers this proposer the lead.
    pub(super) fn offered(&mut self, now: Nanos, ballot: Ballot, out: &mut Outbox) {
        let able = self.may_lead()
            && !self.fitness.unfit
            && self.is_ready()
            && self.hears_majority(now, self.setup.suspect);
        let free = self.stage() == Stage::Following && now >= self.candidate.starts_at;
        if able && free && ballot >= self.highest() {
            self.campaign(now, out);
        }
    }
}
