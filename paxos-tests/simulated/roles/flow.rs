//! Receivers that read slowly, and buffers that must not overflow.

use crate::run;

/// Receive buffers are small, so a leader that waited for the slow process would need seconds.
#[test]
fn a_process_that_stays_slow_does_not_slow_the_others_down() {
    for trouble in [
        "disk of acceptor 1 takes 50ms",
        "disk of acceptor 2 is full",
        "turns of acceptor 3 take 200ms",
        "turns of proposer 2 take 20ms",
        "turns of learner 2 take 200ms",
    ] {
        run(&format!(
            "segments of 128 KiB; acceptors have 64 KiB; proposers have 64 KiB; learners have 64 KiB; \
             3 durable acceptors; 2 proposers; 2 learners; expect proposer 1 leads within 5s; {trouble}; \
             client 1 submits 3000 values of 1200 bytes; expect 3000 delivered within 1s; \
             calm; expect all delivered within 20s"
        ));
    }
}

#[test]
fn learners_that_are_all_slow_do_not_keep_clients_waiting() {
    let slow = "turns of learners take 50ms";
    run(&format!(
        "learners have 64 KiB; 3 acceptors; 2 proposers; 3 learners; wait 2s; {slow}; \
         client 1 submits 2000 values of 1200 bytes; \
         wait 800ms; expect client 1 ended; calm; expect all delivered within 30s"
    ));
}

#[test]
fn small_receive_buffers_do_not_overflow_where_credit_is_kept() {
    run(
        "acceptors have 32 KiB; learners have 32 KiB; proposers have 32 KiB; 3 acceptors; 2 proposers; 2 learners; \
         client 1 submits 3000 values of 1000 bytes; client 2 submits 3000 values; expect all delivered within 10s",
    );
}

#[test]
fn default_receive_buffers_lose_nothing() {
    let world = run("3 acceptors; 2 proposers; 2 learners; 8 clients submit 3000 values of 500 bytes; \
         expect all delivered within 10s");
    assert_eq!(world.counts().overflowed, 0, "packets lost to full buffers");
}

#[test]
fn a_new_leader_with_much_to_propose_again_overflows_nobody() {
    let world = run(
        "lose 5%; 3 acceptors; 2 proposers; 1 learner; acceptors hear no value; client 1 submits 6000 values of 1250 bytes; \
         expect all delivered within 60s; wait 1s; heal; crash proposer 1; client 2 submits 100 values; expect all delivered within 20s",
    );
    assert_eq!(world.counts().overflowed, 0, "packets lost to full buffers");
}

#[test]
fn a_learner_that_stops_reading_slows_the_leader_for_a_bounded_time() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 3000 values of 1000 bytes; wait 100ms; pause learner 2 for 20s; \
         expect 3000 delivered within 3s; expect all delivered within 22s",
    );
}

#[test]
fn an_acceptor_that_stops_reading_slows_the_leader_for_a_bounded_time() {
    run(
        "3 acceptors; 2 proposers; 2 learners; client 1 submits 3000 values of 1000 bytes; wait 100ms; pause acceptor 2 for 20s; \
         expect 3000 delivered within 3s; expect all delivered within 22s",
    );
}

/// Without multicast the load is heavy enough for a chain of relays, so each follower has another place in it.
#[test]
fn no_follower_stalls_a_leader_with_a_healthy_majority() {
    let troubles =
        ["pause F for 400ms", "crash F", "F hears nothing", "turns of F take 100ms", "disk of F takes 100ms"];
    let places = [(3, 2), (3, 3), (5, 2), (5, 3), (5, 4)].map(|place| ("there is no multicast", place));
    for (network, (nodes, follower)) in places.into_iter().chain([("", (3, 2))]) {
        for trouble in troubles.map(|trouble| trouble.replace('F', &format!("acceptor {follower}"))) {
            run(&format!(
                "{network}; nodes {}; {nodes} durable acceptors; {nodes} proposers; {nodes} learners; \
                 expect proposer 1 leads within 20s; pass 3s; client 1 submits 500 values of 8000 bytes at 3000/s; \
                 expect 150 delivered within 1s; {trouble}; {}calm; revive acceptor {follower}; \
                 expect all delivered within 20s",
                &"1 2 3 4 5"[..2 * nodes - 1],
                "expect 20 more delivered within 50ms; ".repeat(8)
            ));
        }
    }
}
