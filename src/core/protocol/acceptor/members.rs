//! When an acceptor tells the member list, and how much of the log it holds.

use super::super::outbox::{Outbox, To};
use super::super::safety::rights::Right;
use super::{Acceptor, Nanos};
use core::net::SocketAddr;
use wire::{Packet, Role, flags};

#[derive(Default)]
pub(super) struct MemberReports {
    pub is_due: bool,
    /// The version in the last report, and whether the acceptor held the whole of a sealed epoch then.
    told: (u32, bool),
}

impl Acceptor {
    pub(super) fn on_members(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        match self.state.hears_members(now, &self.setup, packet, out) {
            Ok(change) => self.changed(now, change, out),
            Err(claim) => self.eligibility.lacks_seat(now, claim, packet, &self.state, out),
        }
        self.eligibility.update_identity(&self.state);
        self.vote_timing.set_ballot(self.state.promised());
        if packet.has(flags::ASK) {
            self.answer_members(from, packet.sender.role == Role::Proposer, out);
        }
    }

    fn answer_members(&self, asker: SocketAddr, is_leader: bool, out: &mut Outbox) {
        let (membership, is_insider) = (self.state.membership(), self.eligibility.allows(Right::UseSeat));
        // A node can lead although its host drops the acceptors' group, so the leader gets an answer of its own.
        if is_insider && (membership.is_voter() || is_leader) || membership.is_successor() && is_leader {
            self.tell_members(To::Peer(asker), 0, out);
        }
        // A newcomer gets its vote only once the other nodes hear it too. They hear a successor when it polls.
        if is_insider && !membership.is_voter() {
            self.tell_members(To::Group(Role::Acceptor), 0, out);
        }
    }

    pub(super) fn tell_members(&self, to: To, ask: u8, out: &mut Outbox) {
        // Reserved segments do not count, because they may run out just when a change has made this vote necessary.
        let has_space =
            out.is_durable() && !self.is_full() && !out.host().is_disk_full && !out.host().is_disk_low;
        self.state.tell_members(to, ask | if has_space { flags::DURABLE } else { 0 }, out);
    }

    /// With each heartbeat. Proposers pass a list on, so an acceptor repeats it only while something is under way.
    pub(super) fn repeat_report(&mut self) {
        let list = self.state.membership().list();
        self.reports.is_due |= !self.has_log()
            || list.is_some_and(|list| list.ends.is_some() || list.voters().count() < list.nodes.len());
    }

    /// The end of a turn, after the progress is in the frame.
    pub(super) fn review_members(&mut self, now: Nanos, out: &mut Outbox) {
        let Some(list) = self.state.membership().list() else { return };
        let (epoch, is_sealed) = (list.epoch, list.ends.is_some());
        // First, because it may be blank in the next epoch, and could no longer say what it holds.
        self.report_members(out);
        if is_sealed {
            let change = self.state.pass_seal(now, &self.setup, out);
            self.changed(now, change, out);
            if self.state.membership().epoch() != epoch {
                self.vote_timing.set_ballot(self.state.promised());
                self.report_members(out);
                out.again();
            }
        }
    }

    fn report_members(&mut self, out: &mut Outbox) {
        let Some(list) = self.state.membership().list() else { return };
        let news = (list.version, list.ends.is_some_and(|ends| self.state.holds_until() >= ends));
        if core::mem::take(&mut self.reports.is_due)
            | (core::mem::replace(&mut self.reports.told, news) != news)
        {
            self.tell_members(To::Group(Role::Acceptor), 0, out);
        }
    }
}
