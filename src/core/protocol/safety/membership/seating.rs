//! How an acceptor follows the member list: it copies the log, enters an epoch, or leaves the cluster. See
//! [`super::super::epochs`] for why that is safe.

use super::super::acceptor_state::AcceptorState;
use super::super::epochs::{Listing, SealTally, epoch_of};
use super::super::quorum::Acceptors;
use super::{Membership, MembershipChange, State};
use crate::journal::LogMembership;
use crate::protocol::members::SeatClaim;
use crate::protocol::{MembershipOrigin, Nanos, Outbox, Setup, Stop, To};
use wire::{Ballot, Body, MemberList, Members, Packet, Role, flags};
use zerocopy::{FromZeros, IntoBytes};

impl Membership {
    /// The set in which this acceptor votes. `None`: it is no voter, or does not know the list yet.
    pub(super) fn own_set(setup: &Setup, list: Option<&MemberList>) -> Option<Acceptors> {
        let set = list.map_or_else(|| Acceptors::new(&setup.acceptors), Acceptors::of);
        set.index(setup.me.id).map(|_| set)
    }

    /// The newest list that it knows, and that has it.
    pub fn list(&self) -> Option<&MemberList> {
        self.list.as_ref()
    }

    #[inline]
    pub fn listing(&self) -> Listing {
        let listing = |list: &MemberList| {
            let node = list.node(self.common.id)?;
            let successor = node.successor.as_ref().filter(|_| self.is_successor);
            Some(Listing { version: list.version, since: successor.map_or(node.since, |next| next.since) })
        };
        self.list.as_ref().and_then(listing).unwrap_or_default()
    }

    pub fn epoch(&self) -> u16 {
        self.list.as_ref().map_or(0, |list| list.epoch)
    }

    /// The voters of its epoch. If it is none of them, only itself.
    pub fn voters(&self) -> &[u16] {
        self.common.acceptors.ids()
    }

    /// Whether it belongs to the voters of its epoch. Any other acceptor only copies the log.
    pub fn is_voter(&self) -> bool {
        self.is_voter
    }

    /// Whether it copies the log while another host still votes with its id.
    #[inline]
    pub fn is_successor(&self) -> bool {
        self.is_successor
    }

    /// Whether it is empty, and has yet to find itself in the list of a cluster that has one.
    #[inline]
    pub fn awaits_list(&self) -> bool {
        self.common.expects_list && self.list.is_none() && self.bound_log().is_none()
    }

    /// The log whose lists count. `None`: it has nothing to lose, and takes the list of any log.
    #[inline]
    pub fn bound_log(&self) -> Option<u32> {
        match &self.state {
            State::Blank(blank) => Some(blank.holds()).filter(|log_id| *log_id != 0),
            State::Member(member) => Some(member.log_id),
        }
    }

    /// What a newer list makes of this very node.
    fn claim(&self, list: &MemberList, out: &Outbox) -> SeatClaim {
        let Some(node) = list.node(self.common.id) else { return SeatClaim::Stranger };
        let (own, host) = (self.listing(), out.host().whereabouts.as_ref());
        if self.bound_log().is_none() {
            host.map_or(SeatClaim::Holder, |host| host.claim(node))
        } else if node.successor.as_ref().is_some_and(|next| next.since == own.since) {
            SeatClaim::Successor
        } else if node.since != own.since {
            SeatClaim::Stranger
        } else {
            // If the node has moved or has had another disk since this one was written, this one may be a copy.
            host.filter(|_| node.moved > own.version || node.life > self.common.life)
                .map_or(SeatClaim::Holder, |host| host.claim_to_hold(node))
        }
    }

    /// Notes another log that has had a change of members, or continues one that had.
    pub(super) fn note_rival(&mut self, packet: &Packet<'_>) {
        let log_id = packet.header.log.get();
        if log_id != 0 && epoch_of(packet) > 0 && self.bound_log().is_some_and(|own| own != log_id) {
            self.rival_log = log_id;
        }
    }

    /// Whether a packet is about lives in another set than its own, which would name other acceptors.
    pub(super) fn is_of_other_set(&self, packet: &Packet<'_>) -> bool {
        let log_id = packet.header.log.get();
        let is_elsewhere =
            !self.is_member() && self.list.as_ref().is_some_and(|list| ![0, list.log].contains(&log_id));
        match packet.body {
            Body::Join(_) | Body::JoinAnswer(..) | Body::Witness(..) => {
                epoch_of(packet) != self.epoch() || is_elsewhere
            }
            Body::NewLog(..) => is_elsewhere,
            _ => false,
        }
    }

    /// Whether it is the only acceptor of its log, and a leader of another log shows that the cluster has changed
    /// its voters. So it has founded that log with an outdated configuration, and nobody could outvote it.
    pub(super) fn is_outgrown(&self, packet: &Packet<'_>) -> bool {
        matches!(packet.body, Body::Watermark(body) if body.ballot.get().epoch() > 0)
            && !self.common.expects_list
            && self.list.is_none()
            && self.common.acceptors.len() == 1
            && self.is_member()
            && ![0, self.log_id()].contains(&packet.header.log.get())
    }
}

impl AcceptorState {
    /// The configuration lists other nodes than the founders, so the cluster has a log already.
    pub fn expect_list(&mut self) {
        self.membership.common.expects_list = true;
    }

    /// Somebody tells the member list.
    ///
    /// # Errors
    /// Why that list has no place for this acceptor.
    pub fn hears_members(
        &mut self,
        now: Nanos,
        setup: &Setup,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) -> Result<MembershipChange, SeatClaim> {
        let mut change = MembershipChange::None;
        let Body::Members(body, bytes) = packet.body else { return Ok(change) };
        let Some((log_id, version)) = MemberList::identify(bytes) else { return Ok(change) };
        let bound_log = self.membership.bound_log();
        let is_news = bound_log.is_none_or(|bound| bound == log_id)
            && self.membership.list().is_none_or(|own| own.log != log_id || own.version < version)
            && out.members().is_none_or(|heard| heard.log != log_id || heard.version <= version);
        if is_news && let Some(list) = MemberList::parse(bytes) {
            self.expect_list();
            out.follow_members(&list);
            let claim = self.membership.claim(&list, out);
            // The old epoch may need its votes until the new one has decided something.
            if claim == SeatClaim::Stranger && bound_log.is_some() && body.holds_until.get() > list.begins {
                out.stop(Stop::Removed);
            }
            change = self.adopt(now, setup, list, claim, out).ok_or(claim)?;
        }
        let is_same = self.membership.list().is_some_and(|own| (own.log, own.version) == (log_id, version));
        if is_same && packet.sender.role == Role::Acceptor {
            self.hears_complete(body.holds_until.get());
        }
        if let Some(list) = &self.membership.list {
            self.membership.holders.count(list, packet);
        }
        if is_same && self.membership.is_successor {
            self.hears_decided(body.holds_until.get()); // it gets no proposals
        }
        Ok(change)
    }

    /// Enters the next epoch if a majority of its voters holds this one.
    pub fn pass_seal(&mut self, now: Nanos, setup: &Setup, out: &mut Outbox) -> MembershipChange {
        let (holds_until, own) = (self.holds_until(), &mut self.membership);
        let Some(list) = &own.list else { return MembershipChange::None };
        own.holders.note(list, setup.me.id, own.is_successor, holds_until);
        let Some(next) = own.holders.next_list(list) else { return MembershipChange::None };
        let claim = self.membership.claim(&next, out);
        self.adopt(now, setup, next, claim, out).unwrap_or(MembershipChange::None)
    }

    /// Tells its list, and how much of the log it holds.
    pub fn tell_members(&self, to: To, flags: u8, out: &mut Outbox) {
        let Some(list) = self.membership.list().and_then(MemberList::to_bytes) else { return };
        let life = if self.membership.is_member() { self.membership.life() } else { 0 };
        let body = Members {
            life: life.into(),
            holds_until: self.holds_until().into(),
            kept_from: self.store().kept_from().into(),
            ..Members::new_zeroed()
        };
        let waiting = if self.membership.is_successor { flags::WAITING } else { 0 };
        out.send_flagged(to, flags | waiting, &body, &[list.as_bytes()]);
    }

    /// Takes a newer list, if that has a place for this acceptor.
    fn adopt(
        &mut self,
        now: Nanos,
        setup: &Setup,
        list: MemberList,
        claim: SeatClaim,
        out: &mut Outbox,
    ) -> Option<MembershipChange> {
        let is_successor = match claim {
            SeatClaim::Holder => false,
            SeatClaim::Successor => true,
            SeatClaim::Undecided | SeatClaim::Stranger => return None,
        };
        out.follow_members(&list);
        let (old, set) =
            (&mut self.membership, Membership::own_set(setup, Some(&list)).filter(|_| !is_successor));
        let keeps_seat = match &set {
            Some(set) => old.is_voter && old.common.acceptors == *set,
            None => !old.is_voter && old.is_member() && old.epoch() == list.epoch,
        };
        if keeps_seat && old.is_successor == is_successor {
            (old.list, old.holders) = (Some(list), SealTally::default());
            if old.remembered().is_some() {
                self.remember(out);
            }
            return Some(MembershipChange::None);
        }
        let named = list.node(old.common.id).filter(|_| !is_successor).map_or(0, |node| node.life);
        let remembered = old.remembered().map(|(_, life)| life);
        let is_named = remembered == Some(named);
        let life = if is_named { named } else { old.common.life.max(named) };
        let lives = match set {
            Some(_) => list.voters().map(|node| node.life).collect(),
            None => heapless::Vec::from_iter([life]),
        };
        let (epoch, blind_until, random) =
            (list.epoch, old.common.blind_until.max(list.begins), old.common.random.clone());
        let helped = lives.clone();
        let standing =
            LogMembership { life, log: list.log, blind_until, founds: 0, helped, lives, members: Some(list) };
        // A list may name other voters without a later epoch. Within one log a promise still never falls.
        let keeps_promise = self.membership.bound_log().is_some() && self.promised() > Ballot::floor(epoch);
        self.membership = Membership::new(setup, &standing);
        self.membership.common.random = random;
        if keeps_promise {
            self.forget_votes(false);
        } else {
            self.begin_epoch(Ballot::floor(epoch));
        }
        Some(if is_named || set.is_none() {
            self.become_member(MembershipOrigin::Seated { epoch, votes: set.is_some() }, out)
        } else {
            self.become_blank(now, false, out)
        })
    }
}
