//! Values that are decided, and what is sent again.

use super::*;
use crate::limits::NAGLE_INSTANCES;
use crate::protocol::transport::sending::rto::{PROBE_PACKETS, REORDER_THRESHOLD, RESEND_LIMIT};

#[test]
fn a_value_is_decided_by_a_majority_of_votes_and_its_client_is_told() {
    let mut bench = Bench::leading();
    bench.submits(0);
    assert_eq!(bench.says("2a"), ["P1 2a 1.P1 i0 decided<0: C1#0 6 B → acceptors"]);
    bench.votes(1, OWN, &[(0, 1)]);
    bench.turn();
    assert_eq!(bench.role.decided_until(), 0);
    bench.votes(3, OWN, &[(0, 1)]);
    let acks = bench.says("ack");
    assert_eq!(bench.role.decided_until(), 1);
    assert!(acks.len() == 1 && acks[0].contains("C1 decided<1 received<1"), "{acks:?}");
}

#[test]
fn the_last_decision_is_told_when_nothing_else_carries_it() {
    let mut bench = Bench::leading();
    bench.submits(0);
    for acceptor in [1, 2] {
        bench.votes(acceptor, OWN, &[(0, 1)]);
    }
    bench.says("");
    bench.wait(500 * MS);
    let told = bench.says("watermark");
    assert_eq!(told[..3], ["P1 watermark 1.P1 decided<1 proposed<1 → acceptors"; 3], "{told:?}");
}

/// One that leads and has proposed instances 0 to 2, with the sequence number of each.
fn with_three_proposed() -> (Bench, [u64; 3]) {
    let mut bench = Bench::leading();
    let sequences = [0, 1, 2].map(|number| {
        let sequence = bench.out.sequence();
        bench.submits(number);
        bench.turn();
        sequence
    });
    assert_eq!(bench.says("2a").len(), 3);
    (bench, sequences)
}

#[test]
fn what_a_vote_leaves_out_though_later_packets_were_heard_is_sent_again_at_once() {
    let (mut bench, [_, second, _]) = with_three_proposed();
    bench.votes_having_heard(second + REORDER_THRESHOLD, 1, OWN, &[(0, 1), (2, 3)]);
    assert!(bench.says("2a").is_empty(), "so many may have overtaken it");
    bench.votes_having_heard(second + 1 + REORDER_THRESHOLD, 1, OWN, &[(0, 1), (2, 3)]);
    let again = ["P1 2a 1.P1 i1 decided<0: C1#1 6 B → acceptors"];
    assert_eq!(bench.says("2a"), again);
    bench.votes_having_heard(second + 1 + REORDER_THRESHOLD, 2, OWN, &[(0, 1), (2, 3)]);
    assert!(bench.says("2a").iter().all(|line| !line.contains(" i1 ")), "that one is on its way");
}

#[test]
fn what_was_lost_behind_all_that_is_voted_for_is_sent_again_once_anything_later_is_heard() {
    let (mut bench, _) = with_three_proposed();
    let later = bench.out.sequence() + REORDER_THRESHOLD;
    bench.votes_having_heard(later, 1, OWN, &[(0, 1)]);
    let again = bench.says("2a");
    assert!(again.len() == 2 && again[0].contains(" i1 ") && again[1].contains(" i2 "), "{again:?}");
}

#[test]
fn what_a_majority_voted_for_is_not_sent_again_for_the_third() {
    let (mut bench, _) = with_three_proposed();
    let later = bench.out.sequence() + REORDER_THRESHOLD;
    bench.votes_having_heard(later, 1, OWN, &[(1, 3)]);
    bench.votes_having_heard(later, 2, OWN, &[(1, 3)]);
    bench.votes_having_heard(later, 3, OWN, &[(2, 3)]);
    let again = bench.says("2a");
    assert!(again.len() == 1 && again[0].contains(" i0 "), "{again:?}");
}

#[test]
fn who_takes_nothing_at_all_is_not_flooded_with_all_that_is_on_its_way() {
    let mut bench = Bench::leading();
    let piece = [&[b'v'; 1380][..], b"\n"].concat();
    for number in 0..60 {
        bench.hears(Role::Client, 1, 0, &Submit::new(1, number), &piece);
    }
    let proposed = bench.says("2a").len();
    assert!(proposed > 42, "{proposed}");
    for _ in 0..2_000 {
        bench.wait(MS / 2);
        bench.submits(0); // what answers it goes to others, and counts
        bench.turn();
        let heard = bench.out.sequence();
        bench.votes_having_heard(heard, 1, OWN, &[]);
        bench.votes_having_heard(heard, 2, OWN, &[]);
        bench.turn();
    }
    let again = bench.says("2a");
    let times = |instance: u64| again.iter().filter(|line| line.contains(&format!(" i{instance} "))).count();
    assert!(times(0) > 20, "{} times in a second", times(0));
    assert_eq!(times(PROBE_PACKETS as u64), usize::from(RESEND_LIMIT) - 1, "as often as bad luck asks for");
}

#[test]
fn who_never_takes_an_instance_is_asked_ever_more_rarely() {
    let (mut bench, _) = with_three_proposed();
    for _ in 0..10_000 {
        bench.now += MS / 100;
        bench.submits(0); // what answers it goes to others, and counts
        bench.turn();
        let heard = bench.out.sequence();
        bench.votes_having_heard(heard, 1, OWN, &[(0, 1), (2, 3)]);
        bench.turn();
    }
    let again = bench.says("2a").iter().filter(|line| line.contains(" i1 ")).count();
    assert!((8..100).contains(&again), "{again} times in 10,000 votes");
}

#[test]
fn nothing_new_is_sent_while_no_majority_of_acceptors_could_tell_of_more_gaps() {
    let gaps: Vec<(u64, u64)> =
        (0..crate::limits::VOTES_CROWDED as u64).map(|at| (2 * at + 1, 2 * at + 2)).collect();
    let mut bench = Bench::leading();
    for number in 0..3 {
        bench.submits(number);
        bench.turn();
    }
    bench.says("");
    bench.votes(1, OWN, &gaps);
    bench.votes(2, OWN, &gaps);
    bench.submits(3);
    assert!(!bench.says("2a").iter().any(|line| line.contains(" i3 ")), "no majority has room");
    bench.votes(2, OWN, &[(1, 3)]);
    assert!(bench.says("2a").iter().any(|line| line.contains(" i3 ")), "two of three have");
}

#[test]
fn what_nobody_votes_for_is_sent_again_and_again() {
    let mut bench = Bench::leading();
    bench.submits(0);
    bench.says("");
    bench.wait(300 * MS);
    let again = bench.says("2a").len() / PROBE_PACKETS;
    assert!((4..12).contains(&again), "{again} times in 300 ms");
}

#[test]
fn with_little_in_flight_a_value_leaves_at_once_and_with_much_packets_are_filled() {
    let mut bench = Bench::leading();
    for number in 0..40 {
        bench.submits(number);
        bench.turn();
    }
    assert_eq!(bench.says("2a").len() as u64, NAGLE_INSTANCES);
    bench.votes(1, OWN, &[(0, 4)]);
    bench.votes(2, OWN, &[(0, 4)]);
    let filled = bench.says("2a");
    assert!(filled.len() == 1 && filled[0].contains("C1#4 6 B, C1#5 6 B"), "{filled:?}");
}

#[test]
fn the_first_value_of_a_log_waits_until_the_level_of_each_acceptor_is_known() {
    let mut bench = Bench::new();
    let greets = |bench: &mut Bench, id| {
        bench.hears(Role::Acceptor, id, 0, &Hello::greeting(wire::level::HIGHEST), &[]);
    };
    greets(&mut bench, 1);
    bench.wait(SETTLE);
    (1..=2).for_each(|acceptor| bench.promises(acceptor, OWN, 0..0, 0, &[]));
    bench.says("");
    bench.submits(0);
    assert_eq!(bench.says(""), ["P1 hello level 7 (ask) → A2"]);
    greets(&mut bench, 2);
    assert_eq!(bench.says("2a")[0], "P1 2a 1.P1 i0 decided<0: level 7 → acceptors");
}
