//! What a client submits, when, to whom, and when it is done; through packets.

mod long_entries;
mod paths;
mod sessions;
mod values;

use super::*;
use crate::limits::{PIPELINE, VALUE_MAX};
use crate::protocol::To;
use crate::protocol::tests::{Driver, LAYOUT, LOG, setup};
use crate::protocol::transport::flow::cost;
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, REORDER_THRESHOLD, RESEND_LIMIT};
use wire::{Ack, AckRecord, BEYOND_BITS, Body, Entry, ProcessId};
use zerocopy::{FromZeros, IntoBytes};

const ROOM: usize = LAYOUT.entry_room();
const PLENTY: u32 = 1_000_000;

fn ballot(round: u64, proposer: u16) -> Ballot {
    Ballot::new(round, proposer, proposer.into())
}

type Bench = Driver<Client>;

impl Bench {
    /// One that was told already that no session is later than its own.
    fn told() -> Bench {
        let mut bench = Bench::unanswered();
        bench.role.session.open(0);
        bench
    }

    fn unanswered() -> Bench {
        let mut bench = Driver::new(setup(Role::Client, 1, 9), Client::new);
        bench.role.timer(0, ClientTimer::Settle.into(), &mut bench.out);
        bench
    }

    /// One that knows a leader, which takes all that it sends.
    fn led() -> Bench {
        let mut bench = Bench::told();
        bench.ack(ballot(1, 1), 0, 0, PLENTY);
        bench
    }

    fn record(decided: u64, received: u64, credit: u32) -> AckRecord {
        let mut record = AckRecord::new_zeroed();
        (record.client, record.incarnation, record.credit) = (1.into(), 9.into(), credit.into());
        (record.decided_until, record.received_until) = (decided.into(), received.into());
        record
    }

    /// Of one that has the entries below `received` and those beyond, and heard all packets below
    /// `heard_until` or lost them.
    fn record_heard(received: u64, beyond: &[u64], heard_until: u64) -> AckRecord {
        let mut record = Bench::record(0, received, PLENTY);
        for number in beyond {
            let bit = number - received - 1;
            record.beyond[bit as usize / 8] |= 1 << (bit % 8);
        }
        record.heard_until = wire::sequence_field(heard_until);
        record
    }

    fn ack(&mut self, ballot: Ballot, decided: u64, received: u64, credit: u32) {
        self.acks(ballot, &[Bench::record(decided, received, credit)]);
    }

    fn acks(&mut self, ballot: Ballot, records: &[AckRecord]) {
        let (id, incarnation) = (ballot.proposer(), ballot.incarnation());
        let body = Ack { ballot: ballot.into(), heard: 0b111.into(), blank: 0.into() };
        let sender = ProcessId { role: Role::Proposer, id, incarnation };
        self.hears(sender, wire::flags::LEADING, &body, records.as_bytes());
    }

    /// Ends the turn: the entries that it submits, and to whom (0: to all proposers).
    fn submits(&mut self) -> Vec<(u64, u16)> {
        self.role.turn(self.now, &mut self.out);
        let mut submits = Vec::new();
        for (to, bytes) in self.out.queued(self.role.send_buffer()) {
            let packet = Packet::parse(bytes).expect("only what can be read is sent");
            if matches!(packet.body, Body::Hello(..)) {
                continue; // it asks whether another client has its id
            }
            let to = match to {
                To::Group(role) => {
                    assert_eq!(role, Role::Proposer);
                    0
                }
                To::Peer(to) => to.port() % 1000,
            };
            if let Body::Submit(body, _) = packet.body {
                submits.push((body.number(), to));
            }
        }
        self.out.sent();
        submits
    }

    fn numbers(&mut self) -> Vec<u64> {
        self.submits().into_iter().map(|(number, _)| number).collect()
    }

    /// Hands in values of so many bytes, newline and all.
    fn offers(&mut self, count: usize, bytes: usize) {
        let mut value = vec![b'v'; bytes];
        value[bytes - 1] = b'\n';
        for _ in 0..count {
            assert_eq!(self.role.offer(&value), bytes, "there is room");
        }
    }

    /// Waits for the retransmission timer, the only one that is set, and lets it fire. Returns what
    /// it waited.
    fn timeout(&mut self) -> Nanos {
        self.fire_next_timer(Nanos::MAX).expect("the timer is set")
    }
}

#[test]
fn before_a_leader_is_known_two_entries_go_to_all_proposers() {
    let mut bench = Bench::told();
    bench.offers(10, ROOM);
    assert_eq!(bench.submits(), [(0, 0), (1, 0)]);
    assert!(bench.submits().is_empty());
}

#[test]
fn when_a_leader_is_known_entries_go_straight_to_it() {
    let mut bench = Bench::led();
    bench.offers(3, ROOM);
    assert_eq!(bench.submits(), [(0, 1), (1, 1), (2, 1)]);
}

#[test]
fn the_end_of_a_burst_leaves_with_its_beginning() {
    let mut bench = Bench::led();
    bench.offers(10, ROOM);
    bench.offers(1, 10);
    assert_eq!(bench.numbers().len(), 11);
}

#[test]
fn a_value_leaves_at_once_when_little_is_under_way_and_fills_packets_when_much_is() {
    let mut bench = Bench::led();
    for number in 0..NAGLE_INSTANCES {
        bench.offers(1, 10);
        assert_eq!(bench.numbers(), [number]);
    }
    bench.offers(1, 10);
    assert!(bench.numbers().is_empty(), "it waits for company");
    bench.ack(ballot(1, 1), 1, NAGLE_INSTANCES, PLENTY);
    assert_eq!(bench.numbers(), [NAGLE_INSTANCES]);
}

#[test]
fn a_value_longer_than_a_packet_straddles_entries() {
    let mut bench = Bench::led();
    bench.offers(1, 3 * ROOM + 5);
    assert_eq!(bench.numbers(), [0, 1, 2, 3]);
    bench.ack(ballot(1, 1), 3, 4, PLENTY);
    assert_eq!(bench.role.progress(), ClientProgress { offered: 1, decided: 0 });
    bench.ack(ballot(1, 1), 4, 4, PLENTY);
    assert_eq!(bench.role.progress(), ClientProgress { offered: 1, decided: 1 });
}

#[test]
fn the_credit_of_the_leader_bounds_what_is_under_way() {
    let mut bench = Bench::led();
    let price = cost(ROOM + wire::HEADER_LEN) as u32;
    bench.ack(ballot(1, 1), 0, 0, 3 * price);
    bench.offers(10, ROOM);
    assert_eq!(bench.numbers(), [0, 1, 2]);
    bench.ack(ballot(1, 1), 0, 2, 3 * price);
    assert_eq!(bench.numbers(), [3, 4], "what has come is not under way any more");
    bench.ack(ballot(1, 1), 5, 5, 0);
    assert_eq!(bench.numbers(), [5], "one entry may always go");
}

#[test]
fn a_full_window_takes_no_more_until_something_is_decided() {
    let mut bench = Bench::led();
    bench.offers(PIPELINE as usize / 2, ROOM);
    assert_eq!(bench.role.offer(b"more\n"), 0);
    while !bench.numbers().is_empty() {}
    bench.ack(ballot(1, 1), 1, 256, PLENTY);
    assert_eq!(bench.role.offer(b"more\n"), 5);
    assert_eq!(bench.role.offer(&[b'x'; 2 * ROOM]), ROOM - 5);
}

#[test]
fn no_entry_goes_further_than_an_ack_can_tell_of() {
    let mut bench = Bench::led();
    bench.offers(400, ROOM);
    assert_eq!(bench.numbers().len(), BEYOND_BITS);
}

#[test]
fn a_new_leader_gets_everything_that_is_not_decided_and_nothing_else() {
    let mut bench = Bench::led();
    bench.offers(5, ROOM);
    bench.submits();
    bench.ack(ballot(1, 1), 2, 5, PLENTY);
    assert!(bench.submits().is_empty());
    bench.ack(ballot(2, 2), 2, 2, PLENTY);
    assert_eq!(bench.submits(), [(2, 2), (3, 2), (4, 2)]);
}

#[test]
fn a_leader_of_a_lower_ballot_is_not_listened_to() {
    let mut bench = Bench::led();
    bench.ack(ballot(2, 2), 0, 0, PLENTY);
    bench.offers(3, ROOM);
    bench.submits();
    bench.ack(ballot(1, 1), 3, 3, PLENTY);
    assert_eq!(bench.role.progress().decided, 0);
    assert_eq!(bench.role.heard().0, Some(ballot(2, 2)));
}

#[test]
fn an_ack_that_is_overtaken_by_a_later_one_changes_nothing() {
    let mut bench = Bench::led();
    bench.offers(3, ROOM);
    bench.submits();
    bench.sequence = 100;
    bench.ack(ballot(1, 1), 0, 3, PLENTY);
    bench.sequence = 50;
    bench.ack(ballot(1, 1), 0, 1, PLENTY);
    assert!(bench.numbers().is_empty(), "it did not forget anything");
}

#[test]
fn an_ack_for_another_start_or_another_client_decides_nothing() {
    let mut bench = Bench::led();
    bench.offers(3, ROOM);
    bench.submits();
    let (mut other, mut former) = (Bench::record(3, 3, PLENTY), Bench::record(3, 3, PLENTY));
    other.client = 2.into();
    former.incarnation = 8.into();
    bench.acks(ballot(1, 1), &[other]);
    bench.acks(ballot(1, 1), &[former]);
    assert_eq!(bench.role.progress().decided, 0);
}

#[test]
fn an_entry_that_has_not_come_though_packets_that_left_later_were_heard_is_sent_again_at_once() {
    let mut bench = Bench::led();
    bench.offers(10, ROOM);
    let first = bench.out.sequence();
    assert_eq!(bench.numbers().len(), 10);
    bench.acks(ballot(1, 1), &[Bench::record_heard(1, &[2, 3], first + 1 + REORDER_THRESHOLD)]);
    assert!(bench.numbers().is_empty(), "it may be late");
    bench.acks(ballot(1, 1), &[Bench::record_heard(1, &[2, 3, 4], first + 2 + REORDER_THRESHOLD)]);
    assert_eq!(bench.numbers(), [1]);
    assert!(bench.numbers().is_empty(), "nothing was heard that left after it");
}

#[test]
fn what_was_lost_behind_all_that_has_come_is_sent_again_once_anything_later_is_heard() {
    let mut bench = Bench::led();
    bench.offers(3, ROOM);
    bench.submits();
    bench.acks(ballot(1, 1), &[Bench::record_heard(1, &[], bench.out.sequence())]);
    bench.timeout();
    bench.submits();
    bench.timeout();
    let probed = bench.out.sequence();
    assert_eq!(bench.numbers(), [1, 2, 1, 2], "the answer will show what was lost before, and one more");
    bench.acks(ballot(1, 1), &[Bench::record_heard(2, &[], probed)]);
    assert!(bench.numbers().is_empty());
    bench.acks(
        ballot(1, 1),
        &[Bench::record_heard(2, &[], probed + PROBE_PACKETS as u64 + REORDER_THRESHOLD)],
    );
    assert_eq!(bench.numbers(), [2]);
}

#[test]
fn an_entry_that_is_lost_again_and_again_is_sent_once_for_each_time_that_it_is_told_lost() {
    let mut bench = Bench::led();
    bench.offers(2, ROOM);
    bench.submits();
    let heard = |bench: &mut Bench| {
        let record = Bench::record_heard(0, &[1], bench.out.sequence() + REORDER_THRESHOLD);
        bench.acks(ballot(1, 1), &[record]);
        bench.numbers()
    };
    for _ in 1..RESEND_LIMIT {
        assert_eq!(heard(&mut bench), [0]);
    }
    assert!(heard(&mut bench).is_empty(), "this is not bad luck: perhaps there is no room for it");
    bench.now += 2 * MS;
    assert_eq!(heard(&mut bench), [0], "once per round trip");
}

#[test]
fn without_an_answer_everything_is_sent_again_ever_more_slowly_and_to_all_proposers() {
    let mut bench = Bench::led();
    bench.offers(2, ROOM);
    assert_eq!(bench.submits(), [(0, 1), (1, 1)]);
    let mut last = 0;
    for _ in 0..8 {
        let waited = bench.timeout();
        assert!(waited >= last && waited <= 100 * MS, "{waited} after {last}");
        last = waited;
        assert_eq!(bench.submits(), [(0, 0), (1, 0), (0, 0), (1, 0)]);
    }
    assert_eq!(last, 100 * MS);
}

#[test]
fn a_timeout_after_which_something_moved_is_no_reason_to_send_again() {
    let mut bench = Bench::led();
    bench.offers(2, ROOM);
    bench.submits();
    bench.ack(ballot(1, 1), 0, 1, PLENTY);
    bench.timeout();
    assert!(bench.submits().is_empty());
    bench.timeout();
    assert_eq!(bench.numbers(), [1; PROBE_PACKETS], "only what has not come");
}

#[test]
fn when_all_has_come_but_nothing_is_heard_of_it_the_first_is_sent_again_to_ask() {
    let mut bench = Bench::led();
    bench.offers(3, ROOM);
    bench.submits();
    bench.ack(ballot(1, 1), 1, 3, PLENTY);
    bench.timeout();
    bench.submits();
    bench.timeout();
    assert_eq!(bench.numbers(), [1; PROBE_PACKETS]);
}

#[test]
fn the_timeout_follows_the_round_trip() {
    let mut bench = Bench::led();
    for number in 0..50 {
        bench.offers(1, ROOM);
        bench.submits();
        bench.now += 6 * MS;
        bench.ack(ballot(1, 1), number, number + 1, PLENTY);
    }
    bench.ack(ballot(1, 1), 50, 50, PLENTY);
    bench.submits();
    bench.offers(1, ROOM);
    bench.submits();
    let waited = bench.next_timer().expect("the timer is set") - bench.now;
    assert!((6 * MS..12 * MS).contains(&waited), "{waited} for a round trip of 6 ms");
}

#[test]
fn nothing_under_way_needs_no_timer() {
    let mut bench = Bench::led();
    bench.offers(1, 10);
    bench.submits();
    assert!(bench.next_timer().is_some());
    bench.ack(ballot(1, 1), 1, 1, PLENTY);
    bench.submits();
    assert!(bench.next_timer().is_none());
}

#[test]
fn a_client_is_done_when_its_input_has_ended_and_all_of_it_is_decided() {
    let mut bench = Bench::led();
    bench.offers(1, 10);
    bench.submits();
    bench.ack(ballot(1, 1), 1, 1, PLENTY);
    bench.submits();
    assert_eq!(bench.out.stopping(), None, "more may come");
    bench.offers(9, 10);
    bench.role.end();
    bench.submits();
    assert_eq!(bench.out.stopping(), None, "received is not decided");
    bench.ack(ballot(1, 1), 2, 2, PLENTY);
    bench.submits();
    assert_eq!(bench.out.stopping(), Some(Stop::Done));
    assert_eq!(bench.role.progress(), ClientProgress { offered: 10, decided: 10 });
}

#[test]
fn a_client_without_any_input_is_done_at_once() {
    let mut bench = Bench::told();
    bench.role.end();
    bench.submits();
    assert_eq!(bench.out.stopping(), Some(Stop::Done));
}

#[test]
fn a_leader_that_forgot_this_client_gets_what_it_lacks_again() {
    let mut bench = Bench::led();
    bench.offers(6, ROOM);
    bench.submits();
    bench.ack(ballot(1, 1), 2, 6, PLENTY);
    bench.submits();
    bench.ack(ballot(1, 1), 2, 2, PLENTY);
    assert_eq!(bench.numbers(), [2, 3, 4, 5]);
}

#[test]
fn a_new_client_submits_nothing_before_an_earlier_one_with_its_id_could_answer() {
    let Driver { role: mut client, mut out, .. } = Driver::new(setup(Role::Client, 1, 9), Client::new);
    client.start(0, &mut out);
    out.sent();
    client.offer(b"value\n");
    client.session.open(0);
    client.turn(MS, &mut out);
    assert_eq!(out.len(), 0);
    client.timer(super::SETTLE_TIME, ClientTimer::Settle.into(), &mut out);
    client.turn(super::SETTLE_TIME, &mut out);
    assert_eq!(out.len(), 1);
}

#[test]
fn a_mark_is_an_entry_that_has_not_left_yet() {
    let mut bench = Bench::led();
    assert_eq!(bench.role.mark(), Some(0), "an entry without values");
    assert_eq!(bench.role.mark(), Some(0), "one is enough for all who wait");
    assert_eq!(bench.numbers(), [0]);
    bench.offers(1, 10);
    assert_eq!(bench.role.mark(), Some(1), "the value's own");
    assert_eq!(bench.numbers(), [1]);
    assert_eq!(bench.role.mark(), Some(2));
    bench.ack(ballot(2, 2), 0, 0, PLENTY); // a new leader, which gets everything again
    assert_eq!(bench.numbers(), [0, 1, 2]);
    assert_eq!(bench.role.mark(), Some(3), "what has left before may be in the order already");
    while !bench.role.entries.is_full() {
        bench.role.offer(&[b'v'; ROOM]);
    }
    bench.role.sent_until = bench.role.entries.closed_until();
    for number in 0..bench.role.entries.closed_until() {
        bench.role.sender.on_sent(0, number, number, crate::protocol::transport::sending::Load::None);
    }
    assert_eq!(bench.role.mark(), None);
}

#[test]
fn a_client_learns_what_earlier_ones_have_got_decided_when_its_session_begins() {
    let mut bench = Bench::led();
    assert_eq!([bench.role.begin_session(), bench.role.begin_session()], [true, false]);
    assert_eq!((bench.numbers(), bench.role.former()), (vec![0], None));
    let mut record = Bench::record(0, 1, PLENTY);
    bench.acks(ballot(1, 1), &[record]);
    assert_eq!(bench.role.former(), None);
    record.decided_until = 1.into();
    record.former_values = 77.into();
    bench.acks(ballot(1, 1), &[record]);
    assert_eq!(bench.role.former(), Some(77));
}

#[test]
fn where_there_is_room_for_a_value_it_is_taken_whole() {
    for length in [0, 10, ROOM, 100_000, VALUE_MAX] {
        let mut client = Bench::told().role;
        let value = vec![b'\n'; length];
        let mut taken = 0;
        while client.has_room_for(length) {
            assert_eq!(client.offer_value(&value), length + 1);
            taken += 1;
        }
        assert!(
            taken * (length + 3) > (client.entries.capacity() - 2) * (ROOM - 4) - length,
            "{length}: {taken}"
        );
    }
}

/// The bytes of the entries that are not decided, and how many values end in them.
fn undecided(client: &Client) -> (Vec<u8>, usize) {
    let entries =
        (client.decided_until()..client.entries.closed_until()).map(|number| client.entries.entry(number));
    let ends = |entry: &Entry<'_>| entry.values().count();
    entries.fold((Vec::new(), 0), |(bytes, values), entry| {
        ([&bytes, entry.bytes()].concat(), values + ends(&entry))
    })
}

#[test]
fn what_is_not_decided_goes_over_to_a_cluster_with_other_packets() {
    for packet in [wire::PACKET_MIN, LAYOUT.packet, wire::PACKET_MAX] {
        let mut bench = Bench::led();
        bench.offers(2, ROOM);
        bench.offers(1, 5 * ROOM);
        bench.role.offer_value(b"two\nlines");
        bench.role.offer(b"the beginning of");
        bench.submits();
        bench.ack(ballot(1, 1), 1, 1, PLENTY);
        let mut next = setup(Role::Client, 1, 9);
        next.layout.packet = packet;
        let mut next = bench.role.in_successor(next);
        let before = undecided(&bench.role);
        assert_eq!(next.progress(), ClientProgress { offered: 4, decided: 1 });
        assert_eq!(next.offer(b" a value\n"), 9);
        next.flush();
        let (bytes, values) = undecided(&next);
        assert!(bytes == [&before.0[..], b" a value\n"].concat(), "packets of {packet} bytes");
        assert_eq!((before.1, values), (3, 4));
        assert_eq!((next.session(), next.moves()), (bench.role.session(), 1));
    }
}

#[test]
fn the_client_of_a_node_follows_no_leader_of_another_log_than_its_acceptor_has() {
    for (home_log, leader) in [(LOG, 1), (LOG + 1, 0)] {
        let mut bench = Bench::told();
        bench.out.host_mut().home_log = home_log;
        bench.ack(ballot(1, 1), 0, 0, PLENTY);
        bench.offers(1, ROOM);
        assert_eq!(bench.submits(), [(0, leader)]);
    }
}
