//! One process is faulty for good, and the others keep their speed. The harness tries such faults on real
//! processes, whose speed depends on the machine.

use crate::run;

const FAULTS: [&str; 13] = [
    "X restarts every 5s after 3s",
    "X restarts every 2700ms after 700ms",
    "X restarts every 2s after 60ms",
    "X sleeps 900ms of every 1s",
    "pause X for 60s",
    "turns of X take 20ms",
    "move X",
    "nobody hears X",
    "X hears nothing",
    "X hears no clients",
    "X hears no proposers",
    "X hears no acceptors",
    "X hears no 2b",
];

fn expect_quick_burst(layout: &str, fault: &str, burst: &str) {
    run(&format!(
        "suspicion after 1s; {layout}; 2 learners; client 4 submits 125 values at 25/s; wait 1s; {fault}; \
         expect clients done within 10s; client 5 submits {burst}; expect clients done within 1s"
    ));
}

#[test]
fn a_faulty_role_does_not_slow_a_burst() {
    let layout = "3 durable acceptors; 2 proposers";
    for target in ["proposer 1", "proposer 2", "acceptor 2", "learner 1"] {
        for fault in FAULTS {
            expect_quick_burst(layout, &fault.replace('X', target), "2000 values");
        }
    }
    expect_quick_burst(layout, "disk of acceptor 2 is full", "2000 values");
    // This burst is larger than the window, so the leader must leave the slow reader behind.
    expect_quick_burst(layout, "turns of learner 1 take 400ms", "8000 values of 1000 bytes");
}

#[test]
fn a_faulty_node_does_not_slow_a_burst() {
    for target in ["proposer 1", "proposer 2"] {
        for fault in FAULTS {
            let layout = "nodes 1 2 3; 3 durable acceptors; 3 proposers";
            expect_quick_burst(layout, &fault.replace('X', target), "2000 values");
        }
    }
}
