//! Batches and entries that span several packets.

use crate::{run, sweep_and};
use paxos_sim::World;
use wire::Kind;

/// Three nodes, and a client beside the leader. Its first value is decided, so it may make long entries.
const NODES: &str = "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 learners; \
                     expect proposer 1 leads within 5s; pass 1s";
/// The same with separate processes, whose long entries cross the network.
const ROLES: &str = "all clients make long entries; suspicion after 400ms; 3 durable acceptors; 2 proposers; 2 learners; \
                     expect proposer 1 leads within 5s";
const REVIVE: &str = "revive acceptor 1; revive acceptor 2; revive acceptor 3";
const LOAD: &str = "client 1 submits 40 values of 50000 bytes at 200/s";

fn saw(events: &'static [&str]) -> impl Fn(&World) {
    move |world| events.iter().for_each(|event| assert!(world.tally().contains_key(event), "no {event}"))
}

#[test]
fn load_at_the_leader_takes_far_fewer_instances() {
    let world = run(&format!("{NODES}; {LOAD}; expect all delivered within 5s"));
    assert!(world.frontier() < 400, "2 MB took {} instances", world.frontier());
    assert!(world.sent(Kind::Phase2aFragment) > 1000 && world.sent(Kind::SubmitFragment) == 0);
}

#[test]
fn nothing_spans_at_a_follower_with_little_load_a_short_log_or_small_buffers() {
    for (before, load) in [
        ("", "client 2 submits 40 values of 50000 bytes at 200/s"),
        ("", "client 1 submits 40 values of 5000 bytes at 100/s"),
        ("acceptors keep 16000 KiB; ", LOAD),
        ("proposers have 32 KiB; ", LOAD),
    ] {
        let world = run(&format!("{before}{NODES}; {load}; expect all delivered within 5s"));
        assert_eq!(world.sent(Kind::Phase2aFragment), 0, "{before}{load}");
    }
}

#[test]
fn the_leader_pauses_long_entries_while_packets_get_lost() {
    let world = run(&format!("{NODES}; lose 10%; {LOAD}; expect all delivered within 20s"));
    assert!(world.sent(Kind::Phase2aFragment) < world.sent(Kind::Phase2a) / 2);
}

#[test]
fn long_entries_get_through_heavy_loss_with_and_without_a_key_and_multicast() {
    let script = |seed: u64| {
        let setting = ["", "there is no multicast; ", "packets are sealed; "][seed as usize % 3];
        format!(
            "{setting}{ROLES}; {LOAD}; pass 30ms; lose 30%; reorder 20%; duplicate 10%; \
             expect all delivered within 120s"
        )
    };
    sweep_and(
        3,
        script,
        saw(&["long entry sent in fragments", "long batch proposed", "long batch repaired"]),
    );
}

#[test]
fn a_buffer_that_cannot_hold_one_long_batch_still_gets_all() {
    let script = |_| {
        format!(
            "{ROLES}; {LOAD}; expect all delivered within 5s; learners have 3 KiB; start learner 3; \
             expect all delivered within 40s"
        )
    };
    sweep_and(2, script, saw(&["long batch repaired"]));
}

#[test]
fn a_new_leader_finds_long_batches_and_takes_long_entries() {
    let script = |seed| {
        format!(
            "{NODES}; {LOAD}; pass {}ms; disk of acceptors takes 20ms; pass 50ms; end proposer 1; \
             revive acceptor 1; expect all delivered within 20s",
            40 + 7 * seed % 100
        )
    };
    sweep_and(3, script, saw(&["long batch proposed"]));
    let script = |seed| {
        format!(
            "{ROLES}; {LOAD}; pass {}ms; proposers hear no 2b; learners hear nothing; pass 30ms; \
             crash proposer 1; cut the power of acceptors; {REVIVE}; start proposer 3; heal; \
             expect all delivered within 20s",
            40 + 7 * seed % 100
        )
    };
    sweep_and(3, script, saw(&["long batch repaired"]));
}

#[test]
fn long_batches_are_read_from_the_disk_for_a_late_learner() {
    let script = |_| {
        format!(
            "acceptors hold 20 KiB; {NODES}; {LOAD}; expect all delivered within 5s; crash acceptors; {REVIVE}; \
             start learner 9; expect all delivered within 20s"
        )
    };
    sweep_and(2, script, saw(&["disk read", "long batch repaired"]));
}

#[test]
fn an_acceptor_copies_a_long_log_under_writes_within_its_cache() {
    run(
        "acceptors hold 512 KiB; 3 durable acceptors; 1 proposer; client 1 submits 1 value; expect clients done within 5s; \
         crash acceptor 3; client 2 submits 16000 values of 1300 bytes; expect clients done within 60s; \
         client 3 submits 2000 values at 1000/s; pass 100ms; revive acceptor 3; expect clients done within 20s; \
         crash acceptor 1; client 4 submits 1 value; expect clients done within 20s",
    );
}

#[test]
fn a_client_takes_its_long_entries_to_another_cluster() {
    let script = |_| {
        format!(
            "{ROLES}; {LOAD}; pass 60ms; the cluster moves; expect the cluster moved within 20s; \
             expect all delivered within 30s"
        )
    };
    sweep_and(2, script, saw(&["long batch proposed"]));
}

#[test]
fn long_batches_survive_a_restore_and_a_recovery() {
    for procedure in
        ["back up; restore", "back up the disk of acceptor 2; restore", "recover from acceptor 2"]
    {
        let script = |_| {
            format!(
                "within what is claimed; all clients make long entries; nodes 1 2 3; suspicion after 400ms; \
                 3 durable acceptors; 3 replicas; client 11 submits 1 value; expect replicas answer within 9s; \
                 replicas save; client 12 submits 10 values of 50000 bytes at 200/s; expect clients done within 9s; \
                 pass 1s; {procedure}; {REVIVE}; expect acceptors whole within 20s; start learner 9; \
                 expect replicas answer within 40s; expect 11 delivered within 20s"
            )
        };
        sweep_and(1, script, saw(&["long batch proposed", "long batch repaired"]));
    }
}
