//! `paxos bench`, small.

use crate::cluster::{Cluster, Proc};
use serde_json::Value;
use std::fs;
use std::process::Stdio;

/// The number with this key; in a summary, its median.
#[track_caller]
fn number(line: &str, key: &str) -> f64 {
    let object: Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error} in {line}"));
    let number = object[key].as_f64().or(object[key]["median"].as_f64());
    number.unwrap_or_else(|| panic!("no number {key} in {line}"))
}

/// Runs it with these words and acceptors that remember on disk; returns the lines that it printed.
#[track_caller]
fn bench(words: &[&str]) -> Vec<String> {
    try_bench(words).unwrap_or_else(|sentence| panic!("{sentence}"))
}

/// The same, or what it says when it fails.
#[track_caller]
fn try_bench(words: &[&str]) -> Result<Vec<String>, String> {
    let cluster = Cluster::new(); // for its directory
    let directory = cluster.conf().parent().expect("it is in a directory");
    let data = directory.join("data");
    let arguments = [&["bench"], words, &["--data", data.to_str().expect("a path of ours")]].concat();
    let ended = Proc::start(&directory.join("bench"), &arguments, Stdio::null()).ends();
    let left = fs::read_dir(&data).map_or(0, Iterator::count);
    assert_eq!(left, 0, "what was made below --data is removed");
    match ended.code {
        Some(0) => {
            let text = String::from_utf8(ended.stdout).expect("it prints text");
            Ok(text.lines().map(String::from).collect())
        }
        _ => Err(ended.stderr),
    }
}

#[test]
#[ignore = "needs idle processors, or a late handshake counts as refused packets"]
fn a_tiny_bench_tells_numbers_that_can_be() {
    let lines = bench(&["--values", "2000", "--runs", "1", "--size", "64", "--clients", "2", "--json"]);
    assert_eq!(lines.len(), 2, "a run and a summary: {lines:?}");
    assert!(lines[0].contains("\"kind\":\"run\"") && lines[1].contains("\"kind\":\"summary\""));
    for line in &lines {
        let number = |key: &str| number(line, key);
        assert_eq!((number("value_bytes"), number("clients"), number("acceptors")), (64.0, 2.0, 3.0));
        assert_eq!(number("values"), 2002.0, "with the opening value of each client");
        assert!((1.0..1e8).contains(&number("values_per_s")), "{line}");
        let mbit = number("values_per_s") * 64.0 * 8.0 / 1e6;
        assert!((number("value_mbit_per_s") / mbit - 1.0).abs() < 1e-6, "{line}");
        let latencies = ["p50", "p99", "p999", "max"].map(|part| number(&format!("latency_{part}_us")));
        assert!(latencies.is_sorted() && latencies[0] > 1.0, "{line}");
        for role in ["clients", "proposers", "acceptors", "learners", "bench"] {
            let us = number(&format!("cpu_{role}_us_per_value"));
            assert!((0.001..1e5).contains(&us), "{role}: {us}");
        }
        for role in ["client", "proposer", "acceptor", "learner"] {
            assert!(number(&format!("memory_{role}_kib")) > 500.0, "{role}: {line}");
        }
        assert!((0.01..100.0).contains(&number("packets_per_value")), "{line}");
        assert_eq!((number("packets_unsent"), number("packets_refused")), (0.0, 0.0), "{line}");
        assert!(number("raw_multicast_mbit_per_s") > 1.0 && number("raw_round_p50_us") > 1.0, "{line}");
        assert!(number("raw_disk_3x64kib_syncs_per_s") > 0.0 && number("values_to_raw_disk") > 0.0, "{line}");
    }
}

#[test]
fn a_bench_at_a_rate_prints_a_table() {
    let lines = bench(&["--rate", "1000", "--duration", "0.5", "--runs", "2", "--no-raw"]);
    let row = |label: &str| lines.iter().find(|line| line.starts_with(label));
    assert!(lines[0].starts_with("1 client, 2 proposers, 3 durable acceptors, 2 learners"), "{}", lines[0]);
    for label in ["values/s", "latency p99.9, µs", "CPU learners, µs/value", "receive drops"] {
        assert!(row(label).is_some(), "{label}: {lines:?}");
    }
}

#[test]
fn a_bench_of_failover_kills_the_leader_and_tells_of_each_gap() {
    let lines = bench(&["failover", "--kills", "2", "--rate", "2000", "--proposers", "3", "--json"]);
    assert_eq!(lines.len(), 2, "a run and a summary: {lines:?}");
    for line in &lines {
        let number = |key: &str| number(line, key);
        assert_eq!((number("kills"), number("heartbeat_ms"), number("suspect_ms")), (2.0, 50.0, 150.0));
        for event in ["kill_gap", "return_gap"] {
            let gaps = ["p50", "p99", "max"].map(|part| number(&format!("{event}_{part}_ms")));
            assert!(gaps.is_sorted() && gaps[0] >= 0.0, "{line}");
        }
        assert!(number("campaign_p50_ms") <= number("campaign_max_ms"), "{line}");
        assert!(number("kill_gap_p50_ms") > 0.0 && number("quiet_gap_max_ms") > 0.0, "{line}");
        assert!((0.0..=2.0).contains(&number("returns")) && number("values") > 0.0, "{line}");
    }
}

#[test]
fn a_bench_of_catching_up_starts_a_learner_again_that_comes_level() {
    let lines = bench(&["catch-up", "--behind", "4000", "--rate", "10000", "--runs", "1", "--json"]);
    assert_eq!(lines.len(), 2, "a run and a summary: {lines:?}");
    for line in &lines {
        let number = |key: &str| number(line, key);
        assert!(number("behind_values") >= 4000.0 && number("values") > 4000.0, "{line}");
        assert!(number("catch_up_ms") > 0.0 && number("left_values") >= 0.0, "{line}");
        assert!(number("catch_up_requests") > 0.0, "{line}");
        // It takes some 50 ms, in which the others may print nothing on a busy machine; then there is no ratio.
        if number("live_values_per_s") > 0.0 {
            let ratio = number("catch_up_values_per_s") / number("live_values_per_s");
            assert!((number("catch_up_to_live") / ratio - 1.0).abs() < 1e-6, "{line}");
        }
        let cost = (1.0 - number("live_values_per_s") / number("live_before_values_per_s")) * 100.0;
        assert!((number("live_cost_percent") - cost).abs() < 1e-6, "{line}");
        for when in ["latency", "latency_before"] {
            assert!(number(&format!("{when}_p50_us")) <= number(&format!("{when}_p99_us")), "{line}");
        }
    }
}

#[test]
#[ignore = "needs a network namespace"]
fn a_bench_of_a_link_tells_what_share_of_it_the_values_reach() {
    let words = ["link", "--link-rate", "100", "--duration", "1", "--runs", "1", "--json"];
    let lines = bench(&words);
    assert_eq!(lines.len(), 2, "a run and a summary: {lines:?}");
    for line in &lines {
        let number = |key: &str| number(line, key);
        assert_eq!((number("link_mbit_per_s"), number("value_bytes")), (100.0, 1024.0), "{line}");
        // 1,472 of the 1,514 bytes of a packet on the link, and what passes at once after a pause.
        assert!((10.0..100.0).contains(&number("raw_link_percent")), "{line}");
        assert!((5.0..95.0).contains(&number("values_link_percent")), "the link is shaped: {line}");
        let ratio = number("values_link_percent") / number("raw_link_percent");
        assert!((number("values_to_raw") / ratio - 1.0).abs() < 1e-6, "{line}");
        assert!(number("queue_drops") >= 0.0 && number("packets_per_value") > 0.0, "{line}");
    }
}
