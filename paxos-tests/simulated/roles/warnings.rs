//! A warning means that somebody should look. So routine work causes none.

use crate::{run, run_seed};

const NETWORKS: [&str; 2] = ["", "there is no multicast; the cluster has a name;"];
const QUICK: &str = "within what is claimed; suspicion after 400ms; leaders propose 16 instances ahead;";
const THREE: &str = "nodes 1 2 3; 3 durable acceptors; expect acceptors whole within 9s; start learner 20; \
                     client 30 submits 100 values at 50/s; pass 1s;";

#[track_caller]
fn is_quiet(script: &str) {
    for network in NETWORKS {
        let world = run(&format!("{network} {QUICK} {script}; pass 1s"));
        assert_eq!(world.counts().warnings, 0, "{network} {script}");
    }
}

#[test]
fn acceptors_may_start_a_few_seconds_after_their_proposer() {
    is_quiet(
        "3 acceptors without 2 3; 1 proposer; pass 3s; start acceptor 2; start acceptor 3; \
         expect one leader within 5s",
    );
}

#[test]
fn a_late_founder_causes_no_rival_log() {
    for seed in 1..=8 {
        let world = run_seed(
            seed,
            "3 durable acceptors; crash acceptor 3; pass 7s; revive acceptor 3; expect acceptors whole within 9s; pass 3s",
        );
        assert_eq!(world.checker().log_count(), 1);
    }
}

#[test]
fn a_proposer_warns_once_if_its_first_majority_never_comes() {
    let warnings = |time| {
        run(&format!("suspicion after 400ms; 3 acceptors without 1 2 3; 1 proposer; pass {time}"))
            .counts()
            .warnings
    };
    assert_eq!([warnings("9s"), warnings("30s")], [0, 1]);
}

#[test]
fn a_proposer_warns_at_once_when_it_loses_its_majority() {
    let world = run("suspicion after 400ms; 1 acceptor; 1 proposer; pass 1s; crash acceptor 1; pass 1s");
    assert_eq!(world.counts().warnings, 1);
}

#[test]
fn a_failover_by_hand_is_quiet() {
    is_quiet(&format!("{THREE} node 3 takes the lead; expect proposer 3 leads within 3s"));
    is_quiet(&format!("{THREE} end acceptor 1; expect all delivered within 5s"));
}

#[test]
fn a_member_change_is_quiet() {
    is_quiet(&format!(
        "{THREE} node 4 is added; expect the members changed within 2s; node 4 joins; expect 4 voters within 2s; \
         node 1 is removed; expect the members changed within 2s; expect 3 voters within 2s"
    ));
}
