//! Commands and timers that fail. `mistakes.txt` has a scenario for each rule that decides about them.

use crate::{run_seed, sweep_and};
use paxos_sim::{Chance, Script, World};
use std::cell::Cell;

const NODES: &str = "nodes 1 2 3; suspicion after 400ms; leaders propose 16 instances ahead; 3 durable acceptors; \
    3 proposers; commands may fail until a release applies them";
const OPENING: &str = "replicas get 6 calls; expect replicas answer within 20s; pass 3s";
const ANSWER: &str = "expect replicas answer within 20s";

fn count(world: &World, event: &str) -> u64 {
    world.tally().get(event).copied().unwrap_or(0)
}

#[test]
fn a_restart_with_the_fix_skips_a_void_command() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with request ids; {OPENING}; replicas must go on; replica 1 gets 3 bad calls; \
             {ANSWER}; crash replicas; replicas have the fix; revive replica 1; revive replica 2; revive replica 3; \
             {ANSWER}"
        )
    };
    sweep_and(3, script, |world| assert!(count(world, "step failed") >= 3));
}

#[test]
fn a_timer_that_has_failed_fires_again() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with timers; {OPENING}; replicas must go on; \
             the next 100 plain values and ticks fail; replicas get 60 calls; pass 1s; {ANSWER}; \
             expect replicas rest within 130s"
        )
    };
    sweep_and(1, script, |world| assert!(count(world, "step failed") > 0));
}

#[test]
fn reads_are_answered_while_every_value_fails() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas; {OPENING}; replicas must go on; replica 1 gets 1 bad call; {ANSWER}; delay 3ms; \
             the next 300 plain values and ticks fail; client 11 submits 300 values at 200/s; pass 100ms; \
             replica 1 gets 20 reads; pass 1s"
        )
    };
    sweep_and(2, script, |world| {
        assert!(count(world, "step failed") < 3 * 300, "the failures have ended too early");
        assert!(count(world, "read") >= 20, "{:?}", world.tally());
    });
}

#[test]
fn a_replica_that_waits_behind_many_values_reads_them_again() {
    let script = |_| {
        format!(
            "suspicion after 400ms; 1 durable acceptor; 1 proposer; commands may fail until a release applies them; \
             3 replicas; {OPENING}; replicas must go on; replica 1 gets 1 bad call; {ANSWER}; crash replica 2; \
             replica 1 gets 1 bad call; client 11 submits 18 values of 1000000 bytes; expect clients done within 2s; \
             expect 1 void step; {ANSWER}; expect 2 void steps"
        )
    };
    sweep_and(1, script, |world| assert!(count(world, "snapshot reloaded") >= 3));
}

#[test]
fn a_replica_that_has_saved_a_void_command_stops_and_rejoins_without_its_state() {
    let script = |_| {
        format!(
            "suspicion after 400ms; 3 durable acceptors; 1 proposer; commands may fail until a release applies them; \
             replica 3 has the fix; 3 replicas; {OPENING}; replica 1 is cut off; replica 2 is cut off; \
             the next 1 plain values and ticks fail; client 11 submits 1 value; pass 100ms; replica 3 is cut off; \
             end replica 3; pass 1s; heal; pass 9s; expect 1 void step; revive replica 3; {ANSWER}"
        )
    };
    let has_halted = Cell::new(false);
    sweep_and(1, script, |world| match count(world, "halted with a void step saved") {
        1 => has_halted.set(true),
        // The simulator fails some saves. Without its last one, the replica has no reason to stop.
        halts => assert!(halts == 0 && count(world, "unreadable snapshot") > 0, "{:?}", world.tally()),
    });
    assert!(has_halted.get());
}

/// Replica 1 undoes the second failure from its copy, and dies before it saves. Its older snapshot is the only sound one.
#[test]
fn a_saved_void_command_releases_no_log_when_its_replica_restarts() {
    let script = |_| {
        format!(
            "suspicion after 400ms; acceptors keep 1024 KiB; checkpoints every 32 instances; 3 durable acceptors; \
             1 proposer; commands may fail until a release applies them; 2 replicas; {OPENING}; \
             replica 1 gets 1 bad call; {ANSWER}; replica 2 has the fix; restart replica 2; pass 3s; \
             replica 1 is cut off; the next 1 plain values and ticks fail; client 11 submits 70 values at 500/s; \
             pass 300ms; replica 2 is cut off; end replica 2; client 12 submits 100 values of 1000 bytes at 500/s; \
             pass 1s; heal; pass 3s; expect 2 void steps; crash replica 1; \
             client 11 submits 500 values of 10000 bytes; pass 3s; revive replica 2; pass 3s; \
             revive replica 1; {ANSWER}"
        )
    };
    sweep_and(1, script, |world| assert_eq!(count(world, "no peer"), 0));
}

#[test]
fn a_failure_in_a_dispute_leaves_the_answers_with_the_same_replica() {
    let script = |_| {
        format!(
            "{NODES}; 2 replicas; {OPENING}; replica 2 drifts by 1; client 11 submits 1 value; pass 3s; \
             expect one state answers within 2s; replicas must go on; replica 2 gets 5 reads; \
             replica 1 gets 3 bad calls; replicas get 20 calls and reads; pass 3s; expect 3 void steps; \
             expect one state answers within 2s"
        )
    };
    sweep_and(2, script, |world| assert_eq!(count(world, "step undone"), 6));
}

#[test]
fn replicas_whose_first_batch_fails_hear_each_other_and_go_on() {
    let script = |_| {
        format!(
            "suspicion after 400ms; 3 durable acceptors; 1 proposer; commands may fail until a release applies them; \
             2 replicas; {OPENING}; replicas must go on; replica 2 is cut off; replica 1 gets 1 bad call; pass 100ms; \
             crash replicas; heal; revive replica 1; revive replica 2; {ANSWER}; expect 1 void step"
        )
    };
    sweep_and(2, script, |world| assert_eq!(count(world, "step failed"), 3));
}

#[test]
fn a_replica_is_not_ready_while_a_vote_is_overdue() {
    // Replica 3 opens its session with a sound call, so that the next proposal holds the bad one. It has other code,
    // so no peer votes for it.
    let script = |_| {
        format!(
            "{NODES}; replica 3 has a typo; 3 replicas; {OPENING}; replica 3 gets 1 call; {ANSWER}; pass 3s; replicas must go on; \
             delay 20ms; replica 3 gets 1 bad call; wait for 2a at most 200ms; replica 3 is cut off; pass 5s; \
             expect node 1 ready; pass 4s; expect node 1 not ready; heal; {ANSWER}; expect 1 void step"
        )
    };
    sweep_and(2, script, |world| assert_eq!(count(world, "replica halted"), 0));
}

/// Replica 3 opens its session with a sound call, so that the next proposal holds the bad one.
const BAD_CALL_AT_3: &str = "replica 3 gets 1 call; expect replicas answer within 20s; pass 3s; \
    replicas must go on; delay 20ms; replica 3 gets 1 bad call; wait for 2a at most 200ms";

#[test]
fn peers_with_the_same_code_vote_for_a_replica_that_dies_at_a_bad_call() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas; {OPENING}; {BAD_CALL_AT_3}; crash replica 3; pass 8s; expect 1 void step"
        )
    };
    sweep_and(2, script, |world| assert_eq!(count(world, "replica halted"), 0));
}

#[test]
fn a_restarted_replica_votes_for_its_killed_run() {
    let script = |_| {
        format!(
            "{NODES}; replica 3 has a typo; 3 replicas; {OPENING}; {BAD_CALL_AT_3}; crash replica 3; pass 8s; \
             expect 0 void steps; revive replica 3; pass 5s; expect 1 void step; {ANSWER}"
        )
    };
    sweep_and(2, script, |world| assert_eq!(count(world, "replica halted"), 0));
}

#[test]
fn a_late_rejection_is_undone_without_a_vote_also_after_a_restart() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas with timers; {OPENING}; replicas must go on; replica 1 gets 3 late calls; \
             replicas get 9 calls; {ANSWER}; replica 2 gets 2 late calls; {ANSWER}; crash replica 3; \
             revive replica 3; {ANSWER}; pass 1s; expect 0 void steps"
        )
    };
    sweep_and(3, script, |world| {
        // Each replica lacks a copy at its first rejection, and has one from then on.
        assert!(count(world, "snapshot reloaded") > 0 && count(world, "step undone") >= 3);
        assert_eq!(count(world, "step failed"), 0);
    });
}

#[test]
fn a_failure_before_the_first_write_needs_no_undo() {
    let script = |_| {
        format!(
            "{NODES}; 3 replicas; {OPENING}; replicas must go on; replica 1 gets 1 harmless call; {ANSWER}; \
             replica 2 gets 1 harmless call; {ANSWER}; pass 1s; expect 2 void steps"
        )
    };
    sweep_and(2, script, |world| {
        assert_eq!(count(world, "step undone") + count(world, "snapshot reloaded"), 0)
    });
}

#[test]
fn a_replica_that_was_cut_off_with_a_void_command_releases_no_log() {
    let script = |_| {
        format!(
            "suspicion after 400ms; acceptors keep 1024 KiB; checkpoints every 32 instances; 3 durable acceptors; \
             1 proposer; commands may fail until a release applies them; state machines have no digest; 2 replicas; \
             {OPENING}; replica 1 gets 1 bad call; {ANSWER}; \
             replica 2 has the fix; restart replica 2; pass 3s; replica 1 is cut off; \
             the next 1 plain values and ticks fail; client 11 submits 70 values at 500/s; pass 300ms; \
             replica 2 is cut off; replica 2 saves; client 12 submits 100 values of 1000 bytes at 500/s; pass 1s; \
             heal; replica 2 is cut off; pass 9s; expect 2 void steps; \
             crash replica 1; client 11 submits 500 values of 10000 bytes; pass 3s; \
             heal; replica 2 hears nothing; pass 1s; restart proposer 1; pass 1s; heal; pass 3s; \
             revive replica 1; pass 5s; expect node 1 ready"
        )
    };
    sweep_and(1, script, |_| {});
}

/// Measures how often a kill stops a service. Each kill hits one node, which returns after a second.
#[test]
#[ignore = "takes minutes"]
fn few_kills_stop_a_service_with_one_failure_a_minute() {
    const KILLS: u64 = 1000;
    const KILLS_PER_RUN: u64 = 6;
    let (mut stops, mut failures) = (0, 0);
    for seed in 0..KILLS.div_ceil(KILLS_PER_RUN) {
        let (mut chance, mut world) =
            (Chance::new(seed), run_seed(seed, &format!("{NODES}; 3 replicas; {OPENING}")));
        let mut events: Vec<(u64, String)> =
            vec![(chance.below(60_000_000), "replicas get 1 bad call".into())];
        events.extend((0..300).map(|_| (chance.below(60_000_000), "replicas get 1 call".into())));
        for kill in 0..KILLS_PER_RUN.min(KILLS - seed * KILLS_PER_RUN) {
            let (at, id) = (kill * 10_000_000 + chance.below(1_000_000), 1 + chance.below(3));
            events.push((at, format!("crash acceptor {id}")));
            events.push((at + 1_000_000, format!("revive acceptor {id}; revive replica {id}")));
        }
        events.sort();
        let mut now = 0;
        let steps = events
            .iter()
            .map(|(at, what)| format!("pass {}us; {what}; ", at - std::mem::replace(&mut now, *at)));
        let script = Script::parse(&(steps.collect::<String>() + ANSWER)).unwrap();
        world.run(&script).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        stops += u64::from(count(&world, "replica halted") > 0);
        failures += u64::from(count(&world, "step failed") > 0);
    }
    println!("{stops} of {KILLS} kills have stopped the service, in which {failures} commands have failed");
    assert!(stops <= KILLS / 100);
}

#[test]
fn a_replica_saves_during_a_long_replay() {
    let script = |_| {
        "suspicion after 400ms; checkpoints every 16 instances; acceptors keep 400 KiB; 3 durable acceptors; \
         1 proposer; services are typed; 1 replica; replicas get 3 calls; expect replicas answer within 9s; pass 1s; \
         crash replica 1; client 12 submits 2500 values of 1200 bytes at 2000/s; pass 3s; revive replica 1; \
         program of learner 1 takes 500ms; expect clients done within 90s; expect replicas answer within 90s"
            .to_string()
    };
    // In some seeds the replica's own file has no `keep`, so that this short log makes no save due.
    let saves = Cell::new(0);
    sweep_and(4, script, |world| saves.set(saves.get() + count(world, "saved during a replay")));
    assert!(saves.get() > 0);
}

#[test]
fn a_new_service_begins_again_if_its_first_record_comes_after_the_trimming() {
    for restart in ["", "restart replica 2; pass 500ms;"] {
        let script = |_| {
            format!(
                "suspicion after 400ms; checkpoints every 16 instances; acceptors keep 20 KiB; 3 durable acceptors; \
                 1 proposer; there are two services; services are typed; the second service comes late; 3 replicas; \
                 expect replicas answer within 9s; replicas get 3 calls; hold request from learner 2; \
                 the second service arrives; pass 500ms; {restart} replica 2 hears nothing; \
                 client 12 submits 300 values of 1200 bytes at 100/s; pass 4s; restart proposer 1; pass 2s; release; \
                 pass 100ms; heal; expect replicas answer within 20s"
            )
        };
        sweep_and(1, script, |world| assert_eq!(count(world, "late start"), 1, "{:?}", world.tally()));
    }
}
