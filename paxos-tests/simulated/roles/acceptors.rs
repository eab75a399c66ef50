//! Acceptors that are down, late or deaf.

use crate::{run, sweep};

#[test]
fn one_acceptor_down_is_no_matter() {
    run(
        "3 acceptors without 1; 2 proposers; 2 learners; client 1 submits 1000 values; expect all delivered within 1s",
    );
}

#[test]
fn an_acceptor_that_crashes_in_mid_stream_is_no_matter() {
    sweep(20, |seed| {
        format!(
            "3 acceptors; 2 proposers; 2 learners; client 1 submits 2000 values; after {}ms crash acceptor 2; \
             expect all delivered within 3s",
            50 + seed / 2
        )
    });
}

#[test]
fn one_acceptor_of_three_decides_nothing_and_with_the_second_all_is_decided() {
    run(
        "3 acceptors without 2 3; 2 proposers; 2 learners; client 1 submits 1000 values; wait 30s; expect nothing delivered; \
         start acceptor 2; expect all delivered within 20s",
    );
}

#[test]
fn a_late_acceptor_learns_the_log_so_that_the_others_may_go() {
    run(
        "3 acceptors without 3; 1 proposer; 1 learner; client 1 submits 5000 values of 100 bytes; expect all delivered within 5s; \
         start acceptor 3; wait 20s; crash acceptor 1; restart proposer 1; start learner 2; \
         client 2 submits 100 values; expect all delivered within 20s",
    );
}

#[test]
fn an_acceptor_that_was_deaf_in_mid_stream_catches_up() {
    run(
        "3 acceptors; 1 proposer; 1 learner; client 1 submits 3000 values of 100 bytes at 3000/s; after 300ms acceptor 2 hears nothing; \
         after 300ms acceptor 2 hears again; expect all delivered within 5s; wait 10s; crash acceptor 1; restart proposer 1; \
         start learner 2; client 2 submits 10 values; expect all delivered within 20s",
    );
}

/// Every acceptor lacks some decided instances for good, so none knows much of the log complete; together
/// they hold it all.
#[test]
fn acceptors_full_of_holes_are_no_matter_to_a_new_leader_that_knows_more() {
    run(
        "lose 5%; 3 acceptors; 2 proposers; 1 learner; acceptors hear no value; client 1 submits 6000 values of 1250 bytes; \
         expect all delivered within 60s; wait 1s; crash proposer 1; client 2 submits 100 values; expect all delivered within 20s",
    );
}

#[test]
fn acceptors_full_of_holes_teach_a_new_leader_that_knows_nothing_and_a_late_learner() {
    run(
        "lose 5%; 3 acceptors; 1 proposer; 1 learner; acceptors hear no value; client 1 submits 6000 values of 1250 bytes; \
         expect all delivered within 60s; wait 1s; restart proposer 1; start learner 2; client 2 submits 100 values; \
         expect all delivered within 60s",
    );
}

#[test]
fn a_late_learner_gets_what_only_acceptors_full_of_holes_still_hold() {
    run(
        "lose 5%; 3 acceptors; 2 proposers; 1 learner; acceptors hear no value; client 1 submits 6000 values of 1250 bytes; \
         expect all delivered within 60s; wait 1s; start learner 2; expect all delivered within 60s",
    );
}

/// The acceptor that alone knows that the last values are decided goes while the new leader asks it for them.
/// Two remain: one accepted everything, one is new.
#[test]
fn an_acceptor_that_dies_while_a_new_leader_learns_from_it_does_not_stop_the_only_proposer() {
    sweep(15, |seed| {
        format!(
            "3 acceptors without 2; 1 proposer; 1 learner; acceptor 3 hears no watermark; client 1 submits 2000 values of 500 bytes; \
             expect all delivered within 3s; crash proposer 1; start acceptor 2; start proposer 1; wait {}us; crash acceptor 1; \
             client 2 submits 10 values; expect all delivered within 60s",
            50_000 + seed * 20
        )
    });
}

/// Two acceptors that lack most of the log answer a new leader before the one that has it.
#[test]
fn an_acceptor_that_answers_late_may_be_the_only_one_that_has_the_log() {
    run("3 acceptors; 1 proposer; 1 learner; client 1 submits 10 values; expect all delivered within 5s; \
         acceptor 3 hears nothing; client 2 submits 6000 values of 1300 bytes; expect all delivered within 60s; \
         crash proposer 1; heal; restart acceptor 2; wait 2s; turns of acceptor 1 take 2ms; start proposer 1; \
         expect acceptors whole within 5s");
}
