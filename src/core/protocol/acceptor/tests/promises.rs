//! Promises and votes [Lamport01 §2.2, phases 1 (b) and 2 (b)].

use super::*;

/// It comes with each promise in an empty log.
const GREETING: &str = "A1 hello level 7 → P1";

// [Lamport01 §2.2, phase 1 (b)]
#[test]
fn an_acceptor_promises_the_higher_ballot_and_refuses_the_lower() {
    let mut bench = Bench::member();
    bench.prepare(ballot(2, P1), 0);
    let promise = "A1 1b 2.P1 page [0..0) complete<0 top 0 life 9 of 9,8,8: nothing accepted → P1";
    let vote = format!("A1 2b 2.P1 [] decided<0 complete<0 heard<0 read<0 {ROOM}");
    assert_eq!(bench.turn(), [GREETING, promise, &vote]);
    bench.prepare(ballot(1, P2), 0);
    assert_eq!(bench.turn(), ["A1 nack 1.P2 promised 2.P1 → P2"]);
    bench.prepare(ballot(2, P2), 0);
    assert_eq!(bench.turn().len(), 3, "of one round the higher proposer goes before");
    assert_eq!(bench.role.promised(), ballot(2, P2));
}

#[test]
fn a_promise_that_was_lost_is_given_again() {
    let mut bench = Bench::member();
    bench.prepare(ballot(1, P1), 0);
    bench.turn();
    bench.prepare(ballot(1, P1), 0);
    assert_eq!(
        bench.turn(),
        [GREETING, "A1 1b 1.P1 page [0..0) complete<0 top 0 life 9 of 9,8,8: nothing accepted → P1"]
    );
}

#[test]
fn the_same_round_of_another_start_of_the_same_proposer_is_another_ballot() {
    let mut bench = Bench::member();
    bench.prepare(ballot(1, P1), 0);
    bench.propose(ballot(1, P1), 0, 0, "mine");
    let later = Ballot::new(1, P1, 77);
    bench.prepare(later, 0);
    assert_eq!(bench.role.promised(), later);
    bench.propose(ballot(1, P1), 1, 0, "of the former life");
    assert_eq!(bench.accepted(1), None);
}

#[test]
fn a_promise_tells_what_was_accepted_and_in_which_ballot() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "a");
    bench.propose(ballot(1, P1), 1, 0, "b");
    bench.propose(ballot(2, P2), 1, 0, "c");
    bench.propose(ballot(2, P2), 4, 0, "d");
    bench.turn();
    bench.prepare(ballot(3, P1), 0);
    assert_eq!(
        bench.turn()[0],
        "A1 1b 3.P1 page [0..5) complete<0 top 5 life 9 of 9,8,8: [0..1) in 1.P1 [1..2) in 2.P2 [4..5) in 2.P2 → P1"
    );
    bench.prepare(ballot(3, P1), 2);
    assert_eq!(
        bench.turn()[0],
        "A1 1b 3.P1 page [2..5) complete<0 top 5 life 9 of 9,8,8: [4..5) in 2.P2 → P1"
    );
}

#[test]
fn a_promise_that_does_not_fit_a_packet_comes_in_pages() {
    let mut bench = Bench::member();
    for at in 0..60 {
        bench.propose(ballot(1, P1), 2 * at, 0, "x");
    }
    bench.turn();
    bench.prepare(ballot(2, P2), 0);
    let page = bench.turn().remove(0);
    assert!(page.starts_with("A1 1b 2.P2 page [0..70) complete<0 top 119 life 9 of 9,8,8:"), "{page}");
    bench.prepare(ballot(2, P2), 70);
    let page = bench.turn().remove(0);
    assert!(
        page.starts_with("A1 1b 2.P2 page [70..119) complete<0 top 119 life 9 of 9,8,8: [70..71) in 1.P1"),
        "{page}"
    );
}

// [Lamport01 §2.2, phase 2 (b)]
#[test]
fn an_acceptor_accepts_unless_it_promised_a_higher_ballot() {
    let mut bench = Bench::member();
    bench.prepare(ballot(2, P2), 0);
    bench.turn();
    bench.propose(ballot(1, P1), 0, 0, "lower");
    assert_eq!(bench.turn(), ["A1 nack 1.P1 promised 2.P2 → P1"]);
    assert_eq!(bench.accepted(0), None);
    bench.propose(ballot(2, P2), 0, 0, "equal");
    assert_eq!(bench.turn(), [format!("A1 2b 2.P2 [0..1) decided<0 complete<0 heard<1 read<1 {ROOM}")]);
    bench.propose(ballot(3, P1), 0, 0, "higher");
    assert_eq!(bench.role.promised(), ballot(3, P1), "to accept is to promise");
    assert_eq!(bench.accepted(0), Some((ballot(3, P1), false, batch("higher"))));
}

#[test]
fn the_votes_of_a_turn_leave_in_one_packet_as_ranges() {
    let mut bench = Bench::member();
    for instance in [0, 1, 2, 5, 6, 9] {
        bench.propose(ballot(1, P1), instance, 0, "x");
    }
    assert_eq!(
        bench.turn(),
        [format!("A1 2b 1.P1 [0..3) [5..7) [9..10) decided<0 complete<0 heard<1 read<10 {ROOM}")]
    );
}

#[test]
fn votes_are_told_again_until_they_are_known_decided_so_that_a_lost_2b_does_no_harm() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "x");
    bench.turn();
    bench.propose(ballot(1, P1), 1, 0, "x");
    assert_eq!(bench.turn(), [format!("A1 2b 1.P1 [0..2) decided<0 complete<0 heard<1 read<2 {ROOM}")]);
    bench.propose(ballot(1, P1), 2, 1, "x");
    assert_eq!(bench.turn(), [format!("A1 2b 1.P1 [1..3) decided<1 complete<1 heard<1 read<3 {ROOM}")]);
}

#[test]
fn votes_in_one_2b_all_belong_to_its_ballot() {
    let mut bench = Bench::member();
    for instance in 0..5 {
        bench.propose(ballot(1, P1), instance, 0, "x");
    }
    bench.propose(ballot(2, P2), 2, 0, "x");
    assert_eq!(bench.turn(), [format!("A1 2b 2.P2 [2..3) decided<0 complete<0 heard<1 read<3 {ROOM}")]);
}
