//! Clients, learners and replicas beside disks that go back, and beside logs that merely lag
//! (invariant 40).
//!
//! Unless disks go back, the simulator fails every run in which a process takes the log for another
//! one.

use super::members::{NETWORKS, QUICK, THREE};
use super::{run, sweep, sweep_and};
use paxos_core::protocol::Stop;
use paxos_sim::World;
use wire::Role;

const SEPARATE: &str = "3 durable acceptors; 2 proposers; start learner 20; client 30 submits 5 values; \
                        expect all delivered within 5s;";
const SNAPSHOTS: &str =
    "pass 200ms; acceptor 1 takes a snapshot; acceptor 2 takes a snapshot; acceptor 3 takes a snapshot;";
const LOST: &str = "client 31 submits 20 values at 100/s; expect all delivered within 5s; pass 200ms;";
const REVERT: &str = "beyond what is claimed; crash proposers; crash acceptors; pass 100ms; \
                      revive acceptor 1 with an older disk; revive acceptor 2 with an older disk; \
                      revive acceptor 3 with an older disk; revive proposer 1;";
/// More instances than were lost.
const REGROWTH: &str = "client 32 submits 60 values at 200/s; expect clients done within 5s;";
const FOLLOWERS: &str = "expect one order within 9s; expect nobody stranded within 15s";
/// The ballots that follow are higher than those of the next boot.
const ELECTIONS: &str = "crash proposer 1; expect proposer 2 leads within 2s; crash proposer 2; \
                         start proposer 1; expect proposer 1 leads within 2s; end proposer 1; \
                         start proposer 2; expect proposer 2 leads within 2s;";

fn stops(world: &World, role: Role) -> Vec<Stop> {
    let ended = world.ended().iter().filter(|ended| ended.who.role == role && ended.stop != Stop::Done);
    ended.map(|ended| ended.stop).collect()
}

/// Nodes and separate roles, with and without multicast.
fn cluster(seed: u64) -> String {
    format!("{} {QUICK} {}", NETWORKS[seed as usize % 2], [THREE, SEPARATE][seed as usize / 2 % 2])
}

#[test]
fn a_running_client_stops_before_anybody_blames_the_leader() {
    let script = |seed| {
        format!(
            "{} {SNAPSHOTS} client 31 submits 900 values at 20/s; pass 1s; {REVERT} begin counting; \
             expect clients done within 2s; expect at most 0 rescues",
            cluster(seed)
        )
    };
    sweep_and(4, script, |world| assert_eq!(stops(world, Role::Client), [Stop::SetBack]));
}

#[test]
fn a_running_learner_stops_while_the_log_stays_behind_it() {
    let script = |seed| format!("{} {SNAPSHOTS} {LOST} {REVERT} {FOLLOWERS}", cluster(seed));
    sweep_and(4, script, |world| assert_eq!(stops(world, Role::Learner), [Stop::SetBack]));
}

#[test]
fn a_running_learner_stops_when_the_log_regrows_exactly_to_its_position() {
    let script = |seed| {
        format!(
            "{} {SNAPSHOTS} client 31 submits 1 value; expect all delivered within 5s; pass 200ms; {REVERT} \
             client 32 submits 1 value; expect clients done within 5s; pass 1s; {FOLLOWERS}",
            cluster(seed)
        )
    };
    sweep_and(2, script, |world| assert_eq!(stops(world, Role::Learner), [Stop::SetBack]));
    let at_level_6 = |seed| format!("programs have level 6; {}", script(seed));
    sweep_and(2, at_level_6, |world| {
        assert!(matches!(stops(world, Role::Learner)[..], [Stop::Conflict { .. }]))
    });
}

#[test]
fn a_running_learner_stops_if_the_revert_undoes_a_change_of_members() {
    let script = |seed| {
        format!(
            "{} {QUICK} {THREE} {SNAPSHOTS} node 3 is removed; expect the members changed within 2s; {LOST} \
             {REVERT} {} pass 9s",
            NETWORKS[seed as usize % 2],
            ["", REGROWTH][seed as usize / 2 % 2]
        )
    };
    sweep_and(4, script, |world| assert_eq!(stops(world, Role::Learner), [Stop::SetBack]));
}

#[test]
fn both_stop_also_under_a_lower_ballot_than_they_have_heard() {
    let world = run(&format!(
        "{QUICK} {SEPARATE} {SNAPSHOTS} {ELECTIONS} client 31 submits 900 values at 20/s; pass 1s; {REVERT} {FOLLOWERS}"
    ));
    assert_eq!([Role::Client, Role::Learner].map(|role| stops(&world, role)), [[Stop::SetBack]; 2]);
}

#[test]
fn both_follow_a_lower_ballot_if_no_value_is_lost() {
    let world = run(&format!(
        "{QUICK} {SEPARATE} client 31 submits 5 values at 1/s; pass 100ms; pause client 31 for 60s; {SNAPSHOTS} \
         {ELECTIONS} hold submit from client 31; pause client 31 for 0s; pass 500ms; {REVERT} release; \
         expect clients done within 9s; {FOLLOWERS}"
    ));
    assert_eq!([Role::Client, Role::Learner].map(|role| stops(&world, role)), [[]; 2]);
}

#[test]
fn a_learner_that_resumes_in_a_regrown_log_stops_only_if_its_values_are_lost() {
    for (lost, expected) in [(LOST, &[Stop::SetBack][..]), ("", &[])] {
        let script = |seed| {
            format!(
                "{} {SNAPSHOTS} {lost} crash learner 20; {REVERT} {REGROWTH} learners resume; start learner 20; \
                 {FOLLOWERS}",
                cluster(seed)
            )
        };
        sweep_and(2, script, |world| assert_eq!(stops(world, Role::Learner), expected));
    }
}

#[test]
fn a_learner_that_resumes_just_beyond_the_end_of_the_log_stops() {
    let lost = "client 31 submits 1 value; expect all delivered within 5s;";
    let script = |seed| {
        format!(
            "{} {SNAPSHOTS} {lost} {REVERT} learners resume; restart learner 20; {FOLLOWERS}",
            cluster(seed)
        )
    };
    sweep_and(2, script, |world| {
        assert!(matches!(stops(world, Role::Learner)[..], [Stop::Misplaced { .. }]))
    });
}

#[test]
fn replicas_with_lost_commands_end_whether_they_run_or_resume() {
    let calls = "replicas get 20 calls; expect replicas answer within 5s;";
    for (before, after) in
        [("", ""), ("", "replica 1 gets 1 calls;"), ("end replica 1; pass 1s;", "start replica 1;")]
    {
        let world = run(&format!(
            "{QUICK} 3 durable acceptors; 1 proposer; 2 replicas; {calls} {SNAPSHOTS} {calls} crash learner 50; \
             {before} {REVERT} {after} {FOLLOWERS}"
        ));
        let ends = world.tally().get("replica set back").copied().unwrap_or(0);
        assert_eq!(ends + stops(&world, Role::Client).len() as u64, 2, "{before} {after}");
    }
}

#[test]
fn a_replica_that_resumes_in_a_regrown_log_ends_only_if_its_commands_are_lost() {
    let calls = "replicas get 20 calls; expect replicas answer within 5s;";
    for (lost, ends) in [(calls, 2), ("", 0)] {
        let script = |_| {
            format!(
                "{QUICK} 3 durable acceptors; 1 proposer; 2 replicas; {calls} pass 1s; {SNAPSHOTS} {lost} \
                 crash learner 50; end replica 1; end replica 2; pass 1s; {REVERT} {REGROWTH} start replica 1; \
                 start replica 2; pass 3s"
            )
        };
        sweep_and(2, script, |world| {
            assert_eq!(world.tally().get("replica set back").copied().unwrap_or(0), ends)
        });
    }
}

#[test]
fn a_learner_stops_although_its_last_batch_has_survived_the_loss_of_an_earlier_one() {
    // Acceptor 1 misses the first value, and accepts the second one. Its snapshot has that hole.
    let hole = "acceptor 2 takes a snapshot; acceptor 3 takes a snapshot; acceptor 1 hears no 2a; \
                acceptor 1 hears no value; client 31 submits 1 value; expect all delivered within 5s; \
                acceptor 1 hears again; acceptor 1 hears no value; client 32 submits 1 value; \
                expect all delivered within 5s; pass 10ms; acceptor 1 takes a snapshot; heal;";
    let revert = "beyond what is claimed; crash proposers; crash acceptors; pass 100ms; \
                  revive acceptor 1 with an older disk; revive acceptor 2 with an older disk; revive proposer 1; \
                  pass 1s; client 33 submits 9 values at 100/s; expect clients done within 5s;";
    for (before, after) in [("", ""), ("crash learner 20;", "learners resume; start learner 20;")] {
        let script = format!("{QUICK} {SEPARATE} pass 1s; {hole} {before} {revert} {after} pass 3s");
        assert_eq!(stops(&run(&script), Role::Learner), [Stop::SetBack], "{before}");
    }
}

#[test]
fn one_machine_that_goes_back_rejoins_and_loses_no_value() {
    let script = |seed| {
        let witnesses =
            ["", "cut the power of acceptors; revive acceptor 2; revive acceptor 3;"][seed as usize / 4 % 2];
        format!(
            "{} acceptor 1 takes a snapshot; {LOST} pass 1s; {witnesses} acceptor 1 goes back alone; {REGROWTH} \
             expect acceptors whole within 5s; expect all delivered within 5s",
            cluster(seed)
        )
    };
    sweep_and(8, script, |world| assert_eq!(world.tally().get("revert noticed"), Some(&1)));
}

/// A client keeps submitting through these faults, and then everything is delivered.
fn nobody_stops(cluster: &str, faults: &str) -> String {
    format!(
        "{cluster} learners resume; client 31 submits 200 values at 20/s; pass 500ms; {faults} calm; \
         expect all delivered within 60s"
    )
}

#[test]
fn nobody_stops_for_a_deposed_leader_in_a_minority() {
    // Proposer 1 takes long to step down. The client and the learner see what its successor
    // decides, and then hear only proposer 1.
    let faults = "proposer 1, acceptor 1 are cut off; pass 1500ms; nobody is cut off; \
                  proposer 1, acceptor 1, client 31, learner 20 are cut off; pass 3s; \
                  expect 20 delivered within 0s; pass 9s;";
    let cluster =
        "3 durable acceptors; 1 proposer; suspicion after 400ms; start proposer 2; start learner 20;";
    sweep(2, |seed| {
        let network = NETWORKS[seed as usize % 2];
        nobody_stops(
            &format!("{network} heartbeats every 100ms; {cluster} expect proposer 1 leads within 9s;"),
            faults,
        )
    });
}

#[test]
fn nobody_stops_for_a_majority_that_has_missed_the_end_of_a_change_of_members() {
    // Node 1 and the new host of node 3 decide in the next epoch. Then node 2 leads with the former host.
    sweep(4, |seed| {
        format!(
            "{} {QUICK} {THREE} node 3 is replaced; expect the members changed within 2s; node 3 joins; \
             wait for 2a at most 1s; pass 1ms; acceptor 2 hears no members; proposer 2 hears no members; \
             crash acceptor 3; pass 2s; client 31 submits 5 values; pass 1s; crash acceptor 1; crash acceptor 3; \
             heal; {} the other host of node 3 starts; pass 9s",
            NETWORKS[seed as usize % 2],
            ["", "learner 20 hears no members;"][seed as usize / 2 % 2]
        )
    });
}

#[test]
fn after_long_partitions_in_a_change_of_members_only_a_revert_stops_a_learner() {
    let changes = [
        "node 3 is removed;",
        "node 4 is added; pass 50ms; node 4 joins;",
        "node 3 is replaced; pass 50ms; node 3 joins;",
    ];
    let script = |seed: u64, end: &str| {
        let cut = |node: u64| {
            format!("proposer {node}, acceptor {node}, learner 20 are cut off; pass 6s; nobody is cut off;")
        };
        format!(
            "{} {QUICK} {THREE} {SNAPSHOTS} client 33 submits 200 values at 20/s; {} pass {}ms; {} {} pass 5s; {end}",
            NETWORKS[seed as usize % 2],
            changes[seed as usize % 3],
            seed * 37 % 100,
            cut(1 + seed / 6 % 3),
            cut(1 + seed / 18 % 3),
        )
    };
    sweep(3, |seed| script(seed, "expect all delivered within 20s"));
    let revert = format!("{REVERT} pass 12s");
    let stops_once = |world: &World| assert_eq!(stops(world, Role::Learner).len(), 1);
    sweep_and(2, |seed| script(seed, &revert), stops_once);
}

#[test]
fn nobody_stops_for_late_packets_of_a_deposed_leader() {
    let faults = "hold all from proposer 1 to learner 20; hold all from proposer 1 to client 31; pass 1s; \
                  crash proposer 1; pass 2s; crash proposer 2; pass 3s; replay 20%; release; pass 5s; \
                  start proposer 2;";
    run(&nobody_stops(&format!("{QUICK} {SEPARATE}"), faults));
}

#[test]
fn nobody_stops_for_a_new_leader_that_is_still_catching_up() {
    let faults = "proposer 2 is cut off; client 32 submits 300 values of 1000 bytes; pass 1s; crash proposer 1; \
                  proposer 2 receives 1 Mbit/s behind 64 KiB; nobody is cut off; pass 6s;";
    run(&nobody_stops(&format!("{QUICK} {SEPARATE}"), faults));
}

#[test]
fn nobody_stops_for_a_new_leader_that_waits_for_slow_disks() {
    let faults = "proposer 2 is cut off; pass 500ms; disk of acceptors takes 3s; crash proposer 1; \
                  nobody is cut off; pass 12s;";
    run(&nobody_stops(&format!("{QUICK} {SEPARATE}"), faults));
}

#[test]
fn nobody_stops_when_all_nodes_lose_power() {
    let faults = "crash proposers; cut the power of acceptors; pass 3s; restart learner 20; revive acceptor 3; \
                  revive proposer 1; pass 3s; revive acceptor 2; pass 1s; revive acceptor 1;";
    sweep(4, |seed| nobody_stops(&cluster(seed), faults));
}

#[test]
fn a_learner_resumes_although_its_last_batch_is_trimmed() {
    let world = run(&format!(
        "{QUICK} checkpoints every 16 instances; acceptors keep 1 KiB; 3 acceptors; 1 proposer; start learner 20; \
         client 30 submits 5 values; expect all delivered within 5s; crash learner 20; start learner 21; \
         {} learners resume; start learner 20; pass 3s; expect nobody stranded within 1s",
        "learner 21 saves; pass 20ms; learner 21 releases the log; pass 20ms; ".repeat(120)
    ));
    assert_eq!(stops(&world, Role::Learner), []);
}

#[test]
fn a_volatile_cluster_that_restarts_has_another_log() {
    let world = run(&format!(
        "{QUICK} 3 acceptors; 1 proposer; start learner 20; client 31 submits 900 values at 20/s; pass 1s; \
         beyond what is claimed; crash proposers; crash acceptors; start acceptor 1; start acceptor 2; \
         start acceptor 3; start proposer 1; pass 5s"
    ));
    for role in [Role::Client, Role::Learner] {
        assert!(matches!(stops(&world, role)[..], [Stop::OtherLog { .. }]), "{:?}", world.ended());
    }
}
