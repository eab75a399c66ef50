//! Whose packets count. A process of another configuration is reported, and ignored. If two running
//! processes have the same id, the one that started later ends.

use crate::limits::MS;
use crate::protocol::kinship::is_hosted;
use crate::protocol::round_limit::RoundLimit;
use crate::protocol::{IgnoreReason, Nanos, Notice, Outbox, Setup, Stop, To};
use core::net::SocketAddr;
use wire::{Ballot, Body, Hello, MemberList, Members, Packet, ProcessId, Role, flags};
use zerocopy::{FromZeros, IntoBytes};

/// What every role checks before it looks at a packet.
pub struct IdentityCheck {
    me: ProcessId,
    cluster: u32,
    /// The longest packet of this configuration, or the longest that fragments give.
    longest: usize,
    rounds: RoundLimit,
    quiet_until: Nanos,
    quiet_for: Nanos,
    /// Whether it ends a later start of its id. A new client or learner waits for the leader's verdict,
    /// because the clock of the holder's host may be ahead.
    pub defends_id: bool,
    /// Whether it gives way even to a later start. That suits a client that can still draw another id.
    pub yields_id: bool,
    /// Another host may have the seat of this acceptor, so the two neither end nor greet each other.
    pub is_outsider: bool,
    /// An empty acceptor may turn out to be an outsider, so it does not give way at once.
    pub awaits_list: bool,
    /// The [`wire::ListedNode::tenure`] of an acceptor with a memory, and the one that its namesake has shown.
    pub tenure: Option<u32>,
    rival_tenure: u32,
    /// The namesake has shown a list that moves this seat to it. Only another node can confirm that, because
    /// copies that have formed a majority of their own have such a list too.
    rival_has_moved: bool,
    suspect: Nanos,
    /// When an earlier start of its id first objected, and when it last did.
    objections: Option<(Nanos, Nanos)>,
}

/// How long another configuration is not reported again: at first, and at last.
const QUIET: core::ops::Range<Nanos> = 1_000 * MS..64_000 * MS;

impl IdentityCheck {
    pub fn new(setup: &Setup) -> IdentityCheck {
        IdentityCheck::remembering(setup, Ballot::ZERO)
    }

    /// For a process that remembers that somebody has used this ballot.
    pub fn remembering(setup: &Setup, ballot: Ballot) -> IdentityCheck {
        IdentityCheck {
            rounds: RoundLimit::new(ballot),
            me: setup.me,
            cluster: setup.layout.cluster,
            longest: setup.layout.packet.max(setup.layout.batch_packet(wire::SPAN_MAX)),
            quiet_until: 0,
            quiet_for: QUIET.start,
            defends_id: true,
            yields_id: false,
            is_outsider: false,
            awaits_list: false,
            tenure: None,
            rival_tenure: 0,
            rival_has_moved: false,
            suspect: setup.suspect,
            objections: None,
        }
    }

    /// Tells the group of this role that the process is there.
    pub fn hello(&self, flags: u8, out: &mut Outbox) {
        if !self.is_outsider {
            out.send_flagged(To::Group(self.me.role), flags, &out.greeting(), &[]);
        }
    }

    /// Tells one process that this one is there.
    pub fn answer(&self, to: SocketAddr, out: &mut Outbox) {
        if !self.is_outsider {
            out.send(To::Peer(to), &out.greeting(), &[]);
        }
    }

    /// Whether an earlier start of this id has objected lately.
    pub fn is_contested(&self, now: Nanos) -> bool {
        self.objections.is_some_and(|(_, last)| now < last + self.suspect)
    }

    /// An earlier start of this id runs. If the member list has given the id to a new node, that may be the
    /// replaced one. It ends by itself once it hears the list, so only lasting objections count.
    fn give_way(&mut self, now: Nanos, at: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let may_be_other_host = match self.tenure {
            Some(own) => own != self.rival_tenure,
            None => self.awaits_list || out.members().is_some_and(|list| has_several_hosts(list, self.me.id)),
        };
        self.tell_namesake(at, out);
        // A server with the same right to the seat would have shown the list that says so.
        let listed = out.members().and_then(|list| list.node(self.me.id)).map(|node| node.tenure());
        if !self.me.role.is_guest()
            && (self.rival_has_moved || self.tenure.or(listed) > Some(self.rival_tenure))
        {
            return;
        }
        let recent = self.objections.filter(|(_, last)| now < last + 2 * self.suspect);
        let since = recent.map_or(now, |(first, _)| first);
        self.objections = Some((since, now));
        // Two disks hold one seat. A retry would only take the seat when its holder restarts.
        let has_disk =
            self.me.role == Role::Acceptor || self.me.role == Role::Proposer && is_hosted(packet.sender);
        let home_log = out.host().home_log;
        if !may_be_other_host && has_disk && home_log != 0 && packet.header.log.get() == home_log {
            out.stop(Stop::Twin { at });
        } else if !may_be_other_host || now >= since + 2 * self.suspect {
            out.stop(Stop::SameId { at });
        }
    }

    /// The other start may be the host that had this id before, or will have it. The list tells it so.
    fn tell_namesake(&self, to: SocketAddr, out: &mut Outbox) {
        let list =
            out.members().filter(|list| list.log == out.log_id() && has_several_hosts(list, self.me.id));
        let list = list.and_then(MemberList::to_bytes);
        if let Some(list) = list.filter(|_| matches!(self.me.role, Role::Acceptor | Role::Proposer)) {
            out.send(To::Peer(to), &Members::new_zeroed(), &[list.as_bytes()]);
        }
    }

    /// Whether the role should look at the packet.
    pub fn admit(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) -> bool {
        let sender = packet.sender;
        if let Body::Hello(hello, ..) = packet.body
            && hello.asked().is_some()
            && !hello.ends(sender)
        {
            if hello.asked() == Some((self.me.role, self.me.id)) && packet.has(flags::ASK) {
                let to = if hello.wants_group() { To::Group(sender.role.group()) } else { To::Peer(from) };
                out.send(to, &Hello { answered: hello.answered }, &[]);
            } else if (sender.role, sender.id) == (self.me.role, self.me.id) && !packet.has(flags::ASK) {
                // One of the two must end. Each believes the other now, and they compare who was first.
                self.answer(from, out);
            }
            return false; // the engine, which asked, has seen the answer
        }
        // An observer only looks at the network, whatever its configuration is.
        if sender.role == Role::Observer {
            out.ignore(IgnoreReason::FromObserver);
            return false;
        }
        if packet.header.cluster.get() != self.cluster {
            if now >= self.quiet_until {
                self.quiet_until = now + self.quiet_for;
                self.quiet_for = (2 * self.quiet_for).min(QUIET.end);
                out.notice(Notice::OtherConfiguration { sender, at: from });
            }
            out.ignore(IgnoreReason::OtherCluster);
            return false;
        }
        if let Body::ProcessStatus(..) | Body::BlackHoles(..) = packet.body {
            out.ignore(IgnoreReason::ForOthers);
            return false; // only people look at it, and nothing may depend on it
        }
        if usize::from(packet.header.length.get()) > self.longest {
            out.ignore(IgnoreReason::TooLong);
            return false; // no window has room for it
        }
        if !self.rounds.believes(packet) {
            out.ignore(IgnoreReason::ImplausibleBallot);
            return false;
        }
        if (sender.role, sender.id) != (self.me.role, self.me.id) {
            return true;
        }
        if let Body::Members(_, bytes) = packet.body {
            if let Some(list) = MemberList::parse(bytes) {
                self.rival_tenure = list.node(self.me.id).map_or(self.rival_tenure, |node| node.tenure());
                self.rival_has_moved = out.members().is_some_and(|own| moves(own, &list, self.me.id));
                if self.rival_has_moved {
                    return false;
                }
            }
            if self.me.role == Role::Proposer {
                out.hear_members(packet, out.log_id() != 0 || out.host().home_log != 0);
            }
            return self.me.role == Role::Acceptor;
        }
        // A namesake of a second log, or of none, ends no role of a listed node.
        let is_of_home = !out.host().is_listed || packet.header.log.get() == out.host().home_log;
        if let Body::Hello(hello, ..) = packet.body
            && !self.is_outsider
        {
            if self.yields_id && sender.incarnation != self.me.incarnation && hello.level().is_some() {
                out.stop(Stop::SameId { at: from });
            } else if sender.incarnation > self.me.incarnation && self.defends_id && !self.awaits_list {
                self.tell_namesake(from, out);
                // The answer names that start, so that no other one ends.
                out.send_in_order(To::Peer(from), &Hello { answered: sender.incarnation.into() });
            } else if hello.answered.get() == self.me.incarnation
                && sender.incarnation < self.me.incarnation
                && is_of_home
            {
                self.give_way(now, from, packet, out);
            } else if sender.incarnation < self.me.incarnation && hello.level().is_some() {
                self.answer(from, out); // the earlier start may have no other way to hear this one
            }
        } else {
            out.ignore(IgnoreReason::OwnId);
        }
        false
    }
}

/// Whether another host had this node's id before, or may have it next. The last list of a removed host is
/// the one in which it leaves.
pub fn has_several_hosts(list: &MemberList, id: u16) -> bool {
    list.node(id).is_some_and(|node| node.tenure() > 0 || node.successor.is_some() || node.seat.leaves())
}

/// Whether the list `new` gives the seat with this id another address than `old` does, and the same disk.
pub fn moves(old: &MemberList, new: &MemberList, id: u16) -> bool {
    let nodes = old.node(id).zip(new.node(id)).filter(|_| old.log == new.log);
    nodes.is_some_and(|(before, after)| before.since == after.since && after.moved > old.version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{LAYOUT, TestPacket, address, setup};
    use wire::Stamp;

    const ASKER: u16 = 1;

    /// Where acceptor 2 sends the same hello back to when process 1 of this role sends this one.
    fn answers(role: Role, flags: u8, hello: Hello) -> Vec<To> {
        let setup = setup(Role::Acceptor, 2, 9);
        let (mut identity, mut out) = (IdentityCheck::new(&setup), Outbox::new(LAYOUT, setup.me));
        let asker = ProcessId { role, id: ASKER, incarnation: 5 };
        let packet = TestPacket::new(asker, Stamp { sequence: 0, log: 0, flags }, &hello, &[]);
        let from = address(role, ASKER);
        assert!(!identity.admit(0, from, &packet.parse(), &mut out), "the role has nothing to do with it");
        out.queued(&[])
            .map(|(to, bytes)| match Packet::parse(bytes).expect("it was just made").body {
                Body::Hello(answer, ..) if answer.answered == hello.answered => to,
                other => panic!("{other:?}"),
            })
            .collect()
    }

    #[test]
    fn whoever_is_asked_whether_it_runs_sends_the_number_back() {
        let question = |id, through_group| Hello::question(Role::Acceptor, id, 7, through_group);
        assert_eq!(
            answers(Role::Learner, flags::ASK, question(2, false)),
            [To::Peer(address(Role::Learner, ASKER))]
        );
        assert_eq!(answers(Role::Learner, flags::ASK, question(2, true)), [To::Group(Role::Learner)]);
        assert_eq!(answers(Role::Observer, flags::ASK, question(2, true)), [To::Group(Role::Proposer)]);
        assert_eq!(answers(Role::Learner, flags::ASK, question(3, false)), [], "another one is asked");
        assert_eq!(answers(Role::Learner, 0, question(2, false)), [], "an answer is not answered");
    }

    /// Why acceptor 2 ends at once when it meets an earlier start, whose node has had the id since version 4.
    fn meets_holder(tenure: u32) -> Option<Stop> {
        let (earlier, later) = (setup(Role::Acceptor, 2, 5), setup(Role::Acceptor, 2, 9));
        let (from, node) =
            (address(Role::Acceptor, 2), crate::protocol::members::founder(2, "db5".into(), [0, 0]));
        let nodes = alloc::vec![wire::ListedNode { since: 4, ..node }];
        let mut sent = Outbox::new(LAYOUT, earlier.me);
        sent.set_log_id(7);
        sent.follow_members(&MemberList { log: 7, version: 4, nodes, ..MemberList::default() });
        let mut out = Outbox::new(LAYOUT, later.me);
        let greeting = TestPacket::new(later.me, Stamp::default(), &out.greeting(), &[]);
        IdentityCheck::new(&earlier).admit(0, from, &greeting.parse(), &mut sent);
        let mut identity = IdentityCheck { tenure: Some(tenure), ..IdentityCheck::new(&later) };
        for (_, bytes) in sent.queued(&[]) {
            identity.admit(0, from, &Packet::parse(bytes).expect("it was just made"), &mut out);
        }
        out.stopping()
    }

    #[test]
    fn a_replaced_node_outlasts_the_objection_of_its_successor_and_a_copy_of_that_one_does_not() {
        assert_eq!(meets_holder(0), None);
        assert_eq!(meets_holder(4), Some(Stop::SameId { at: address(Role::Acceptor, 2) }));
    }

    #[test]
    fn an_empty_node_gives_way_at_once_to_a_voter_and_not_to_a_host_that_leaves() {
        let (earlier, later) = (setup(Role::Acceptor, 2, 5), setup(Role::Acceptor, 2, 9));
        let objection = TestPacket::new(earlier.me, Stamp::default(), &Hello { answered: 9.into() }, &[]);
        let ends = [wire::Seat::Voter, wire::Seat::Leaving].map(|seat| {
            let node =
                wire::ListedNode { seat, ..crate::protocol::members::founder(2, "db2".into(), [0, 0]) };
            let mut out = Outbox::new(LAYOUT, later.me);
            out.set_log_id(7);
            let nodes = alloc::vec![node];
            out.follow_members(&MemberList { log: 7, version: 4, nodes, ..MemberList::default() });
            IdentityCheck::new(&later).admit(0, address(Role::Acceptor, 2), &objection.parse(), &mut out);
            out.stopping().is_some()
        });
        assert_eq!(ends, [true, false]);
    }
}
