//! What an acceptor makes of what the others say, through packets.

use super::*;
use crate::protocol::tests::{self as shared, LOG, TestPacket};
use wire::{
    Body, ExpiredLife, FixedBody, FoundingMember, Hello, Join, JoinAnswer, NewLog, ProcessId, Role, Stamp,
    flags,
};
use zerocopy::IntoBytes;
use zerocopy::byteorder::big_endian::U64;

const OTHER: u32 = 5;

struct Bench {
    membership: Membership,
}

fn setup(acceptors: u16, incarnation: u64) -> Setup {
    Setup { acceptors: (1..=acceptors).collect(), ..shared::setup(Role::Acceptor, 1, incarnation) }
}

fn packet<B: FixedBody>((id, incarnation, log): (u16, u64, u32), body: &B, tail: &[u8]) -> TestPacket {
    let sender = ProcessId { role: Role::Acceptor, id, incarnation };
    TestPacket::new(sender, Stamp { sequence: 0, log, flags: 0 }, body, tail)
}

/// A member of [`LOG`] that knows life 9 of each.
fn standing(acceptors: u16) -> LogMembership {
    let lives = heapless::Vec::from_iter((0..acceptors).map(|_| 9));
    LogMembership {
        life: 9,
        log: LOG,
        blind_until: 0,
        founds: 0,
        helped: lives.clone(),
        lives,
        members: None,
    }
}

/// These pass an event to the state that handles it, as the acceptor does.
impl Membership {
    fn help(&mut self, at: usize, join: &Join, promised: Ballot) -> Option<(u64, Ballot, bool)> {
        let State::Member(member) = &self.state else { panic!("only a member helps") };
        member.help(&mut self.common, at, join, promised)
    }

    fn stranded(&mut self, now: Nanos) -> bool {
        let is_outvoted = self.outvoted(now).is_some();
        let State::Member(member) = &mut self.state else { panic!("only a member is stranded") };
        member.stranded(&self.common, now, is_outvoted)
    }

    fn seek_with(&mut self, now: Nanos, packet: &Packet<'_>) {
        let State::Blank(blank) = &mut self.state else { return };
        let member = match packet.body {
            Body::NewLog(..) => blank.on_new_log(&mut self.common, packet),
            _ => blank.on_answer(&mut self.common, now, packet),
        };
        if let Some(member) = member {
            self.state = State::Member(member);
        }
    }
}

impl Bench {
    /// Acceptor 1 of so many, a member of [`LOG`].
    fn member(acceptors: u16) -> Bench {
        let standing = standing(acceptors);
        Bench { membership: Membership::new(&setup(acceptors, 9), &standing) }
    }

    /// The same without memory.
    fn blank(acceptors: u16) -> Bench {
        let mut membership = Membership::new(&setup(acceptors, 9), &LogMembership::default());
        membership.begin(0, Ballot::ZERO, 0, false);
        Bench { membership }
    }

    /// A packet of another acceptor comes. Returns the life that it is told, and whether it is
    /// helped.
    fn hears<B: FixedBody>(
        &mut self,
        now: Nanos,
        sender: (u16, u64, u32),
        body: &B,
        tail: &[u8],
    ) -> Option<(u64, bool)> {
        let test_packet = packet(sender, body, tail);
        let packet = test_packet.parse();
        let latest = self.membership.heard(now, &packet);
        match packet.body {
            Body::Join(join) => {
                let at = self.membership.common.place_of(&packet)?;
                if latest {
                    self.membership.heard_blank(now, at, packet.has(flags::DURABLE), join);
                }
                let helped = self.membership.help(at, join, Ballot::ZERO);
                helped.map(|(life, _, new)| (life, new))
            }
            Body::NewLog(..) | Body::JoinAnswer(..) => {
                self.membership.seek_with(now, &packet);
                None
            }
            _ => None,
        }
    }

    fn hears_member(&mut self, now: Nanos, id: u16, log_id: u32) {
        self.hears(now, (id, 9, log_id), &helped(9, (0, Ballot::ZERO)), U64::new(9).as_bytes());
    }

    fn hears_blank(&mut self, now: Nanos, id: u16, start: u64) -> Option<(u64, bool)> {
        let body = Join::new(start, Ballot::new(1, id, start));
        self.hears(now, (id, start, 0), &body, &[])
    }
}

fn helped(life: u64, (joiner, ballot): (u64, Ballot)) -> JoinAnswer {
    JoinAnswer {
        joiner: joiner.into(),
        former: 0.into(),
        ballot: ballot.into(),
        life: life.into(),
        top: 0.into(),
        complete_until: 0.into(),
    }
}

#[test]
fn an_old_packet_makes_nobody_outbid_a_fence_that_was_given_since() {
    let mut bench = Bench::member(3);
    let mut promised = Ballot::ZERO;
    let mut asks = |id: u16, round: u64| {
        let (life, ballot) = (20, Ballot::new(round, id, 20));
        let join = Join::new(life, ballot);
        let at = usize::from(id) - 1;
        let (_, told, new) = bench.membership.help(at, &join, promised).expect("it is told something");
        if new {
            promised = told;
        }
        (told.round(), told.proposer(), new)
    };
    assert_eq!(asks(2, 1), (1, 2, true));
    assert_eq!(asks(3, 1), (1, 3, true));
    assert_eq!(asks(2, 1), (1, 2, false), "the answer was lost");
    assert_eq!(asks(2, 2), (2, 2, true));
    assert_eq!(asks(3, 1), (1, 3, false), "a copy, though more was promised since");
    assert_eq!(asks(3, 2), (2, 3, true));
    assert_eq!(asks(2, 1), (2, 2, false), "a copy of what it asked for before it asked for more");
}

#[test]
fn lives_tell_the_order_of_starts_and_where_there_are_none_the_starts_do() {
    let mut bench = Bench::member(3);
    assert_eq!(bench.hears_blank(0, 2, 20), Some((20, true)));
    assert_eq!(bench.hears_blank(0, 2, 12), Some((20, false)), "it is told that it needs a larger life");
    let later = Join::new(21, Ballot::new(1, 2, 21));
    assert_eq!(bench.hears(0, (2, 12, 0), &later, &[]), Some((21, true)));
    bench.hears(0, (2, 12, LOG), &helped(21, (0, Ballot::ZERO)), U64::new(9).as_bytes());
    assert!(bench.membership.common.recent(0, 1).is_none());
    bench.hears(0, (2, 12, 0), &later, &[]);
    assert!(bench.membership.common.recent(0, 1).is_none(), "a copy that comes late");
    bench.hears(0, (2, 11, OTHER), &Hello { answered: 0.into() }, &[]);
    assert!(bench.membership.common.sightings[1].elsewhere.is_none());
    bench.hears(0, (2, 20, OTHER), &helped(20, (0, Ballot::ZERO)), U64::new(9).as_bytes());
    assert!(bench.membership.common.sightings[1].elsewhere.is_none());
}

#[test]
fn who_founds_a_log_is_not_blind_in_it_whatever_it_was_in_another() {
    let mut bench = Bench::member(3);
    bench.membership.common.blind_until = 10;
    bench.membership.begin(0, Ballot::ZERO, 0, false);
    let life = bench.membership.life();
    let members = [FoundingMember::new(1, life), FoundingMember::new(2, 30)];
    bench.hears(0, (2, 30, OTHER), &NewLog::new(30), members.as_bytes());
    assert_eq!((bench.membership.log_id(), bench.membership.blind_until()), (OTHER, 0));

    for (log_id, blind_until) in [(LOG, 10), (OTHER, 0)] {
        let mut bench = Bench::member(3);
        bench.membership.common.blind_until = 10;
        bench.membership.begin(0, Ballot::ZERO, 0, false);
        let (life, ballot) = (bench.membership.life(), bench.membership.common.asked);
        let lives = [U64::new(life), U64::new(9), U64::new(9)];
        for id in [2, 3] {
            bench.hears(0, (id, 9, log_id), &helped(9, (life, ballot)), lives.as_bytes());
        }
        assert_eq!((bench.membership.log_id(), bench.membership.blind_until()), (log_id, blind_until));
    }
}

#[test]
fn a_blank_acceptor_heeds_whoever_knows_a_later_life_of_it() {
    let mut bench = Bench::blank(3);
    assert_eq!(bench.membership.life(), 9);
    let lives = [U64::new(1 << 40), U64::new(0), U64::new(0)];
    bench.hears(0, (2, 9, 0), &helped(0, (1 << 40, Ballot::ZERO)), lives.as_bytes());
    assert!(bench.membership.life() > 1 << 40);
}

#[test]
fn a_member_whose_life_is_over_by_a_proposers_word_begins_a_later_one() {
    let mut bench = Bench::member(3);
    for (acceptor, life, over) in [(1, 8, false), (1, 9, false), (2, 1 << 40, false), (1, 1 << 40, true)] {
        assert_eq!(
            bench.membership.over(&ExpiredLife::new(acceptor, life)),
            over,
            "A{acceptor} has had life {life}"
        );
    }
    bench.membership.begin(0, Ballot::ZERO, LOG, false);
    assert!(bench.membership.life() > 1 << 40);
}

/// Whether it begins anew when things stay as they are; it does not at once.
fn stranded(bench: &mut Bench) -> bool {
    assert!(!bench.membership.stranded(0));
    bench.membership.stranded(RECENT - 1)
}

#[test]
fn a_member_begins_anew_only_when_its_log_can_have_no_majority() {
    let mut bench = Bench::member(3);
    bench.hears_member(0, 2, OTHER);
    assert!(!stranded(&mut bench), "the third may be one of ours, though the other log is older");
    bench.hears_member(0, 3, LOG + 1);
    assert!(!bench.membership.stranded(0) && bench.membership.stranded(RECENT));

    let mut bench = Bench::member(5);
    for (id, log_id, gone) in [(2, LOG + 1, false), (3, LOG + 1, false), (4, OTHER, true)] {
        bench.hears_member(0, id, log_id);
        assert!(!bench.membership.stranded(0));
        assert_eq!(bench.membership.stranded(RECENT), gone);
    }
    bench.hears_member(0, 4, LOG + 1);
    assert!(bench.membership.stranded(0), "a majority is elsewhere: there is nothing to wait for");

    let mut bench = Bench::member(4);
    bench.hears_member(0, 2, OTHER);
    assert!(!stranded(&mut bench));
    bench.hears_member(0, 3, OTHER);
    assert!(
        !bench.membership.stranded(0) && bench.membership.stranded(RECENT),
        "two of four are no majority"
    );
}

#[test]
fn a_member_begins_anew_when_others_stay_blank_and_are_no_founders() {
    let mut bench = Bench::member(3);
    for now in [0, RECENT] {
        bench.hears_blank(now, 2, 10);
        bench.hears_blank(now, 3, 10);
        assert_eq!(bench.membership.stranded(now), now > 0);
    }

    let mut bench = Bench::blank(3);
    let members = [FoundingMember::new(1, 9), FoundingMember::new(2, 10)];
    bench.hears(0, (2, 10, LOG), &NewLog::new(10), members.as_bytes());
    bench.membership.common.peers.iter_mut().for_each(|peer| peer.member_life = 0); // as if somebody else had told of it
    for now in [0, RECENT] {
        bench.hears_blank(now, 2, 10);
        bench.hears_blank(now, 3, 10);
        assert!(bench.membership.is_member() && !bench.membership.stranded(now), "2 is told that it is one");
    }
}

/// A packet between a blank acceptor and a member.
#[derive(Clone)]
enum Flight {
    Asks { blank: usize, member: usize, join: Join },
    Answers { blank: usize, member: usize, helped: JoinAnswer, lives: Vec<u64> },
}

/// Two acceptors that lost their memories at once, some members, and the packets on their way.
struct Pair {
    blanks: [Membership; 2],
    /// With what each has promised.
    members: Vec<(Membership, Ballot)>,
    flying: Vec<Flight>,
    /// How many packets have come.
    come: usize,
    /// How often each blank one had to ask for a higher fence.
    raises: [usize; 2],
}

impl Pair {
    /// A leader's ballot is promised by all members, so both must ask again at least once.
    fn new(acceptors: u16) -> Pair {
        let start = |id, incarnation, standing: &LogMembership| {
            let mut setup = setup(acceptors, incarnation);
            setup.me.id = id;
            Membership::new(&setup, standing)
        };
        let blanks = [1, 2].map(|id| {
            let mut blank = start(id, 20, &LogMembership::default());
            blank.begin(0, Ballot::ZERO, 0, false);
            blank
        });
        let standing = standing(acceptors);
        let members = (3..=acceptors).map(|id| (start(id, 9, &standing), Ballot::new(1, 7, 7)));
        Pair { blanks, members: members.collect(), flying: Vec::new(), come: 0, raises: [0; 2] }
    }

    /// What blank acceptor `blank` asks for by now, to every member.
    fn asks(&self, blank: usize) -> Vec<Flight> {
        let CommonState { life, asked, .. } = self.blanks[blank].common;
        let join = Join::new(life, asked);
        (0..self.members.len()).map(|member| Flight::Asks { blank, member, join }).collect()
    }

    /// As at the end of a turn, or when the time to ask again has come.
    fn ask(&mut self, blank: usize, again: bool) {
        if let State::Blank(state) = &mut self.blanks[blank].state
            && (core::mem::take(&mut state.ask_due) || again)
        {
            self.flying.extend(self.asks(blank));
        }
    }

    fn comes(&mut self, flight: Flight) {
        self.come += 1;
        match flight {
            Flight::Asks { blank, member, join } => {
                let (membership, promised) = &mut self.members[member];
                let Some((joiner, ballot, new)) = membership.help(blank, &join, *promised) else { return };
                if new {
                    assert!(ballot > *promised, "a promise never falls");
                    *promised = ballot;
                }
                let (helped, lives) = (helped(9, (joiner, ballot)), membership.lives().all().to_vec());
                self.flying.push(Flight::Answers { blank, member, helped, lives });
            }
            Flight::Answers { blank, member, helped, lives } => {
                let lives: Vec<U64> = lives.into_iter().map(U64::new).collect();
                let packet = packet((member as u16 + 3, 9, LOG), &helped, lives.as_bytes());
                let before = self.blanks[blank].common.asked;
                self.blanks[blank].seek_with(0, &packet.parse());
                self.raises[blank] += usize::from(self.blanks[blank].common.asked > before);
                self.ask(blank, false);
            }
        }
    }

    /// Until nothing is on its way any more; each packet comes once.
    fn settle(&mut self) {
        let limit = self.come + 100;
        while let Some(flight) = self.flying.pop() {
            self.comes(flight);
            assert!(self.come < limit, "packets beget packets for ever");
        }
    }
}

/// Each of two blank acceptors asks for a fence above all that was promised, so above the other's
/// too. An old copy of a request must not set the two at each other.
#[test]
fn an_old_copy_of_a_request_costs_nothing() {
    let mut pair = Pair::new(3); // each would need the other's help, so they stay blank
    let old = [pair.asks(0), pair.asks(1)];
    (0..2).for_each(|blank| pair.ask(blank, false));
    pair.settle();
    let raises = pair.raises;
    assert!(raises[0] > 0 && raises[1] > 0, "a leader's ballot was in the way");
    for copy in 0..10 {
        pair.flying = old[copy % 2].clone();
        pair.settle();
        (0..2).for_each(|blank| pair.ask(blank, true));
        pair.settle();
        assert_eq!(pair.raises, raises, "what was granted is granted again");
    }
}

/// With more members each hears the two in an order of its own, and whoever comes late somewhere
/// asks again. Every time it takes another loss or another detour, so it ends.
#[test]
fn two_blank_acceptors_both_come_back_however_the_network_shuffles_their_requests() {
    for seed in 1..=200 {
        let (mut pair, mut random) = (Pair::new(5), Random::new(seed * 0x9E37_79B9));
        while !pair.blanks.iter().all(Membership::is_member) {
            if pair.flying.is_empty() || random.between(0, 20) == 0 {
                (0..2).for_each(|blank| pair.ask(blank, true)); // the time to ask again has come
            }
            let at = random.between(0, pair.flying.len() as u64) as usize;
            let chance = random.between(0, 10);
            let flight = if chance < 2 { pair.flying[at].clone() } else { pair.flying.swap_remove(at) }; // a copy stays
            if chance < 8 {
                pair.comes(flight);
            }
            assert!(pair.come < 500, "seed {seed}: still blank");
        }
    }
}
