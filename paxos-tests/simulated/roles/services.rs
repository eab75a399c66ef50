//! Services that share an order, get new versions, and see the clocks step.

use crate::{sweep, sweep_and};

const NODES: &str = "nodes 1 2 3; suspicion after 400ms; leaders propose 16 instances ahead; \
    checkpoints every 8 instances; acceptors keep 30 KiB; 3 durable acceptors; 3 proposers";
const OPENING: &str =
    "client 11 submits 1 value; expect clients done within 20s; expect replicas answer within 20s";

#[test]
fn the_log_waits_for_a_service_that_is_down_while_another_saves() {
    let script = |_| {
        format!(
            "{NODES}; there are two services; 2 replicas with request ids; {OPENING}; \
             cut the power of replica 2; client 12 submits 200 values of 1200 bytes; \
             expect clients wait within 20s; revive replica 2; expect clients done within 20s; \
             expect replicas answer within 20s"
        )
    };
    sweep_and(1, script, |world| assert!(world.tally().contains_key("trimmed")));
}

#[test]
fn the_votes_on_a_failure_pass_more_waiting_clients_than_the_leader_serves() {
    let flood: String =
        (20..40).map(|id| format!("client {id} submits 200 values of 1200 bytes; ")).collect();
    let script = |_| {
        format!(
            "{NODES}; commands may fail until a release applies them; 3 replicas; {OPENING}; disk of replicas is full; \
             {flood}expect clients wait within 20s; pass 3s; replicas must go on; \
             replica 1 gets 1 bad call; pass 20s; expect 1 void step"
        )
    };
    sweep_and(1, script, |world| assert!(world.tally().contains_key("step failed")));
}

#[test]
fn a_service_that_cannot_save_still_gets_calls_through_a_full_log() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with request ids; {OPENING}; disk of replicas is full; \
             client 12 submits 200 values of 1200 bytes; expect clients wait within 20s; pass 30s; \
             replicas get 3 calls and reads; expect replicas answer within 60s; expect clients wait within 1s; \
             disk of replicas has space; expect clients done within 20s"
        )
    };
    sweep_and(2, script, |world| assert!(world.tally().contains_key("trimmed")));
}

#[test]
fn a_replica_that_missed_a_deploy_stops_at_the_switch() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with timers; {OPENING}; crash replica 3; state machines have version 2; \
             restart replica 1; restart replica 2; expect replicas answer within 20s; replica 1 upgrades; pass 3s; \
             state machines have version 1; revive replica 3; replicas get 10 calls; pass 1s; \
             expect replicas answer within 20s"
        )
    };
    sweep_and(2, script, |world| {
        assert!(
            ["upgrade done", "outdated replica stopped"]
                .iter()
                .all(|event| world.tally().contains_key(event))
        );
    });
}

#[test]
fn timers_keep_running_when_the_clocks_step_back_and_forth() {
    let script = |seed| {
        let wrong = ["86400s fast", "3600s slow"][seed as usize % 2];
        format!(
            "{NODES}; clocks may step; 3 replicas with timers; {OPENING}; replicas get 10 calls; clocks are {wrong}; \
             pass 1500ms; replicas get 20 calls; clocks are right; pass 1500ms; replicas get 20 calls; \
             expect replicas rest within 5s"
        )
    };
    sweep_and(2, script, |world| assert!(world.tally().contains_key("rebase")));
}

#[test]
fn calls_reads_and_saves_go_on_while_plain_commands_wait_for_their_time() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with timers; {OPENING}; client 12 submits 600 values of 1200 bytes at 100/s; \
             pass 1s; replicas get 30 calls and reads; expect replicas answer within 3s; \
             expect clients done within 20s; expect replicas rest within 5s"
        )
    };
    sweep_and(2, script, |world| assert!(world.tally().contains_key("trimmed")));
}

#[test]
fn a_migration_ends_the_wait_of_a_plain_command_for_its_time() {
    sweep(2, |_| {
        "nodes 1 2 3; 3 durable acceptors; 3 proposers; 1 replica with timers; replicas get 3 calls; \
         expect replicas answer within 20s; crash replica 1; client 12 submits 5 values; \
         expect clients done within 20s; the cluster moves; pass 3s; revive replica 1; \
         expect the cluster moved within 60s"
            .into()
    });
}

#[test]
fn idle_replicas_write_nothing_however_little_the_acceptors_keep() {
    let script = |_| {
        let nodes = NODES.replace("30 KiB", "0 KiB");
        format!("{nodes}; 3 replicas; {OPENING}; crash acceptor 3; replicas get 3 calls; pass 5s")
    };
    sweep_and(1, script, |world| assert!(world.frontier() < 60, "{} instances", world.frontier()));
}

#[test]
fn a_typed_replica_stops_at_a_command_of_a_later_release_and_never_at_garbage() {
    // Only one call in 32 is a new command, so fewer calls would have none in some seeds.
    let script = |_| {
        format!(
            "{NODES}; services are typed; 3 replicas with request ids; {OPENING}; client 12 submits 200 values of 1200 bytes; \
             expect clients done within 60s; state machines have version 2; restart replica 1; \
             expect replicas answer within 20s; replica 1 gets 450 calls; replicas get 100 calls; pass 2s; expect replicas answer within 20s; \
             replica 1 upgrades; pass 4s; replicas get 10 calls; expect replicas answer within 20s"
        )
    };
    sweep_and(2, script, |world| {
        for event in ["shape declared", "stopped at a new command", "upgrade done"] {
            assert!(world.tally().contains_key(event), "{event}");
        }
    });
}

const TWO: &str = "there are two services; services are typed";
const TRIMMING: &str = "client 12 submits 200 values of 1200 bytes; expect clients done within 60s";

#[test]
fn a_second_service_begins_in_a_trimmed_log_with_a_time_of_its_own() {
    let script = |seed| {
        let (step, crash) = (["right", "3600s slow"][seed as usize % 2], 2_400 + 50 * (seed % 4));
        format!(
            "{NODES}; {TWO}; the second service comes late; clocks may step; 4 replicas with timers; {OPENING}; \
             clocks are {step}; pass 1500ms; replicas get 10 calls; {TRIMMING}; the second service arrives; \
             pass {crash}ms; cut the power of replica 2; revive replica 2; expect replicas answer within 30s; \
             replicas get 60 calls; clocks are 7200s slow; pass 1500ms; replicas get 60 calls; \
             expect replicas rest within 20s"
        )
    };
    sweep_and(4, script, |world| assert!(world.tally().contains_key("service began late")));
}

/// Without a watermark the replica does not know that the log was empty when it came.
#[test]
fn a_new_replica_applies_its_own_first_calls_instead_of_fetching_them() {
    let script = |_| {
        "3 acceptors; 1 proposer; learner 2 hears no watermark; 2 replicas; wait 1s; replica 2 gets 10 calls; \
         wait 500ms; heal; expect replicas answer within 20s"
            .into()
    };
    sweep_and(3, script, |world| {
        assert!(world.tally().contains_key("replied"));
        assert!(!world.tally().contains_key("fetched"));
    });
}

/// Replica 2 fetches a state, and saves it before it has reached the last checkpoint. No later value prompts a save.
#[test]
fn a_replica_whose_first_save_comes_too_early_saves_again() {
    crate::run_seed(
        1_810_000_000_404,
        "within what is claimed; there is no multicast; nodes 1 2 3; suspicion after 400ms; packets of 9188 \
         bytes; packets are sealed; leaders propose 16 instances ahead; timers late by 1ms; proposers have \
         216 KiB; checkpoints every 4 instances; acceptors hold 0 KiB; 3 durable acceptors; 1 proposers; \
         clock of acceptor 2 is 225s fast; 3 replicas with timers; expect acceptors whole within 60s; client \
         11 submits 1 value; expect clients done within 60s; expect replicas answer within 60s; replicas get \
         3 calls; client 12 submits 1 value; replicas get 5 calls and reads; crash proposer 1; wait 233557us; \
         replicas get 1 calls and reads; replicas save; pass 20ms; cut the power of replica 2; restart \
         replica 2 with an empty disk; wait 24953us; cut the power of acceptor 3; restart replica 1; pass \
         800ms; calm; revive acceptor 1; revive acceptor 2; revive acceptor 3; revive proposer 1; revive \
         proposer 2; revive proposer 3; revive learner 1; revive learner 2; revive learner 3; expect \
         acceptors whole within 60s; expect all delivered within 5200ms; expect everybody caught up within \
         5200ms; expect replicas answer within 60s",
    );
}
