//! Roles that share a process, and the replicas in them.

use crate::{run, sweep, sweep_and};

/// Three nodes whose acceptors trim after a few dozen commands.
const NODES: &str = "nodes 1 2 3; suspicion after 400ms; checkpoints every 8 instances; \
                     acceptors keep 30 KiB; segments of 64 KiB; 3 durable acceptors";
/// The log records a saved position after this.
const OPENING: &str =
    "client 11 submits 1 value; expect clients done within 5s; expect replicas answer within 5s";

#[test]
fn without_multicast_a_node_gets_one_copy_of_each_proposal() {
    let copies = |nodes: &str| {
        let world = run(&format!(
            "there is no multicast; {nodes}; 3 durable acceptors; 3 proposers; 3 learners; pass 10s; \
             client 11 submits 5 values at 10/s; expect all delivered within 5s"
        ));
        world.counts().copies
    };
    assert_eq!((copies("nodes 1 2 3"), copies("")), (2, 8));
}

#[test]
fn a_slow_disk_puts_no_submit_or_ack_of_the_leaders_node_on_the_network() {
    let datagrams = |sync: u64| {
        let world = run(&format!(
            "nodes 1 2 3; 3 durable acceptors; 3 proposers; 3 learners; pass 10s; client 1 submits 200 values at 20/s; \
             pass 1s; disk of acceptors takes {sync}ms; pass 10s; expect all delivered within 1s"
        ));
        world.counts().datagrams
    };
    let (quick, slow) = (datagrams(0), datagrams(10));
    assert!(slow < quick + 90, "180 values with slow disks took {slow} datagrams instead of {quick}");
}

#[test]
fn runs_of_proposals_are_delivered_through_a_change_of_leader() {
    let script = |_| {
        "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 learners; \
         client 1 submits 30 values of 20000 bytes at 100/s; pass 150ms; cut the power of acceptor 1; \
         client 2 submits 30 values of 20000 bytes at 100/s; revive acceptor 1; expect all delivered within 20s".into()
    };
    sweep_and(3, script, |world| assert!(world.tally().contains_key("run received")));
}

#[test]
fn replicas_that_hear_no_votes_on_a_loop_of_calls_at_the_leader_still_apply_all() {
    let script = |_| {
        format!(
            "leaders propose 16 instances ahead; {NODES}; 3 replicas; {OPENING}; expect proposer 1 leads within 5s; \
             replica 1 gets 100 calls; expect replicas answer within 20s; expect replicas rest within 5s"
        )
    };
    sweep_and(3, script, |world| assert!(world.tally().contains_key("vote asked for")));
}

#[test]
fn a_slow_program_misses_no_value_and_holds_up_no_other_node() {
    sweep(5, |_| {
        "nodes 1 2 3; 3 durable acceptors; 3 learners; program of learner 2 takes 300ms; \
         client 1 submits 200 odd values at 1000/s; client 2 submits 200 values of 3000 bytes at 1000/s; \
         expect 400 delivered within 2s; expect all delivered within 20s"
            .into()
    });
}

#[test]
fn a_node_that_was_down_while_the_log_was_trimmed_gets_the_state_of_a_peer() {
    let script = |_| {
        format!(
            "leaders propose 16 instances ahead; {NODES}; 3 replicas with timers; {OPENING}; \
             cut the power of acceptor 3; client 12 submits 300 values of 1200 bytes at 300/s; \
             replicas get 20 calls; expect clients done within 20s; \
             revive acceptor 3; expect replicas answer within 20s; expect replicas rest within 5s"
        )
    };
    sweep_and(5, script, |world| assert!(world.tally().contains_key("fetched")));
}

#[test]
fn a_node_fetches_a_gap_once_for_all_its_roles() {
    let datagrams = |end: &str| {
        let world = run(&format!(
            "nodes 1 2 3; 3 durable acceptors; 3 proposers; 3 learners; pass 10s; crash acceptor 3; \
             client 11 submits 1000 values of 1400 bytes; expect clients done within 5s; {end}"
        ));
        world.counts().datagrams
    };
    let more =
        datagrams("revive acceptor 3; expect everybody caught up within 5s; expect all delivered within 5s")
            - datagrams("");
    assert!((1000..1500).contains(&more), "1,000 instances took {more} datagrams");
}

#[test]
fn a_learner_catches_up_although_the_acceptor_of_its_node_cannot() {
    run("nodes 1 2 3; 3 durable acceptors; 3 proposers; 3 learners; pass 10s; crash acceptor 3; \
         client 11 submits 300 values of 1400 bytes; expect clients done within 5s; acceptor 3 hears no value; \
         revive acceptor 3; expect all delivered within 3s");
}

#[test]
fn an_idle_node_sends_each_peer_one_bundle_per_heartbeat_and_keeps_its_leader() {
    let datagrams = |seconds: u64| {
        let world = run(&format!(
            "there is no multicast; packets are sealed; nodes 1 2 3; 3 durable acceptors; 3 proposers; \
             client 11 submits 1 value; expect clients done within 20s; pass 30s; begin counting; \
             pass {seconds}s; expect at most 0 campaigns; expect status finds no problem"
        ));
        world.counts().datagrams
    };
    // Each of six directions has 30 heartbeats, whose eight or more routine datagrams become one.
    // Without bundles that would be 1,260 more.
    let bundled = datagrams(61) - datagrams(1);
    assert!(bundled <= 9_500, "{bundled} datagrams");
}
