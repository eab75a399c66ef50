//! The learner of a gateway, which has the id 7080 in the simulator. It begins at the end of the log, and
//! keeps asking the voters where the log ends now. The simulator checks each answer.

use super::members::{NETWORKS, QUICK, THREE, add};
use super::sweep_and;
use paxos_sim::World;

fn finds_ends(world: &World) {
    assert!(world.tally().get("end of the log confirmed").is_some_and(|count| *count >= 5));
}

#[test]
fn a_gateway_begins_under_load_in_a_trimmed_log_and_misses_no_later_value() {
    let script = |seed: u64| {
        format!(
            "{} {QUICK} checkpoints every 16 instances; acceptors keep 400 KiB; {THREE} \
             client 31 submits 200 values of 3000 bytes at 100/s; lose 5%; reorder 10%; pass {}ms; \
             start learner 7080; pass 1s; calm; expect all delivered within 20s; pass 2s",
            NETWORKS[seed as usize % 2],
            300 + seed % 7 * 200
        )
    };
    sweep_and(4, script, finds_ends);
}

#[test]
fn a_gateway_takes_no_end_from_a_deposed_leader() {
    let script = |seed: u64| {
        format!(
            "{} {QUICK} {THREE} start learner 7080; client 31 submits 100 values at 25/s; pass 500ms; \
             proposer 1, acceptor 1, learner 7080 are cut off; pass 2s; nobody is cut off; \
             expect all delivered within 20s; pass 1s",
            NETWORKS[seed as usize % 2]
        )
    };
    sweep_and(2, script, finds_ends);
}

#[test]
fn a_gateway_finds_the_end_while_the_members_change() {
    let script = |seed: u64| {
        format!(
            "{} {QUICK} {THREE} start learner 7080; client 31 submits 60 values at 40/s; pass 200ms; {} \
             node 1 is removed; expect the members changed within 2s; expect all delivered within 20s; pass 1s",
            NETWORKS[seed as usize % 2],
            add(4, 4)
        )
    };
    sweep_and(2, script, finds_ends);
}
