//! Credit, patience, halving; and when a receiver reports.

use super::*;
use core::net::Ipv4Addr;
use wire::{Body, Layout, Packet};

const B1: Ballot = Ballot::new(1, 1, 1);
const B2: Ballot = Ballot::new(2, 2, 2);
const SPACE: u32 = 160_000;
const SUSPECT: Nanos = 5_000 * MS;
/// What a packet of 1,000 bytes takes in a receive buffer.
const COST: u64 = 1000 + PACKET_COST;

fn outbox() -> Outbox {
    let me = ProcessId { role: Role::Learner, id: 1, incarnation: 9 };
    Outbox::new(Layout { packet: 1472, cluster: 5, trailer: 0 }, me)
}

fn leader() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 1000))
}

fn learner(id: u16) -> ProcessId {
    ProcessId { role: Role::Learner, id, incarnation: 7 }
}

fn acceptor(id: u16) -> ProcessId {
    ProcessId { role: Role::Acceptor, id, incarnation: 7 }
}

const fn slow(role: Role, id: u16) -> Notice {
    Notice::Slow { role, id }
}

const fn keeping(role: Role, id: u16) -> Notice {
    Notice::Keeping { role, id }
}

struct Bench {
    flow: FlowControl,
    out: Outbox,
    now: Nanos,
    next: u64,
}

impl Bench {
    fn new() -> Bench {
        let mut flow = FlowControl::new(1024, SUSPECT, 2);
        flow.begin(0);
        Bench { flow, out: outbox(), now: 0, next: 0 }
    }

    fn with_acceptors() -> Bench {
        let mut bench = Bench::new();
        (1..=3).for_each(|id| bench.says_of(acceptor(id), 0, 0));
        bench
    }

    /// The leader sends all that it may for so long, and everybody reads it at once, but for these,
    /// who still answer.
    fn send_for(&mut self, time: Nanos, stuck: &[ProcessId]) {
        for _ in 0..time / MS {
            let count = self.credit() / COST;
            self.send(count);
            for receiver in self.flow.receivers.clone() {
                let who = receiver.process();
                let read_until = if stuck.contains(&who) { receiver.read_until } else { self.next };
                self.says_of(who, read_until, 0);
            }
            self.now += MS;
        }
    }

    fn says_of(&mut self, who: ProcessId, read_until: u64, drops: u32) {
        let room = Room { read_until: read_until.into(), space: SPACE.into(), drops: drops.into() };
        self.flow.heard(self.now, who, &room, &mut self.out);
    }

    fn says(&mut self, id: u16, read_until: u64, drops: u32) {
        self.says_of(learner(id), read_until, drops);
    }

    fn credit(&mut self) -> u64 {
        self.flow.credit(self.now, &mut self.out)
    }

    /// Sends packets of 1,000 bytes.
    fn send(&mut self, count: u64) {
        for _ in 0..count {
            self.flow.sent(self.next, 1000);
            self.next += 1;
        }
    }

    fn notices(&mut self) -> Vec<Notice> {
        self.out.take_notices().into_iter().collect()
    }
}

// ---------------------------------------------------------------------- the leader's side

#[test]
fn while_nobody_is_known_others_are_taken_to_have_the_room_that_we_have() {
    let mut bench = Bench::new();
    bench.flow.own_space(425_984);
    assert_eq!(bench.credit(), share(425_984));
    bench.send(10);
    let left = bench.credit();
    assert!(left < share(425_984) && left > 0);
    bench.send(1000);
    assert_eq!(bench.credit(), 0);
}

#[test]
fn the_credit_is_a_share_of_the_smallest_room_less_what_is_unread() {
    let mut bench = Bench::new();
    bench.says(1, 0, 0);
    bench.says(2, 0, 0);
    assert_eq!(bench.credit(), share(SPACE));
    bench.send(10);
    assert_eq!(bench.credit(), share(SPACE) - 10 * COST);
    bench.says(1, 10, 0);
    assert_eq!(bench.credit(), share(SPACE) - 10 * COST, "the slowest counts");
    bench.says(2, 4, 0);
    assert_eq!(bench.credit(), share(SPACE) - 6 * COST);
    bench.says(2, 10, 0);
    assert_eq!(bench.credit(), share(SPACE));
}

#[test]
fn a_receiver_cannot_have_read_what_was_not_sent() {
    let mut bench = Bench::new();
    bench.send(3);
    bench.says(1, 1_000_000, 0);
    assert_eq!(bench.credit(), share(SPACE));
    bench.send(2);
    assert_eq!(bench.credit(), share(SPACE) - 2 * COST);
}

#[test]
fn drops_halve_what_a_receiver_gets_and_reading_brings_it_back() {
    let mut bench = Bench::new();
    bench.says(1, 0, 0);
    bench.says(1, 0, 3);
    assert_eq!(bench.credit(), share(SPACE) / 2);
    bench.says(1, 0, 3);
    assert_eq!(bench.credit(), share(SPACE) / 2, "the same drops told again are no new ones");
    bench.says(1, 0, 4);
    assert_eq!(bench.credit(), share(SPACE) / 4);
    for read in 1..=16 {
        bench.send(1);
        bench.says(1, read, 4);
    }
    assert_eq!(bench.credit(), share(SPACE));
}

#[test]
fn however_much_is_dropped_one_packet_may_always_go() {
    let mut bench = Bench::new();
    for drops in 0..100 {
        bench.says(1, 0, drops);
    }
    assert_eq!(bench.credit(), share(SPACE) / 8);
    assert!(bench.credit() > cost(wire::PACKET_MAX));
}

#[test]
fn a_receiver_that_starts_anew_has_not_dropped_anything_yet() {
    let mut bench = Bench::new();
    bench.says(1, 0, 50);
    bench.says_of(ProcessId { incarnation: 8, ..learner(1) }, 0, 0);
    assert_eq!(bench.credit(), share(SPACE));
}

#[test]
fn a_receiver_that_does_not_read_holds_the_leader_back_for_a_bounded_time_and_may_return() {
    let mut bench = Bench::with_acceptors();
    bench.says(2, 0, 0);
    bench.send_for(PATIENCE - 5 * MS, &[learner(2)]);
    assert!(bench.credit() < COST && bench.notices().is_empty());
    let stuck = bench.next;
    bench.send_for(10 * MS, &[learner(2)]);
    assert_eq!(bench.notices(), [slow(Role::Learner, 2)]);
    assert!(bench.next > stuck && bench.flow.has_left((Role::Learner, 2)));
    bench.send_for(PATIENCE - 5 * MS, &[]);
    assert!(bench.notices().is_empty(), "it must keep up for as long");
    bench.send_for(10 * MS, &[]);
    assert_eq!(bench.notices(), [keeping(Role::Learner, 2)]);
    bench.send_for(2 * MS, &[learner(2)]);
    assert!(bench.credit() < COST, "it counts again");
}

#[test]
fn a_node_is_soon_bypassed_with_its_replica_which_still_holds_back_trimming() {
    let (mut bench, mut tag) = (Bench::with_acceptors(), crate::protocol::kinship::NodeTag::new(0));
    let node = [Role::Learner, Role::Acceptor, Role::Proposer].map(|role| ProcessId {
        role,
        id: 3,
        incarnation: tag.stamp(0),
    });
    node.iter().for_each(|role| bench.says_of(*role, 0, 0));
    bench.flow.delivered(node[0], 0);
    for _ in 0..3 {
        bench.send_for(SERVER_PATIENCE / 2, &node);
        assert!(bench.credit() < COST, "a short wait is cheaper than catching up");
        bench.send_for(SERVER_PATIENCE, &node);
        assert_eq!((bench.credit(), bench.flow.needed_from()), (share(SPACE), 0));
        bench.send_for(2 * SERVER_PATIENCE, &[]);
    }
    assert_eq!(bench.notices(), []);
}

#[test]
fn a_receiver_that_reads_a_little_now_and_then_is_left_as_well() {
    let mut bench = Bench::with_acceptors();
    bench.says(1, 0, 0);
    for _ in 0..12 {
        bench.send_for(50 * MS, &[learner(1)]);
        bench.says(1, bench.next - 20, 0);
    }
    assert_eq!(bench.notices(), [slow(Role::Learner, 1)]);
}

#[test]
fn a_receiver_that_is_a_little_slower_than_a_majority_is_waited_for() {
    let mut bench = Bench::with_acceptors();
    bench.says(1, 0, 0);
    for _ in 0..1000 {
        let count = bench.credit() / COST;
        bench.send(count);
        for who in [acceptor(1), acceptor(2), acceptor(3), learner(1)] {
            bench.now += MS;
            bench.credit();
            bench.says_of(who, bench.next, 0);
        }
    }
    assert!(bench.notices().is_empty());
}

#[test]
fn a_receiver_that_is_left_again_and_again_must_keep_up_for_longer_each_time() {
    let mut bench = Bench::with_acceptors();
    bench.says(1, 0, 0);
    let mut longer = Vec::new();
    for _ in 0..3 {
        bench.send_for(PATIENCE + 5 * MS, &[learner(1)]);
        assert_eq!(bench.notices(), [slow(Role::Learner, 1)]);
        let begin = bench.now;
        while bench.flow.has_left((Role::Learner, 1)) {
            bench.send_for(MS, &[]);
        }
        assert_eq!(bench.notices(), [keeping(Role::Learner, 1)]);
        longer.push((bench.now - begin) / PATIENCE);
    }
    assert_eq!(longer, [1, 2, 4]);
}

#[test]
fn all_learners_may_be_left_and_a_minority_of_the_acceptors() {
    let mut bench = Bench::with_acceptors();
    let mut stuck: Vec<ProcessId> = (1..=10).map(learner).collect();
    (1..=10).for_each(|id| bench.says(id, 0, 0));
    stuck.push(acceptor(3));
    bench.send_for(PATIENCE + 5 * MS, &stuck);
    assert_eq!(bench.notices().len(), 11);
    let before = bench.next;
    bench.send_for(5 * MS, &stuck);
    assert!(bench.next > before, "two acceptors are enough");
    stuck.push(acceptor(2));
    bench.send_for(4 * PATIENCE, &stuck);
    assert!(bench.credit() < COST && bench.notices().is_empty(), "one is not, and nobody else is to blame");
}

#[test]
fn an_acceptor_that_was_left_sets_the_pace_when_it_is_needed() {
    let mut bench = Bench::with_acceptors();
    bench.send_for(PATIENCE + 5 * MS, &[acceptor(3)]);
    assert_eq!(bench.notices(), [slow(Role::Acceptor, 3)]);
    bench.says_of(acceptor(3), bench.next - 20, 0);
    bench.flow.ends(acceptor(1));
    assert_eq!(bench.credit(), share(SPACE) - 20 * COST);
}

#[test]
fn a_receiver_that_does_not_even_answer_is_called_silent() {
    let mut bench = Bench::with_acceptors();
    bench.says(1, 0, 0);
    let count = bench.credit() / COST;
    bench.send(count);
    (1..=3).for_each(|id| bench.says_of(acceptor(id), count, 0));
    for _ in 0..=PATIENCE / MS {
        bench.credit();
        bench.now += MS;
    }
    assert_eq!(bench.notices(), [Notice::Silent { role: Role::Learner, id: 1 }]);
}

#[test]
fn made_up_learners_hold_the_leader_back_only_a_few_times() {
    let mut bench = Bench::with_acceptors();
    let made_up: Vec<ProcessId> = (10..20).map(learner).collect();
    let mut held_back = 0;
    for (at, one) in made_up.iter().enumerate() {
        bench.says_of(*one, bench.next, 0);
        bench.send_for(PATIENCE / 2, &made_up[..=at]);
        held_back += u32::from(bench.credit() < COST);
        bench.send_for(PATIENCE, &made_up[..=at]);
        assert!(bench.credit() >= COST, "the leader has stopped waiting");
    }
    assert_eq!(held_back, LEFT_MANY);
    bench.says(1, bench.next, 0);
    bench.send_for(2 * PROBATION, &made_up);
    bench.send_for(PATIENCE / 2, &[&made_up[..], &[learner(1)]].concat());
    assert!(bench.credit() < COST, "it waits for one that has kept up for a moment");
}

#[test]
fn a_leader_that_paused_blames_nobody_for_that() {
    let mut bench = Bench::with_acceptors();
    bench.says(1, 0, 0);
    bench.send_for(5 * MS, &[learner(1)]);
    assert!(bench.credit() < COST);
    bench.now += 2 * PATIENCE;
    bench.credit();
    assert!(bench.notices().is_empty());
}

#[test]
fn a_receiver_that_is_silent_for_the_suspicion_time_is_forgotten() {
    let mut bench = Bench::new();
    bench.says(1, 0, 0);
    bench.send(1);
    bench.now = SUSPECT;
    let before = bench.credit();
    bench.says(2, 1, 0);
    assert!(before > bench.credit(), "as while nobody was known, not as the silent one allowed");
}

#[test]
fn a_new_ballot_begins_with_nothing_unread() {
    let mut bench = Bench::new();
    bench.says(1, 0, 0);
    bench.send(20);
    bench.flow.begin(12);
    assert_eq!(bench.credit(), share(SPACE));
    bench.flow.sent(12, 1000);
    assert_eq!(bench.credit(), share(SPACE) - COST);
    bench.says(1, 5, 0);
    assert_eq!(bench.credit(), share(SPACE) - COST, "a report of the ballot before");
}

#[test]
fn a_receiver_further_behind_than_the_leader_remembers_has_no_credit() {
    let mut bench = Bench::new();
    let room = Room { read_until: 0.into(), space: u32::MAX.into(), drops: 0.into() };
    bench.flow.heard(0, learner(1), &room, &mut bench.out);
    bench.send(1023);
    assert!(bench.credit() > 0);
    bench.send(1);
    assert_eq!(bench.credit(), 0);
}

#[test]
fn what_was_sent_before_a_receiver_came_is_not_in_its_buffer() {
    let mut bench = Bench::new();
    bench.send(20);
    bench.says(1, 0, 0);
    assert_eq!(bench.credit(), share(SPACE));
    bench.send(3);
    bench.says_of(ProcessId { incarnation: 8, ..learner(1) }, 0, 0);
    assert_eq!(bench.credit(), share(SPACE), "nor what was sent before it started anew");
}

#[test]
fn more_receivers_than_there_is_room_for_are_served_unwatched() {
    let mut bench = Bench::new();
    for id in 0..RECEIVERS_MAX as u16 + 10 {
        bench.says(id, 0, 0);
    }
    assert_eq!(bench.flow.receivers.len(), RECEIVERS_MAX);
    bench.says_of(acceptor(1), 0, 0);
    assert_eq!(bench.flow.receivers.len(), RECEIVERS_MAX + 1, "but for acceptors");
}

// ---------------------------------------------------------------------- the receiver's side

fn reports(reader: &mut ReadReporter, out: &mut Outbox) -> Vec<String> {
    reader.turn(3, out);
    let reports = out.queued(&[]).map(|(to, bytes)| {
        assert_eq!(to, To::Peer(leader()));
        let packet = Packet::parse(bytes).expect("only what can be read is sent");
        assert!(matches!(packet.body, Body::Report(_)));
        packet.to_string()
    });
    let reports = reports.collect();
    out.sent();
    reports
}

#[test]
fn a_reader_that_knows_no_leader_says_nothing() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.asked();
    assert_eq!(reports(&mut reader, &mut out), [""; 0]);
}

#[test]
fn a_reader_reports_to_a_new_leader_at_once_and_then_before_the_least_share_is_full() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.heard(B1, leader());
    reader.read(B1, 0, 1000);
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 1.P1 delivered<3 read<1 space 160000 drops 0"]);
    let mut instance = 1;
    while reports(&mut reader, &mut out).is_empty() {
        reader.read(B1, instance, 1000);
        instance += 1;
    }
    assert_eq!(instance - 1, (share(SPACE) / 12).div_ceil(COST));
}

#[test]
fn a_reader_reports_drops_and_when_it_is_asked() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.heard(B1, leader());
    reports(&mut reader, &mut out);
    reader.receive_space(SPACE, 2);
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 1.P1 delivered<3 read<0 space 160000 drops 2"]);
    reader.receive_space(SPACE, 2);
    assert!(reports(&mut reader, &mut out).is_empty());
    reader.asked();
    assert_eq!(reports(&mut reader, &mut out).len(), 1);
}

/// Else a leader would wait for ever for a majority that has lost the same packets, if it need not send
/// them again: they are decided.
#[test]
fn what_was_lost_on_the_way_does_not_wait_to_be_read() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.heard(B2, leader());
    reader.read(B2, 4, 1000);
    reader.asked_behind(B1, 90);
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 2.P2 delivered<3 read<5 space 160000 drops 0"]);
    reader.asked_behind(B2, 9);
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 2.P2 delivered<3 read<9 space 160000 drops 0"]);
}

#[test]
fn a_reader_follows_the_higher_ballot_and_does_not_count_the_lower_ones_instances() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.heard(B2, leader());
    reader.heard(B1, SocketAddr::from((Ipv4Addr::LOCALHOST, 1)));
    reader.read(B1, 900, 1000);
    reader.read(B2, 4, 1000);
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 2.P2 delivered<3 read<5 space 160000 drops 0"]);
}

#[test]
fn a_reader_reports_to_where_the_leader_is_heard_now_and_forgets_nothing() {
    let (mut reader, mut out) = (ReadReporter::default(), outbox());
    reader.receive_space(SPACE, 0);
    reader.heard(B1, SocketAddr::from((Ipv4Addr::LOCALHOST, 1)));
    reader.read(B1, 4, 1000);
    reader.heard(B1, leader());
    assert_eq!(reports(&mut reader, &mut out), ["L1 report 1.P1 delivered<3 read<5 space 160000 drops 0"]);
    reader.heard(B1, leader());
    assert!(reports(&mut reader, &mut out).is_empty());
}
