//! Scenarios that break when somebody makes a certain mistake.

use crate::run_seed;

#[test]
fn mistakes_that_are_easy_to_make_break_a_scenario() {
    let mut count = 0;
    let files = [include_str!("mistakes.txt"), include_str!("../../../src/sim/adversary/openings.txt")];
    for paragraph in files.into_iter().flat_map(|file| file.split("\n\n")) {
        let lines = || paragraph.lines();
        let scenario: Vec<&str> = lines().filter(|line| !line.starts_with('#')).collect();
        let scenario = scenario.join(" ");
        let Some((seed, script)) = scenario.strip_prefix("seed ").and_then(|text| text.split_once(": "))
        else {
            assert!(scenario.is_empty(), "this scenario lacks its seed: {paragraph}");
            continue; // the introduction
        };
        println!("{paragraph}\n"); // shown if it fails
        run_seed(seed.parse().expect("a number"), script);
        count += 1;
    }
    assert!(count > 30, "{count}");
}

#[test]
fn a_value_that_a_restore_brings_back_keeps_its_date() {
    run_seed(7201230, &include_str!("restored_value.txt").replace('\n', " "));
}
