//! Who gets copies of what is sent to a unicast group.

use super::*;
use crate::limits::MS;
use wire::{Layout, Listener, Stamp};
use zerocopy::IntoBytes;

const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
const S: Nanos = 1_000 * MS;

fn process(role: Role, id: u16) -> ProcessId {
    ProcessId { role, id, incarnation: 17 }
}

fn roster(role: Role, id: u16) -> Roster {
    let listed = |role, port, id| ListedMember::new(role, id, Some(address(&format!("10.0.0.{id}:{port}"))));
    let proposers = (1..=2).map(|id| listed(Role::Proposer, 6000, id));
    let members = proposers.chain((1..=3).map(|id| listed(Role::Acceptor, 7000, id))).collect();
    Roster::new(
        &Directory { is_named: false, multicast: [None; 4], members, heartbeat: 2 * S, suspect: 5 * S },
        process(role, id),
    )
}

impl Roster {
    fn hears_hello(&mut self, now: Nanos, from: &str, sender: ProcessId, hello: &Hello) {
        let mut buffer = [0; 100];
        let length = wire::encode(&mut buffer, LAYOUT, sender, Stamp::default(), hello, &[]);
        let mut out = Outbox::new(LAYOUT, self.me);
        self.hears(
            now,
            address(from),
            &Packet::parse(&buffer[..length]).expect("it was just made"),
            &mut out,
        );
    }

    /// Whether it says that it will pass proposals on to this address.
    fn passes_on_to(&mut self, leader: ProcessId, to: &str) -> bool {
        let (mut buffer, mut out) = ([0; 200], Outbox::new(LAYOUT, self.me));
        let listener = Listener::new(process(Role::Learner, 9), address(to));
        let (relay, stamp) = (
            wire::Relay { arrangement: 1.into(), reserved: 0.into() },
            Stamp { flags: flags::ASK, ..Stamp::default() },
        );
        let length = wire::encode(&mut buffer, LAYOUT, leader, stamp, &relay, &[listener.as_bytes()]);
        let packet = Packet::parse(&buffer[..length]).expect("it was just made");
        self.hears(0, address("10.0.0.1:6000"), &packet, &mut out);
        out.queued(&[]).any(|(_, bytes)| bytes[KIND_AT] == Kind::Relay as u8)
    }

    fn hears_of(&mut self, now: Nanos, from: &str, sender: ProcessId) {
        self.hears_hello(now, from, sender, &Hello { answered: 0.into() });
    }

    fn gets(&self, group: Role) -> Vec<String> {
        let (first, others) = self.listeners(To::Group(group));
        let mut all: Vec<_> = first.iter().chain(others).map(ToString::to_string).collect();
        all.sort_unstable();
        all
    }
}

fn address(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

#[test]
fn a_member_that_is_heard_elsewhere_does_not_prove_its_listed_address() {
    let mut roster = roster(Role::Acceptor, 3);
    roster.hears_of(0, "10.0.0.9:6000", process(Role::Proposer, 1));
    assert!(roster.is_silent(0));
    roster.resolved(0, &[address("10.0.0.9:6000")]);
    assert!(!roster.is_silent(0));
}

#[test]
fn listed_processes_get_what_their_roles_listen_to() {
    let leader = roster(Role::Proposer, 1);
    assert_eq!(leader.gets(Role::Proposer), ["10.0.0.2:6000"], "not itself");
    let values = ["10.0.0.1:7000", "10.0.0.2:6000", "10.0.0.2:7000", "10.0.0.3:7000"];
    assert_eq!(leader.gets(Role::Acceptor), values);
    assert_eq!(leader.gets(Role::Learner), ["10.0.0.2:6000"]);
    assert!(leader.gets(Role::Client).is_empty());
}

#[test]
fn others_get_it_from_when_they_are_heard_until_they_are_silent_or_leave() {
    let mut leader = roster(Role::Proposer, 1);
    let mut out = Outbox::new(LAYOUT, leader.me);
    leader.hears_of(0, "10.0.0.8:50", process(Role::Learner, 1));
    leader.hears_of(0, "10.0.0.9:50", process(Role::Learner, 2));
    assert!(leader.gets(Role::Acceptor).contains(&"10.0.0.8:50".into()));
    leader.hears_of(4 * S, "10.0.0.8:51", process(Role::Learner, 1));
    assert!(!leader.gets(Role::Acceptor).contains(&"10.0.0.8:50".into()), "it has moved");
    assert_eq!(leader.gets(Role::Learner), ["10.0.0.2:6000", "10.0.0.8:51", "10.0.0.9:50"]);
    leader.turn(7 * S, &mut out);
    assert_eq!(leader.gets(Role::Learner), ["10.0.0.2:6000", "10.0.0.8:51"]);
    leader.hears_hello(
        7 * S,
        "10.0.0.8:51",
        process(Role::Learner, 1),
        &Hello::farewell(process(Role::Learner, 1)),
    );
    assert_eq!(leader.gets(Role::Learner), ["10.0.0.2:6000"]);
}

#[test]
fn a_listed_process_that_speaks_from_elsewhere_gets_its_copies_there() {
    let mut leader = roster(Role::Proposer, 1);
    leader.hears_of(0, "10.0.0.77:7000", process(Role::Acceptor, 3));
    assert!(leader.gets(Role::Acceptor).contains(&"10.0.0.77:7000".into()));
    assert!(!leader.gets(Role::Acceptor).contains(&"10.0.0.3:7000".into()));
}

#[test]
fn a_replaced_host_that_restarts_takes_no_copies_from_the_member_in_the_list() {
    let member = ("10.0.0.2:7000", process(Role::Acceptor, 2));
    let replaced = ("10.0.0.9:7000", ProcessId { incarnation: 18, ..member.1 });
    for order in [[member, replaced], [replaced, member]] {
        let (mut roster, mut buffer) = (roster(Role::Proposer, 1), [0; 100]);
        let mut out = Outbox::new(LAYOUT, roster.me);
        out.follow_members(&wire::MemberList::default());
        for (from, sender) in order {
            let length = wire::encode(&mut buffer, LAYOUT, sender, Stamp::default(), &out.greeting(), &[]);
            roster.hears(0, address(from), &Packet::parse(&buffer[..length]).unwrap(), &mut out);
        }
        let copies = roster.gets(Role::Acceptor);
        assert!(copies.contains(&member.0.into()) && !copies.contains(&replaced.0.into()), "{copies:?}");
    }
}

#[test]
fn a_client_greets_the_successor_of_a_host_that_it_still_hears_and_sends_to_both() {
    let (mut client, leader) = (roster(Role::Client, 20), process(Role::Proposer, 1));
    let mut out = Outbox::new(LAYOUT, client.me);
    client.hears_of(0, "10.0.0.1:6000", leader);
    client.hears_of(0, "10.0.0.2:6000", process(Role::Proposer, 2));
    let mut members = client.listed.clone();
    members[0] = ListedMember::new(Role::Proposer, 1, Some(address("10.0.0.9:6000")));
    client.relist(members);
    client.turn(0, &mut out);
    assert_eq!(out.queued(&[]).map(|(to, _)| to).collect::<Vec<_>>(), [To::Peer(address("10.0.0.9:6000"))]);
    assert_eq!(client.gets(Role::Proposer), ["10.0.0.1:6000", "10.0.0.2:6000", "10.0.0.9:6000"]);
    client.hears_of(0, "10.0.0.9:6000", ProcessId { incarnation: 18, ..leader });
    assert_eq!(client.gets(Role::Proposer), ["10.0.0.2:6000", "10.0.0.9:6000"]);
}

#[test]
fn an_observer_says_to_all_who_are_listed_that_it_is_there() {
    let mut observer = roster(Role::Observer, 1);
    let mut out = Outbox::new(LAYOUT, observer.me);
    observer.turn(0, &mut out);
    assert_eq!(out.queued(&[]).map(|(to, _)| to).collect::<Vec<_>>(), [To::Group(Role::Acceptor)]);
    assert_eq!(observer.gets(Role::Acceptor).len(), 5);
    assert_eq!(observer.next, Some(2 * S));
}

#[test]
fn an_observer_hears_from_a_proposer_where_the_others_are_and_gets_no_values() {
    let mut leader = roster(Role::Proposer, 1);
    let mut out = Outbox::new(LAYOUT, leader.me);
    for id in 0..60 {
        leader.hears_of(S, &format!("10.0.1.{id}:50"), process(Role::Learner, id));
    }
    leader.turn(S, &mut out);
    assert_eq!(out.len(), 60, "each learner hears of some others");
    out.sent();
    leader.hears_of(S, "10.0.0.9:99", process(Role::Observer, 5));
    assert_eq!(leader.next, Some(S), "at once");
    leader.turn(S, &mut out);
    let told: usize = out
        .queued(&[])
        .filter(|(to, _)| *to == To::Peer(address("10.0.0.9:99")))
        .map(|(_, bytes)| match Packet::parse(bytes).expect("it was just made").body {
            Body::Roster(_, listeners) => listeners.len(),
            other => panic!("{other:?}"),
        })
        .sum();
    assert_eq!(told, 60);
    assert!(leader.gets(Role::Proposer).contains(&"10.0.0.9:99".into()));
    assert!(!leader.gets(Role::Acceptor).contains(&"10.0.0.9:99".into()));
}

#[test]
fn a_new_observer_is_told_several_times_before_the_next_heartbeat() {
    let mut leader = roster(Role::Proposer, 1);
    let mut out = Outbox::new(LAYOUT, leader.me);
    leader.hears_of(S, "10.0.1.1:50", process(Role::Learner, 1));
    leader.turn(S, &mut out);
    assert_eq!(leader.next, Some(3 * S), "without an observer");
    leader.hears_of(S, "10.0.0.9:99", process(Role::Observer, 5));
    let mut rounds = Vec::new();
    while let Some(now) = leader.next.filter(|next| *next < 3 * S) {
        out.sent();
        leader.turn(now, &mut out);
        if out.queued(&[]).any(|(to, _)| to == To::Peer(address("10.0.0.9:99"))) {
            rounds.push((now - S) / MS);
        }
    }
    assert_eq!(rounds, [0, 200, 400, 800, 1_600]);
}

#[test]
fn a_replica_is_not_introduced_to_observers_with_each_heartbeat() {
    let mut leader = Roster { heartbeat: 100 * MS, ..roster(Role::Proposer, 1) };
    let mut out = Outbox::new(LAYOUT, leader.me);
    for now in (0..200).map(|beat| beat * 100 * MS) {
        if now == 10 * S {
            out.sent();
        }
        leader.hears_hello(
            now,
            "10.0.1.1:50",
            process(Role::Learner, 1),
            &Hello::greeting(wire::level::HIGHEST),
        );
        leader.hears_of(now, "10.0.0.9:99", process(Role::Observer, 5));
        leader.turn(now, &mut out);
    }
    assert_eq!(out.len(), 5);
}

#[test]
fn a_replica_keeps_an_observer_for_three_rounds() {
    let mut replica = Roster { patience: S / 2, ..roster(Role::Learner, 1) };
    replica.hears_of(0, "10.0.0.9:99", process(Role::Observer, 5));
    for (now, is_known) in [(6 * S, true), (8 * S, false)] {
        replica.turn(now, &mut Outbox::new(LAYOUT, replica.me));
        assert_eq!(replica.knows(address("10.0.0.9:99")), is_known);
    }
}

#[test]
fn an_introduction_brings_a_greeting_only_to_those_who_get_no_heartbeats() {
    let mut replica = roster(Role::Learner, 1);
    let [twin, peer, moved, new] = [1, 2, 3, 4].map(|id| process(Role::Learner, id));
    for (sender, from) in [(twin, "10.0.1.1:50"), (peer, "10.0.1.2:50"), (moved, "10.0.9.3:50")] {
        replica.hears_of(0, from, sender);
    }
    let named =
        [twin, peer, moved, new].map(|one| Listener::new(one, address(&format!("10.0.1.{}:50", one.id))));
    let (mut buffer, mut out) = ([0; 200], Outbox::new(LAYOUT, replica.me));
    let (leader, body) = (process(Role::Proposer, 1), wire::Roster { known: 4.into() });
    let length = wire::encode(&mut buffer, LAYOUT, leader, Stamp::default(), &body, &[named.as_bytes()]);
    replica.hears(0, address("10.0.0.1:6000"), &Packet::parse(&buffer[..length]).unwrap(), &mut out);
    assert!(out.queued(&[]).map(|(to, _)| to).eq([0, 2, 3].map(|at| To::Peer(named[at].at()))));
}

#[test]
fn of_two_processes_with_one_id_the_earlier_one_hears_where_the_other_is() {
    let mut leader = roster(Role::Proposer, 1);
    let mut out = Outbox::new(LAYOUT, leader.me);
    let [earlier, later] = [7, 8].map(|incarnation| ProcessId { role: Role::Learner, id: 4, incarnation });
    let mut buffer = [0; 100];
    for (sender, from) in [(earlier, "10.0.1.1:50"), (later, "10.0.1.2:50"), (earlier, "10.0.1.1:50")] {
        let hello = Hello { answered: 0.into() };
        let length = wire::encode(&mut buffer, LAYOUT, sender, Stamp::default(), &hello, &[]);
        let packet = Packet::parse(&buffer[..length]).expect("it was just made");
        leader.hears(0, address(from), &packet, &mut out);
    }
    let told: Vec<_> = out
        .queued(&[])
        .filter(|(_, bytes)| bytes[KIND_AT] != Kind::Hello as u8)
        .map(|(to, bytes)| match Packet::parse(bytes).expect("it was just made").body {
            Body::Roster(_, [one]) => (to, one.at()),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(told, [(To::Peer(address("10.0.1.1:50")), address("10.0.1.2:50"))]);
}

#[test]
fn a_relay_forwards_only_the_proposals_of_a_joined_datagram() {
    let mut acceptor = roster(Role::Acceptor, 1);
    let leader = process(Role::Proposer, 1);
    assert!(acceptor.passes_on_to(leader, "10.0.0.2:7000"));
    let mut datagram = [[0; 100]; 6];
    for (at, packet) in datagram.iter_mut().enumerate() {
        match at {
            1 | 2 | 4 => {
                wire::encode(packet, LAYOUT, leader, Stamp::default(), &wire::Phase2a::new(3, 3, 1), &[])
            }
            _ => wire::encode(packet, LAYOUT, leader, Stamp::default(), &Hello { answered: 0.into() }, &[]),
        };
    }
    let forwarded = acceptor.forwarded(0, address("10.0.0.1:6000"), datagram.as_flattened(), 100);
    assert!(forwarded.map(|run| run.bytes).eq([datagram[1..3].as_flattened(), &datagram[4]]));
}

#[test]
fn proposals_are_passed_on_to_those_who_take_part_and_to_nobody_else() {
    let mut acceptor = roster(Role::Acceptor, 1);
    let leader = process(Role::Proposer, 1);
    assert!(acceptor.passes_on_to(leader, "10.0.0.2:7000"));
    assert!(!acceptor.passes_on_to(leader, "10.0.0.9:8000"));
    acceptor.hears_of(0, "10.0.0.9:8000", process(Role::Learner, 1));
    assert!(acceptor.passes_on_to(leader, "10.0.0.9:8000"));
}

#[test]
fn what_somebody_else_passes_on_counts_as_sent_by_the_leader() {
    let mut learner = roster(Role::Learner, 1);
    let leader = process(Role::Proposer, 1);
    learner.hears_of(0, "10.0.0.1:6000", leader);
    let mut bytes = [0; 200];
    let mut from = |body: &dyn Fn(&mut [u8]) -> usize, at: &str| {
        let length = body(&mut bytes);
        learner.origin(&address(at), &bytes[..length]).unwrap_or(address(at)).to_string()
    };
    let proposal = |buffer: &mut [u8]| {
        wire::encode(buffer, LAYOUT, leader, Stamp::default(), &wire::Phase2a::new(3, 3, 1), &[])
    };
    let hello = |buffer: &mut [u8]| {
        wire::encode(buffer, LAYOUT, leader, Stamp::default(), &Hello { answered: 0.into() }, &[])
    };
    assert_eq!(from(&proposal, "10.0.0.2:7000"), "10.0.0.1:6000");
    assert_eq!(from(&proposal, "10.0.0.99:7000"), "10.0.0.99:7000", "a stranger");
    assert_eq!(from(&hello, "10.0.0.2:7000"), "10.0.0.2:7000", "nobody passes that on");
}

#[test]
fn under_load_a_dead_host_soon_gets_only_a_trickle_and_a_quiet_one_everything() {
    let mut leader = roster(Role::Proposer, 1);
    let mut out = Outbox::new(LAYOUT, leader.me);
    let (quiet, dead) = ("10.0.0.2:7000", "10.0.0.3:7000");
    leader.hears_of(0, quiet, process(Role::Acceptor, 2));
    leader.hears_of(0, dead, process(Role::Acceptor, 3));
    let mut queued = 0;
    for now in (0..6_000).map(|ms| ms * MS) {
        out.send(To::Group(Role::Acceptor), &wire::Phase2a::new(3, 3, 1), &[]);
        leader.spread(now, &mut out, &[]);
        assert!(leader.gets(Role::Acceptor).contains(&quiet.into()));
        let is_asked = |at| out.queued(&[]).any(|(to, _)| to == To::Peer(address(at)));
        if is_asked(quiet) {
            leader.hears_of(now, quiet, process(Role::Acceptor, 2));
        }
        queued +=
            u32::from(now >= 3 * S && (is_asked(dead) || leader.gets(Role::Acceptor).contains(&dead.into())));
        out.sent();
    }
    assert!((6..25).contains(&queued), "{queued} packets in three seconds");
}

#[test]
fn the_gateway_of_a_node_gets_its_proposals_through_the_acceptor() {
    let mut leader = roster(Role::Proposer, 1);
    let incarnation = crate::protocol::kinship::NodeTag::new(77).stamp(0);
    let gateway = ProcessId { role: Role::Learner, id: crate::limits::AUTO_IDS.start, incarnation };
    leader.hears_of(0, "10.0.0.3:7000", ProcessId { role: Role::Acceptor, id: 3, incarnation });
    leader.hears_of(0, "10.0.0.3:50", gateway);
    leader.hears_of(
        0,
        "10.0.0.3:51",
        ProcessId { id: gateway.id + 1, incarnation: incarnation + 1, ..gateway },
    );
    let mut proposal = [0; wire::HEADER_LEN];
    proposal[KIND_AT] = Kind::Phase2a as u8;
    let (_, copies) = leader.recipients(To::Group(Role::Acceptor), &proposal, 1);
    let gets = |at| copies.contains(&address(at));
    assert_eq!(["10.0.0.3:7000", "10.0.0.3:50", "10.0.0.3:51"].map(gets), [true, false, true]);
}
