//! Of several starts of one client, which one goes on.

use super::super::session::above;
use super::*;
use crate::protocol::tests::address;
use wire::{Admission, IdVerdict, SessionStatus};

#[test]
fn a_later_start_of_the_same_client_ends_this_one_and_an_earlier_does_not() {
    for (incarnation, end) in [(10, Some(Stop::Superseded)), (8, None)] {
        let mut bench = Bench::led();
        let mut record = Bench::record(0, 0, 0);
        (record.status, record.incarnation) = (SessionStatus::Superseded as u8, incarnation.into());
        bench.acks(ballot(1, 1), &[record]);
        assert_eq!(bench.out.stopping(), end, "by {incarnation}");
    }
}

#[test]
fn a_client_asks_for_the_latest_session_before_it_submits_and_takes_a_number_above_that() {
    let start = |ms: u64| ms << 22 | 7;
    for (latest, later) in [(0, false), (start(1), false), (start(1 << 41), true)] {
        let mut bench = Bench::unanswered();
        bench.role.session = OwnSession::new(start(1000));
        bench.offers(2, ROOM);
        assert_eq!(bench.submits(), [(0, 0)], "the question");
        assert!(bench.submits().is_empty());
        bench.timeout();
        assert_eq!(bench.submits(), [(0, 0)], "it may have been lost");
        let mut answer = Bench::record(0, 0, 0);
        (answer.status, answer.incarnation) = (SessionStatus::Superseded as u8, latest.into());
        bench.acks(ballot(1, 1), &[answer]);
        assert_eq!((bench.role.session() > latest, bench.role.session() != start(1000)), (true, later));
        assert_eq!(bench.submits(), [(0, 1), (1, 1)]);
        // Once something was submitted a later session ends it.
        answer.incarnation = (bench.role.session() + 1).into();
        bench.acks(ballot(1, 1), &[answer]);
        assert_eq!(bench.out.stopping(), Some(Stop::Superseded));
    }
}

#[test]
fn of_two_starts_that_are_told_the_same_session_the_later_one_has_the_later_number() {
    let latest = 1 << 63 | 12345;
    let start = |ms: u64| (1 << 41 | ms) << 22 | 77;
    let numbers = [0, 1, 1000, 3_600_000].map(|ms| above(latest, start(ms)).expect("there are more"));
    assert!(numbers.is_sorted_by(|one, other| one < other) && numbers[0] > latest);
    assert!(above(numbers[3], start(0)).is_some_and(|next| next > numbers[3]));
    assert_eq!(above(u64::MAX, start(0)), None);
}

#[test]
fn a_session_that_broke_a_limit_ends_the_client() {
    let mut bench = Bench::led();
    let mut record = Bench::record(0, 0, 0);
    record.status = SessionStatus::Ended as u8;
    bench.acks(ballot(1, 1), &[record]);
    assert_eq!(bench.out.stopping(), Some(Stop::Ended));
}

/// A client that has drawn its id, and has heard that the id has had no session.
fn drawn_and_answered() -> Bench {
    let mut bench = Driver::new(setup(Role::Client, 1, 9), Client::auto);
    assert_eq!(bench.submits(), [(0, 0)], "the question");
    hears_of_no_session(&mut bench);
    bench
}

fn hears_of_no_session(bench: &mut Bench) {
    let mut answer = Bench::record(0, 0, 0);
    (answer.status, answer.incarnation) = (SessionStatus::Superseded as u8, 0.into());
    bench.acks(ballot(1, 1), &[answer]);
}

#[test]
fn a_client_that_has_drawn_its_id_takes_no_answer_before_it_is_admitted() {
    let mut bench = drawn_and_answered();
    assert!(!bench.role.session.is_open(), "the answer may be for another one");
    let (me, leader) = (bench.role.setup.me, ProcessId { role: Role::Proposer, id: 1, incarnation: 1 });
    bench.hears(leader, 0, &Admission::new(me, IdVerdict::Granted, address(me.role, me.id), 10), &[]);
    assert_eq!(bench.submits(), [(0, 0)], "it asks again at once");
    hears_of_no_session(&mut bench);
    assert!(bench.role.session.is_open());
}

#[test]
fn a_client_that_has_drawn_its_id_goes_on_under_a_leader_that_admits_nobody() {
    let mut bench = drawn_and_answered();
    bench.now += 1_000 * MS;
    hears_of_no_session(&mut bench);
    assert!(bench.role.session.is_open());
}

#[test]
fn a_leader_that_lacks_decided_entries_stops_a_client_unless_it_may_be_deposed() {
    // The leader's round, whether it answers new packets, and the tenths of `suspect` between its
    // acks.
    for (round, is_fresh, pause, stops_at) in
        [(3, true, 5, Some(0)), (1, true, 5, Some(5)), (1, false, 5, None), (1, true, 30, None)]
    {
        let mut bench = Bench::told();
        bench.offers(2, ROOM);
        bench.submits();
        bench.ack(ballot(2, 2), 1, 1, PLENTY);
        let stopped = (0..20).position(|_| {
            bench.now += pause * bench.role.setup.suspect / 10;
            bench.role.probe(bench.now, &mut bench.out);
            bench.submits();
            let heard_until = if is_fresh { bench.out.sequence() } else { 1 };
            bench.acks(ballot(round, 1), &[Bench::record_heard(0, &[], heard_until)]);
            bench.out.stopping() == Some(Stop::SetBack)
        });
        assert_eq!(stopped, stops_at, "round {round}, {is_fresh}, {pause}");
    }
}
