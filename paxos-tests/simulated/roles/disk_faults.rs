//! Every fault of every file in a data directory, after Alagappan and others (FAST 2018).
//!
//! The simulator's checkers give most of the verdict: an acceptor that keeps its log has forgotten no
//! vote, one that has lost it founds no other, `log verify` agrees with the start, and every state and
//! answer follows from one order. The table adds that the service returns.

use crate::{run, run_seed};
use paxos_sim::{Failure, Script, World};

const SEGMENTS: [&str; 4] = ["oldest segment", "middle segment", "newest segment", "spare"];
const SNAPSHOTS: [&str; 2] = ["snapshot", "previous snapshot"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Situation {
    One,
    Three,
    /// Of three nodes, only the damaged one and the last to boot have the newest values.
    BareMajority,
}

fn faults() -> impl Iterator<Item = String> {
    let blocks = ["first", "middle", "last"].into_iter().flat_map(|block| {
        ["zeroed", "garbage", "stale"].map(|fault| format!("{fault} in its {block} block"))
    });
    ["missing", "empty", "cut", "unreadable"].map(String::from).into_iter().chain(blocks)
}

/// Ends with all nodes without power. A worn log has gone round in its files.
fn history(situation: Situation, is_worn: bool) -> String {
    let (nodes, count) = if situation == Situation::One { ("1", 1) } else { ("1 2 3", 3) };
    let (keep, values) = if is_worn { ("acceptors keep 200 KiB;", 70) } else { ("", 36) };
    let last = if situation == Situation::BareMajority { "crash acceptor 3;" } else { "" };
    format!(
        "nodes {nodes}; suspicion after 400ms; leaders propose 16 instances ahead; checkpoints every 8 instances; \
         {keep} segments of 64 KiB; disks have large sectors; {count} durable acceptors; {count} replicas; \
         client 11 submits {values} values at 40/s; expect clients done within 9s; replica 1 saves; \
         replicas get 3 calls; expect replicas answer within 9s; back up; {last} replica 1 saves; pass 100ms; \
         client 12 submits 3 values; expect 3 more delivered within 9s; pass 200ms; cut the power of acceptors"
    )
}

fn go_on(world: &mut World, script: &str) -> Result<(), Failure> {
    world.run(&Script::parse(script).unwrap_or_else(|failure| panic!("{failure}")))
}

struct Outcome {
    /// The file had held another segment before.
    was_reused: bool,
    /// The operator had to restore the backup.
    is_restored: bool,
}

fn run_case(situation: Situation, is_worn: bool, (role, file): (&str, &str), fault: &str) -> Outcome {
    let damage = format!("{}; restart {role} 1 with its {file} {fault}", history(situation, is_worn));
    let serves = "replicas get 2 calls and reads; expect replicas answer within 5s";
    let whole = format!("{serves}; expect everybody caught up within 9s; expect acceptors whole within 9s");
    let world = match situation {
        Situation::One => run_seed(1, &damage),
        Situation::Three => run_seed(1, &format!("{damage}; revive acceptor 2; revive acceptor 3; {whole}")),
        Situation::BareMajority => run_seed(
            1,
            &format!(
                "{damage}; revive acceptor 3; client 13 submits 2 values; pass 1500ms; revive acceptor 2; {whole}"
            ),
        ),
    };
    let (mut world, case) = (world, format!("{situation:?}, worn: {is_worn}, {file} {fault}"));
    let has = |world: &World, event| world.tally().contains_key(event);
    assert_eq!(
        has(&world, "unreadable file moved away"),
        role == "acceptor" && fault == "unreadable",
        "{case}"
    );
    assert!(!has(&world, "log set aside") || file.ends_with("segment"), "{case}: no vote was in that file");
    let outcome = Outcome { was_reused: has(&world, "reused file spoiled"), is_restored: false };
    if situation != Situation::One {
        return outcome;
    }
    let Err(failure) = go_on(&mut world, serves) else { return outcome };
    assert!(matches!(failure, Failure::Unmet { .. }) && file.ends_with("segment"), "{case}: {failure}");
    go_on(&mut world, &format!("restore; revive acceptor 1; {whole}"))
        .unwrap_or_else(|failure| panic!("{case}: {failure}"));
    Outcome { is_restored: true, ..outcome }
}

/// Runs every `step`-th case. Returns how many that were, and how many of them needed the backup.
fn run_table(situation: Situation, step: usize) -> (usize, usize) {
    let files =
        SEGMENTS.map(|file| ("acceptor", file)).into_iter().chain(SNAPSHOTS.map(|file| ("replica", file)));
    let damages = files.flat_map(|file| faults().map(move |fault| (file, fault)));
    let cases = damages.flat_map(|damage| [(false, damage.clone()), (true, damage)]);
    let outcomes: Vec<Outcome> = cases
        .skip(situation as usize % step)
        .step_by(step)
        .map(|(is_worn, (file, fault))| run_case(situation, is_worn, file, &fault))
        .collect();
    assert!(outcomes.iter().any(|outcome| outcome.was_reused), "no case has met a reused file");
    (outcomes.len(), outcomes.iter().filter(|outcome| outcome.is_restored).count())
}

/// It shares no factor with the numbers of ages and faults, so a sample meets each of them.
const SAMPLE_STEP: usize = 7;

#[test]
fn a_cluster_of_one_serves_its_whole_order_or_waits_for_its_backup() {
    let (cases, restored) = run_table(Situation::One, SAMPLE_STEP);
    assert!((1..=cases / 2).contains(&restored), "{restored} of {cases}");
}

#[test]
fn one_node_of_three_repairs_itself() {
    run_table(Situation::Three, SAMPLE_STEP);
}

#[test]
fn a_damaged_node_and_one_that_lags_never_serve_an_order_without_the_newest_values() {
    run_table(Situation::BareMajority, SAMPLE_STEP);
}

#[test]
#[ignore = "takes half a minute"]
fn the_whole_table() {
    for situation in [Situation::One, Situation::Three, Situation::BareMajority] {
        let (cases, restored) = run_table(situation, 1);
        assert!(cases == 156 && restored <= cases / 2, "{situation:?}: {restored} of {cases}");
    }
}

#[test]
fn nodes_that_all_boot_without_their_volumes_wait_for_them() {
    let each = |how: &str| [1, 2, 3].map(|id| format!("restart acceptor {id} {how};")).concat();
    let world = run(&format!(
        "nodes 1 2 3; suspicion after 400ms; 3 durable acceptors; client 11 submits 5 values; \
         expect clients done within 9s; crash acceptors; {} client 12 submits 5 values; pass 12s; crash acceptors; {} \
         1 learner; expect all delivered within 9s",
        each("without its disk"),
        each("with its former disk"),
    ));
    assert_eq!(world.lines(), 10);
}

#[test]
fn one_damaged_log_keeps_two_empty_acceptors_from_founding_another() {
    let world = run("suspicion after 400ms; 3 durable acceptors; 1 proposer; client 11 submits 5 values; \
         expect clients done within 9s; crash acceptors; crash proposer 1; restart acceptor 1 with an empty disk; \
         restart acceptor 2 with an empty disk; restart acceptor 3 with its newest segment missing; \
         restart proposer 1; client 12 submits 5 values; pass 12s");
    assert_eq!(world.lines(), 5);
}
