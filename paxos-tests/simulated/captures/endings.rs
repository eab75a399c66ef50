//! The last lines of `wire dump --explain` name the fault that the simulator has planted, and no other.

use super::seeds;
use super::steps::traced;
use super::traces::explained;

const FIRST_VALUES: &str = "3 acceptors; 2 proposers; 2 learners; expect one leader within 5s; \
    client 1 submits 3 values; expect all delivered within 5s; pass 3s";
/// The words of the lines that show a fault.
const FAULTS: [&str; 7] = ["refuse", "lost", "stuck", "waits", "undecided", "deaf", "stalled"];

/// Explains the traces of all processes.
fn explanation(seed: u64, script: &str) -> String {
    let (run, traces, _) = traced(seed, &format!("suspicion after 400ms; {script}"));
    assert_eq!(run.result, Ok(()), "seed {seed}");
    explained(&traces)
}

/// The texts of the lines with this verb.
fn said<'a>(text: &'a str, verb: &str) -> Vec<&'a str> {
    let column = format!(" {verb:<10}");
    text.lines().filter_map(|line| Some(line.split_once(&column)?.1)).collect()
}

/// Each verb of `expected` has a line among the last ones with that text, and each of `absent` has none at all.
#[track_caller]
fn assert_ending(script: &str, expected: &[(&str, &str)], absent: &[&str]) {
    for seed in seeds(1..4) {
        let text = explanation(seed, script);
        let mut last: Vec<&str> = text.lines().rev().take(12).collect();
        last.reverse();
        let last = last.join("\n");
        for (verb, part) in expected {
            let is_said = said(&last, verb).iter().any(|line| line.contains(part));
            assert!(is_said, "seed {seed}, no `{verb} … {part}` in:\n{last}");
        }
        for verb in absent {
            assert_eq!(said(&text, verb), [""; 0], "seed {seed}, {verb} in:\n{last}");
        }
    }
}

#[test]
fn a_cluster_that_never_had_a_majority_says_so() {
    assert_ending(
        "3 acceptors without 2 3; 2 proposers; 2 learners; client 1 submits 3 values; \
         pass 7s; expect nothing delivered",
        &[
            ("waits", "C1 for a leader"),
            ("heard", "A1, P1, P2, L1, L2 and C1"),
            ("stalled", "no proposer leads, and there is no majority: "),
            ("stalled", " hears 1 acceptor"),
        ],
        &["deaf", "stuck", "decided"],
    );
}

#[test]
fn a_majority_that_has_crashed_is_named() {
    assert_ending(
        &format!("{FIRST_VALUES}; crash acceptor 2; crash acceptor 3; client 2 submits 1 values; pass 7s"),
        &[
            ("waits", "C2 for the ack of "),
            ("undecided", "with the vote of A1 (1 of 3)"),
            ("heard", "no longer A2, A3"),
            ("stalled", "there is no majority: "),
        ],
        &["deaf", "stuck"],
    );
}

#[test]
fn missing_proposers_are_named_and_the_acceptors_are_not_blamed() {
    let script =
        format!("{FIRST_VALUES}; crash proposer 1; crash proposer 2; client 2 submits 1 values; pass 7s");
    assert_ending(
        &script,
        &[("waits", "C2 for a leader"), ("heard", "no longer P1, P2")],
        &["deaf", "stuck"],
    );
    for seed in seeds(1..4) {
        assert_eq!(said(&explanation(seed, &script), "stalled"), ["no proposer is heard"], "seed {seed}");
    }
}

#[test]
fn a_deaf_learner_is_named_and_the_cluster_is_not_blamed() {
    assert_ending(
        &format!("{FIRST_VALUES}; learner 2 hears nothing; client 2 submits 3 values; pass 7s"),
        &[("position", "L1 had delivered "), ("stuck", "L2 at "), ("deaf", "L2 receives nothing ")],
        &["waits", "undecided", "stalled"],
    );
}

#[test]
fn a_cut_link_is_named_with_its_direction() {
    let cuts = "proposers hear no acceptor 2; proposers hear no acceptor 3";
    assert_ending(
        &format!("{FIRST_VALUES}; {cuts}; pass 1s; client 2 submits 1 values; pass 7s"),
        &[
            ("waits", "C2 for "),
            ("heard", "A1, A2, A3, P1, P2"),
            ("deaf", "P1 receives nothing from A2 and A3, "),
            ("deaf", "P2 receives nothing from A2 and A3, "),
            ("stalled", " hears 1 of 3 acceptors"),
        ],
        &["stuck"],
    );
}

#[test]
fn a_healthy_run_shows_no_fault() {
    let script = format!(
        "{FIRST_VALUES}; client 2 submits 500 values; start learner 3; expect all delivered within 5s; pass 7s"
    );
    assert_ending(&script, &[("position", "L1, L2 and L3 had delivered ")], &FAULTS);
}

#[test]
fn a_hundred_thousand_values_under_loss_take_at_most_300_lines() {
    let script = "3 acceptors; 2 proposers; 2 learners; expect one leader within 5s; lose 25%; \
                  client 1 submits 100000 values; expect all delivered within 60s; heal; pass 3s";
    for seed in seeds(1..2) {
        let text = explanation(seed, script);
        println!("seed {seed}: {} lines", text.lines().count());
        assert!(text.lines().count() <= 300 && !said(&text, "lost").is_empty(), "seed {seed}:\n{text}");
        assert_eq!(said(&text, "stalled"), [""; 0], "seed {seed}");
    }
}
