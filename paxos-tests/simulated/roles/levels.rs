//! Protocol levels, the saved positions of replicas, and abandoned values.

use crate::{run, sweep};
use paxos_core::protocol::Stop;
use wire::{Kind, Role};

const SHORT: &str = "suspicion after 400ms; leaders propose 16 instances ahead; checkpoints every 16 instances; \
                     acceptors keep 50 KiB";
const USED: &str = "client 1 submits 9 values; expect all delivered within 5s";
/// Three times what acceptors keep for a process that lags.
const FLOOD: &str = "client 2 submits 500 values of 1200 bytes at 1000/s";

/// Three durable acceptors with a log that an earlier release has left at this level.
fn stored(level: u64) -> String {
    format!("programs have levels {level} to 6; {SHORT}; 3 durable acceptors; 2 proposers; 1 learner; {USED}")
}

/// Everything stops, and starts with this release.
const RESTART: &str = "crash proposers; cut the power of acceptors; programs have level 6; revive acceptor 1; \
                       revive acceptor 2; revive proposer 1; revive proposer 2";
const SERVES: &str = "client 3 submits 9 values; expect all delivered within 20s; expect level 6 within 0s";
const NODES: &str = "suspicion after 400ms; nodes 1 2 3; 3 durable acceptors; 3 proposers";

#[test]
fn a_new_log_takes_its_level_with_its_first_client() {
    sweep(10, |_| {
        "lose 20%; 3 acceptors; 1 proposer; client 1 submits 1 value; expect level 7 within 30s".into()
    });
    assert_eq!(run("3 acceptors; 1 proposer; 1 learner; pass 20s").sent(Kind::Phase2a), 0);
}

#[test]
fn the_upgrade_of_a_service_makes_an_empty_log_begin() {
    for kind in ["", "services are typed; "] {
        let world = run(&format!(
            "state machines have version 2; 3 durable acceptors; 1 proposer; {kind}1 replicas; \
             expect replicas answer within 20s; replica 1 upgrades; pass 20s"
        ));
        assert!(world.tally().contains_key("upgrade done"), "{kind}{:?}", world.tally());
    }
}

#[test]
fn a_stored_log_rises_unasked_while_an_acceptor_is_down() {
    for level in 1..=5 {
        run(&format!(
            "{}; expect level {level} within 0s; {RESTART}; expect level 6 within 5s; {SERVES}",
            stored(level)
        ));
    }
}

#[test]
fn the_next_leader_finishes_a_raise() {
    sweep(10, |seed| {
        let wait = ["2a", "2b"][seed as usize % 2];
        format!(
            "{}; {RESTART}; revive acceptor 3; wait for {wait} at most 5s; crash proposer 1; {SERVES}",
            stored(1 + seed % 5)
        )
    });
}

#[test]
fn a_stored_log_on_full_disks_rises_once_a_replica_saves() {
    sweep(4, |seed| {
        format!(
            "segments of 16 KiB; {}; learner 1 saves; pass 1s; disk of acceptors is full; {FLOOD}; pass 3s; \
             programs have level 6; restart proposer 1; restart proposer 2; pass 3s; learners save on demand; \
             restart learner 1; pass 3s; disk of acceptors has space; {SERVES}",
            stored(2 + seed % 4)
        )
    });
}

#[test]
fn a_change_of_members_or_a_migration_outlasts_the_raise() {
    for (begin, end) in [
        ("node 3 is removed", "expect the members changed within 20s; expect 2 voters within 20s"),
        ("the cluster moves", "expect the cluster moved within 60s"),
    ] {
        sweep(6, |seed| {
            format!(
                "programs have levels 4 to 6; {NODES}; start learner 20; client 11 submits 9 values; \
                 expect all delivered within 5s; {begin}; {}programs have level 6; crash proposers; \
                 revive proposer 1; revive proposer 2; revive proposer 3; {end}; client 12 submits 9 values; \
                 expect all delivered within 20s; expect level 6 within 0s",
                "wait for 2a at most 2s; wait for 2b at most 1s; ".repeat(seed as usize % 3 + 1)
            )
        });
    }
}

#[test]
fn the_calls_of_a_replica_wait_until_a_leader_of_the_previous_release_grants_the_raise() {
    sweep(5, |seed| {
        let level = 1 + seed % 5;
        format!(
            "programs have levels {level} to 6; proposers hear no request; 3 durable acceptors; 1 proposer; \
             3 replicas with timers; client 11 submits 1 value; expect clients done within 20s; replicas get 9 calls; \
             pass 2s; expect level {level} within 0s; heal; expect replicas answer within 20s; \
             expect level 6 within 0s"
        )
    });
}

#[test]
fn a_proposer_ends_before_the_raise_if_a_server_has_no_live_level() {
    for (old, role) in [("acceptor 3", Role::Acceptor), ("proposer 3", Role::Proposer)] {
        let world = run(&format!(
            "{}; start proposer 3; programs have level 5; restart {old}; programs have level 6; restart proposer 1; \
             pass 5s; expect proposer 1 ended; expect level 5 within 0s",
            stored(5)
        ));
        assert!(world.ended().iter().any(|ended| ended.stop == Stop::OutdatedServer { role, id: 3 }));
    }
}

#[test]
fn a_learner_without_a_live_level_holds_nothing_back() {
    run(&format!(
        "{}; programs have level 5; start learner 2; pass 1s; {RESTART}; {FLOOD}; expect clients done within 20s; \
         expect level 6 within 0s",
        stored(5)
    ));
}

/// A used log of level 6, whose processes all have this release now.
fn upgraded(acceptors: &str) -> String {
    format!(
        "programs have level 6; suspicion after 400ms; {acceptors}; 2 proposers; 1 learner; {USED}; \
         programs have levels 6 to 7; rollbacks are possible for 60s; restart acceptor 1; pass 1s; \
         restart acceptor 2; pass 1s; restart acceptor 3; restart proposer 1; restart proposer 2; restart learner 1;"
    )
}

#[test]
fn a_log_rises_by_itself_after_the_time_for_a_rollback_which_counts_across_restarts() {
    let power_cut = "crash proposers; cut the power of acceptors; revive acceptor 1; revive acceptor 2; \
                     revive acceptor 3; revive proposer 2;";
    let in_turn =
        "restart acceptor 1; pass 1s; restart acceptor 2; pass 1s; restart acceptor 3; crash proposer 1;";
    for (acceptors, restarts) in [("3 durable acceptors", power_cut), ("3 acceptors", in_turn)] {
        run(&format!(
            "{} pass 35s; {restarts} pass 20s; expect level 6 within 0s; expect level 7 within 9s; \
             client 3 submits 9 values; expect all delivered within 5s",
            upgraded(acceptors)
        ));
    }
}

#[test]
fn a_rollback_of_one_server_begins_that_time_anew_and_an_older_learner_holds_the_raise() {
    for (old, left) in [("acceptor 2", 55), ("proposer 2", 55), ("learner 1", 0)] {
        run(&format!(
            "{} pass 12s; programs have level 6; restart {old}; pass 70s; expect level 6 within 0s; \
             programs have levels 6 to 7; restart {old}; pass {left}s; expect level 6 within 0s; \
             expect level 7 within 20s",
            upgraded("3 durable acceptors")
        ));
    }
}

#[test]
fn a_live_level_rises_on_request_only_when_no_older_process_is_heard() {
    for old in ["acceptor 3", "proposer 2", "learner 2"] {
        run(&format!(
            "programs have levels 5 to 6; 3 durable acceptors; 2 proposers; 2 learners; {USED}; \
             programs have level 5; restart {old}; programs have levels 5 to 6; pass 5s; \
             learner 1 raises the level; pass 12s; expect level 5 within 0s; restart {old}; \
             client 2 submits 300 values at 100/s; expect level 6 within 3s; expect all delivered within 5s"
        ));
    }
}

#[test]
fn the_level_rises_although_the_heartbeats_of_the_acceptors_overflow_the_leader() {
    sweep(4, |_| {
        format!(
            "there is no multicast; programs have levels 1 to 6; proposers have 3 KiB; 5 durable acceptors; \
             1 proposer; 1 learner; {USED}; programs have level 6; restart proposer 1; expect level 6 within 11s"
        )
    });
}

#[test]
fn older_processes_that_come_after_the_raise_do_not_stop_the_cluster() {
    // Together they cause elections: the old proposer sees that nobody serves the old learner.
    for (old, campaigns) in
        [("start proposer 1", 0), ("start learner 2", 0), ("start proposer 1; start learner 2", 6)]
    {
        run(&format!(
            "3 acceptors; start proposer 2; 1 learner; {USED}; begin counting; programs have level 5; {old}; \
             programs have levels 6 to 7; start proposer 3; client 2 submits 100 values at 4/s; \
             expect clients done within 26s; expect at most {campaigns} campaigns"
        ));
    }
}

#[test]
fn an_older_node_that_comes_after_the_raise_disturbs_no_leader() {
    // The old node may campaign, but only its own acceptor gives it a promise.
    let majority_promise = |script: &str| {
        let mut promises = Vec::from_iter(run(script).promised());
        promises.sort();
        promises[1]
    };
    for network in ["", "there is no multicast; "] {
        for old in [1, 3] {
            let joined = format!(
                "{network}{NODES}; 3 learners; client 11 submits 9 values; expect all delivered within 5s; \
                 expect level 7 within 0s; crash proposer {old}; pass 2s; programs have level 6; \
                 restart acceptor {old} with an empty disk; programs have levels 6 to 7; pass 1s"
            );
            let later =
                format!("{joined}; client 12 submits 40 values at 4/s; expect clients done within 11s");
            assert_eq!(majority_promise(&later), majority_promise(&joined), "{later}");
        }
    }
}

/// A stopped replica holds the log, and the client waits.
fn held(acceptors: &str) -> String {
    format!(
        "{SHORT}; {acceptors}; 2 proposers; 1 learner; {USED}; learner 1 saves; pass 1s; crash learner 1; {FLOOD}; \
         expect clients wait within 3s"
    )
}

#[test]
fn clients_wait_for_a_stopped_replica_across_restarts_and_continue_when_it_saves() {
    for cluster in ["3 durable acceptors", "there is no multicast; packets are sealed; 3 durable acceptors"] {
        let world = run(&format!(
            "{}; begin counting; pass 5s; expect at most 0 campaigns; cut the power of acceptors; crash proposers; \
             revive acceptor 1; revive acceptor 2; revive acceptor 3; revive proposer 2; pass 3s; \
             expect clients wait within 1s; learners save on demand; learners begin at instance 1 value 0; \
             start learner 1; expect clients done within 10s; expect all delivered within 1s",
            held(cluster)
        ));
        assert!(world.ended().iter().all(|ended| ended.stop == Stop::Done), "{:?}", world.ended());
    }
}

#[test]
fn a_release_or_another_replica_ends_the_wait() {
    for way in
        ["start learner 2; pass 2s; learner 2 releases the log", "learners save on demand; start learner 2"]
    {
        run(&format!("{}; {way}; expect clients done within 10s", held("3 acceptors")));
    }
}

#[test]
fn the_log_stays_for_the_second_newest_position_up_to_four_times_keep() {
    for (values, is_trimmed) in [(120, false), (300, true)] {
        let world = run(&format!(
            "{SHORT}; 3 acceptors; 1 proposer; learners save on demand; 2 learners; {USED}; pass 1s; end learner 2; \
             client 2 submits {values} values of 1200 bytes at 200/s; expect all delivered within 5s; \
             learners begin at instance 1 value 0; start learner 2; pass 3s"
        ));
        assert!(world.sent(Kind::Pressure) > 0);
        assert_eq!(world.ended().iter().any(|ended| ended.stop != Stop::Done), is_trimmed, "{values} values");
    }
}

#[test]
fn abandoned_values_expire_only_when_they_are_many() {
    for (clients, expired) in [(2, false), (9, true)] {
        let interrupt = |id| {
            let instances = id * 550;
            format!(
                "client {id} submits 1 value of 1000000 bytes; expect {instances} instances within 5s; pause client {id} for 20s;"
            )
        };
        let interrupted: String = (1..=clients).map(interrupt).collect();
        let world = run(&format!(
            "delay 1ms; 3 acceptors; 2 proposers; 1 learner; {interrupted} pass 20s; expect all delivered within 10s"
        ));
        assert_eq!(world.ended().iter().any(|ended| ended.stop == Stop::Ended), expired, "{clients} clients");
    }
}

#[test]
fn a_replica_that_hears_no_acceptor_learns_from_the_leader_that_clients_wait() {
    run(&format!(
        "{}; learner 2 hears no pressure; learners save on demand; start learner 2; expect clients done within 10s",
        held("3 acceptors")
    ));
}
