//! Whole clusters in simulated time. The scenarios read like sentences, in the language of
//! `src/sim/script.rs`. The simulator checks the invariants of the protocol at every packet. A
//! failure prints the one command that replays it.
//!
//! `PAXOS_SEED=7` runs a single seed, and `PAXOS_SEEDS=5000` at least that many of each sweep.

mod acceptors;
mod calm;
mod checkpoints;
mod clients;
mod congestion;
mod copies;
mod crowds;
mod deploys;
mod disk_faults;
mod disputes;
mod elections;
mod failures;
mod fast_links;
mod flow;
mod gateways;
mod health;
mod lasting_faults;
mod leaders;
mod learners;
mod levels;
mod long_entries;
mod members;
mod memory;
mod mistakes;
mod network;
mod nodes;
mod paths;
mod procedures;
mod reads;
mod reverts;
mod rounds;
mod seats;
mod services;
mod slow_disks;
mod storms;
mod volumes;
mod warnings;

use paxos_sim::{Script, Story, World};
use std::ops::Range;
use std::sync::Once;

fn env(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|value| value.parse().unwrap_or_else(|_| panic!("{name}={value} is no number")))
}

/// The seeds of a sweep. `PAXOS_SEEDS` can only add seeds, because a sweep may need all of its own to reach a rare event.
fn seeds_from(first: u64, count: u64) -> Range<u64> {
    match env("PAXOS_SEED") {
        Some(seed) => seed..seed + 1,
        None => first..first + count.max(env("PAXOS_SEEDS").unwrap_or(0)),
    }
}

/// Only the first call in the process counts, so a test can choose before it runs a script.
fn tune_heap(how: fn()) {
    static ONCE: Once = Once::new();
    ONCE.call_once(how);
}

/// Runs a script with one seed, and returns the world that it leaves behind.
fn run_seed(seed: u64, text: &str) -> World {
    tune_heap(paxos_engine::heap::keep_freed_blocks);
    let script = Script::parse(text).unwrap_or_else(|failure| panic!("{failure}"));
    let run = paxos_sim::run(seed, &script, Story::Untold);
    if let Err(failure) = run.result {
        // The same again, with every word.
        let again = paxos_sim::run(seed, &script, Story::last(120));
        again.world.story().lines().for_each(|line| eprintln!("{line}"));
        panic!("{failure}\n\nTo see it again:  paxos sim --seed {seed} --script \"{script}\"\n");
    }
    run.world
}

fn run(script: &str) -> World {
    run_seed(env("PAXOS_SEED").unwrap_or(1), script)
}

/// Runs this many scripts, or more if `PAXOS_SEEDS` says so, each with a seed of its own.
fn sweep(seeds: u64, script: impl Fn(u64) -> String) {
    sweep_and(seeds, script, |_| ());
}

/// Like [`sweep`], and judges each world afterwards.
fn sweep_and(seeds: u64, script: impl Fn(u64) -> String, judge: impl Fn(&World)) {
    for seed in seeds_from(1, seeds) {
        let world = run_seed(seed, &script(seed));
        judge(&world);
    }
}
