//! Backups, restores and recoveries. The simulator kills each restore and recovery at random steps.

use crate::{run, run_seed, sweep, sweep_and};
use std::cell::Cell;

const SERVICE: &str = "within what is claimed; nodes 1 2 3; suspicion after 400ms; \
    leaders propose 256 instances ahead; checkpoints every 8 instances; acceptors keep 30 KiB; \
    segments of 64 KiB; 3 durable acceptors; 3 replicas; client 11 submits 1 value; \
    expect replicas answer within 9s; replicas get 3 calls";
const RESTART: &str = "revive acceptor 1; revive acceptor 2; revive acceptor 3; \
    expect acceptors whole within 20s; expect replicas answer within 40s";

/// Runs a script with these seeds, one of which must have this event.
fn sweep_to(event: &str, seeds: u64, script: impl Fn(u64) -> String) {
    let is_reached = Cell::new(false);
    sweep_and(seeds, script, |world| is_reached.set(is_reached.get() || world.tally().contains_key(event)));
    assert!(is_reached.get(), "no seed has the event `{event}`");
}

#[test]
fn a_database_that_stops_within_a_batch_applies_all_of_it_again() {
    sweep_to("batch rolled back", 12, |_| {
        let calls = "replicas get 10 calls; expect replicas answer within 20s";
        format!(
            "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 replicas with timers; {calls}; \
             crash replica 3; state machines have version 2; restart replica 1; restart replica 2; {calls}; \
             replica 1 upgrades; pass 3s; state machines have version 1; revive replica 3; pass 1s; {calls}"
        )
    });
}

#[test]
fn a_backup_under_load_restores_with_its_state() {
    sweep(6, |_| {
        format!(
            "{SERVICE}; client 12 submits 200 values of 1200 bytes at 100/s; pass 300ms; back up; restore; {RESTART}"
        )
    });
}

#[test]
fn a_backup_passes_over_a_stuck_replica() {
    let world = run(&format!("{SERVICE}; the next backup meets a stuck replica; back up"));
    assert!(world.tally().contains_key("backup meets a stuck replica"));
}

#[test]
fn a_backup_needs_no_leader_while_all_disks_are_full() {
    sweep_to("backup without a leader", 3, |_| {
        format!(
            "{SERVICE}; disk of acceptors is full; disk of replicas is full; \
             client 12 submits 300 values of 1200 bytes; pass 2s; back up; calm; restore; {RESTART}"
        )
    });
}

#[test]
fn an_archiver_that_trimming_has_overtaken_records_the_gap_and_goes_on() {
    // A leader that still holds the trimmed instances would serve them.
    let service = SERVICE.replace("256 instances", "16 instances");
    sweep_to("archive gap", 1, |_| {
        format!(
            "{service}; the archiver catches up; the archiver stops; \
             client 12 submits 150 values of 1200 bytes at 100/s; \
             expect clients done within 9s; the archiver catches up; client 13 submits 40 values; \
             expect clients done within 9s; the archiver catches up; the archive is restored; {RESTART}; \
             the archive was restored exactly"
        )
    });
}

#[test]
fn an_archive_is_current_only_with_a_state_of_the_named_service() {
    sweep_to("service named", 2, |seed| {
        let service = SERVICE
            .replace("3 replicas;", ["services are typed; 3 replicas;", "3 replicas;"][seed as usize % 2]);
        format!(
            "{service}; the archiver keeps 9000 seconds; the archiver catches up; replicas get 3 calls; \
             expect replicas answer within 9s; the archive sees the service take a name; pass 1s; {RESTART}; \
             replicas get 3 calls; expect replicas answer within 9s; the archiver catches up"
        )
    });
}

#[test]
fn a_service_that_is_down_does_not_stop_the_full_backups_of_another() {
    let service = SERVICE
        .replace("3 replicas;", "2 proposers; there are two services; 2 replicas;")
        .replace("nodes 1 2 3; ", "");
    let world = run_seed(
        3,
        &format!(
            "{service}; the archiver keeps 2 seconds; the archiver catches up; crash replica 2; \
         client 12 submits 100 values of 200 bytes at 5/s; pass 20s; the archiver catches up"
        ),
    );
    assert!(world.tally()["full backup archived"] >= 4, "{:?}", world.tally());
}

#[test]
fn a_stopped_node_can_be_backed_up() {
    run(&format!(
        "{SERVICE}; client 12 submits 100 values of 1200 bytes; expect clients done within 9s; pass 1s; \
         back up the disk of acceptor 2; restore; {RESTART}"
    ));
}

#[test]
fn a_replica_that_is_ahead_of_a_recovery_continues_from_its_older_snapshot() {
    let service = SERVICE.replace("3 replicas;", "2 replicas;");
    let script = |_| {
        format!(
            "{service}; client 12 submits 100 values of 1200 bytes; expect clients done within 9s; replicas save; \
             pass 500ms; cut the power of acceptor 3; replicas get 3 calls; expect replicas answer within 9s; \
             replicas save; pass 300ms; recover from acceptor 3; {RESTART}"
        )
    };
    sweep_to("older snapshot loaded", 3, script);
}

#[test]
fn replicas_that_save_and_close_beyond_the_survivor_still_have_a_state_that_fits() {
    // The replicas are idle at first, so they have nothing to save before their first command.
    let script = |seed: u64| {
        let calls = "replicas get 3 calls; expect replicas answer within 9s";
        format!(
            "within what is claimed; suspicion after 400ms; 3 durable acceptors; 3 proposers; 2 replicas; \
             client 11 submits 0 values; pass 3s; replicas get 1 calls; expect replicas answer within 9s; {calls}; \
             pass 500ms; cut the power of acceptor 3; {calls}; {}; {calls}; end replicas; pass 1s; \
             recover from acceptor 3; revive proposer 1; revive replica 1; revive replica 2; {RESTART}",
            ["pass 300ms", "replicas save; pass 300ms"][seed as usize % 2]
        )
    };
    sweep_and(4, script, |world| {
        let has = |event| world.tally().contains_key(event);
        assert!(!has("state refused") && (has("older snapshot loaded") || has("database refused")));
    });
}

#[test]
fn a_new_leader_does_not_read_the_log_again_when_the_recovered_acceptor_answers_late() {
    run("suspicion after 1000ms; leaders propose 16 instances ahead; 3 durable acceptors; 2 proposers; \
         1 replicas; client 11 submits 400 values of 1400 bytes; expect clients done within 60s; replicas save; \
         pass 1s; recover from acceptor 3; acceptors hear no value; revive acceptor 1; revive acceptor 2; \
         revive acceptor 3; revive proposer 1; revive proposer 2; pass 3s; begin counting; \
         pause acceptor 3 for 200ms; end proposer 1; expect one leader within 5s; expect at most 250 packets");
}

#[test]
fn two_acceptors_go_on_when_one_loses_its_disk_under_load() {
    sweep(3, |_| {
        "nodes 1 2; 2 durable acceptors; 1 learner; client 11 submits 300 values at 100/s; pass 1s; \
         crash acceptor 2; pass 500ms; restart acceptor 2 with an empty disk; expect all delivered within 20s"
            .into()
    });
}

#[test]
fn acceptors_that_found_two_logs_agree_on_one_without_the_others() {
    for acceptors in ["3 acceptors without 3", "5 acceptors without 4 5"] {
        sweep(4, |_| {
            format!(
                "acceptors hear no join; {acceptors}; pass 12s; heal; hold join from acceptors; pass 2s; release; \
                 1 proposer; 1 learner; client 1 submits 3 values; expect all delivered within 15s"
            )
        });
    }
}

#[test]
fn a_restore_to_a_point_before_an_earlier_restore_keeps_the_positions_of_the_first_log() {
    crate::sweep(3, |_| {
        let revive =
            "revive acceptor 1; revive acceptor 2; revive acceptor 3; expect replicas answer within 60s";
        format!(
            "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; 3 replicas; replicas get 20 calls; \
             expect replicas answer within 20s; back up; restore; {revive}; the archiver catches up; \
             the archive is restored; {revive}; the archive was restored exactly"
        )
    });
}

#[test]
fn a_restore_undoes_a_migration_after_which_a_replica_has_restarted() {
    run("nodes 1; 1 durable acceptor; 1 replica; replicas get 3 calls; expect replicas answer within 9s; \
         back up; the cluster moves; expect the cluster moved within 60s; restart acceptor 1; pass 1s; \
         restore; revive acceptor 1; expect replicas answer within 60s");
}
