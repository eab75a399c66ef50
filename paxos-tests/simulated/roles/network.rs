//! Packets that are lost, doubled, late, or out of order.

use crate::{run, sweep};

#[test]
fn one_packet_in_ten_is_lost() {
    sweep(20, |_| lossy(10));
}

#[test]
fn three_packets_in_ten_are_lost() {
    sweep(20, |_| lossy(30));
}

#[test]
fn every_second_packet_is_lost() {
    sweep(20, |_| lossy(50));
}

fn lossy(percent: u64) -> String {
    format!(
        "lose {percent}%; 3 acceptors; 2 proposers; 2 learners; client 1 submits 100 values at 1000/s; \
         client 2 submits 100 values of 500 bytes; expect all delivered within 30s"
    )
}

#[test]
fn packets_come_twice_late_and_in_any_order() {
    sweep(20, |_| {
        "duplicate 30%; reorder 50%; 3 acceptors; 2 proposers; 2 learners; client 1 submits 200 values of 100 bytes; \
         client 2 submits 50 odd values; expect all delivered within 20s"
            .into()
    });
}

#[test]
fn packets_of_long_ago_come_back() {
    sweep(20, |_| {
        "replay 20%; duplicate 10%; 3 acceptors; 2 proposers; 2 learners; client 1 submits 300 values at 300/s; \
         after 200ms restart proposer 1; after 100ms restart proposer 2; after 100ms restart client 1; \
         expect all delivered within 20s"
            .into()
    });
}

#[test]
fn without_multicast_everybody_gets_copies() {
    run(
        "there is no multicast; 3 acceptors; 2 proposers; 2 learners; client 1 submits 1000 values at 1000/s; \
         wait 300ms; crash proposer 1; start learner 3; move learner 2; expect all delivered within 20s",
    );
}

#[test]
fn without_multicast_one_who_passes_proposals_on_may_die() {
    sweep(5, |seed| {
        let who = ["acceptor 1", "learner 1", "proposer 2"][seed as usize % 3];
        format!(
            "there is no multicast; 3 acceptors; 2 proposers; 2 learners; 4 clients submit 3000 values of 1300 bytes; \
             expect 1000 delivered within 10s; crash {who}; expect all delivered within 20s"
        )
    });
}

#[test]
fn without_multicast_one_of_two_processes_with_one_id_ends() {
    for role in ["proposer", "learner"] {
        run(&format!(
            "there is no multicast; 3 acceptors; 2 proposers; 2 learners; wait 1s; start another {role} 1; wait 10s; \
             expect {role} 1 ended"
        ));
    }
}

#[test]
fn a_leader_bypasses_a_chain_of_relays_that_breaks_after_the_majority() {
    crate::run(
        "there is no multicast; leaders propose 256 instances ahead; 3 acceptors; 2 proposers; 2 learners; pass 8s; \
         acceptor 3 hears no acceptors; client 1 submits 1000 values of 1200 bytes; expect all delivered within 300ms",
    );
}
