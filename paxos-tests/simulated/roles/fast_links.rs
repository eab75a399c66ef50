//! Imports over links above a gigabit, on which the receive window grows.

use crate::run;

const NODES: &str = "suspicion after 600ms; acceptors have 8192 KiB; proposers have 8192 KiB; learners have 8192 KiB; \
                     nodes 1 2 3; 3 acceptors; 3 proposers; 3 learners; expect proposer 1 leads within 9s; pass 1s; \
                     begin counting; links carry 10000 Mbit/s behind 4096 KiB";
const UNICAST: &str = "there is no multicast";
/// A link of 1 Gbit/s carries 88,000 of these values in a second.
const IMPORT: &str =
    "client 11 submits 300000 values of 1300 bytes; client 12 submits 300000 values of 1300 bytes";

#[test]
fn the_window_grows_on_a_fast_link() {
    // The usual window would deliver 28,000.
    run(&format!(
        "{NODES}; links take 500us; {IMPORT}; expect 50000 delivered within 150ms; expect at most 0 drops"
    ));
}

#[test]
fn a_switch_with_a_shallow_buffer_drops_one_attempt_and_then_nothing() {
    let ports: String =
        (1..=3).map(|id| format!("acceptor {id} receives 2500 Mbit/s behind 384 KiB; ")).collect();
    for (network, delay) in [("", "500us"), (UNICAST, "100us")] {
        let world = run(&format!(
            "{network}; {NODES}; links take {delay}; {ports}{IMPORT}; expect 38000 delivered within 250ms; \
             expect at most 2000 drops; begin counting; expect 68000 more delivered within 400ms; expect at most 0 drops"
        ));
        assert!(world.counts().dropped > 0, "the larger window has never reached the switch");
    }
}

#[test]
fn a_receiver_at_one_gigabit_keeps_its_window_among_faster_ones() {
    run(&format!(
        "{NODES}; links take 500us; acceptor 3 receives 1000 Mbit/s behind 384 KiB; {IMPORT}; \
         expect 24000 delivered within 300ms; expect at most 0 drops"
    ));
}

#[test]
fn a_receiver_at_one_gigabit_is_spared_once_the_majority_has_left_it_behind() {
    run(&format!(
        "{UNICAST}; {NODES}; links carry 5000 Mbit/s behind 4096 KiB; links take 100us; \
         acceptor 3 receives 1000 Mbit/s behind 512 KiB; {IMPORT}; pass 1200ms; begin counting; \
         expect 80000 more delivered within 300ms; expect at most 2000 drops; expect at most 0 campaigns"
    ));
}
