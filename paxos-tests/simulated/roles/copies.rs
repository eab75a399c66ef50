//! Disks that go back to snapshots, and restores beside a live cluster (invariant 34).

use super::members::{NETWORKS, QUICK, THREE};
use super::{run, sweep, sweep_and};
use paxos_sim::World;

/// The snapshot of node 3 has values that the other two lack.
const SNAPSHOTS: &str = "pass 100ms; acceptor 1 takes a snapshot; acceptor 2 takes a snapshot; \
                         client 31 submits 5 values at 100/s; expect all delivered within 5s; pass 500ms; \
                         acceptor 3 takes a snapshot; beyond what is claimed; crash learners;";
const TWO_GO_BACK: &str = "crash acceptor 1; crash acceptor 2; revive acceptor 1 with an older disk; \
                           revive acceptor 2 with an older disk;";
const WRITES: &str = "client 32 submits 9 values at 100/s; expect clients done within 5s; pass 500ms;";
const THIRD_BOOTS: &str = "revive acceptor 3 with an older disk;";
const ONE_ORDER: &str = "expect one order within 5s";

fn has_set_one_log_aside(world: &World) {
    assert_eq!(world.tally().get("contradicted log set aside"), Some(&1), "{:?}", world.ended());
}

#[test]
fn a_node_that_boots_with_another_order_sets_its_log_aside() {
    let script = |seed| {
        let network = NETWORKS[seed as usize % 2];
        format!(
            "{network} {QUICK} {THREE} {SNAPSHOTS} crash acceptor 3; {TWO_GO_BACK} {WRITES} {THIRD_BOOTS} {ONE_ORDER}"
        )
    };
    sweep_and(2, script, has_set_one_log_aside);
}

#[test]
fn logs_below_the_lowest_live_level_are_matched_too() {
    has_set_one_log_aside(&run(&format!(
        "programs have levels 5 to 6; {QUICK} {THREE} {SNAPSHOTS} crash acceptor 3; {TWO_GO_BACK} \
         {WRITES} {THIRD_BOOTS} {ONE_ORDER}; expect level 5 within 0s"
    )));
}

#[test]
fn a_node_that_ran_on_behind_a_partition_is_matched_when_it_meets_its_restarted_peers() {
    run(&format!(
        "{QUICK} {THREE} {SNAPSHOTS} acceptor 3 is cut off; {TWO_GO_BACK} {WRITES} heal; {ONE_ORDER}"
    ));
}

#[test]
fn one_peer_disputes_a_log_and_only_a_majority_discards_it() {
    has_set_one_log_aside(&run(&format!(
        "{QUICK} {THREE} {SNAPSHOTS} crash acceptor 3; {TWO_GO_BACK} {WRITES} crash acceptor 2; {THIRD_BOOTS} pass 3s; \
         expect status finds log-disputed; expect node 3 not ready; revive acceptor 2; {ONE_ORDER}"
    )));
}

#[test]
fn a_longer_log_is_not_served_beside_a_leader_that_lacks_its_end() {
    has_set_one_log_aside(&run(&format!(
        "programs have level 6; {QUICK} {THREE} {SNAPSHOTS} crash acceptor 3; {TWO_GO_BACK} pass 1s; {THIRD_BOOTS} pass 1s; \
         expect status finds log-disputed; {WRITES} {ONE_ORDER}"
    )));
}

#[test]
fn a_longer_log_is_kept_if_its_node_is_in_the_first_majority() {
    let world = run(&format!(
        "programs have level 6; {QUICK} {THREE} {SNAPSHOTS} crash acceptors; revive acceptor 1 with an older disk; \
         {THIRD_BOOTS} {WRITES} revive acceptor 2 with an older disk; {ONE_ORDER}"
    ));
    assert!(world.ended().iter().all(|ended| ended.who.role == wire::Role::Client), "{:?}", world.ended());
}

#[test]
fn a_majority_with_older_snapshots_than_a_witness_waits_for_a_recovery() {
    let world = run(&format!(
        "{QUICK} {THREE} {SNAPSHOTS} crash acceptor 3; {TWO_GO_BACK} pass 1s; {THIRD_BOOTS} pass 3s; \
         expect status finds no-majority"
    ));
    assert_eq!(world.tally().get("revert noticed"), Some(&2));
}

#[test]
fn a_restarted_majority_waits_for_no_timeout() {
    sweep(2, |seed| {
        format!(
            "{} {THREE} crash acceptor 3; {WRITES} crash acceptors; revive acceptor 1; revive acceptor 3; \
             expect one leader within 300ms",
            NETWORKS[seed as usize % 2]
        )
    });
}

#[test]
fn restarted_acceptors_that_hear_only_a_proposer_still_decide() {
    run(&format!(
        "{QUICK} 3 durable acceptors; 1 proposer; {WRITES} acceptors hear no acceptors; crash acceptors; \
         revive acceptor 1; revive acceptor 2; client 33 submits 5 values; expect clients done within 2s"
    ));
}

#[test]
fn a_restored_node_that_was_out_of_reach_ends_once_it_hears_the_leader() {
    for again in ["", "the other host of node 3 stops; the other host of node 3 starts;"] {
        run(&format!(
            "{QUICK} {THREE} crash acceptor 3; acceptor 3 is cut off; the other host of node 3 restores a copy; \
             pass 2s; heal; {again} expect the other host of node 3 ended within 1s; revive acceptor 3; {WRITES} \
             expect all delivered within 2s"
        ));
    }
}

#[test]
fn an_old_copy_is_not_held_to_the_votes_of_its_original() {
    run(&format!(
        "{QUICK} {THREE} restart acceptor 3 on a new volume; {WRITES} \
         restart acceptor 3 with an old copy of its volume; pass 5ms; \
         rehearse a restart of acceptor 3 with 0 flipped bits; expect everybody caught up within 5s"
    ));
}
