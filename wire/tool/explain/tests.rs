//! Explanations of small runs. `paxos-tests/simulated/captures/` compares those of simulated runs with
//! the learners' output.

mod endings;

use super::*;
use crate::capture::samples::run::{
    ACCEPTORS, LEARNERS, PROPOSERS, SampleRun, acknowledgement, vote, watermark,
};
use crate::capture::samples::{Heard, inputs};
use crate::dump::InstanceFilter;
use crate::flow::{FlowOptions, FlowSummary, PictureFormat, flow};
use crate::stat::{self, tests::counted};
use std::time::Duration;
use wire::{
    Ack, Ballot, CatchUp, EntryHeader, Heartbeat, Hello, LISTED, Nack, Phase1a, Phase1b, Phase2a, ProcessId,
    Range, RangeRecord, Repair, Report, Role, Run, Submit, flags,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

pub const FIRST: Ballot = Ballot::new(1, 1, 7);
pub const SECOND: Ballot = Ballot::new(2, 2, 7);
const LIVES: [u64; 3] = [11, 12, 13];

/// A run with three acceptors, in which a packet follows every 100 µs.
#[derive(Default)]
pub struct Scene {
    pub run: SampleRun,
    us: u32,
}

/// The `ends` of an entry, and its bytes.
type Piece = (u16, Vec<u8>);

pub fn lines_of(text: &str) -> Piece {
    (text.matches('\n').count() as u16, text.into())
}

impl Scene {
    pub fn send<B: wire::FixedBody>(
        &mut self,
        from: (Role, u16),
        flags: u8,
        body: &B,
        tail: &[&[u8]],
    ) -> &mut Scene {
        let group = match B::INFO.group {
            Some(Role::Acceptor) => ACCEPTORS,
            Some(Role::Learner) => LEARNERS,
            _ => PROPOSERS,
        };
        self.run.send(self.us, from, flags, group, body, tail);
        self.after(100)
    }

    pub fn after(&mut self, us: u32) -> &mut Scene {
        self.us += us;
        self
    }

    pub fn submit(&mut self, number: u64, (ends, bytes): &Piece) -> &mut Scene {
        self.send((Role::Client, 1), 0, &Submit { ends: (*ends).into(), ..Submit::new(7, number) }, &[bytes])
    }

    /// Entry N of client 1 goes into instance N.
    pub fn propose(&mut self, ballot: Ballot, instance: u64, (ends, bytes): &Piece) -> &mut Scene {
        let entry = EntryHeader { ends: (*ends).into(), ..EntryHeader::new(1, 7, instance, bytes.len()) };
        let body = Phase2a::new(instance, 0, ballot.round());
        self.send((Role::Proposer, ballot.proposer()), 0, &body, &[entry.as_bytes(), bytes])
    }

    pub fn vote(&mut self, id: u16, ballot: Ballot, instances: std::ops::Range<u64>) -> &mut Scene {
        self.vote_knowing(id, ballot, instances, &LIVES)
    }

    fn vote_knowing(
        &mut self,
        id: u16,
        ballot: Ballot,
        of: std::ops::Range<u64>,
        lives: &[u64],
    ) -> &mut Scene {
        let body = vote(ballot, LIVES[usize::from(id) - 1], lives.len() as u16);
        let lives: Vec<U64> = lives.iter().copied().map(U64::new).collect();
        let range = RangeRecord::new(Range::new(of.start, of.end));
        self.send((Role::Acceptor, id), 0, &body, &[lives.as_bytes(), range.as_bytes()])
    }

    pub fn prepare(&mut self, ballot: Ballot) -> &mut Scene {
        self.send(
            (Role::Proposer, ballot.proposer()),
            0,
            &Phase1a { ballot: ballot.into(), from: 0.into() },
            &[],
        )
    }

    /// The acceptor reports that it has accepted instance 0 in the first ballot, or nothing.
    pub fn promise(&mut self, id: u16, ballot: Ballot, has_accepted: bool) -> &mut Scene {
        let top = u64::from(has_accepted).into();
        let body = Phase1b { ballot: ballot.into(), until: top, top, ..Phase1b::new_zeroed() };
        let runs = Vec::from_iter(has_accepted.then(|| Run::new(Range::new(0, 1), FIRST)));
        self.send((Role::Acceptor, id), 0, &body, &[runs.as_bytes()])
    }

    pub fn watermark(&mut self, ballot: Ballot, until: u64) -> &mut Scene {
        self.send((Role::Proposer, ballot.proposer()), 0, &watermark(ballot, until), &[])
    }

    pub fn acknowledge(&mut self, until: u64) -> &mut Scene {
        let body = Ack { heard: 0b111.into(), ..Ack::new_zeroed() };
        self.send((Role::Proposer, 1), flags::LEADING, &body, &[acknowledgement(7, until).as_bytes()])
    }

    /// The capture of it, with every packet encrypted.
    pub fn sealed(&self) -> Vec<u8> {
        let mut run = self.run.clone();
        run.datagrams.iter_mut().for_each(|(_, ip)| ip[28..30].copy_from_slice(&wire::MAGIC_ENCRYPTED));
        run.whole()
    }

    pub fn report(&mut self, learner: u16, until: u64) -> &mut Scene {
        let body = Report { ballot: FIRST.into(), delivered_until: until.into(), ..Report::new_zeroed() };
        self.send((Role::Learner, learner), 0, &body, &[])
    }

    /// The value goes from its submit to its decision, in entry and instance `number`.
    pub fn decide(&mut self, number: u64, piece: &Piece) -> &mut Scene {
        self.submit(number, piece).propose(FIRST, number, piece);
        self.vote(1, FIRST, number..number + 1).vote(2, FIRST, number..number + 1)
    }

    pub fn ask(&mut self, have_until: u64, instance: u64) -> &mut Scene {
        let range = RangeRecord::new(Range::new(instance, instance + 1));
        self.send((Role::Learner, 1), 0, &CatchUp { have_until: have_until.into() }, &[range.as_bytes()])
    }

    pub fn answer(&mut self, instance: u64, text: &str) -> &mut Scene {
        let entry = EntryHeader { ends: 1.into(), ..EntryHeader::new(1, 7, instance, text.len()) };
        let body = Repair { instance: instance.into(), ballot: FIRST.into() };
        self.send((Role::Proposer, 1), flags::DECIDED, &body, &[entry.as_bytes(), text.as_bytes()])
    }

    /// The lines without their times, and with single blanks.
    fn steps(&self) -> Vec<String> {
        steps(&explained(&[self.run.whole()], Filter::default()).text)
    }
}

/// A whole run, together with a trace of A2.
pub fn with_trace(files: &[Vec<u8>; 2]) -> Vec<CaptureInput<'_>> {
    let mut inputs = inputs(files);
    inputs[1].name = "A2.pcap".into();
    inputs
}

pub fn steps_with_trace(run: &SampleRun, trace: Vec<u8>) -> Vec<String> {
    steps(&explained_with(with_trace(&[run.whole(), trace]), ExplainOptions::default()).text)
}

struct Explanation {
    text: String,
    summary: String,
    warnings: Vec<String>,
}

fn explained(files: &[Vec<u8>], filter: Filter) -> Explanation {
    explained_with(inputs(files), ExplainOptions { filter, ..ExplainOptions::default() })
}

fn explained_with(inputs: Vec<CaptureInput>, options: ExplainOptions) -> Explanation {
    let (mut text, mut host) = (Vec::new(), Heard::default());
    let (summary, written) = explain(inputs, &options, &Output::new(&mut text), &mut host);
    written.expect("a vector takes it");
    Explanation {
        text: String::from_utf8(text).expect("text"),
        summary: summary.to_string(),
        warnings: host.warnings,
    }
}

/// The lines without their times, and with single blanks: the steps, and the ending.
pub fn steps_and_ending(text: &str) -> (Vec<String>, Vec<String>) {
    let verbs = ["position ", "stuck ", "waits ", "undecided ", "heard ", "deaf ", "stalled "];
    let lines = text.lines().map(|line| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" "));
    lines.partition(|line| !verbs.iter().any(|verb| line.starts_with(verb)))
}

pub fn steps(text: &str) -> Vec<String> {
    steps_and_ending(text).0
}

fn two_words() -> Scene {
    let (mut scene, words) = (Scene::default(), lines_of("apple\npear\n"));
    scene.send((Role::Proposer, 1), 0, &Heartbeat::new_zeroed(), &[]).prepare(FIRST);
    scene.promise(2, FIRST, false).promise(1, FIRST, false).promise(3, FIRST, false).watermark(FIRST, 0);
    scene.submit(0, &words).propose(FIRST, 0, &words);
    scene
        .vote(3, FIRST, 0..1)
        .vote(1, FIRST, 0..1)
        .vote(1, FIRST, 0..1)
        .vote(2, FIRST, 0..1)
        .watermark(FIRST, 1);
    scene
}

/// P1 dies after one vote, and P2 finds it.
pub fn adoption(second_value: &str) -> Scene {
    let mut scene = Scene::default();
    scene.propose(FIRST, 0, &lines_of("apple\n")).vote(1, FIRST, 0..1).after(5_000_000);
    scene.prepare(SECOND).promise(1, SECOND, true).promise(2, SECOND, false);
    scene.propose(SECOND, 0, &lines_of(second_value)).vote(1, SECOND, 0..1).vote(2, SECOND, 0..1);
    scene
}

#[test]
fn a_value_is_followed_from_the_election_to_its_decision() {
    let file = two_words().run.whole();
    let explanation = explained(std::slice::from_ref(&file), Filter::default());
    assert_eq!(
        explanation.text,
        r#"  0.000100  P1 → acceptors       prepare   ballot 1.P1, from instance 0 on
  0.000200  A1 A2 A3 → P1        promise   ballot 1.P1, having accepted nothing
  0.000500  P1                   leads     ballot 1.P1
  0.000600  C1 → proposers       submit    "apple" "pear"
  0.000700  P1 → acceptors       accept    instance 0, ballot 1.P1: "apple" "pear"
  0.000800  A1 A2 A3 → learners  accepted  instance 0, ballot 1.P1
  0.000900                       decided   instance 0, chosen by A1 and A3 (2 of 3): "apple" "pear"
"#
    );
    assert_eq!(explanation.summary, "7 lines for 13 packets");
    assert_eq!(
        explained(&[file.clone(), file], Filter::default()).text,
        explanation.text,
        "copies add nothing"
    );
}

#[test]
fn a_new_leader_is_seen_to_adopt_what_an_acceptor_reports() {
    assert_eq!(
        adoption("apple\n").steps()[3..],
        [
            "P2 → acceptors prepare ballot 2.P2, from instance 0 on; P1 was last heard 5.00 s ago",
            r#"A1 → P2 promise ballot 2.P2, having accepted instance 0 in ballot 1.P1: "apple""#,
            "A2 → P2 promise ballot 2.P2, having accepted nothing",
            "P2 leads ballot 2.P2, in place of P1",
            r#"P2 → acceptors accept instance 0, ballot 2.P2: "apple"; A1 had accepted it in ballot 1.P1"#,
            "A1 A2 → learners accepted instance 0, ballot 2.P2",
            r#"decided instance 0, chosen by A1 and A2 (2 of 3): "apple""#,
        ]
    );
    assert!(
        adoption("pear\n").steps()[7].ends_with(r#""pear"; A1 had accepted another value in ballot 1.P1"#)
    );
    let without_first = adoption("apple\n").run.pcap(0, usize::MAX, |at| at > 0);
    assert!(
        explained(&[without_first], Filter::default())
            .text
            .contains("A1 had accepted a value in ballot 1.P1")
    );
}

#[test]
fn a_leader_resigns_once_and_a_follower_never() {
    let mut scene = Scene::default();
    scene.watermark(FIRST, 0);
    for id in [2, 1, 1] {
        scene.send((Role::Proposer, id), flags::UNFIT, &Heartbeat::new_zeroed(), &[]);
    }
    assert_eq!(
        scene.prepare(SECOND).steps()[1..],
        [
            "P1 resigns ballot 1.P1, and lets another proposer lead",
            "P2 → acceptors prepare ballot 2.P2, from instance 0 on"
        ]
    );
}

#[test]
fn votes_decide_nothing_unless_they_are_a_majority_in_one_ballot_and_of_lives_that_go_on() {
    let scenes: [fn(&mut Scene) -> &mut Scene; 4] = [
        |scene| scene.vote(1, FIRST, 0..1).vote(1, FIRST, 0..2),
        |scene| scene.vote(1, FIRST, 0..1).vote(2, SECOND, 0..1),
        |scene| scene.vote(1, FIRST, 0..1).vote_knowing(2, FIRST, 0..1, &[99, 12, 13]),
        |scene| scene.vote_knowing(1, FIRST, 0..1, &[]).vote_knowing(2, FIRST, 0..1, &[]),
    ];
    for votes in scenes {
        let mut scene = Scene::default();
        votes(scene.propose(FIRST, 0, &lines_of("apple\n")));
        let Explanation { text, .. } = explained(&[scene.run.whole()], Filter::default());
        assert!(text.contains(" accepted ") && !text.contains(" decided "), "{text}");
        assert!(text.contains(" undecided instance 0, "), "{text}");
    }
}

#[test]
fn a_watermark_names_only_a_value_of_its_own_ballot() {
    let mut scene = Scene::default();
    scene.propose(FIRST, 0, &lines_of("apple\n")).propose(FIRST, 1, &lines_of("pear\n"));
    let steps = scene.watermark(FIRST, 1).watermark(SECOND, 9).steps();
    assert_eq!(steps[3], r#"decided instance 0, says the leader P1: "apple""#);
    assert_eq!(steps[5..], ["decided instance 1, says the leader P2: [value not seen]"]);
}

#[test]
fn retries_share_a_line_and_a_slow_vote_has_its_own() {
    let (mut scene, word) = (Scene::default(), lines_of("apple\n"));
    for _ in 0..21 {
        scene.propose(FIRST, 0, &word).vote(1, FIRST, 0..1).after(99_800);
    }
    let nack = Nack { refused: FIRST.into(), promised: SECOND.into() };
    scene.vote(2, FIRST, 0..1).send((Role::Acceptor, 3), 0, &nack, &[]).send(
        (Role::Acceptor, 3),
        0,
        &nack,
        &[],
    );
    assert_eq!(
        scene.steps()[1..],
        [
            r#"P1 → acceptors accept instance 0, ballot 1.P1: "apple" (20 retries in 2.00 s)"#,
            "A1 → learners accepted instance 0, ballot 1.P1",
            "A2 → learners accepted instance 0, ballot 1.P1",
            r#"decided instance 0, chosen by A1 and A2 (2 of 3): "apple""#,
            "A3 → P1 refuse ballot 1.P1, having promised ballot 2.P2",
        ]
    );
}

#[test]
fn a_decision_is_not_moved_before_the_retry_that_it_has_needed() {
    let (mut scene, word) = (Scene::default(), lines_of("apple\n"));
    scene.propose(FIRST, 0, &word).propose(FIRST, 1, &word).vote(1, FIRST, 0..1).vote(2, FIRST, 0..1);
    scene.after(5_000).propose(FIRST, 1, &word).vote(1, FIRST, 0..2).vote(2, FIRST, 0..2);
    let steps = scene.steps();
    let decisions = steps.iter().filter_map(|step| step.strip_prefix("decided ")?.split(',').next());
    assert!(decisions.eq(["instance 0", "instance 1"]), "{steps:?}");
}

#[test]
fn a_vote_is_not_moved_before_the_one_that_made_the_majority() {
    let steps = Scene::default().vote(3, FIRST, 0..1).vote(1, FIRST, 0..2).vote(2, FIRST, 0..1).steps();
    assert_eq!(
        steps[2..],
        [
            "decided instance 0, chosen by A1 and A3 (2 of 3): [value not seen]",
            "A2 → learners accepted instance 0, ballot 1.P1"
        ]
    );
}

#[test]
fn live_lines_wait_until_it_is_quiet_and_later_retries_get_ever_fewer_lines() {
    let (mut scene, word) = (Scene::default(), lines_of("apple\n"));
    for _ in 0..20 {
        scene.submit(0, &word);
    }
    let (filter, mut text, mut now) = (Filter::default(), String::new(), Instant::now());
    let (mut interpreter, mut events) = (Interpreter::new(&[], &filter, Detail::Steps), Vec::new());
    let mut lines = Lines::default();
    crate::sighting::each(inputs(&[scene.run.whole()]), &filter, &mut Heard::default(), |sighting| {
        interpreter.see(&sighting, &mut events);
        events.drain(..).for_each(|event| lines.add(event));
        assert!(!lines.settle(now));
        now += Duration::from_millis(200);
        if lines.settle(now) {
            lines.release(0).expect("one is held").print(&mut text, false);
        }
    });
    let retries: Vec<&str> =
        text.lines().filter_map(|line| line.split_once('(')?.1.split(' ').next()).collect();
    assert_eq!(retries, ["1", "2", "4", "8", "16"]);
}

#[test]
fn any_value_is_safe_text() {
    let shown = |value: &[u8]| {
        let end = value.len() as u16 + 1;
        let steps =
            Scene::default().submit(0, &(LISTED | 1, [value, b"\n", &end.to_be_bytes()].concat())).steps();
        steps.concat().replace("C1 → proposers submit ", "")
    };
    assert_eq!(shown(b"a\nb\r\x1b[2J\0\\"), r#""a\nb\r\u{1b}[2J\0\\""#);
    assert_eq!(shown(b"\xff\xc3(\xc2\x9b"), r#""\xff\xc3(\u{9b}""#);
    assert_eq!(shown("Zürich 東京\u{202e}\u{2028}".as_bytes()), r#""Zürich 東京\u{202e}\u{2028}""#);
    assert_eq!((shown(br#"{"it's":1}"#), shown(b"")), (r#"'{"it\'s":1}'"#.into(), r#""""#.into()));
    assert_eq!(shown("𝄞".repeat(41).as_bytes()), format!("\"{}\"… (164 bytes)", "𝄞".repeat(40)));
    assert_eq!(shown(&[0xff; 99]), format!("\"{}\"… (99 bytes)", r"\xff".repeat(10)));
}

#[test]
fn a_long_batch_shows_its_first_values_and_a_split_value_is_shown_where_it_ends() {
    let numbers: String = (1..=100).map(|number| format!("{number}\n")).collect();
    let mut scene = Scene::default();
    scene.submit(0, &lines_of(&(numbers + "app"))).after(60_000).submit(1, &lines_of("le\n"));
    let steps = scene.submit(5, &lines_of("ar\nplum\n")).submit(6, &lines_of("fi")).steps();
    assert_eq!(
        steps.iter().map(|step| step.replace("C1 → proposers submit ", "")).collect::<Vec<_>>(),
        [
            r#""1" "2" "3" "4" "5" "6" "7" and 93 more"#,
            r#""apple""#,
            r#"…"ar" "plum""#,
            r#"a piece of "fi"…"#
        ]
    );
}

#[test]
fn a_stream_takes_a_line_a_second_for_each_step() {
    let (mut scene, full) = (Scene::default(), lines_of(&"apple\n".repeat(100)));
    for number in 0..150 {
        scene.propose(FIRST, number, &full).vote(1, FIRST, number..number + 1).vote(3, FIRST, 0..number + 1);
        scene.after(9_700);
    }
    let values = r#""apple" "apple" "apple" "apple" and"#;
    assert_eq!(
        scene.steps()[1..5],
        [
            format!(
                "P1 → acceptors accept instances 0 to 100, ballot 1.P1: {values} 10096 more (over 1.00 s)"
            ),
            "A1 A3 → learners accepted instances 0 to 100, ballot 1.P1 (over 1.00 s)".into(),
            format!(
                "decided instances 0 to 100, chosen by A1 and A3 (2 of 3): {values} 10096 more (over 1.00 s)"
            ),
            format!(
                "P1 → acceptors accept instances 101 to 149, ballot 1.P1: {values} 4896 more (over 480 ms)"
            ),
        ]
    );
}

#[test]
fn on_request_every_value_is_listed_in_the_line_of_its_own_batch() {
    let numbers: String = (1..=100).map(|number| format!("{number}\n")).collect();
    let mut scene = Scene::default();
    scene.propose(FIRST, 0, &lines_of(&(numbers + "app"))).propose(FIRST, 1, &lines_of("le\n"));
    let options = ExplainOptions { lists_all: true, ..ExplainOptions::default() };
    let steps = steps(&explained_with(inputs(&[scene.run.whole()]), options).text);
    assert!(steps[1].ends_with(r#" "98" "99" "100""#) && steps[1].matches('"').count() == 200, "{steps:?}");
    assert_eq!(steps[2], r#"P1 → acceptors accept instance 1, ballot 1.P1: "apple""#);
}

#[test]
fn a_damaged_packet_and_an_absent_instance_are_mentioned() {
    let mut scene = two_words();
    let absent = Filter { instances: Some(InstanceFilter { first: 9, last: 9 }), ..Filter::default() };
    assert!(explained(&[scene.run.whole()], absent.clone()).summary.contains("no proposal or vote"));
    *scene.run.datagrams[7].1.last_mut().expect("it has bytes") ^= 1;
    let warnings = explained(&[scene.run.whole()], absent).warnings;
    assert!(matches!(&warnings[..], [one] if one.contains("--malformed")), "{warnings:?}");
}

#[test]
fn a_leader_that_ends_in_order_resigns() {
    let farewell = Hello::farewell(ProcessId { role: Role::Proposer, id: 1, incarnation: 7 });
    let steps = Scene::default().watermark(FIRST, 0).send((Role::Proposer, 1), 0, &farewell, &[]).steps();
    assert_eq!(steps[1..], ["P1 resigns ballot 1.P1, because its process ends"]);
}

#[test]
fn a_value_of_a_mebibyte_takes_one_short_line_for_each_step() {
    let (mut scene, stream) = (Scene::default(), "x".repeat(1 << 20) + "\n");
    for (number, piece) in (0..).zip(stream.as_bytes().chunks(1024)) {
        let piece = lines_of(str::from_utf8(piece).expect("ASCII"));
        scene.submit(number, &piece).propose(FIRST, number, &piece);
        scene.vote(1, FIRST, number..number + 1).vote(2 + number as u16 % 2, FIRST, 0..number + 1);
    }
    let value = format!("\"{}\"… (1048576 bytes)", "x".repeat(40));
    let steps = scene.steps();
    assert!(steps.len() <= 8, "{steps:#?}");
    for step in [
        format!("C1 → proposers submit {value}"),
        format!("P1 → acceptors accept instances 0 to 1024, ballot 1.P1: {value}"),
        "A1 A2 → learners accepted instances 0 to 1024, ballot 1.P1".into(),
        format!("decided instances 1 to 1024, chosen by varying majorities: {value}"),
    ] {
        assert!(steps.iter().any(|own| own.starts_with(&step)), "{step}: {steps:#?}");
    }
}

#[test]
fn a_catch_up_takes_two_lines_and_a_comparison_is_no_catch_up() {
    let mut scene = Scene::default();
    scene.ask(0, 0).answer(0, "apple\n").ask(1, 1).answer(1, "pear\n").ask(2, 1).answer(1, "pear\n");
    assert_eq!(
        scene.steps(),
        [
            "L1 → proposers catch-up instances 0 and 1",
            r#"P1 → learners learn instances 0 and 1: "apple" "pear""#,
            "L1 → proposers compare instance 1, which it has, because the ballot has changed",
            r#"P1 → learners compare instance 1: "pear""#,
        ]
    );
    let counted = stat::text(&counted(&[scene.run.whole()]));
    assert!(
        counted.contains("repairs: 2 catch-up, 0 fetch, 2 value")
            && counted.contains("comparisons: 2 packets")
    );
}

#[test]
fn cut_and_sealed_packets_get_their_remedy() {
    let (mut scene, long) = (Scene::default(), lines_of(&"apple\n".repeat(100)));
    scene.submit(0, &long).propose(FIRST, 0, &long).vote(1, FIRST, 0..1).vote(2, FIRST, 0..1);
    let cut = scene.run.pcap(0, 200, |_| true);
    let Explanation { text, warnings, .. } = explained(std::slice::from_ref(&cut), Filter::default());
    assert!(text.ends_with("chosen by A1 and A2 (2 of 3): [cut from the capture]\n"), "{text}");
    assert!(matches!(&warnings[..], [one] if one.contains("--trace-snap 0")), "{warnings:?}");
    assert!(stat::text(&counted(&[cut])).contains("an unknown number of values in 1 instance"));

    let Explanation { text, warnings, .. } = explained(&[scene.sealed()], Filter::default());
    assert!(
        text.is_empty() && matches!(&warnings[..], [one] if one.contains("--key FILE")),
        "{text}{warnings:?}"
    );
}

#[test]
fn a_whole_copy_takes_the_place_of_a_cut_one_in_every_view() {
    let (mut scene, long) = (Scene::default(), lines_of(&"apple\n".repeat(100)));
    for number in 0..3 {
        scene.propose(FIRST, number, &long).vote(1, FIRST, 0..number + 1).vote(2, FIRST, 0..number + 1);
    }
    // The whole copies come after the decisions.
    let files = [scene.run.pcap(0, 200, |_| true), scene.run.pcap(5_000, usize::MAX, |_| true)];
    assert_eq!(steps(&explained(&files, Filter::default()).text), scene.steps());
    let counted = stat::text(&counted(&files));
    assert!(counted.contains("\n300 values in 3 instances") && !counted.contains("cut by"));
    assert!(!drawn(inputs(&files)).0.contains("cut from"));
}

#[test]
fn a_filter_selects_lines_and_takes_no_evidence_away() {
    let mut scene = Scene::default();
    scene.propose(FIRST, 0, &lines_of("apple\n")).propose(FIRST, 1, &lines_of("pear\n"));
    scene.vote(1, FIRST, 0..2).vote(2, FIRST, 0..2);
    let selected = |filter| steps(&explained(&[scene.run.whole()], filter).text);
    let decision = r#"decided instance 1, chosen by A1 and A2 (2 of 3): "pear""#;
    assert_eq!(
        selected(Filter { instances: Some(InstanceFilter { first: 1, last: 1 }), ..Filter::default() }),
        [
            "P1 leads ballot 1.P1",
            r#"P1 → acceptors accept instance 1, ballot 1.P1: "pear""#,
            "A1 A2 → learners accepted instance 1, ballot 1.P1",
            decision
        ]
    );
    let late = selected(Filter { since_ns: Some(300_000), ..Filter::default() });
    assert_eq!((late.len(), late[2].as_str()), (3, decision));
    assert_eq!(selected(Filter { clients: vec![1], ..Filter::default() }), scene.steps()[1..]);
    assert!(selected(Filter { clients: vec![2], ..Filter::default() }).is_empty());
}

#[test]
fn the_elections_before_an_instance_belong_to_it() {
    let only = Filter { instances: Some(InstanceFilter { first: 0, last: 0 }), ..Filter::default() };
    let mut scene = adoption("apple\n");
    let steps_before = scene.steps();
    scene.watermark(SECOND, 1).watermark(Ballot::new(3, 1, 7), 1);
    assert_eq!(steps(&explained(&[scene.run.whole()], only).text), steps_before);
}

fn drawn(inputs: Vec<CaptureInput>) -> (String, FlowSummary) {
    let (filter, format) = (Filter::default(), PictureFormat::Svg);
    let options = FlowOptions { filter, is_explained: true, format, events_max: 100, title: String::new() };
    flow(inputs, &options, &mut Heard::default())
}

#[test]
fn the_picture_has_the_packets_that_have_a_line() {
    let (picture, summary) = drawn(inputs(&[two_words().run.whole()]));
    assert_eq!(summary.packets, 10, "all but the heartbeat, the repeated vote and the last watermark");
    let words = "instance 0: &quot;apple&quot; &quot;pear&quot;<";
    for label in
        [">prepare 1.P1<", ">promise 1.P1<", &format!(">accept {words}"), &format!(">decided {words}")]
    {
        assert!(picture.contains(label), "{label}");
    }
}

#[test]
fn the_picture_has_the_first_retry_that_arrives() {
    let mut scene = Scene::default();
    for _ in 0..9 {
        scene.propose(FIRST, 0, &lines_of("apple\n"));
    }
    let files = [scene.run.whole(), scene.run.pcap(5, usize::MAX, |at| at >= 6)];
    assert_eq!(drawn(with_trace(&files)).1.packets, 1 + 3 + 1);
}

#[test]
fn a_planned_handover_is_no_silence() {
    let (mut scene, offer) = (Scene::default(), flags::LEADING | flags::WAITING);
    scene.watermark(FIRST, 0).send((Role::Proposer, 1), offer, &Heartbeat::new_zeroed(), &[]);
    assert!(scene.prepare(SECOND).steps()[1].ends_with("; P1 has offered to hand over"));
}

#[test]
fn a_value_is_not_decided_above_the_line_that_submits_it() {
    let (mut scene, full) = (Scene::default(), lines_of(&"apple\n".repeat(100)));
    for number in [0, 1] {
        let body = Submit { ends: full.0.into(), ..Submit::new(7, 0) };
        scene.send((Role::Client, 1 + number as u16), 0, &body, &[&full.1]).propose(FIRST, number, &full);
        scene.vote(1, FIRST, number..number + 1).vote(2, FIRST, number..number + 1);
    }
    let steps = scene.steps();
    let decisions: Vec<_> = (0..steps.len()).filter(|at| steps[*at].starts_with("decided")).collect();
    assert!(steps[5].contains(" submit ") && decisions == [4, 8], "{steps:#?}");
}

#[test]
fn a_vote_is_abandoned_once_another_value_is_decided() {
    assert!(adoption("apple\n").steps().iter().all(|step| !step.contains("abandoned")));
    let steps = adoption("plum\n").steps();
    assert_eq!(steps[10..], [r#"abandoned instance 0, ballot 1.P1: "apple", which A1 had accepted"#]);
}

#[test]
fn an_empty_entry_has_no_line_unless_its_instance_is_asked_for() {
    let (mut scene, empty) = (Scene::default(), (LISTED | wire::DIGESTED, vec![1; 8]));
    scene.submit(0, &empty).propose(FIRST, 0, &empty).vote(1, FIRST, 0..1).vote(2, FIRST, 0..1);
    assert_eq!(
        scene.submit(1, &lines_of("apple\n")).steps(),
        ["P1 leads ballot 1.P1", r#"C1 → proposers submit "apple""#]
    );
    let only = Filter { instances: Some(InstanceFilter { first: 0, last: 0 }), ..Filter::default() };
    assert!(explained(&[scene.run.whole()], only).text.ends_with("(2 of 3): [empty entry]\n"));
}

#[test]
fn a_loss_needs_a_trace_that_goes_on_without_the_packet() {
    let mut scene = Scene::default();
    for number in 0..3 {
        scene.propose(FIRST, number, &lines_of("apple\n"));
    }
    for _ in 0..15 {
        scene.after(100_000).watermark(FIRST, 0);
    }
    let fourth_line = |trace: Vec<u8>| steps_with_trace(&scene.run, trace).swap_remove(3);
    let trace = |keep: fn(usize) -> bool| scene.run.pcap(5, usize::MAX, keep);
    assert_eq!(fourth_line(trace(|at| at != 1)), "P1 → acceptors lost at A2: accept instance 1, ballot 1.P1");
    assert_eq!(fourth_line(trace(|at| at < 2)), "A2 ends its trace stops here");
    assert!(fourth_line(trace(|at| at > 1)).contains(" accept instance 2"), "the trace begins later");
}

#[test]
fn a_process_takes_no_step_between_its_end_and_its_return() {
    // The trace has only the first vote. The others follow after these pauses, and perhaps after a restart.
    let verbs = |pauses_ms: &[u32], starts| {
        let mut scene = Scene::default();
        scene.vote(2, FIRST, 0..1).run.starts = starts;
        for (instance, pause_ms) in (1..).zip(pauses_ms) {
            scene.after(pause_ms * 1000).send((Role::Learner, 1), 0, &Hello::new_zeroed(), &[]);
            scene.vote(2, FIRST, instance..instance + 1);
        }
        scene.after(2_000_000).send((Role::Learner, 1), 0, &Hello::new_zeroed(), &[]);
        let steps = steps_with_trace(&scene.run, scene.run.pcap(0, usize::MAX, |at| at == 0));
        let verb =
            |step: &String| if step.contains("accepted") { "votes".into() } else { step[3..].to_owned() };
        steps.iter().map(verb).collect::<Vec<_>>().join("; ")
    };
    assert_eq!(verbs(&[80], 0), "votes; votes; ends its trace stops here");
    assert_eq!(verbs(&[600, 600], 0), "votes; votes; votes");
    assert_eq!(verbs(&[1500], 0), "votes; ends its trace stops here; returns it is heard again; votes");
    assert_eq!(verbs(&[80], 1), "votes; ends its trace stops here; returns it has started again; votes");
}

#[test]
fn a_value_is_followed_to_its_ack_and_to_each_learner_and_nothing_is_said_twice() {
    let mut scene = two_words();
    scene.acknowledge(1).acknowledge(1).report(1, 0).report(1, 1).report(1, 1).report(2, 1);
    assert_eq!(
        scene.steps()[7..],
        [
            r#"P1 → C1 ack "apple" "pear""#,
            "L1 → P1 delivered up to instance 0",
            "L2 → P1 delivered up to instance 0"
        ]
    );
    let picture = drawn(inputs(&[scene.run.whole()])).0;
    assert!(picture.contains(">ack &quot;apple&quot; ") && picture.contains(">delivered up to instance 0<"));
    assert_eq!(scene.acknowledge(4).steps()[10], "P1 → C1 ack entries 1 to 3", "their submits are not seen");
}

#[test]
fn a_kind_is_the_word_of_a_step_or_the_name_of_its_packet() {
    let mut scene = adoption("plum\n");
    scene.acknowledge(1).report(1, 1).ask(0, 0).answer(0, "plum\n");
    let selected = |kinds: &[&'static str]| {
        explained(&[scene.run.whole()], Filter { kinds: kinds.into(), ..Filter::default() }).text
    };
    let all = selected(&[]);
    let word = |line: &str| line.chars().skip(33).take_while(|letter| *letter != ' ').collect::<String>();
    for line in all.lines() {
        let verb = VERBS.into_iter().find(|verb| *verb == word(line)).expect(line);
        assert!(selected(&[verb]).lines().eq(all.lines().filter(|line| word(line) == verb)), "{verb}");
    }
    assert_eq!(selected(&["1a", "abandoned"]), selected(&["prepare", "abandoned"]));
    assert_eq!(selected(&["1a", "abandoned"]).lines().count(), 2);
}

#[test]
fn decisions_out_of_order_share_a_line_that_names_its_gaps() {
    let decided = |order: &[u64]| {
        let mut scene = Scene::default();
        for number in 0..12 {
            scene.propose(FIRST, number, &lines_of(&format!("value {number}\n").repeat(10)));
        }
        for &number in order {
            scene.vote(1, FIRST, number..number + 1).vote(2, FIRST, number..number + 1);
        }
        scene.steps()[3..].join("\n").replace(", chosen by A1 and A2 (2 of 3)", "")
    };
    let first = r#""value 0" "value 0" "value 0" and"#;
    assert_eq!(decided(&[3, 1, 4, 0, 2]), format!("decided instances 0 to 4: {first} 47 more"));
    assert_eq!(decided(&[5, 0, 2, 1]), format!("decided instances 0 to 2 and 5: {first} 37 more"));
    assert_eq!(decided(&[0, 2, 4, 6, 8, 9]), format!("decided 6 instances between 0 and 9: {first} 57 more"));
}

#[test]
fn the_losses_of_one_outage_share_a_line_and_can_be_drawn_alone() {
    let mut scene = Scene::default();
    for number in [0..50, 1..50, 50..51].into_iter().flatten() {
        scene.propose(FIRST, number, &lines_of("apple\n"));
    }
    for _ in 0..5 {
        scene.after(100_000).watermark(FIRST, 0);
    }
    let files = [scene.run.whole(), scene.run.pcap(5, usize::MAX, |at| !(1..99).contains(&at))];
    let filter = Filter { kinds: vec!["lost"], ..Filter::default() };
    let options = ExplainOptions { filter: filter.clone(), ..ExplainOptions::default() };
    assert_eq!(
        steps(&explained_with(with_trace(&files), options).text),
        ["P1 → acceptors lost 98 times at A2: accept instances 1 to 49, ballot 1.P1"]
    );
    let format = PictureFormat::Svg;
    let options = FlowOptions { filter, is_explained: true, format, events_max: 200, title: String::new() };
    assert_eq!(flow(with_trace(&files), &options, &mut Heard::default()).1.packets, 98);
}

#[test]
fn a_late_vote_for_a_forgotten_instance_counts_for_no_other() {
    let mut scene = Scene::default();
    let steps = scene.vote(1, FIRST, 0..1).vote(2, FIRST, 4096..4097).vote(3, FIRST, 0..1).steps();
    assert!(steps.len() == 2 && !steps.concat().contains("decided"), "{steps:?}");
}

#[test]
fn a_vote_for_billions_of_instances_is_read_only_as_far_as_can_be_counted() {
    let steps = Scene::default().vote(1, FIRST, 0..u64::from(u32::MAX)).steps();
    assert_eq!(steps, ["A1 → learners accepted instances 0 to 4095, ballot 1.P1"]);
}
