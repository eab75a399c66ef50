//! The verdicts and the advice of `paxos status` and `paxos ready`.

use crate::run;

const SERVICE: &str = "suspicion after 400ms; nodes 1 2 3; 3 durable acceptors; 3 replicas; client 9 submits 1 value; \
    expect clients done within 9s; replicas get 5 calls; expect replicas answer within 9s";

/// After these faults `status` must find this, its verdicts must be true, and its advice must help.
fn is_found(faults: &str, kind: &str) {
    run(&format!("{SERVICE}; {faults}; judge the verdicts; expect status finds {kind}; follow the advice"));
}

#[test]
fn a_healthy_service_is_called_healthy_and_ready() {
    let world =
        run(&format!("{SERVICE}; expect status finds no problem; expect node 2 ready; judge the verdicts"));
    assert!(
        ["healthy", "ready", "node stopped after ready"]
            .iter()
            .all(|event| world.tally().contains_key(event))
    );
}

#[test]
fn a_node_that_returns_behind_a_closed_firewall_is_not_ready() {
    for fault in ["acceptor 3 is cut off", "acceptor 3 hears nothing; proposer 3 hears nothing"] {
        run(&format!(
            "{SERVICE}; end acceptor 3; {fault}; start acceptor 3; expect node 3 not ready; expect node 1 ready; \
            follow the advice; expect node 3 ready"
        ));
    }
}

#[test]
fn an_acceptor_of_the_previous_release_is_ready_only_in_a_quorum() {
    run(
        "suspicion after 400ms; programs have level 2; 3 durable acceptors; 2 proposers; pass 2s; expect node 3 ready; \
        acceptor 3 is cut off; restart acceptor 3; expect node 3 not ready",
    );
}

#[test]
fn failed_replicas_are_found() {
    is_found("replica 2 fails; replica 3 fails", "replica-failed");
    run(&format!("{SERVICE}; replica 2 fails; expect node 2 not ready"));
}

#[test]
fn a_stuck_replica_is_found() {
    is_found("program of replica 3 takes 1000s; replica 1 gets 3 calls; pass 5s", "replica-stuck");
}

#[test]
fn a_service_without_replicas_is_not_healthy() {
    run(&format!(
        "{}; crash replica 2; expect status finds replica-missing; crash replicas; judge the verdicts; \
        expect status finds no-replica; follow the advice",
        SERVICE.replace("nodes 1 2 3; 3 durable acceptors", "3 durable acceptors; 2 proposers")
    ));
}

#[test]
fn a_lost_majority_is_recovered() {
    let disks = "restart acceptor 2 with an empty disk; restart acceptor 3 with an empty disk";
    is_found(
        &format!("beyond what is claimed; crash acceptor 2; crash acceptor 3; {disks}"),
        "needs-recovery",
    );
}

#[test]
fn the_advice_heals_missing_nodes_and_broken_links() {
    is_found("crash acceptor 2; crash acceptor 3", "no-majority");
    is_found("acceptor 2 is cut off; acceptor 3 is cut off", "no-majority");
    is_found("acceptor 3 is cut off", "acceptor-missing");
    is_found("crash acceptor 2; restart acceptor 3 with an empty disk", "no-majority");
    is_found("acceptor 3 hears no proposers", "acceptor-unheard");
}
