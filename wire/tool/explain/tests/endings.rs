//! The last lines of small runs. `paxos-tests/simulated/captures/endings.rs` plants faults in whole clusters.

use super::*;
use crate::story::{Subject, find, tell};

fn ending(scene: &Scene, filter: Filter) -> Vec<String> {
    steps_and_ending(&explained(&[scene.run.whole()], filter).text).1
}

/// The leader repeats a proposal that has one vote.
fn lone_vote(value: &str, seconds: u32) -> Scene {
    let (mut scene, value) = (Scene::default(), lines_of(value));
    scene.decide(0, &lines_of("apple\n")).acknowledge(1).watermark(FIRST, 1).report(1, 1).submit(1, &value);
    for _ in 0..=seconds {
        scene.propose(FIRST, 1, &value).vote(1, FIRST, 1..2).after(1_000_000);
    }
    scene
}

#[test]
fn a_value_that_waits_is_named_with_its_votes_and_gets_a_cause_once_it_has_waited() {
    let position = "position L1 had delivered 1 of 1 instance";
    let undecided = r#"undecided instance 1, ballot 1.P1: "pear", with the vote of A1 (1 of 3)"#;
    assert_eq!(ending(&lone_vote("pear\n", 0), Filter::default()), [position, undecided]);
    assert_eq!(
        ending(&lone_vote("pear\n", 6), Filter::default()),
        [
            position,
            r#"waits C1 for the ack of "pear", since 0.000700 s"#,
            undecided,
            "heard A1 and P1, but no longer A2, L1 and C1",
            "stalled there is no majority: the capture shows only A1 of 3 acceptors",
        ]
    );
    let soon = ending(&lone_vote("pear\n", 2), Filter::default());
    assert_eq!(soon[4], "stalled P1 gets no majority for instance 1", "A2 may still run");
}

#[test]
fn every_view_ends_with_the_cause_and_values_stay_text() {
    let (files, host) = ([lone_vote("<b>\x1b\n", 6).run.whole()], &mut Heard::default());
    let subject = Subject::Text(b"<b>");
    let story = tell(inputs(&files), subject, &find(inputs(&files), subject, host), host);
    let picture = drawn(inputs(&files)).0;
    for view in [&story, &picture, &stat::text(&counted(&files))] {
        assert!(view.contains("there is no majority: ") && !view.contains('\x1b'), "{view}");
    }
    assert!(
        picture.contains(">undecided: instance 1, ballot 1.P1: &quot;&lt;b&gt;") && !picture.contains("<b>")
    );
}

#[test]
fn a_filter_for_a_decided_instance_or_an_earlier_time_has_no_ending() {
    let (scene, only) = (lone_vote("pear\n", 6), |first| Some(InstanceFilter { first, last: first }));
    assert!(ending(&scene, Filter { instances: only(0), ..Filter::default() }).is_empty());
    assert!(ending(&scene, Filter { until_ns: Some(1_000_000), ..Filter::default() }).is_empty());
    assert_eq!(ending(&scene, Filter { instances: only(1), ..Filter::default() }).len(), 3);
}

#[test]
fn a_question_has_a_line_only_if_nobody_answers_it_and_a_new_leader_ends_the_wait() {
    let asking = |times| {
        let mut scene = Scene::default();
        for _ in 0..times {
            scene.submit(0, &lines_of("")).after(499_900);
        }
        scene
    };
    assert!(asking(2).steps().is_empty() && ending(&asking(2), Filter::default()).is_empty());
    let mut scene = asking(5);
    assert_eq!(
        scene.steps(),
        ["C1 → proposers question who leads? It has had no answer for a second (2 retries in 1.00 s)"]
    );
    assert_eq!(
        ending(&scene, Filter::default()),
        ["waits C1 for a leader, since 0.000000 s", "heard C1", "stalled no proposer is heard"]
    );
    assert!(drawn(inputs(&[scene.run.whole()])).0.contains(">question: who leads?<"));
    assert!(ending(scene.watermark(FIRST, 0), Filter::default()).is_empty());
}

#[test]
fn a_capture_without_the_acks_or_the_values_invents_no_wait() {
    let mut scene = Scene::default();
    scene.decide(0, &lines_of(&"apple\n".repeat(100))).after(3_000_000).watermark(FIRST, 1);
    for snap in [usize::MAX, 200] {
        let text = explained(&[scene.run.pcap(0, snap, |_| true)], Filter::default()).text;
        assert!(steps_and_ending(&text).1.is_empty(), "{text}");
    }
}

#[test]
fn only_a_long_capture_proves_that_an_idle_cluster_has_no_leader() {
    let idle = |seconds| {
        let mut scene = Scene::default();
        for _ in 0..=seconds {
            scene.send((Role::Proposer, 2), 0, &Heartbeat::new_zeroed(), &[]).after(1_000_000);
        }
        ending(&scene, Filter::default())
    };
    assert!(idle(2).is_empty());
    assert_eq!(idle(6), ["heard P2", "stalled no proposer leads"]);
}

#[test]
fn a_leader_that_is_stopped_with_its_cluster_is_no_stall() {
    let farewell = Hello::farewell(ProcessId { role: Role::Proposer, id: 1, incarnation: 7 });
    let mut scene = Scene::default();
    scene.watermark(FIRST, 0).after(3_000_000).send((Role::Proposer, 1), 0, &farewell, &[]);
    scene.send((Role::Proposer, 1), 0, &Heartbeat::new_zeroed(), &[]);
    assert!(ending(&scene, Filter::default()).is_empty());
}

#[test]
fn a_learner_is_stuck_if_it_repeats_an_old_position_but_a_replica_is_judged_by_its_status() {
    let mut scene = Scene::default();
    scene.send((Role::Learner, 3), 0, &Hello::with_traits(wire::level::HIGHEST, 0), &[]).report(1, 2);
    for _ in 0..2 {
        scene.watermark(FIRST, 9).report(2, 2).report(3, 2).after(1_500_000);
    }
    let (decided_until, known_until, period_ms) = (9.into(), 9.into(), 1000.into());
    let status =
        wire::ProcessStatus { decided_until, known_until, period_ms, ..wire::ProcessStatus::new_zeroed() };
    scene.send((Role::Learner, 3), 0, &status, &[]);
    assert_eq!(
        ending(&scene, Filter::default())[..3],
        [
            "position L1 had delivered 2 of 9 instances, and may have gone on",
            "position L3 had delivered 9 of 9 instances",
            "stuck L2 at 2 of 9 instances, since 0.000300 s",
        ]
    );
}

#[test]
fn a_crowd_of_learners_takes_few_lines() {
    let mut scene = Scene::default();
    scene.watermark(FIRST, 50);
    for id in 1..=200 {
        scene.report(id, u64::from(id.min(50)));
    }
    let lines = ending(&scene, Filter::default());
    assert_eq!(
        (lines.len(), lines[7].as_str()),
        (8, "position and 43 more such lines; --from selects a process")
    );
    let from = vec![crate::dump::SenderId { role: Role::Learner, id: 99 }];
    let one = ending(&scene, Filter { from, ..Filter::default() });
    assert_eq!(one, ["position L99 had delivered 50 of 50 instances"]);
}

#[test]
fn a_client_learns_from_the_acks_that_its_leader_has_lost_the_majority() {
    let (mut scene, pear) = (Scene::default(), lines_of("pear\n"));
    for (flags, heard) in [(flags::LEADING, 0b111), (0, 0b1)] {
        let ack = Ack { ballot: FIRST.into(), heard: heard.into(), blank: 0.into() };
        scene.after(2_000_000).submit(0, &pear).send((Role::Proposer, 1), flags, &ack, &[]);
    }
    assert_eq!(
        ending(&scene, Filter::default())[2],
        "stalled no proposer leads, and there is no majority: P1 hears 1 of at least 3 acceptors"
    );
}

#[test]
fn a_process_that_has_only_greeted_is_not_missed() {
    let (mut scene, hello) = (Scene::default(), Hello::new_zeroed());
    scene.send((Role::Learner, 1), 0, &hello, &[]).report(2, 0).after(6_000_000);
    scene.send((Role::Acceptor, 1), 0, &hello, &[]);
    assert!(ending(&scene, Filter::default()).contains(&"heard A1, but no longer L2".into()));
}

#[test]
fn a_proposers_status_shows_that_it_hears_no_acceptor() {
    let mut scene = Scene::default();
    let status = wire::ProcessStatus { period_ms: 1000.into(), ..wire::ProcessStatus::new_zeroed() };
    for _ in 0..2 {
        scene.send((Role::Proposer, 1), 0, &status, &[]).after(6_000_000);
    }
    assert_eq!(
        ending(&scene, Filter::default())[1],
        "stalled no proposer leads, and there is no majority: P1 hears 0 voting acceptors"
    );
}

#[test]
fn a_group_that_a_trace_never_hears_has_losses() {
    let mut scene = Scene::default();
    scene.send((Role::Acceptor, 1), 0, &Hello::new_zeroed(), &[]).vote(1, FIRST, 0..1);
    for _ in 0..4 {
        scene.after(1_000_000).send((Role::Proposer, 1), 0, &Heartbeat::new_zeroed(), &[]);
    }
    let files = [scene.run.whole(), scene.run.pcap(0, usize::MAX, |at| at != 1)];
    for (name, listens) in [("P1.pcap", true), ("A2.pcap", false)] {
        let mut inputs = inputs(&files);
        inputs[1].name = name.into();
        let text = explained_with(inputs, ExplainOptions::default()).text;
        assert_eq!(text.contains(" lost "), listens, "{text}");
    }
}

#[test]
fn a_silent_leader_is_missed_although_nothing_waits() {
    let mut scene = Scene::default();
    scene.watermark(FIRST, 0).after(4_000_000).report(1, 0);
    assert_eq!(ending(&scene, Filter::default()).len(), 1);
    assert_eq!(
        ending(scene.after(2_000_000).report(1, 0), Filter::default())[1..],
        ["heard L1, but no longer P1", "stalled no proposer is heard; L1 may be deaf"]
    );
    assert_eq!(ending(scene.report(2, 0), Filter::default())[2], "stalled no proposer is heard");
}

#[test]
fn an_idle_client_does_not_miss_its_leader() {
    let (mut scene, ack) = (Scene::default(), Ack { ballot: FIRST.into(), ..Ack::new_zeroed() });
    scene.send((Role::Proposer, 1), flags::LEADING, &ack, &[]).after(6_000_000);
    assert!(
        ending(scene.send((Role::Client, 1), 0, &Hello::new_zeroed(), &[]), Filter::default()).is_empty()
    );
}
