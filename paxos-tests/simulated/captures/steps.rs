//! The steps that `wire` finds in the traces of all processes, held against what the simulator knows.

use super::explain::{compare, decision};
use super::seeds;
use super::traces::{Memory, explained};
use paxos_sim::{Script, SimulatedRun, Story, Trace, Watch};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use wire::pcapng::{self, Direction, Passage};
use wire::{Packet, ProcessId};
use wire_tool::capture::{Capture, CapturedDatagram};

/// Nothing is lost before everybody has heard everybody, and every trace but that of the first leader goes on
/// for seconds after the last loss. So the traces of both ends cover each loss at the other processes.
const SCRIPT: &str = "suspicion after 400ms; 3 acceptors; 3 proposers; 2 learners; expect one leader within 5s; \
    client 1 submits 2 values; expect all delivered within 5s; pass 1s; lose 15%; duplicate 10%; reorder 20%; \
    client 2 submits 100 values at 100/s; client 3 submits 10 values of 2000 bytes at 10/s; pass 200ms; \
    pause acceptor 1 for 2500ms; pass 200ms; acceptor 2 hears no 2a; pass 50ms; crash proposer 1; \
    acceptor 2 hears again; pass 700ms; pause proposer 2 for 600ms; pass 3s; calm; heal; \
    expect all delivered within 30s; pass 4s";

/// The verb of a packet, its sender, and a process that has missed it.
type Loss = (String, String, String);

/// How many packets the simulator has dropped.
#[derive(Clone, Copy, Debug, Default)]
pub struct Drops {
    in_network: u64,
    /// The network may have duplicated these, so each is at most one loss.
    at_full_buffer: u64,
}

/// A run, the trace of each process, and what was dropped.
pub fn traced(seed: u64, script: &str) -> (SimulatedRun, Vec<Vec<u8>>, BTreeMap<Loss, Drops>) {
    let (sent, arrivals) = (Memory::default(), Rc::new(RefCell::new(Vec::new())));
    let (heard, dropped) = (arrivals.clone(), Rc::new(RefCell::new(BTreeMap::new())));
    let trace = Trace::new(sent.clone()).with_arrivals(move |time_ns, process, bytes| {
        heard.borrow_mut().push((time_ns, process, bytes.to_vec()))
    });
    let told = dropped.clone();
    let story = Story::Aloud(Box::new(move |line: &str| count_drops(line, &mut told.borrow_mut())));
    let script = Script::parse(script).expect("well formed");
    let mut run =
        paxos_sim::run_watched(seed, &script, story, Watch { trace: Some(trace), ..Watch::default() });
    run.world.take_trace().expect("it was given one").finish().expect("memory takes it");

    let sent = sent.0.take();
    let sent: Vec<CapturedDatagram> =
        Capture::new(&sent[..]).map(|datagram| datagram.expect("it is whole")).collect();
    let by_bytes: BTreeMap<&[u8], _> = sent.iter().map(|datagram| (&datagram.bytes[..], datagram)).collect();
    let mut records: BTreeMap<String, Vec<(Passage, &[u8])>> = BTreeMap::new();
    let mut record = |process: ProcessId, time_ns, direction, index: &[u8]| {
        let datagram = by_bytes[index];
        let passage = Passage { time_ns, from: datagram.source, to: datagram.destination, direction };
        records.entry(process.to_string()).or_default().push((passage, &datagram.bytes[..]));
    };
    for datagram in &sent {
        let sender = Packet::parse(&datagram.bytes).expect("it is well formed").sender;
        record(sender, datagram.time_ns as u64, Direction::Out, &datagram.bytes);
    }
    for (time_ns, process, bytes) in arrivals.take() {
        record(process, time_ns, Direction::In, &bytes);
    }
    let write = |(name, mut records): (String, Vec<(Passage, &[u8])>)| {
        let mut file = Vec::new();
        pcapng::section(&mut file, pcapng::APPLICATION);
        pcapng::interface(&mut file, &name, "", 0);
        records.sort_by_key(|(passage, _)| (passage.time_ns, passage.direction == Direction::Out));
        records.iter().for_each(|(passage, bytes)| pcapng::packet(&mut file, passage, bytes, 0, ""));
        file
    };
    (run, records.into_iter().map(write).collect(), dropped.take())
}

/// Reads a line of the simulator's story, such as `0.001234 P1 2a … → A1 A2 (lost)`.
fn count_drops(line: &str, dropped: &mut BTreeMap<Loss, Drops>) {
    let overflow = line.split_once("buffer of ").and_then(|(_, rest)| rest.split_once(" is full: "));
    let Some((packet, fates)) = overflow.map(|(_, packet)| (packet, "")).or(line.split_once(" →")) else {
        return;
    };
    // The first word is the time, or `lost`.
    let words: Vec<&str> = packet.split(' ').collect();
    let verb = match words[2] {
        "1a" => "prepare",
        "1b" => "promise",
        "2a" => "accept",
        "2b" if packet.contains(" [] ") => return,
        "2b" => "accepted",
        "nack" => "refuse",
        // A client's question for its session is no step.
        "submit" if packet.ends_with(" #0 0 B") => return,
        "submit" => "submit",
        "catch-up" | "fetch" | "value" => "repair",
        _ => return,
    };
    let loss = |process: &str| (verb.to_owned(), words[1].to_owned(), process.to_owned());
    if let Some((process, _)) = overflow {
        dropped.entry(loss(process)).or_default().at_full_buffer += 1;
    }
    let fates: Vec<&str> = fates.split(' ').collect();
    for pair in fates.windows(2).filter(|pair| ["(lost)", "(cut)"].contains(&pair[1])) {
        dropped.entry(loss(pair[0])).or_default().in_network += 1;
    }
}

/// Reads lines such as `P1 → acceptors  lost  at A1; 3 times at A2 and A3: accept instance 2, ballot 1.P1`.
fn named_losses(text: &str) -> BTreeMap<Loss, u64> {
    let mut named = BTreeMap::new();
    for (route, rest) in text.lines().filter_map(|line| line.split_once(" lost      ")) {
        let (places, packet) = rest.split_once(": ").expect("it names the packet");
        let verb = match packet.split(' ').next().expect("it has a verb") {
            "catch-up" | "fetch" | "learn" | "report" | "compare" => "repair",
            verb => verb,
        };
        let sender = route.split_whitespace().nth(1).expect("it has a sender");
        for (times, processes) in places.split("; ").map(|group| group.split_once("at ").expect(rest)) {
            let times: u64 = times.trim_end_matches(" times ").parse().unwrap_or(1);
            for process in processes.replace(" and ", ", ").split(", ") {
                *named.entry((verb.into(), sender.into(), process.into())).or_default() += times;
            }
        }
    }
    named
}

/// The instances that a line with this verb names.
fn instances(line: &str, verb: &str) -> Option<Vec<u64>> {
    super::explain::instances(line, verb).map(|(named, _)| named.numbers)
}

/// Checks that each step stands below the steps that lead to it. Instance 0 is the log's own.
fn assert_causes_come_first(seed: u64, text: &str) {
    let mut above: BTreeSet<(&str, u64)> = BTreeSet::new();
    let chain = [
        ("accept", ""),
        ("accepted", "accept"),
        ("decided", "accepted"),
        ("learn", "decided"),
        ("abandoned", "decided"),
    ];
    for line in text.lines() {
        for (verb, cause) in chain {
            for instance in instances(line, verb).into_iter().flatten().filter(|instance| *instance > 0) {
                assert!(
                    cause.is_empty() || above.contains(&(cause, instance)),
                    "seed {seed}, no {cause} above: {line}"
                );
                above.insert((verb, instance));
            }
        }
    }
}

/// Checks that each step of a ballot stands below the step before it, and that no process acts below its end.
fn assert_elections_are_in_order(seed: u64, text: &str) {
    let (mut above, mut ended) = (BTreeSet::new(), BTreeSet::new());
    let chain = [("prepare", ""), ("promise", "prepare"), ("leads", "promise"), ("accept", "leads")];
    for line in text.lines().filter(|line| !line.contains(" lost      ") && !line.contains(" is joining")) {
        let senders = line.split_whitespace().skip(1).take_while(|word| word.starts_with(char::is_uppercase));
        for sender in senders {
            assert!(!ended.contains(sender), "seed {seed}, {sender} has ended above: {line}");
            ended.extend(line.contains(" ends      ").then_some(sender));
        }
        for (verb, cause) in chain {
            let Some((_, rest)) = line.split_once(&format!(" {verb:<10}")) else { continue };
            let ballot = rest.split("ballot ").nth(1).and_then(|rest| rest.split([',', ':', ' ']).next());
            assert!(
                cause.is_empty() || above.contains(&(cause, ballot)),
                "seed {seed}, no {cause} above: {line}"
            );
            above.insert((verb, ballot));
        }
    }
}

/// Checks that no line decides more values than the lines above it have submitted.
fn assert_submits_come_first(seed: u64, text: &str, run: &SimulatedRun) {
    let log = run.world.checker().current();
    let values = |line: &str| {
        let more = line
            .split(" more")
            .next()
            .filter(|_| line.contains(" more"))
            .and_then(|front| front.rsplit(' ').next()?.parse().ok());
        line.matches('"').count() / 2 - usize::from(line.contains("a piece of ")) + more.unwrap_or(0)
    };
    let (mut submitted, mut decided) = (0, BTreeSet::new());
    for line in text.lines() {
        submitted += if line.contains(" submit    ") { values(line) } else { 0 };
        for instance in instances(line, "decided").into_iter().flatten() {
            let batch = wire::Batch::again(log.batches.chosen(instance).expect(line));
            for entry in batch.entries() {
                decided.extend((0..entry.count()).map(|at| (entry.client, entry.number, at)));
            }
        }
        assert!(
            decided.len() <= submitted,
            "seed {seed}, only {submitted} values were submitted above: {line}"
        );
    }
}

#[test]
fn no_step_precedes_its_cause_and_the_losses_and_decisions_are_those_of_the_simulator() {
    let (mut losses, mut decisions) = (0, 0);
    for seed in seeds(1..5) {
        let (run, traces, dropped) = traced(seed, SCRIPT);
        assert_eq!(run.result, Ok(()), "seed {seed}");
        let text = explained(&traces);
        if text.contains(" in log ") {
            continue; // two logs were founded at once
        }
        assert_causes_come_first(seed, &text);
        assert_elections_are_in_order(seed, &text);
        assert_submits_come_first(seed, &text, &run);
        for (line, (instances, values)) in text.lines().filter_map(|line| Some((line, decision(line)?))) {
            let line = format!("seed {seed}: {line}");
            decisions += usize::from(compare(run.world.checker().current(), &instances, values, &line));
        }
        let named = named_losses(&text);
        let mut wrong = BTreeSet::new();
        for loss in named.keys().chain(dropped.keys()) {
            let count = named.get(loss).copied().unwrap_or(0);
            let drops = dropped.get(loss).copied().unwrap_or_default();
            // The traces of P1 and of the clients end early.
            let is_covered = loss.2 != "P1" && !loss.2.starts_with('C');
            if count > drops.in_network + drops.at_full_buffer || is_covered && count < drops.in_network {
                wrong.insert(format!("{loss:?}: {count} named, {drops:?}"));
            }
        }
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
        losses += named.values().sum::<u64>();
        assert_eq!(
            text.lines().filter(|line| line.contains(" P1  ") && line.contains(" ends  ")).count(),
            1,
            "seed {seed}"
        );
    }
    println!("{losses} losses named, {decisions} decisions compared value by value");
    assert!(losses > 100 && decisions > 100);
}
