//! Stories of small runs.

use super::*;
use crate::capture::samples::{Heard, inputs};
use crate::explain::tests::{FIRST, SECOND, Scene, lines_of, steps};
use wire::{EntryHeader, Phase2a, Role};
use zerocopy::IntoBytes;

fn story_of(file: Vec<u8>, subject: Subject) -> String {
    let (files, host) = ([file], &mut Heard::default());
    tell(inputs(&files), subject, &find(inputs(&files), subject, host), host)
}

#[track_caller]
fn assert_tells(scene: &Scene, subject: Subject, parts: &[&str]) -> String {
    let story = story_of(scene.run.whole(), subject);
    parts.iter().for_each(|part| assert!(story.contains(part), "{part}: {story}"));
    story
}

#[test]
fn an_instance_is_told_with_the_election_that_it_waited_for_and_the_time_of_each_step() {
    let (mut scene, other, apple) = (Scene::default(), lines_of("other\n"), lines_of("apple\n"));
    scene
        .submit(0, &other)
        .submit(1, &apple)
        .prepare(SECOND)
        .propose(SECOND, 0, &other)
        .propose(SECOND, 1, &apple);
    scene.vote(1, SECOND, 0..2).vote(1, SECOND, 0..2).vote(3, SECOND, 1..2).acknowledge(2);
    let times = [
        "0.000300 s  submit → 2a",
        "0.000300 s  2a → decision",
        "0.000100 s  decision → ack",
        "0.000700 s  submit → ack",
    ];
    let story = assert_tells(&scene, Subject::Instance(1), &times);
    assert_eq!(
        steps(story.split_once("\n\n").expect("it has a summary").0),
        [
            r#"C1 → proposers submit "apple""#,
            "P2 → acceptors prepare ballot 2.P2, from instance 0 on",
            "P2 leads ballot 2.P2",
            r#"P2 → acceptors accept instance 1, ballot 2.P2: "apple""#,
            "A1 A3 → learners accepted instance 1, ballot 2.P2",
            r#"decided instance 1, chosen by A1 and A3 (2 of 3): "apple""#,
            r#"P1 → C1 ack "other" "apple""#,
        ]
    );
}

#[test]
fn a_value_is_found_by_its_text_and_followed_to_its_ack_and_each_delivery() {
    let mut scene = Scene::default();
    scene.decide(0, &lines_of("pears\napp")).acknowledge(1).report(1, 1).after(2_000_000);
    scene.decide(1, &lines_of("le\n")).acknowledge(2).report(1, 2).after(2_000_000);
    scene.decide(2, &lines_of("pear\npear\n")).acknowledge(3).report(2, 3).report(1, 3);
    let story =
        assert_tells(&scene, Subject::Text(b"pear"), &["entry 2: in instance 2", "first of 2 values"]);
    assert_eq!(
        steps(story.split_once("\n\n").expect("it has a summary").0)[5..],
        [
            r#"P1 → C1 ack "pear" "pear""#,
            "L2 → P1 delivered up to instance 2",
            "L1 → P1 delivered up to instance 2"
        ]
    );
    assert_tells(
        &scene,
        Subject::Text(b"apple"),
        &["entry 0: in 2 instances, from 0 to 1", "takes 2 entries"],
    );
    assert_tells(&scene, Subject::Text(b"pea"), &["entry 0: in instance 0", "first of 3 values"]);
    let late = story_of(scene.run.pcap(0, usize::MAX, |at| at >= 12), Subject::Text(b"pear"));
    assert!(late.contains("first of 2 values"), "the capture lacks the entry before: {late}");
    assert_tells(
        &scene,
        Subject::Text(b"le"),
        &["nothing about the value \"le\" is in", "only the beginnings"],
    );
    assert_tells(&scene, Subject::Text(b"\x1b[2J"), &[r#"the value "\u{1b}[2J" is"#]);
}

#[test]
fn what_the_capture_does_not_show_is_said() {
    let mut scene = Scene::default();
    scene.propose(FIRST, 1, &lines_of("a\n")).vote(1, FIRST, 1..2);
    let gaps = ["submit → 2a: the capture shows no submit", "2a → decision: the capture shows no decision"];
    assert!(!assert_tells(&scene, Subject::Instance(1), &gaps).contains(" decided "));
    assert_eq!(
        story_of(scene.run.whole(), Subject::Instance(2)),
        "nothing about instance 2 is in the capture\n"
    );
    assert!(story_of(scene.sealed(), Subject::Instance(1)).contains("without --key FILE"));
}

#[test]
fn a_value_is_followed_only_in_the_latest_start_of_its_client() {
    let mut scene = Scene::default();
    scene.submit(0, &lines_of("apple\n")).propose(FIRST, 0, &lines_of("apple\n")).after(5_000_000);
    scene.send((Role::Client, 1), 0, &wire::Submit::new(8, 0), &[b"plum\n"]);
    let entry = EntryHeader::new(1, 8, 0, 5);
    scene.send((Role::Proposer, 2), 0, &Phase2a::new(0, 0, 2), &[entry.as_bytes(), b"plum\n"]);
    scene.vote(1, SECOND, 0..1).vote(2, SECOND, 0..1);
    let parts =
        ["0.000100 s  submit → 2a", "0.000200 s  2a → decision", "latest of 2 starts", "--instance 0 shows"];
    assert_eq!(
        assert_tells(&scene, Subject::Value { client: 1, number: 0 }, &parts).matches("  submit    ").count(),
        1
    );
}

#[test]
fn a_value_in_pieces_is_followed_through_all_its_instances_and_no_other() {
    let (mut scene, value) = (Scene::default(), Subject::Value { client: 1, number: 3 });
    let (first, last) = (lines_of("begins"), lines_of(" and ends\n"));
    scene.submit(3, &first).propose(FIRST, 3, &first).vote(1, FIRST, 3..4).vote(2, FIRST, 3..4);
    scene.propose(FIRST, 4, &last).propose(FIRST, 5, &lines_of("other\n")).acknowledge(4);
    let parts =
        ["in 2 instances, from 3 to 4", "takes 2 entries", "shows no decision of all", "shows no ack of all"];
    assert!(!assert_tells(&scene, value, &parts).contains("other"));
    scene.vote(1, FIRST, 3..6).vote(2, FIRST, 3..6);
    assert_tells(&scene, value, &["0.000700 s  first 2a → decision of all"]);
}

#[test]
fn of_two_batches_proposed_for_an_instance_the_decided_one_is_timed() {
    let mut scene = Scene::default();
    scene.propose(FIRST, 1, &lines_of("apple\n"));
    let entry = EntryHeader::new(1, 7, 0, 5);
    scene.submit(0, &lines_of("plum\n"));
    scene.send((Role::Proposer, 2), 0, &Phase2a::new(1, 0, 2), &[entry.as_bytes(), b"plum\n"]);
    scene.vote(1, SECOND, 1..2).vote(2, SECOND, 1..2).acknowledge(1);
    let times = ["0.000100 s  submit → 2a", "0.000200 s  2a → decision", "0.000100 s  decision → ack"];
    assert_tells(&scene, Subject::Instance(1), &times);
}

#[test]
fn an_empty_first_entry_has_its_submit_and_the_wait_for_a_leader() {
    let (mut scene, question, empty) = (Scene::default(), lines_of(""), (wire::LISTED, Vec::new()));
    scene
        .submit(0, &question)
        .after(4_999_900)
        .submit(0, &question)
        .submit(0, &empty)
        .propose(FIRST, 0, &empty);
    assert_tells(
        &scene,
        Subject::Instance(0),
        &["5.000000 s  C1 asked for a leader", "0.000100 s  submit → 2a"],
    );
}

#[test]
fn a_learners_comparison_is_no_repair() {
    for (have_until, is_repair) in [(1, true), (2, false)] {
        let mut scene = Scene::default();
        scene.vote(1, FIRST, 1..2).vote(2, FIRST, 1..2).ask(have_until, 1).answer(1, "a\n");
        let story = story_of(scene.run.whole(), Subject::Instance(1));
        assert_eq!(story.contains("0.000200 s  decision → first repair"), is_repair, "{story}");
    }
}

#[test]
fn of_cut_packets_the_beginning_is_told() {
    let (mut scene, long) = (Scene::default(), lines_of(&"apple\n".repeat(100)));
    scene.submit(1, &long).propose(FIRST, 1, &long).vote(1, FIRST, 1..2).vote(2, FIRST, 1..2);
    let story = |subject| story_of(scene.run.pcap(0, 200, |_| true), subject);
    assert!(story(Subject::Instance(1)).contains("0.000200 s  2a → decision"));
    let value = story(Subject::Value { client: 1, number: 1 });
    assert!(value.contains("submit    [cut from the capture]") && !value.contains("shows no 2a"), "{value}");
    assert!(story(Subject::Instance(1)).contains("has cut the batch that would identify the submit"));
    assert!(story(Subject::Value { client: 1, number: 9 }).starts_with("nothing about entry 9"));
}

#[test]
fn a_value_is_abandoned_if_its_instance_decides_another_and_nobody_proposes_it_again() {
    let (mut scene, fig) = (Scene::default(), Subject::Text(b"fig"));
    scene.propose(FIRST, 1, &lines_of("fig\n")).vote(1, FIRST, 1..2);
    let mut decide = |instance, client, text: &[u8]| {
        let entry = EntryHeader { ends: 1.into(), ..EntryHeader::new(client, 7, 1, text.len()) };
        scene.send((Role::Proposer, 2), 0, &Phase2a::new(instance, 0, 2), &[entry.as_bytes(), text]);
        scene.vote(2, SECOND, instance..instance + 1).vote(3, SECOND, instance..instance + 1);
        story_of(scene.run.whole(), fig)
    };
    let story = decide(1, 2, b"plum\n");
    assert!(
        story.contains("entry 1: abandoned in instance 1\n") && !story.contains("no decision"),
        "{story}"
    );
    let story = decide(2, 1, b"fig\n");
    assert!(story.contains("entry 1: in instance 2\n") && story.contains(" s  2a → decision"), "{story}");
}

#[test]
fn a_value_deep_in_its_batch_is_named() {
    let (mut scene, numbers) = (Scene::default(), String::from_iter((1..=99).map(|n| format!("{n}\n"))));
    scene.decide(0, &lines_of(&numbers));
    assert_tells(&scene, Subject::Text(b"50"), &[r#"Value 50 of that entry matches "50"."#]);
}
