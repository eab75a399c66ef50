//! The verdicts and the advice of `paxos status` and `paxos ready`.

use crate::{run, sweep};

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
fn a_separate_acceptor_is_ready_only_in_a_quorum() {
    run("suspicion after 400ms;  3 durable acceptors; 2 proposers; pass 2s; expect node 3 ready; \
        acceptor 3 is cut off; restart acceptor 3; expect node 3 not ready");
}

#[test]
fn an_acceptor_that_misses_the_proposals_is_no_spare() {
    let service = SERVICE.replace("3 durable", "4 durable");
    sweep(4, |_| format!("{service}; acceptor 2 hears no proposers; judge the verdicts"));
}

#[test]
fn an_idle_path_that_drops_long_packets_is_found() {
    let roles = "3 durable acceptors; 2 proposers; 4 learners; pass 2s";
    for (cluster, host) in [(SERVICE, 1), (SERVICE, 3), (roles, 3), (roles, 4)] {
        run(&format!(
            "there is no multicast; {cluster}; host {host} loses packets above 1200 bytes; pass 15s; \
            expect status finds path-mtu; follow the advice"
        ));
    }
}

#[test]
fn random_loss_is_not_blamed_on_the_length_of_packets() {
    // Each run of `status` checks that, whatever else it finds.
    let looks = "pass 3s; expect status finds acceptor-missing;".repeat(20);
    sweep(3, |_| format!("there is no multicast; {SERVICE}; crash acceptor 3; lose 50%; {looks}"));
}

#[test]
fn a_node_whose_proposer_nobody_hears_is_found() {
    run(
        "nodes 1 2 3; 3 durable acceptors; 1 replicas with timers; nobody hears proposer 1; judge the verdicts; \
        expect status finds partly-heard; follow the advice",
    );
}

#[test]
fn failed_replicas_are_found() {
    is_found("replica 2 fails; replica 3 fails", "replica-failed");
    run(&format!("{SERVICE}; replica 2 fails; expect node 2 not ready"));
}

#[test]
fn a_failed_replica_is_found_although_the_proposer_of_its_node_cannot_catch_up() {
    run(&format!(
        "{SERVICE}; proposers hear no catch-up; restart proposer 3; replica 3 fails; pass 1s; \
        expect node 3 not ready; expect status finds replica-failed"
    ));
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

#[test]
fn verdicts_are_true_and_advice_heals_under_any_lasting_faults() {
    const FAULTS: [&str; 18] = [
        "crash acceptor N",
        "end acceptor N",
        "crash proposer N",
        "crash replica N",
        "acceptor N is cut off",
        "acceptor N, proposer N, replica N are cut off",
        "acceptor N hears nothing",
        "proposer N hears nothing",
        "replica N hears nothing",
        "nobody hears acceptor N",
        "nobody hears proposer N",
        "acceptor N hears no proposers",
        "proposer N hears no acceptors",
        "pause acceptor N for 1000s",
        "replica N fails",
        "program of replica N takes 1000s; replicas get 3 calls",
        "disk of replica N is full; replicas get 3 calls; replica N saves",
        "restart acceptor 2 with an empty disk",
    ];
    sweep(8, |seed| {
        let mut random = fastrand::Rng::with_seed(seed);
        let network = random.choice(["", "there is no multicast;", "packets are sealed;"]).unwrap();
        let layout = random.choice(["nodes 1 2 3;", "nodes 1 2 3;", "nodes 1;", ""]).unwrap();
        let count = random.choice([3, 3, 4, 5]).unwrap();
        let fault = |_| random.choice(FAULTS).unwrap().replace('N', &random.u16(1..=3).to_string());
        let faults = Vec::from_iter((0..seed % 4).map(fault)).join("; pass 30ms; ");
        format!(
            "{network} suspicion after 400ms; {layout} {count} durable acceptors; 3 proposers; 3 replicas; \
             client 9 submits 1 value; expect clients done within 9s; expect replicas answer within 9s; \
             {faults}; judge the verdicts; follow the advice"
        )
    });
}

#[test]
fn heartbeats_do_not_stay_in_step_and_overflow_a_small_buffer_each_time() {
    sweep(3, |_| {
        "nodes 1 2 3; packets come alone; proposers have 3 KiB; 3 durable acceptors; 1 learner; \
         client 1 submits 9 values; expect all delivered within 9s; pass 12s; follow the advice"
            .into()
    });
}
