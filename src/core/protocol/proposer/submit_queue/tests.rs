//! Entries come in any order, twice, too many, too late; they go into the log once and in order.

use super::*;
use crate::limits::{CLIENTS_MAX, MS, REORDER_POOL};
use crate::protocol::safety::sessions::Session;
use core::net::Ipv4Addr;
use wire::MIGRATION;
use wire::{Ballot, Body, Entry, Layout, Packet, ProcessId};

const ROOM: usize = 100;
const B1: Ballot = Ballot::new(1, 1, 1);

fn ack() -> Ack {
    Ack { ballot: B1.into(), ..Ack::new_zeroed() }
}

const LIMITS: AckLimits =
    AckLimits { space: 200_000, free: 1000, packet: 1472, is_backlogged: false, is_path_full: false };

/// Where a client sends from.
fn address(client: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, client))
}

/// What was appended: client, incarnation, number.
#[derive(Default)]
struct Log {
    entries: Vec<(u16, u64, u64)>,
    sessions: Sessions,
    /// Entries that it still takes.
    free: usize,
}

impl EntryLog for Log {
    fn is_exempt(&self, client: u16) -> bool {
        client == MIGRATION
    }

    fn session(&self, client: u16) -> &Session {
        self.sessions.get(client)
    }

    fn append(&mut self, entry: Entry<'_>) -> bool {
        let fits = self.free > 0;
        if fits {
            assert_eq!(entry.piece, entry.number.to_be_bytes(), "the bytes belong to the number");
            self.free -= 1;
            self.entries.push((entry.client, entry.incarnation, entry.number));
        }
        fits
    }
}

struct Bench {
    submit_queue: SubmitQueue,
    log: Log,
    now: Nanos,
    out: Outbox,
}

impl Bench {
    fn new() -> Bench {
        let me = ProcessId { role: Role::Proposer, id: 1, incarnation: 9 };
        Bench {
            submit_queue: SubmitQueue::new(ROOM, REORDER_POOL as u16),
            log: Log { free: usize::MAX, ..Log::default() },
            now: 0,
            out: Outbox::new(Layout { packet: 1472, cluster: 5, trailer: 0 }, me),
        }
    }

    /// Entries of a client come, each the bytes of its number.
    fn comes(&mut self, client: u16, incarnation: u64, numbers: &[u64]) {
        for &number in numbers {
            let piece = number.to_be_bytes();
            let entry = Entry { client, incarnation, number, ends: 0, piece: &piece };
            self.submit_queue.submit(self.now, address(client), number, entry, &mut self.log);
        }
    }

    fn drain(&mut self) {
        self.submit_queue.drain_all(&mut self.log);
    }

    /// An entry of the log is decided.
    fn decided(&mut self, client: u16, incarnation: u64, number: u64) {
        self.log.sessions.apply(&Entry { client, incarnation, number, ends: 0, piece: b"x\n" }, 0);
        self.submit_queue.decided(client);
    }

    fn numbers(&self) -> Vec<u64> {
        self.log.entries.iter().map(|(_, _, number)| *number).collect()
    }

    fn acks(&mut self) -> Vec<AckRecord> {
        self.submit_queue.acknowledge(self.now, &self.log.sessions, ack(), LIMITS, &mut self.out);
        let mut records = Vec::new();
        for (_, bytes) in self.out.queued(&[]) {
            let packet = Packet::parse(bytes).expect("only what can be read is sent");
            let Body::Ack(_, acks) = packet.body else { panic!("{packet} is no ack") };
            records.extend_from_slice(acks);
        }
        self.out.sent();
        records
    }

    /// Where the acks that are owed go.
    fn acks_go_to(&mut self) -> Vec<To> {
        self.submit_queue.acknowledge(self.now, &self.log.sessions, ack(), LIMITS, &mut self.out);
        let to = self.out.queued(&[]).map(|(to, _)| to).collect();
        self.out.sent();
        to
    }

    /// The one ack that is owed: decided until, received until.
    fn ack(&mut self) -> (u64, u64) {
        let acks = self.acks();
        assert_eq!(acks.len(), 1);
        (acks[0].decided_until.get(), acks[0].received_until.get())
    }
}

#[test]
fn entries_in_order_go_straight_into_the_log() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0, 1, 2]);
    assert_eq!(bench.numbers(), [0, 1, 2]);
    assert_eq!(bench.ack(), (0, 3));
    assert!(bench.acks().is_empty(), "an ack is owed once");
}

#[test]
fn an_ack_tells_how_far_the_session_was_heard_whatever_came_of_it() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0, 9, 3]);
    assert_eq!(bench.acks()[0].heard_until(), 10);
    bench.comes(1, 5, &[0]);
    assert_eq!(bench.acks()[0].heard_until(), 10, "an old packet takes nothing back");
    bench.comes(1, 6, &[1]);
    assert_eq!(bench.acks()[0].heard_until(), 2, "a later start counts from 0");
}

#[test]
fn an_ack_to_one_client_goes_to_it_alone_until_an_entry_comes_again() {
    let mut bench = Bench::new();
    let group = To::Group(Role::Client);
    bench.comes(1, 5, &[0, 1]);
    assert_eq!(bench.acks_go_to(), [To::Peer(address(1))]);
    bench.comes(1, 5, &[2]);
    bench.comes(2, 5, &[0, 1]);
    assert_eq!(bench.acks_go_to(), [group], "two clients have a packet in common");
    bench.comes(1, 5, &[2]);
    assert_eq!(bench.acks_go_to(), [group], "what it was sent alone may be lost on the way");
    bench.comes(2, 5, &[2]);
    assert_eq!(bench.acks_go_to(), [To::Peer(address(2))], "which says nothing of another's way");
    bench.now += ACTIVE;
    bench.comes(1, 5, &[3]);
    assert_eq!(bench.acks_go_to(), [To::Peer(address(1))]);
    bench.decided(1, 5, 0);
    bench.acks_go_to();
    for _ in 0..DIRECT_ANSWERS {
        bench.comes(1, 4, &[0]);
        assert_eq!(bench.acks_go_to(), [To::Peer(address(1))], "a rival must not take it for its own");
    }
    bench.comes(1, 4, &[0]);
    assert_eq!(bench.acks_go_to(), [group], "an earlier start may hear only its group");
}

#[test]
fn the_only_entry_on_the_way_is_told_of_when_it_is_decided_or_comes_again() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0]);
    assert!(bench.acks().is_empty());
    bench.comes(1, 5, &[0]);
    assert_eq!(bench.ack(), (0, 1), "its client does not know");
    bench.decided(1, 5, 0);
    assert_eq!(bench.ack(), (1, 1));
    bench.comes(1, 5, &[1]);
    assert!(bench.acks().is_empty());
    bench.comes(1, 5, &[2]);
    assert_eq!(bench.ack(), (1, 3), "two are on the way");
}

#[test]
fn an_entry_that_overtook_another_waits_for_it() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[2, 1]);
    assert!(bench.log.entries.is_empty());
    let acks = bench.acks();
    assert_eq!(
        (acks[0].received_until.get(), acks[0].has(0), acks[0].has(1), acks[0].has(2)),
        (0, false, true, true)
    );
    bench.comes(1, 5, &[0]);
    assert_eq!(bench.numbers(), [0, 1, 2]);
    assert_eq!(bench.ack(), (0, 3));
}

#[test]
fn an_entry_that_comes_twice_goes_into_the_log_once() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0, 0, 2, 2, 0, 1, 1, 2, 0]);
    assert_eq!(bench.numbers(), [0, 1, 2]);
}

#[test]
fn any_order_and_any_duplicates_come_out_in_order() {
    let mut random = crate::protocol::random::Random::new(3);
    for _ in 0..50 {
        let mut bench = Bench::new();
        while bench.log.entries.len() < 300 {
            let logged = bench.log.entries.len() as u64;
            let number = (logged + random.draw() % 40).saturating_sub(10);
            bench.log.free = (random.draw() % 4) as usize;
            bench.comes(1, 5, &[number]);
            bench.drain();
            assert!(bench.numbers().iter().copied().eq(0..bench.log.entries.len() as u64));
        }
    }
}

#[test]
fn an_entry_further_ahead_than_an_ack_can_tell_is_not_kept() {
    let mut bench = Bench::new();
    let last = BEYOND_BITS as u64 - 1;
    bench.comes(1, 5, &[last, last + 1]);
    bench.comes(1, 5, &(0..last).collect::<Vec<_>>());
    assert_eq!(bench.log.entries.len() as u64, last + 1);
    assert_eq!(bench.ack(), (0, last + 1));
}

#[test]
fn a_full_log_makes_entries_wait_and_they_follow_when_there_is_room() {
    let mut bench = Bench::new();
    bench.log.free = 1;
    bench.comes(1, 5, &[0, 1, 2]);
    assert_eq!(bench.numbers(), [0]);
    assert_eq!(bench.ack(), (0, 3), "they are here, and need not be sent again");
    bench.log.free = 1;
    bench.drain();
    assert_eq!(bench.numbers(), [0, 1]);
    bench.log.free = 9;
    bench.drain();
    assert_eq!(bench.numbers(), [0, 1, 2]);
}

#[test]
fn an_exhausted_pool_loses_entries_that_overtook_and_all_of_it_is_given_back() {
    let mut bench = Bench::new();
    let clients = (REORDER_POOL / 200) as u16 + 2;
    for client in 0..clients {
        bench.comes(client, 5, &(1..=200).collect::<Vec<_>>());
    }
    assert_eq!(bench.submit_queue.free.len(), 0);
    bench.comes(clients - 1, 5, &(0..=200).collect::<Vec<_>>());
    assert_eq!(bench.log.entries.len(), 201, "who waits for nothing needs no room in the pool");
    bench.submit_queue.clear();
    assert_eq!(bench.submit_queue.free.len(), REORDER_POOL);
}

#[test]
fn the_entry_that_others_wait_for_needs_no_room_in_the_pool() {
    let mut bench = Bench::new();
    let clients = (REORDER_POOL / 200) as u16 + 2;
    for client in 0..clients {
        bench.comes(client, 5, &(1..=200).collect::<Vec<_>>());
    }
    for client in 0..clients {
        bench.comes(client, 5, &(0..=200).collect::<Vec<_>>());
    }
    for client in 0..clients {
        let numbers = bench.log.entries.iter().filter(|entry| entry.0 == client).map(|entry| entry.2);
        assert!(numbers.eq(0..=200), "client {client}");
    }
    assert_eq!(bench.submit_queue.free.len(), REORDER_POOL, "everything was given back");
}

#[test]
fn what_is_decided_is_told() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0, 1]);
    bench.acks();
    bench.decided(1, 5, 0);
    assert_eq!(bench.ack(), (1, 2));
    bench.decided(7, 5, 0);
    assert!(bench.acks().is_empty(), "client 7 did not ask this leader for anything");
}

#[test]
fn a_new_leader_goes_on_where_the_log_stands() {
    let mut bench = Bench::new();
    bench.log.sessions.apply(&Entry { client: 1, incarnation: 5, number: 0, ends: 0, piece: b"x\n" }, 0);
    bench.comes(1, 5, &[2, 0, 1]);
    assert_eq!(bench.numbers(), [1, 2], "the first was decided before");
    bench.submit_queue.clear();
    bench.comes(1, 5, &[1]);
    assert_eq!(bench.numbers(), [1, 2, 1], "what is not decided is forgotten with the leadership");
    assert_eq!(bench.submit_queue.free.len(), REORDER_POOL);
}

#[test]
fn a_later_start_takes_over_and_the_earlier_one_is_told_when_it_is_decided() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0, 2]);
    bench.comes(1, 6, &[0]);
    assert_eq!(bench.log.entries, [(1, 5, 0), (1, 6, 0)]);
    assert_eq!(bench.submit_queue.free.len(), REORDER_POOL, "what waited for the earlier start is gone");
    bench.comes(1, 5, &[1]);
    assert_eq!(bench.log.entries.len(), 2);
    bench.decided(1, 5, 0);
    bench.decided(1, 6, 0);
    bench.acks();
    bench.comes(1, 5, &[1]);
    let acks = bench.acks();
    assert_eq!((acks[0].status(), acks[0].incarnation.get()), (Some(SessionStatus::Superseded), 6));
}

#[test]
fn who_asks_for_the_latest_session_is_told_of_one_that_is_served_and_not_decided() {
    let mut bench = Bench::new();
    for (comes, latest) in [(None, 0), (Some(5), 5), (Some(6), 6)] {
        if let Some(incarnation) = comes {
            bench.comes(1, incarnation, &[0]);
            bench.acks();
        }
        bench.submit_queue.tell_latest(1, ([127, 0, 0, 1], 1).into(), &bench.log.sessions);
        let acks = bench.acks();
        assert_eq!((acks[0].status(), acks[0].incarnation.get()), (Some(SessionStatus::Superseded), latest));
    }
}

#[test]
fn an_earlier_start_goes_on_when_a_later_one_ended_before_anything_of_it_was_logged() {
    let mut bench = Bench::new();
    bench.comes(1, 5, &[0]);
    bench.comes(1, 6, &[1]); // its first entry is lost, and it ends
    bench.comes(1, 5, &[1]);
    assert_eq!(bench.log.entries, [(1, 5, 0)]);
    bench.now = ACTIVE;
    bench.comes(1, 5, &[1, 0]);
    assert_eq!(bench.log.entries, [(1, 5, 0), (1, 5, 0), (1, 5, 1)], "again what is not decided yet");
    assert_eq!(bench.submit_queue.free.len(), REORDER_POOL, "what waited of the later one is given back");
    bench.comes(1, 6, &[0]);
    bench.now = 3 * ACTIVE;
    bench.comes(1, 5, &[2]);
    assert_eq!(bench.log.entries[3..], [(1, 6, 0)], "what is logged will be decided");
}

#[test]
fn a_session_that_ended_is_told_so() {
    let mut bench = Bench::new();
    let piece = vec![b'x'; 60_000];
    for number in 0..18 {
        bench
            .log
            .sessions
            .apply(&Entry { client: 1, incarnation: 5, number, ends: 0, piece: &piece }, piece.len());
    }
    bench.comes(1, 5, &[18]);
    assert_eq!(bench.acks()[0].status(), Some(SessionStatus::Ended));
    assert!(bench.log.entries.is_empty());
}

#[test]
fn one_client_too_many_takes_the_place_of_one_that_has_been_silent() {
    let mut bench = Bench::new();
    for client in 0..CLIENTS_MAX as u16 {
        bench.comes(client, 5, &[0]);
    }
    bench.comes(5000, 5, &[0]);
    assert_eq!(bench.log.entries.len(), CLIENTS_MAX, "all of them are here");
    bench.now = 2_000 * MS;
    bench.comes(5000, 5, &[0]);
    assert_eq!(bench.log.entries.len(), CLIENTS_MAX + 1);
}

#[test]
fn a_migration_gets_a_place_however_many_clients_are_active() {
    let mut bench = Bench::new();
    for client in 0..CLIENTS_MAX as u16 {
        bench.comes(client, 5, &[0]);
    }
    bench.comes(MIGRATION, 5, &[0]);
    assert_eq!(bench.log.entries.last(), Some(&(MIGRATION, 5, 0)));
}

#[test]
fn the_credit_doubles_with_every_ack_up_to_a_share_of_the_clients_that_are_there() {
    let mut bench = Bench::new();
    let mut alone = vec![];
    bench.comes(1, 5, &[0]);
    for number in 1..=10 {
        bench.comes(1, 5, &[number]);
        alone.push(bench.acks()[0].credit.get());
    }
    assert!(alone[1] == 2 * alone[0] && alone[9] == alone[8] && alone[9] > 10 * alone[0], "{alone:?}");
    for number in 0..10 {
        for client in 2..=10 {
            bench.comes(client, 5, &[number]);
        }
        bench.comes(1, 5, &[11 + number]);
        let shared: Vec<u32> = bench.acks().iter().map(|ack| ack.credit.get()).collect();
        assert!(shared.iter().all(|credit| *credit <= alone[9] / 10), "{shared:?} of {alone:?}");
    }
}

#[test]
fn clients_that_come_together_do_not_get_all_of_the_credit_each() {
    let mut bench = Bench::new();
    let mut given = 0;
    for client in 1..=10 {
        bench.comes(client, 5, &[0, 1]);
        given += u64::from(bench.acks()[0].credit.get());
    }
    assert!(given <= 200_000, "{given} bytes of credit for a buffer of 200000");
}

#[test]
fn a_crowd_is_told_in_several_packets() {
    let mut bench = Bench::new();
    for client in 0..50 {
        bench.comes(client, 5, &[0, 1]);
    }
    let clients: Vec<u16> = bench.acks().iter().map(|ack| ack.client.get()).collect();
    assert_eq!(clients, (0..50).collect::<Vec<_>>());
}
