//! `wire dump --explain` on simulated runs: each decision agrees with what the learners have printed.

use super::seeds;
use super::traces::{Poor, explained, explored, traced_aloud};
use paxos_core::protocol::safety::value_list::Position;
use paxos_replica::envelope::{Context, DoorMark, Envelope, ShapeNote, Validation};
use paxos_replica::{RequestId, Scope};
use paxos_sim::check::CheckedLog;
use paxos_sim::{Explorer, Script, Story, Watch};
use std::collections::BTreeSet;
use wire::pcapng::{self, Direction, Passage};
use wire::{Batch, Control, Entry, LISTED, Layout, ProcessId, Role, ServiceName, Stamp, Submit};

/// The instances that a line names.
pub struct NamedInstances {
    pub numbers: Vec<u64>,
    /// A line with many gaps names only its first and last instance.
    pub is_complete: bool,
}

/// Reads `instances 1 to 4, 6 and 7` or `20 instances between 1 and 40` behind this verb, and returns the rest too.
pub fn instances<'a>(line: &'a str, verb: &str) -> Option<(NamedInstances, &'a str)> {
    let (_, rest) = line.split_once(&format!(" {verb:<10}"))?;
    let (count, list) = rest.split_once("instance")?;
    let (mut numbers, mut is_run) = (Vec::<u64>::new(), false);
    for word in list.split(' ').skip(1) {
        match (word, word.trim_end_matches([',', ':']).parse()) {
            (_, Ok(last)) if std::mem::take(&mut is_run) => {
                numbers.extend(numbers[numbers.len() - 1] + 1..=last)
            }
            (_, Ok(number)) => numbers.push(number),
            ("to" | "and" | "between", _) => is_run = word == "to",
            _ => break,
        }
    }
    Some((NamedInstances { numbers, is_complete: count.is_empty() }, rest))
}

/// The instances of a line that announces a decision, and its text after the colon.
pub fn decision(line: &str) -> Option<(NamedInstances, &str)> {
    let (instances, rest) = instances(line, "decided")?;
    let values = rest.split_once(": ").and_then(|(_, values)| values.split(" (over ").next());
    Some((instances, values.unwrap_or_default()))
}

/// What the learners have printed for an instance. The simulator has compared each learner's output with it.
fn printed(log: &CheckedLog, instance: u64) -> Vec<&[u8]> {
    let place = |instance| log.delivery.output_before(Position { instance, ..Position::START });
    let (mut at, end, mut values) = (place(instance), place(instance + 1), Vec::new());
    while at < end {
        let value =
            log.delivery.origin(at).and_then(|origin| log.delivery.value(&origin)).expect("one begins");
        values.push(value);
        at += value.len() + 1;
    }
    values
}

/// Checks one decision. Returns whether it named values that could be compared one by one.
pub fn compare(log: &CheckedLog, instances: &NamedInstances, text: &str, line: &str) -> bool {
    let numbers = || instances.numbers.iter().copied();
    let batches: Vec<Batch> =
        numbers().map(|instance| Batch::again(log.batches.chosen(instance).expect(line))).collect();
    assert_eq!(
        text == "[no-op]",
        batches[0].is_noop() && !text.contains("[value not seen]") && !text.contains("[cut"),
        "{line}"
    );
    if !instances.is_complete
        || !text.starts_with(['"', '…'])
        || text.contains(['\\', '\'', '['])
        || text.contains(" is cut ")
    {
        return false;
    }
    let shown: Vec<&str> = text.split('"').skip(1).step_by(2).collect();
    let entries = || batches.iter().flat_map(|batch| batch.entries());
    let mut values: Vec<&[u8]> = numbers().flat_map(|instance| printed(log, instance)).collect();
    // Learners skip an entry that was decided before, or ahead of its turn. Then only the batch can tell.
    let is_delivered = entries().map(|entry| usize::from(entry.count())).sum::<usize>() == values.len();
    if !is_delivered {
        values = entries().flat_map(|entry| entry.values()).collect();
    }
    let more = text.strip_suffix(" more").and_then(|text| text.rsplit(' ').next()?.parse().ok());
    assert_eq!(shown.len() + more.unwrap_or(0), values.len(), "{line}");
    let is_whole = is_delivered && !text.contains('…');
    for (shown, value) in shown.iter().zip(values) {
        let value = String::from_utf8_lossy(value);
        assert!(
            if is_whole { value == *shown } else { !is_delivered || value.contains(shown) },
            "{value}: {line}"
        );
    }
    is_whole
}

#[test]
fn under_loss_duplication_and_elections_every_decision_is_what_the_learners_print() {
    let script = "suspicion after 400ms; 3 acceptors; 3 proposers; 2 learners; lose 15%; duplicate 15%; reorder 20%; \
                  client 1 submits 150 values at 100/s; client 2 submits 20 values of 2000 bytes at 15/s; \
                  pass 300ms; acceptor 2 hears no 2a; acceptor 3 hears no 2a; pass 50ms; crash proposer 1; \
                  acceptor 2 hears again; acceptor 3 hears again; pass 700ms; pause proposer 2 for 600ms; \
                  pass 700ms; start learner 3; calm; heal; expect all delivered within 30s; pass 1s";
    let script = Script::parse(script).expect("well formed");
    let (mut compared, mut adopted) = (0, 0);
    for seed in seeds(1..5) {
        let (run, bytes) = traced_aloud(seed, &script, Watch::default(), Story::Untold);
        assert_eq!(run.result, Ok(()));
        let (log, whole) = (run.world.checker().current(), explained(std::slice::from_ref(&bytes)));
        if whole.contains(" in log ") {
            continue; // two logs were founded at once
        }
        let decided: BTreeSet<u64> =
            whole.lines().filter_map(decision).flat_map(|(named, _)| named.numbers).collect();
        let is_shown = |instance: &u64| {
            let batch = Batch::again(log.batches.chosen(*instance).expect("it is decided"));
            let raises = |entry: Entry| matches!(Control::of(&entry), Some(Control::Raise { .. }));
            batch.is_noop() || !batch.entries().all(raises)
        };
        assert_eq!(
            decided,
            (0..run.world.frontier())
                .filter(|instance| decided.contains(instance) || is_shown(instance))
                .collect(),
            "seed {seed}"
        );
        adopted += whole.matches("had accepted it").count();
        for text in Poor::ALL.map(|poor| explained(&poor.of(seed, &bytes))).iter().chain([&whole]) {
            for (line, (instances, values)) in text.lines().filter_map(|line| Some((line, decision(line)?))) {
                compared += usize::from(compare(log, &instances, values, &format!("seed {seed}: {line}")));
            }
        }
    }
    println!("{compared} decisions compared value by value, {adopted} values adopted");
    assert!(compared > 100 && adopted > 0);
}

#[test]
fn the_adversarys_runs_agree_too() {
    let (mut compared, mut explorer) = (0, Explorer::default());
    for seed in seeds(1..5) {
        let (run, bytes) = explored(&mut explorer, seed, Watch::default());
        let text = explained(&[bytes]);
        let is_sound = run.result.is_ok() && !run.world.is_unchecked() && !run.world.is_beyond_claims();
        if !is_sound || text.contains(" in log ") {
            continue;
        }
        // A run may end while a later instance is decided and an earlier one is not.
        let is_delivered =
            |named: &NamedInstances| named.numbers.iter().all(|one| *one < run.world.frontier());
        for (line, (instances, values)) in text.lines().filter_map(|line| Some((line, decision(line)?))) {
            let (log, line) = (run.world.checker().current(), format!("seed {seed}: {line}"));
            compared += usize::from(is_delivered(&instances) && compare(log, &instances, values, &line));
        }
    }
    println!("{compared} decisions compared value by value");
    assert!(compared > 0);
}

#[test]
fn a_replicas_command_is_shown_without_its_envelope() {
    let validation = Validation::new(ServiceName::NONE, 1);
    let judged = |identity| {
        let mut judged = validation;
        judged.door = Some(DoorMark { is_refusal: false, identity });
        judged
    };
    let plain = Envelope { command: b"add 1", ..Envelope::default() };
    let timed = Envelope { time: Some(1), id: Some(RequestId { client: 2, sequence: 3 }), ..plain };
    let scoped = Envelope {
        context: Some(Context { scope: Scope::of(ServiceName::NONE), ..Context::default() }),
        ..timed
    };
    let noted = [validation, judged(None), judged(Some(5))]
        .map(|validation| Envelope { note: Some(ShapeNote::Validated(validation)), ..scoped });
    for envelope in [plain, timed, scoped].into_iter().chain(noted) {
        assert!(submitted(&envelope.seal(7, 0)).ends_with("submit    \"add 1\"\n"), "{envelope:?}");
    }
    let tick = Envelope { time: Some(1), tick: Some(2), ..Envelope::default() };
    assert!(submitted(&tick.seal(7, 0)).ends_with("[note between replicas]\n"));
}

/// The explanation of a packet that submits this value.
fn submitted(value: &[u8]) -> String {
    let body = Submit { ends: (LISTED | 1).into(), ..Submit::new(7, 0) };
    let (end, mut packet) = ((value.len() as u16 + 1).to_be_bytes(), [0; 1472]);
    let layout = Layout { packet: packet.len(), cluster: 1, trailer: 0 };
    let sender = ProcessId { role: Role::Client, id: 1, incarnation: 7 };
    let stamp = Stamp { sequence: 0, log: 0, flags: 0 };
    let length = wire::encode(&mut packet, layout, sender, stamp, &body, &[value, b"\n", &end]);
    let address = ([127, 0, 0, 1], 6000).into();
    let mut file = super::traces::written(&[], 0);
    let passage = Passage { time_ns: 0, from: address, to: address, direction: Direction::Out };
    pcapng::packet(&mut file, &passage, &packet[..length], 0, "");
    explained(&[file])
}
