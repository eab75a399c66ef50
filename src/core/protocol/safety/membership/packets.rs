//! What acceptors tell each other of their memories.

use super::NewMember;
use crate::protocol::notice::{MembershipOrigin, Notice, Stop};
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::epochs::epoch_of;
use crate::protocol::{IgnoreReason, Nanos};
use core::net::SocketAddr;
use wire::{Ballot, Body, ExpiredLife, Hello, Join, JoinAnswer, Packet, Role, flags};
use zerocopy::IntoBytes;

/// What a packet, or time, has made of an acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// What it was before.
    None,
    /// An acceptor without memory, which may neither promise nor vote.
    Blank,
    /// A member, which may do both.
    Member,
}

/// A request of a blank acceptor.
#[derive(Clone, Copy)]
struct Question<'a> {
    from: SocketAddr,
    /// The place of the blank acceptor in the set.
    at: usize,
    /// It only asks who would help.
    finds_out: bool,
    join: &'a Join,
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
        membership.log_id = membership.log_id.max(core::mem::take(&mut membership.founds));
        if membership.is_member() && !membership.is_voter() {
            // A later list may give its former life a vote. With another life it is blank then.
            membership.next_life();
            self.remember(out);
            return self.start(now, out);
        }
        membership.list().iter().for_each(|list| _ = out.follow_members(list));
        self.become_blank(now, false, out)
    }

    /// Its memory has turned out to be an old copy, so it rejoins with its batches and without its life.
    pub fn distrust_memory(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        if self.membership.is_member() {
            return self.become_blank(now, false, out);
        }
        self.membership.memory = None;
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
            if self.membership.is_member() {
                let own = log_id == self.membership.log_id() || log_id == 0 && !packet.kind.info().names_log;
                if !own {
                    out.ignore(IgnoreReason::OtherLog);
                }
                return (own, MembershipChange::None);
            }
            self.membership.heard_proposer(now, packet);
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
        let change = match packet.body {
            Body::Join(join) => {
                if let Some(at) = self.membership.place_of(packet) {
                    if latest {
                        self.membership.heard_blank(now, at, packet.has(flags::DURABLE), join);
                    }
                    let finds_out = packet.has(flags::ASK);
                    self.asked_for_help(now, Question { from, at, finds_out, join }, out);
                }
                MembershipChange::None
            }
            Body::NewLog(body, members) => {
                let is_free = self.store().top() == 0 && !out.is_durable();
                if self.membership.founded(packet, body, members)
                    || is_free && self.membership.changes_sides(packet, body, members)
                {
                    let blind_until = self.blind_until();
                    let joined = MembershipOrigin::Joined { blind_until, is_restored: true };
                    self.become_member(if blind_until > 0 { joined } else { MembershipOrigin::Founded }, out)
                } else {
                    MembershipChange::None
                }
            }
            Body::JoinAnswer(body, told) if self.membership.is_member() => {
                // An acceptor that began anew in another log has not done so in this one.
                let ours = log_id == self.membership.log_id();
                if ours && self.membership.announced(packet, body, told) {
                    self.become_blank(now, true, out) // others have noted down a later life of this acceptor
                } else {
                    MembershipChange::None
                }
            }
            Body::JoinAnswer(..) => {
                let joined = self.membership.helped(now, packet);
                self.joined(joined, out)
            }
            Body::Witness(body, helped) => {
                let joined = self.membership.witnessed(now, packet, body, helped);
                self.joined(joined, out)
            }
            _ if !self.membership.is_member() => {
                out.ignore(IgnoreReason::NoMember);
                MembershipChange::None
            }
            _ if log_id != self.membership.log_id() => {
                out.ignore(IgnoreReason::OtherLog);
                MembershipChange::None
            }
            _ => return (true, MembershipChange::None),
        };
        (false, change)
    }

    fn joined(&mut self, joined: Option<NewMember>, out: &mut Outbox) -> MembershipChange {
        match joined {
            None => MembershipChange::None,
            Some(NewMember::Anew { fence }) => {
                self.promise_fence(fence.max(self.promised()), out);
                let blind_until = self.blind_until();
                self.become_member(MembershipOrigin::Joined { blind_until, is_restored: false }, out)
            }
            Some(NewMember::Resumed) => {
                self.vote_again();
                self.become_member(MembershipOrigin::Resumed, out)
            }
        }
    }

    /// A blank acceptor asks for help.
    fn asked_for_help(&mut self, now: Nanos, question: Question<'_>, out: &mut Outbox) {
        let Question { at, join, .. } = question;
        let member = self.membership.is_member();
        if member && self.membership.tell_founder(at, join, out) {
            return;
        }
        if !member && let Some(later) = self.membership.later(now, at, join) {
            return self.answer(question, later, self.promised(), 0, out); // it needs a larger life
        }
        if let Some(witness) = self.membership.witness(at, join) {
            self.remember(out);
            let helped = self.membership.helped_lives();
            return out.send(To::Peer(question.from), &witness, &[helped.as_bytes()]);
        }
        if !member {
            return; // it cannot help
        }
        if join.remembers.get() > 0 || question.finds_out {
            let joiner = join.life.get().max(self.membership.lives().of(at));
            return self.answer(question, joiner, Ballot::floor(self.membership.epoch()), flags::ASK, out);
        }
        let Some((joiner, ballot, new)) = self.membership.help(at, join, self.promised()) else { return };
        if new {
            self.promise_fence(ballot, out);
            self.remember(out);
        }
        self.answer(question, joiner, ballot, 0, out);
    }

    /// Answers a blank acceptor with the life of it that is noted down, or could be, and a promise.
    fn answer(&self, question: Question<'_>, joiner: u64, ballot: Ballot, flags: u8, out: &mut Outbox) {
        let former = self.membership.former(question.at, question.join);
        let body = JoinAnswer { joiner: joiner.into(), former: former.into(), ..self.introduction(ballot) };
        out.send_flagged(
            To::Peer(question.from),
            flags,
            &body,
            &[self.membership.lives().records().as_bytes()],
        );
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
        if !self.membership.is_voter() {
            return MembershipChange::None; // it waits for the list
        }
        if self.membership.found(now, self.complete_until(), out) {
            let is_new = self.complete_until() == 0;
            return self.become_member(
                if is_new { MembershipOrigin::Founded } else { MembershipOrigin::Recovered },
                out,
            );
        }
        self.membership.ask(now, self.level, out);
        match self.membership.outvoted(now) {
            Some(new) => self.leave_log(now, self.membership.home(), new, out),
            None => MembershipChange::None,
        }
    }

    /// It is time for a blank acceptor to ask again. Returns when the next time is.
    pub fn ask_again(&mut self, now: Nanos) -> Nanos {
        self.membership.ask_again(now)
    }

    /// Whether a member must begin anew, or stop, because too few others are in its log.
    pub fn look_around(&mut self, now: Nanos, out: &mut Outbox) -> MembershipChange {
        if !self.membership.is_member() || !self.membership.is_voter() {
            return MembershipChange::None;
        }
        if !out.is_durable() {
            self.membership.invite_rivals(now, out);
        }
        if self.store().top() == 0 && self.membership.stranded(now) {
            return self.become_blank(now, false, out);
        }
        match self.membership.outvoted(now) {
            Some(new) => self.leave_log(now, self.membership.log_id(), new, out),
            None => MembershipChange::None,
        }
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
