//! What an acceptor does while another host may have its seat, and what it reports about its own host.
//!
//! An *outsider* is a successor that copies the log, or a host whose id the list gives to another one. It keeps
//! asking for the list, and the other roles of its node wait. So two hosts can run under one id.

use super::{AcceptorTimer, Eligibility, Nanos, has_vote};
use crate::limits::MS;
use crate::protocol::members::SeatClaim;
use crate::protocol::notice::{Notice, Stop};
use crate::protocol::outbox::{HostFacts, Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::epochs::Listing;
use crate::protocol::safety::rights::{Hold, Right};
use alloc::string::String;
use wire::{Body, ListedNode, Members, Packet, Role, SeatReport, flags};
use zerocopy::FromZeros;

/// An outsider asks for the list at least this often.
const POLL: Nanos = 100 * MS;

/// What the other roles of a node take from its acceptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tenancy {
    /// See [`HostFacts::home_log`].
    pub home_log: u32,
    /// `None`: it is empty, and has no list.
    pub listing: Option<Listing>,
    /// Their id may belong to another host, so they must not use it yet.
    pub must_wait: bool,
    /// See [`HostFacts::withholds_log`].
    pub withholds_log: bool,
}

impl Tenancy {
    /// Makes it known to one role.
    pub fn tell(&self, host: &mut HostFacts) {
        host.home_log = self.home_log;
        host.may_lack_seat = self.must_wait;
        host.withholds_log = self.withholds_log;
        host.is_listed = self.home_log != 0 && self.listing.is_some_and(|listing| listing.version > 0);
    }
}

#[derive(Default)]
pub(super) struct SeatWatch {
    /// The configuration names the founders, so it never lets this node found a log.
    names_founders: bool,
    displacement: Option<Displacement>,
    has_warned: bool,
    has_introduced: bool,
    polls_at: Nanos,
    asks_for_move: bool,
}

/// A list has this acceptor's id, but not this host.
struct Displacement {
    /// Its own listing at that time. It has a place again once it has taken another list.
    listing: Listing,
    since: Nanos,
}

impl Eligibility {
    /// The configuration lists other nodes than the founders.
    pub(crate) fn note_named_founders(&mut self) {
        self.seat.names_founders = true;
    }

    #[inline]
    pub(crate) fn tenancy(&self, state: &AcceptorState, is_durable: bool) -> Tenancy {
        let membership = state.membership();
        let (log_id, has_list) = (membership.bound_log(), membership.list().is_some());
        Tenancy {
            home_log: log_id.filter(|_| has_list || is_durable).unwrap_or(0),
            listing: (has_list || log_id.is_some()).then(|| membership.listing()),
            must_wait: !self.holds.allow(Right::RunSiblings),
            withholds_log: !self.holds.allow(Right::Deliver),
        }
    }

    /// Tells the holds and the identity check what the list and the memory say by now.
    pub(crate) fn update_identity(&mut self, state: &AcceptorState) {
        let membership = state.membership();
        self.seat.displacement.take_if(|displacement| displacement.listing != membership.listing());
        self.identity.is_outsider = membership.is_successor() || self.seat.displacement.is_some();
        self.identity.awaits_list = membership.awaits_list();
        self.holds.set(Hold::Outsider, self.identity.is_outsider);
        self.holds.set(Hold::Unlisted, self.identity.awaits_list);
        self.identity.tenure = membership.bound_log().map(|_| self.node(state).map_or(0, ListedNode::tenure));
    }

    /// The newest list, which this packet carries, has no place for this host.
    pub(crate) fn lacks_seat(
        &mut self,
        now: Nanos,
        claim: SeatClaim,
        packet: &Packet<'_>,
        state: &AcceptorState,
        out: &mut Outbox,
    ) {
        let membership = state.membership();
        let (listing, is_empty) = (membership.listing(), membership.bound_log().is_none());
        let tenure = out.members().and_then(|list| list.node(self.setup.me.id)).map(ListedNode::tenure);
        if tenure.is_some() {
            // A lookup takes a moment, and the list may come from a leader that is about to be deposed.
            let since = self.seat.displacement.get_or_insert(Displacement { listing, since: now }).since;
            if now < since + 2 * self.setup.suspect {
                return;
            }
        }
        if is_empty && !core::mem::replace(&mut self.seat.has_warned, true) {
            out.notice(if tenure.is_some() { Notice::ListedElsewhere } else { Notice::Unlisted });
        }
        let is_from_leader = packet.sender.role == Role::Proposer && packet.has(flags::ASK);
        if is_empty && is_from_leader && claim == SeatClaim::Stranger && tenure > Some(0) {
            out.stop(Stop::Removed);
        }
    }

    /// Whether it must not act on this packet. A replaced voter still serves its last epoch.
    #[inline]
    pub(super) fn is_shut_out(&self, packet: &Packet<'_>, state: &AcceptorState) -> bool {
        self.holds.has(Hold::Outsider)
            && !has_vote(state)
            && !matches!(packet.body, Body::Repair(..) | Body::Checkpoint(_) | Body::Retention(..))
    }

    /// Nobody sends an outsider anything unasked. The answers also tell a successor how far the log has come.
    /// Returns whether a successor must send its report now, with which it polls.
    #[inline]
    pub(crate) fn poll_members(&mut self, now: Nanos, state: &AcceptorState, out: &mut Outbox) -> bool {
        if !self.holds.has(Hold::Outsider) && !self.holds.has(Hold::Unlisted) {
            return false;
        }
        let (is_due, is_successor) = (now >= self.seat.polls_at, state.membership().is_successor());
        if is_due {
            self.seat.polls_at = now + POLL.min(self.setup.suspect / 10);
            if is_successor {
                if !core::mem::replace(&mut self.seat.has_introduced, true) {
                    out.notice(Notice::Succeeds);
                }
            } else if self.holds.has(Hold::Outsider) {
                out.send_flagged(To::Group(Role::Acceptor), flags::ASK, &Members::new_zeroed(), &[]);
            } else {
                self.ask_how_far(out); // the log may be of a level without lists
            }
        }
        if self.holds.has(Hold::Outsider) {
            out.arm(AcceptorTimer::Join, self.seat.polls_at);
        }
        is_due && is_successor
    }

    /// With each heartbeat, and when its probation ends.
    pub(super) fn ask_for_move(&mut self, now: Nanos, state: &AcceptorState, out: &mut Outbox) {
        let is_alone = has_vote(state) && self.may_take_seat(now);
        self.seat.asks_for_move = is_alone && self.new_site(state, out).is_some();
        if self.seat.asks_for_move {
            self.report_seat(state, out);
        }
    }

    /// Tells watchers and the leader where its configuration and the list differ.
    pub(crate) fn report_seat(&self, state: &AcceptorState, out: &mut Outbox) {
        let Some(list) = state.membership().list() else {
            return;
        };
        // A new log takes all founders. If they are a majority of the voters, the log is lost with their disks anyway.
        let founders =
            list.voters().filter(|node| node.since == 0 && self.setup.acceptors.contains(&node.id));
        let could_found = !self.seat.names_founders && 2 * founders.count() <= list.voters().count();
        let (host, [acceptor_port, proposer_port]) =
            self.new_site(state, out).filter(|_| self.seat.asks_for_move).cloned().unwrap_or_default();
        let report = SeatReport {
            acceptor_port: acceptor_port.into(),
            proposer_port: proposer_port.into(),
            list_version: list.version.into(),
            could_found: could_found.into(),
            ..SeatReport::new_zeroed()
        };
        out.send(To::Group(Role::Proposer), &report, &[host.as_bytes()]);
    }

    pub(super) fn new_site<'a>(
        &self,
        state: &AcceptorState,
        out: &'a Outbox,
    ) -> Option<&'a (String, [u16; 2])> {
        out.host().whereabouts.as_ref()?.new_site(self.staying_node(state)?)
    }

    /// Its entry in the list, unless that is about to name another host.
    pub(super) fn staying_node<'a>(&self, state: &'a AcceptorState) -> Option<&'a ListedNode> {
        self.node(state).filter(|node| !node.seat.leaves())
    }

    fn node<'a>(&self, state: &'a AcceptorState) -> Option<&'a ListedNode> {
        state.membership().list()?.node(self.setup.me.id)
    }
}
