//! Clusters in which nothing goes wrong, and values of all shapes.

use crate::{run, sweep};
use wire::Kind;

#[test]
fn three_acceptors_decide_all_and_every_learner_prints_it() {
    run("3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values; expect all delivered within 1s");
}

#[test]
fn one_acceptor_is_a_majority_of_one() {
    run("1 acceptor; 1 proposer; 1 learner; client 1 submits 100 values; expect all delivered within 1s");
}

#[test]
fn five_acceptors_bear_the_loss_of_two() {
    run(
        "5 acceptors without 2 5; 2 proposers; 2 learners; client 1 submits 1000 values; expect all delivered within 1s",
    );
}

#[test]
fn a_value_that_finds_everything_idle_takes_three_message_delays() {
    let world = run(
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 3 values at 1/s; wait 2s; expect 3 delivered within 1ms",
    );
    assert_eq!(world.sent(Kind::Phase2a), 1 + 3, "the level of the new log, and each value once");
}

#[test]
fn sixty_four_clients_at_once() {
    run("3 acceptors; 2 proposers; 2 learners; 64 clients submit 50 values; expect all delivered within 5s");
}

#[test]
fn sixty_four_clients_at_once_over_a_bad_network() {
    run("3 acceptors; 2 proposers; 2 learners; lose 10%; 64 clients submit 20 values of 200 bytes; \
         expect all delivered within 30s");
}

#[test]
fn many_clients_with_a_full_window_each_whose_first_entries_are_lost() {
    run(
        "proposers have 8192 KiB; 3 acceptors; 1 proposer; 1 learner; wait 1s; lose 70%; 20 clients submit 300 values of 1300 bytes; \
         wait 300ms; lose 20%; expect all delivered within 20s",
    );
}

#[test]
fn an_idle_cluster_is_quiet() {
    let world = run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 10 values; expect all delivered within 1s; wait 60s",
    );
    let packets: u64 = world.all_sent();
    assert!(packets < 2000, "{packets} packets in an idle minute");
}

#[test]
fn lines_that_straddle_packets_empty_lines_and_any_bytes() {
    sweep(5, |_| {
        "3 acceptors; 1 proposer; 2 learners; client 1 submits 300 odd values; client 2 submits 300 odd values at 1000/s; \
         client 3 submits 100 values of 2000 bytes; expect all delivered within 5s"
            .into()
    });
}

#[test]
fn lines_of_one_mebibyte() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 2 values of 1048576 bytes; client 2 submits 100 odd values; \
         expect all delivered within 10s",
    );
}

#[test]
fn small_packets_and_large_ones() {
    run("packets of 1252 bytes; 3 acceptors; 1 proposer; 1 learner; client 1 submits 300 odd values; \
         expect all delivered within 5s");
    run("packets of 9188 bytes; 3 acceptors; 1 proposer; 1 learner; client 1 submits 300 odd values; \
         expect all delivered within 5s");
}
