//! When an acceptor tells the member list, and how much of the log it holds.

use super::super::notice::Notice;
use super::super::outbox::{Outbox, To};
use super::{Acceptor, Nanos};
use core::net::SocketAddr;
use wire::{Body, Packet, Role, SeatReport, flags, level};
use zerocopy::FromZeros;

#[derive(Default)]
pub(super) struct MemberReports {
    pub is_due: bool,
    /// The version in the last report, and whether the acceptor held the whole of a sealed epoch then.
    told: (u32, bool),
    has_warned: bool,
    /// The configuration names the founders, so it never lets this node found a log.
    names_founders: bool,
}

impl Acceptor {
    /// The configuration lists other nodes than the founders. So a start without memory must not found a log.
    pub fn expect_list(&mut self) {
        self.reports.names_founders = true;
        self.forbid_founding();
    }

    /// The same, but only this host knows it. So watchers still hear that the configuration could found a log.
    pub fn forbid_founding(&mut self) {
        self.state.expect_list();
    }

    pub(super) fn hears_members(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) {
        match self.state.hears_members(now, &self.setup, packet, out) {
            Some(change) => self.changed(now, change, out),
            None if self.state.store().top() == 0
                && !core::mem::replace(&mut self.reports.has_warned, true) =>
            {
                out.notice(Notice::Unlisted);
            }
            None => {}
        }
        self.vote_timing.set_ballot(self.state.promised());
        if packet.has(flags::ASK) {
            self.state.tell_members(To::Peer(from), out);
        }
    }

    /// With each heartbeat. Proposers pass a list on, so an acceptor repeats it only while something is under way.
    pub(super) fn repeat_report(&mut self) {
        let list = self.state.membership().list();
        self.reports.is_due |= !self.has_log()
            || list.is_some_and(|list| list.ends.is_some() || list.voters().count() < list.nodes.len());
    }

    /// Tells watchers and the leader where its configuration and the list differ.
    pub(super) fn report_seat(&self, out: &mut Outbox) {
        let Some(list) = self.state.membership().list().filter(|_| self.log_level >= level::SEATS) else {
            return;
        };
        // A new log takes all founders. If they are a majority of the voters, the log is lost with their disks anyway.
        let founders =
            list.voters().filter(|node| node.since == 0 && self.setup.acceptors.contains(&node.id));
        let could_found = !self.reports.names_founders && 2 * founders.count() <= list.voters().count();
        let report = SeatReport {
            list_version: list.version.into(),
            could_found: could_found.into(),
            ..SeatReport::new_zeroed()
        };
        out.send(To::Group(Role::Proposer), &report, &[]);
    }

    /// Answers `paxos node --join`, which does not know the cluster's id yet.
    #[inline]
    pub(super) fn tell_settings(from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        if let Body::Settings(question, padding) = packet.body
            && packet.has(flags::ASK)
            && (1..=padding.len()).contains(&out.host().settings.len())
        {
            let settings = out.host().settings.clone();
            out.send(To::Peer(from), question, &[settings.as_bytes()]);
        }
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
            self.state.tell_members(To::Group(Role::Acceptor), out);
        }
    }
}
