//! Learners that miss something, or come late.

use crate::{run, sweep};

#[test]
fn the_tail_comes_to_a_learner_that_was_deaf_without_new_traffic() {
    run(
        "3 acceptors; 2 proposers; 2 learners; wait 1s; learner 2 hears nothing; client 1 submits 100 values; wait 300ms; \
         learner 2 hears again; expect all delivered within 3s",
    );
}

#[test]
fn a_learner_that_comes_when_all_is_over_prints_everything() {
    run(
        "3 acceptors; 2 proposers; 1 learner; client 1 submits 1000 values of 500 bytes; expect all delivered within 3s; wait 10s; \
         start learner 2; expect all delivered within 1s",
    );
}

#[test]
fn a_learner_that_starts_anew_prints_everything_again() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values of 500 bytes at 1000/s; wait 500ms; restart learner 2; \
         expect all delivered within 3s",
    );
}

#[test]
fn a_learner_further_behind_than_its_window_and_the_leaders_memory_catches_up() {
    let world = run(
        "3 acceptors; 2 proposers; 1 learner; client 1 submits 10000 values of 1250 bytes; expect all delivered within 20s; \
         start learner 2; start learner 3; expect all delivered within 10s",
    );
    assert!(world.frontier() > 8192, "more than anybody keeps in a window: {}", world.frontier());
}

#[test]
fn a_learner_far_behind_catches_up_while_values_keep_coming() {
    run(
        "3 acceptors; 2 proposers; 1 learner; client 1 submits 10000 values of 1250 bytes; expect all delivered within 20s; \
         client 2 submits 2000 values at 1000/s; start learner 2; expect all delivered within 10s",
    );
}

#[test]
fn a_learner_far_behind_catches_up_over_a_bad_network() {
    run(
        "3 acceptors; 2 proposers; 1 learner; client 1 submits 6000 values of 1250 bytes; expect all delivered within 20s; \
         lose 20%; start learner 2; expect all delivered within 30s",
    );
}

#[test]
fn a_learner_far_behind_catches_up_with_proposers_that_know_nothing() {
    run(
        "3 acceptors; 2 proposers; 1 learner; client 1 submits 6000 values of 1250 bytes; expect all delivered within 20s; \
         crash proposers; start proposer 1; start learner 2; expect all delivered within 20s",
    );
}

#[test]
fn learners_hear_nothing_but_repairs() {
    run("3 acceptors; 2 proposers; 2 learners; learners hear no 2a; client 1 submits 300 values at 1000/s; \
         expect all delivered within 10s");
}

#[test]
fn learners_hear_no_votes() {
    run("3 acceptors; 2 proposers; 2 learners; learners hear no 2b; client 1 submits 300 values at 1000/s; \
         expect all delivered within 10s");
}

#[test]
fn learners_hear_no_proposer() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 300 values at 1000/s; wait 200ms; learner 1 hears no proposers; \
         wait 500ms; learner 1 hears again; expect all delivered within 10s",
    );
}

/// The servers drop its first greeting, and the next regular one would come after 100 ms.
#[test]
fn a_new_learner_hears_where_an_idle_log_ends_right_after_its_handshake() {
    for network in ["", "there is no multicast; ", "there is no multicast; packets are sealed; "] {
        sweep(5, |_| {
            format!(
                "{network}3 acceptors; 2 proposers; client 1 submits 3 values; expect clients done within 20s; \
                 pass 3s; start learner 1; expect all delivered within 20ms"
            )
        });
    }
}
