//! Protocol levels, the saved positions of replicas, and abandoned values.

use crate::{run, sweep};
use paxos_core::protocol::Stop;
use wire::Kind;

const SHORT: &str = "suspicion after 400ms; leaders propose 16 instances ahead; checkpoints every 16 instances; \
                     acceptors keep 50 KiB";
const USED: &str = "client 1 submits 9 values; expect all delivered within 5s";
/// Three times what acceptors keep for a process that lags.
const FLOOD: &str = "client 2 submits 500 values of 1200 bytes at 1000/s";

#[test]
fn a_new_log_has_the_highest_level_that_its_founders_share() {
    sweep(10, |_| {
        "lose 20%; 3 acceptors; 1 proposer; client 1 submits 1 value; expect level 6 within 30s".into()
    });
    for older in [1, 2, 3, 4, 5] {
        run(&format!(
            "3 acceptors without 3; programs have level {older}; start acceptor 3; programs have level 6; 1 proposer; \
             1 learner; {USED}; restart acceptor 3; pass 20s; expect level {older} within 0s"
        ));
    }
}

#[test]
fn the_level_rises_only_when_no_older_process_is_heard() {
    for (old, (from, to)) in ["acceptor 3", "proposer 2", "learner 2"]
        .into_iter()
        .flat_map(|old| [(old, (1, 2)), (old, (2, 3)), (old, (3, 4)), (old, (4, 5)), (old, (5, 6))])
    {
        run(&format!(
            "programs have level {from}; 3 durable acceptors; 2 proposers; 2 learners; {USED}; programs have level {to}; \
             restart acceptor 1; restart acceptor 2; restart acceptor 3; restart proposer 1; restart proposer 2; \
             restart learner 1; restart learner 2; programs have level {from}; restart {old}; programs have level {to}; \
             pass 5s; learner 1 raises the level; pass 12s; expect level {from} within 0s; restart {old}; \
             client 2 submits 300 values at 100/s; expect level {to} within 3s; expect all delivered within 5s"
        ));
    }
}

#[test]
fn the_level_rises_although_the_heartbeats_of_the_acceptors_overflow_the_leader() {
    let restarts =
        |role: &str, count| (1..=count).map(|id| format!("restart {role} {id}; ")).collect::<String>();
    sweep(4, |_| {
        format!(
            "there is no multicast; programs have level 1; proposers have 3 KiB; 5 durable acceptors; 1 proposer; \
             1 learner; {USED}; programs have level 2; restart learner 1; {}pass 1s; restart proposer 1; pass 6s; \
             learner 1 raises the level; expect level 2 within 5s",
            restarts("acceptor", 5)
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
            "3 acceptors; start proposer 2; 1 learner; {USED}; begin counting; programs have level 1; {old}; \
             programs have level 6; start proposer 3; client 2 submits 100 values at 4/s; \
             expect clients done within 26s; expect at most {campaigns} campaigns"
        ));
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
