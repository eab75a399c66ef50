//! What acceptors tell each other of their memories.

use super::{Blank, Member, Membership, State};
use crate::protocol::notice::{MembershipOrigin, Notice, Stop};
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::epochs::epoch_of;
use crate::protocol::{IgnoreReason, Nanos};
use core::net::SocketAddr;
use wire::{Ballot, Body, ExpiredLife, Hello, JoinAnswer, Packet, Role, flags};
use zerocopy::IntoBytes;

/// What a packet, or time, has made of an acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// What it was before.
    None,
    /// It belongs to no log now, and may neither promise nor vote.
    Blank,
    /// It belongs to a log, and may do both if it is a voter.
    Member,
}

impl AcceptorState {
    /// The acceptor begins to work, with the memory that it has.
    pub fn start(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        self.membership.list().iter().for_each(|list| _ = out.follow_members(list));
        if self.membership.is_member() && self.membership.is_over() {
            self.become_blank(now, true, out)
        } else if self.membership.is_member() {
            let (complete_until, blind_until) = (self.complete_until(), self.blind_until());
            self.become_member(MembershipOrigin::Remembered { complete_until, blind_until }, out)
        } else {
            self.become_blank(now, false, out)
        }
    }

    /// The same with a memory that may be an old copy. Its batches are true, but its life has a gap.
    pub fn start_outdated(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        let membership = &mut self.membership;
        // The original of a recovered copy has founded that log already.
        if let State::Blank(Blank { founds: log_id @ 1.., .. }) = membership.state {
            membership.state = State::Member(Member::new(log_id));
        }
        if membership.is_member() && !membership.is_voter() {
            // A later list may give its former life a vote. With another life it is blank then.
            membership.common.next_life();
            self.remember(out);
            return self.start(now, out);
        }
        membership.list().iter().for_each(|list| _ = out.follow_members(list));
        self.become_blank(now, false, out)
    }

    /// Its memory has turned out to be an old copy, so it rejoins with its batches and without its life.
    pub fn distrust_memory(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        let State::Blank(blank) = &mut self.membership.state else {
            return self.become_blank(now, false, out);
        };
        blank.memory = None;
        MembershipChange::None
    }

    /// Is blank from now on. With `remembers` it has forgotten nothing, but others say that its
    /// life is over.
    pub(super) fn become_blank(&mut self, now: Nanos, remembers: bool, out: &mut Outbox) -> MembershipChange {
        let home = if self.store().top() > 0 { self.membership.log_id() } else { 0 };
        let promised = self.promised();
        self.membership.begin(now, promised, home, remembers);
        self.forget_votes(false);
        out.set_log_id(0);
        out.notice(if remembers { Notice::Doubted } else { Notice::Blank });
        MembershipChange::Blank
    }

    pub(super) fn become_member(&mut self, how: MembershipOrigin, out: &mut Outbox) -> MembershipChange {
        let (log_id, life) = (self.membership.log_id(), self.membership.life());
        out.set_log_id(log_id);
        if !matches!(how, MembershipOrigin::Remembered { .. }) {
            self.remember(out);
        }
        out.notice(Notice::Member { log_id, life, how });
        MembershipChange::Member
    }

    /// Writes into the journal what must be remembered of the membership.
    pub(super) fn remember(&self, out: &mut Outbox) {
        if let Some(journal) = out.journal() {
            if self.membership.epoch() > 0 {
                journal.promised(self.promised());
            }
            journal.standing(&self.membership.standing());
        }
    }

    /// Looks at a packet before anything else does. Returns whether the packet is for a member of
    /// its log, and what it has made of this acceptor.
    pub fn admit(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) -> (bool, MembershipChange) {
        let log_id = packet.header.log.get();
        if log_id != self.membership.log_id() {
            self.membership.note_rival(packet);
        }
        if self.membership.is_of_other_set(packet) || epoch_of(packet) > self.membership.epoch() {
            if self.membership.is_outgrown(packet) {
                return (false, self.leave_log(now, self.membership.log_id(), log_id, out));
            }
            out.ignore(IgnoreReason::OtherEpoch);
            return (false, MembershipChange::None);
        }
        if packet.sender.role != Role::Acceptor || !self.membership.is_voter() {
            let State::Blank(blank) = &mut self.membership.state else {
                let own = log_id == self.membership.log_id() || log_id == 0 && !packet.kind.info().names_log;
                if !own {
                    out.ignore(IgnoreReason::OtherLog);
                }
                return (own, MembershipChange::None);
            };
            blank.on_proposer(now, packet);
            if let Body::Phase1a(_) = packet.body {
                // It promises nothing, but it is there.
                out.send(To::Peer(from), &Hello::greeting(out.host().level), &[]);
            }
            out.ignore(IgnoreReason::NoMember);
            return (false, MembershipChange::None);
        }
        let latest = self.membership.heard(now, packet);
        if let Body::JoinAnswer(body, _) = packet.body {
            self.hears_complete(body.complete_until.get());
        }
        // An acceptor that needs a larger life must be told, even by an old packet. And whether
        // help counts is decided by what the helpers know, not by their starts.
        let counts = match packet.body {
            Body::Join(_) => true,
            Body::JoinAnswer(..) | Body::Witness(..) => !self.membership.is_member(),
            _ => false,
        };
        if !latest && !counts {
            out.ignore(IgnoreReason::NoVoter);
            return (false, MembershipChange::None);
        }
        if let Body::Join(_) = packet.body {
            self.on_join(now, from, packet, latest, out);
            return (false, MembershipChange::None);
        }
        self.dispatch(now, packet, out)
    }

    /// Passes another acceptor's packet to the present state. Returns the same as [`AcceptorState::admit`].
    #[inline]
    fn dispatch(&mut self, now: Nanos, packet: &Packet<'_>, out: &mut Outbox) -> (bool, MembershipChange) {
        let log_id = packet.header.log.get();
        let is_free = self.store().top() == 0 && !out.is_durable();
        let Membership { state, common, .. } = &mut self.membership;
        let member = match (state, packet.body) {
            (State::Blank(blank), Body::NewLog(..)) => blank.on_new_log(common, packet),
            (State::Blank(blank), Body::JoinAnswer(..)) => blank.on_answer(common, now, packet),
            (State::Blank(blank), Body::Witness(..)) => blank.on_witness(common, now, packet),
            (State::Blank(_), _) => {
                out.ignore(IgnoreReason::NoMember);
                None
            }
            (State::Member(member), Body::NewLog(..)) if is_free => member.change_sides(common, packet),
            (State::Member(member), Body::JoinAnswer(body, told)) => {
                // An acceptor that began anew in another log has not done so in this one.
                if log_id == member.log_id && self.membership.announced(packet, body, told) {
                    return (false, self.become_blank(now, true, out));
                }
                None
            }
            (State::Member(_), Body::NewLog(..) | Body::Witness(..)) => None,
            (State::Member(member), _) if log_id == member.log_id => return (true, MembershipChange::None),
            (State::Member(_), _) => {
                out.ignore(IgnoreReason::OtherLog);
                None
            }
        };
        (false, member.map_or(MembershipChange::None, |member| self.enter(member, packet, out)))
    }

    /// Becomes the member that this packet has made of the acceptor.
    fn enter(&mut self, member: Member, packet: &Packet<'_>, out: &mut Outbox) -> MembershipChange {
        self.membership.state = State::Member(member);
        let blind_until = self.blind_until();
        let how = match packet.body {
            Body::JoinAnswer(..) => {
                self.promise_fence(self.membership.common.asked.max(self.promised()), out);
                MembershipOrigin::Joined { blind_until, is_restored: false }
            }
            Body::Witness(..) => {
                self.vote_again();
                MembershipOrigin::Resumed
            }
            _ if blind_until > 0 => MembershipOrigin::Joined { blind_until, is_restored: true },
            _ => MembershipOrigin::Founded,
        };
        self.become_member(how, out)
    }

    /// A blank acceptor asks for help. The answer has a promise, and the asker's life that is noted down or
    /// could be.
    fn on_join(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, latest: bool, out: &mut Outbox) {
        let Body::Join(join) = packet.body else { return };
        let Some(at) = self.membership.common.place_of(packet) else { return };
        if latest {
            self.membership.heard_blank(now, at, packet.has(flags::DURABLE), join);
        }
        let common = &self.membership.common;
        let later = match &self.membership.state {
            State::Member(member) if member.is_founder(common, at, join.life.get()) => {
                return member.tell_founders(common, out); // The asker has missed the founding.
            }
            State::Member(_) => None,
            State::Blank(_) => common.later(now, at, join),
        };
        if later.is_none()
            && let Some(witness) = self.membership.witness(at, join)
        {
            self.remember(out);
            return out.send(To::Peer(from), &witness, &[self.membership.helped_lives().as_bytes()]);
        }
        let (promised, floor) = (self.promised(), Ballot::floor(self.membership.epoch()));
        let Membership { state, common, .. } = &mut self.membership;
        let (joiner, ballot, flags) = match state {
            State::Blank(_) if let Some(later) = later => (later, promised, 0), // The asker needs a larger life.
            State::Blank(_) => return,
            State::Member(_) if join.remembers.get() > 0 || packet.has(flags::ASK) => {
                (join.life.get().max(common.lives.of(at)), floor, flags::ASK)
            }
            State::Member(member) => {
                let Some((joiner, ballot, new)) = member.help(common, at, join, promised) else { return };
                if new {
                    self.promise_fence(ballot, out);
                    self.remember(out);
                }
                (joiner, ballot, 0)
            }
        };
        let former = self.membership.common.former(at, join).into();
        let body = JoinAnswer { joiner: joiner.into(), former, ..self.introduction(ballot) };
        out.send_flagged(To::Peer(from), flags, &body, &[self.membership.lives().records().as_bytes()]);
    }

    /// Tells the other acceptors of its life and its promise.
    pub fn announce(&self, out: &mut Outbox) {
        if !self.membership.is_voter() {
            return;
        }
        let body = self.introduction(self.promised());
        out.send(To::Group(Role::Acceptor), &body, &[self.membership.lives().records().as_bytes()]);
    }

    fn introduction(&self, ballot: Ballot) -> JoinAnswer {
        let (top, complete_until) =
            if ballot.is_zero() { (0, 0) } else { (self.top(), self.complete_until()) };
        JoinAnswer {
            joiner: 0.into(),
            former: 0.into(),
            ballot: ballot.into(),
            life: self.membership.life().into(),
            top: top.into(),
            complete_until: complete_until.into(),
        }
    }

    /// A proposer says which life of an acceptor is the latest.
    pub fn life_over(&mut self, now: Nanos, over: &ExpiredLife, out: &mut Outbox) -> MembershipChange {
        if self.membership.is_voter() && self.membership.over(over) {
            self.become_blank(now, true, out)
        } else {
            MembershipChange::None
        }
    }

    /// The end of a turn in which it is blank: founds a log, or asks for help.
    pub fn seek_membership(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        let complete = self.complete_until();
        let Membership { state: State::Blank(blank), is_voter: true, common, .. } = &mut self.membership
        else {
            return MembershipChange::None; // An acceptor without a vote waits for the list.
        };
        if let Some(member) = blank.found(common, now, complete, out) {
            self.membership.state = State::Member(member);
            let how = if complete == 0 { MembershipOrigin::Founded } else { MembershipOrigin::Recovered };
            return self.become_member(how, out);
        }
        blank.ask(common, now, self.level, out);
        let home = blank.home;
        self.membership
            .outvoted(now)
            .map_or(MembershipChange::None, |new| self.leave_log(now, home, new, out))
    }

    /// Lets a blank acceptor ask again. Returns when the next time is, or `None` for a member.
    pub fn ask_again(&mut self, now: Nanos) -> Option<Nanos> {
        let State::Blank(blank) = &mut self.membership.state else { return None };
        Some(blank.ask_again(&mut self.membership.common, now))
    }

    /// Whether a member must begin anew, or stop, because too few others are in its log.
    pub fn look_around(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        let (is_empty, winner) = (self.store().top() == 0, self.membership.outvoted(now));
        let Membership { state: State::Member(member), is_voter: true, common, .. } = &mut self.membership
        else {
            return MembershipChange::None;
        };
        if !out.is_durable() {
            member.invite_rivals(common, now, out);
        }
        if is_empty && member.stranded(common, now, winner.is_some()) {
            return self.become_blank(now, false, out);
        }
        winner.map_or(MembershipChange::None, |new| self.leave_log(now, self.membership.log_id(), new, out))
    }

    /// A majority follows another log. An acceptor without a disk starts over, as after a restart.
    /// One with a disk stops, so that a person can decide what becomes of its log.
    fn leave_log(&mut self, now: Nanos, own: u32, new: u32, out: &mut Outbox) -> MembershipChange {
        if out.is_durable() {
            out.stop(Stop::OtherLog { own, new });
            return MembershipChange::None;
        }
        self.forget_votes(true);
        self.become_blank(now, false, out)
    }
}
