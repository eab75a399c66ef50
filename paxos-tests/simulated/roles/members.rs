//! Nodes come and go inside one log.

use super::{run, sweep};

pub const NETWORKS: [&str; 2] = ["", "there is no multicast; the cluster has a name;"];
pub const QUICK: &str = "within what is claimed; suspicion after 400ms; leaders propose 16 instances ahead;";
pub const THREE: &str = "nodes 1 2 3; 3 durable acceptors; expect acceptors whole within 9s; start learner 20; \
                     client 30 submits 5 values; expect all delivered within 5s;";

pub fn add(id: u16, voters: u16) -> String {
    format!(
        "node {id} is added; expect the members changed within 2s; node {id} joins; expect {voters} voters within 2s;"
    )
}

fn remove(id: u16, voters: u16) -> String {
    format!("node {id} is removed; expect the members changed within 2s; expect {voters} voters within 2s;")
}

#[test]
fn a_cluster_grows_and_shrinks_under_load_and_a_late_learner_reads_it_all() {
    for network in NETWORKS {
        let growth: String = (2..=5).map(|id| add(id, id)).collect();
        run(&format!(
            "{network} {QUICK} nodes 1; 1 durable acceptor; start learner 20; client 30 submits 60 values at 40/s; \
             expect 1 delivered within 9s; {growth} {} {} start learner 21; expect all delivered within 9s",
            remove(1, 4),
            remove(2, 3),
        ));
    }
}

#[test]
fn a_replaced_node_ends_when_it_returns() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} crash acceptor 2; node 2 is replaced; expect the members changed within 2s; \
             revive acceptor 2; wait 2s; expect acceptor 2 ended; node 2 joins; expect 3 voters within 2s; \
             crash acceptor 1; client 31 submits 5 values; expect all delivered within 5s"
        ));
    }
}

#[test]
fn a_learner_that_has_missed_the_list_asks_for_it() {
    for network in NETWORKS {
        run(&format!(
            "{network} {QUICK} {THREE} learner 20 hears no members; {} wait 100ms; heal; \
             client 31 submits 5 values; expect all delivered within 300ms",
            remove(3, 2),
        ));
    }
}

#[test]
fn a_change_that_would_leave_no_majority_is_refused() {
    run(&format!(
        "{QUICK} {THREE} crash acceptor 2; node 3 is removed; expect the change refused within 2s; \
         client 31 submits 5 values; expect all delivered within 2s; revive acceptor 2; \
         expect the members changed within 2s; expect 2 voters within 2s"
    ));
}

#[test]
fn a_node_stays_while_the_acceptors_are_about_to_trim_past_the_other_states() {
    run(&format!(
        "{QUICK} nodes 1 2 3; checkpoints every 16 instances; acceptors keep 100 KiB; 3 durable acceptors; 2 replicas; \
         replicas get 5 calls; expect replicas answer within 9s; replicas save; pass 1s; disk of replica 2 is full; \
         client 31 submits 160 values of 1300 bytes; expect clients done within 5s; pass 1s; node 1 is removed; \
         expect the change refused within 2s; disk of replica 2 has space; expect the members changed within 9s"
    ));
}

#[test]
fn the_node_with_the_only_state_stays() {
    run(&format!(
        "{QUICK} nodes 1 2 3; 3 durable acceptors; 1 replica; replicas get 5 calls; expect replicas answer within 9s; \
         replicas save; wait 1s; node 1 is removed; expect the change refused within 2s"
    ));
}

#[test]
fn acceptors_do_not_trim_up_to_the_save_of_a_node_that_has_left_and_restarts() {
    for change in ["replaced", "removed"] {
        run(&format!(
            "{QUICK} checkpoints every 4 instances; acceptors keep 30 KiB; nodes 1 2 3; 3 durable acceptors; 2 replicas; \
             expect acceptors whole within 9s; client 30 submits 40 values of 700 bytes; expect clients done within 5s; \
             replicas save; wait 1s; end replica 1; client 31 submits 20 values of 700 bytes; \
             expect clients done within 5s; replicas save; wait 1s; crash acceptor 2; node 2 is {change}; \
             expect the members changed within 2s; wait 2s; revive acceptor 2; wait 1s; \
             client 32 submits 200 values of 1400 bytes; wait 2s; revive learner 1; expect clients done within 9s"
        ));
    }
}

#[test]
fn the_lead_stays_where_it_was_handed() {
    run(&format!(
        "{QUICK} {THREE} node 3 takes the lead; expect the members changed within 2s; \
         expect ballots still for 2s within 3s; expect proposer 3 leads within 1ms"
    ));
}

#[test]
fn a_voter_that_lost_its_disk_needs_help_in_the_new_epoch() {
    run(&format!(
        "{QUICK} {THREE} {} client 31 submits 5 values; expect all delivered within 2s; \
         restart acceptor 2 with an empty disk; expect acceptors whole within 5s; cut the power of acceptors; \
         revive acceptor 2; revive acceptor 3; revive acceptor 4; client 32 submits 5 values; \
         expect all delivered within 5s",
        add(4, 4)
    ));
}

#[test]
fn the_next_epoch_waits_for_a_majority_that_holds_this_one() {
    run(&format!(
        "{QUICK} {THREE} node 3 takes the lead; expect the members changed within 2s; acceptor 2 hears no 2a; \
         acceptor 2 hears no value; node 3 is removed; wait 500ms; heal; expect the members changed within 5s; \
         expect 2 voters within 2s"
    ));
}

#[test]
fn a_seal_survives_a_power_cut_at_any_moment() {
    sweep(6, |seed| {
        let who = ["acceptors", "acceptor 1", "acceptor 2"][seed as usize % 3];
        format!(
            "{QUICK} {THREE} client 31 submits 40 values of 1400 bytes at 1000/s; node 1 is removed; \
             wait for request at most 1s; wait {}us; cut the power of {who}; revive acceptor 1; revive acceptor 2; \
             revive acceptor 3; expect the members changed within 9s; expect 2 voters within 5s; \
             expect all delivered within 5s",
            25_000 + seed * 7_919 % 60_000
        )
    });
}
