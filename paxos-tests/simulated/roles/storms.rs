//! Everything goes wrong at once.

use crate::{env, seeds_from};
use paxos_sim::{Explorer, Layout, Scope, Story, SweepCoverage, Watch};

/// Lets the adversary act on this many clusters. `option` makes `paxos sim` draw the same ones.
fn explore(seeds: u64, scope: Scope, option: &str) -> SweepCoverage {
    crate::tune_heap(paxos_engine::heap::keep_freed_blocks);
    let (mut explorer, mut coverage) = (Explorer::new(scope), SweepCoverage::default());
    for seed in seeds_from(0, seeds) {
        let explored = explorer.explore(seed, Story::Untold, Watch::default());
        assert_eq!(explored.run.result, Ok(()), "to see it again:  paxos sim {option} --seed {seed}");
        coverage.add(&explored.coverage);
    }
    coverage
}

#[track_caller]
fn reaches(coverage: &SweepCoverage, events: &[&str]) {
    for event in events.iter().filter(|_| env("PAXOS_SEED").is_none()) {
        assert!(coverage.events().contains_key(event), "no seed has the event `{event}`");
    }
}

#[test]
fn an_adversary_breaks_no_rule_and_stops_nobody() {
    explore(40, Scope { has_nodes: Some(false), has_replicas: Some(false), ..Scope::default() }, "--roles");
}

#[test]
fn nodes_keep_the_order_through_crashes_with_pending_writes() {
    let coverage =
        explore(32, Scope { has_nodes: Some(true), has_replicas: None, ..Scope::default() }, "--nodes");
    reaches(&coverage, &["write lost", "write torn", "write unanswered", "disk read"]);
}

#[test]
fn a_service_keeps_its_state_through_its_life_cycle() {
    let coverage =
        explore(100, Scope { has_nodes: None, has_replicas: Some(true), ..Scope::default() }, "--service");
    reaches(&coverage, &["trimmed", "fetched", "save failed", "retried", "tick", "batch committed"]);
    reaches(&coverage, &["migrated", "recovered", "restored", "event read from a file"]);
    reaches(&coverage, &["segment reused", "reused segment torn", "reused segment damaged"]);
}

#[test]
fn every_backup_restores_and_every_recovery_brings_the_service_back() {
    let coverage = explore(24, Scope { is_life_cycle: true, ..Scope::default() }, "--life-cycles");
    reaches(&coverage, &["restored", "restore killed", "recovered", "older snapshot loaded"]);
}

#[test]
fn failing_commands_lose_no_answer_and_leave_no_effect() {
    let coverage = explore(24, Scope { has_failures: true, ..Scope::default() }, "--failures");
    reaches(&coverage, &["step undone", "snapshot reloaded", "halted by an objection", "halted for a vote"]);
    reaches(&coverage, &["step taken back", "command rejected late"]);
}

#[test]
fn every_point_of_an_archive_restores_exactly() {
    let coverage =
        explore(12, Scope { is_life_cycle: true, has_archives: true, ..Scope::default() }, "--archives");
    reaches(&coverage, &["archiver killed", "point extracted", "restored"]);
}

#[test]
fn each_fault_meets_each_layout() {
    crate::tune_heap(paxos_engine::heap::keep_freed_blocks);
    for layout in Layout::all() {
        let unreached = paxos_sim::unreached_faults(layout);
        assert!(unreached.is_empty(), "these faults never meet {layout}: {unreached:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run_and_so_does_its_script() {
    let scope = Scope { has_nodes: Some(true), has_replicas: Some(true), ..Scope::default() };
    let explore = || Explorer::new(scope).explore(0, Story::Untold, Watch::default());
    let (first, second) = (explore(), explore());
    let replayed = paxos_sim::run(first.seed, &first.script, Story::Untold);
    for world in [&second.run.world, &replayed.world] {
        assert_eq!((world.digest(), world.tally()), (first.run.world.digest(), first.run.world.tally()));
    }
}
