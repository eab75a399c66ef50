//! What the table, the JSON object and the metrics show of one and the same cluster.

use super::{json, metrics, table};
use paxos_admin::health::scene::{S, Scene};
use wire::{ReplicaCondition, Role};

#[test]
fn the_table_the_object_and_the_metrics_show_a_replica() {
    let mut scene = Scene::healthy();
    scene.replica(1, |_| ());
    let (findings, mut text) = (scene.findings(), String::new());
    table::write(&mut text, (None, table::Rows::Overview), &scene.cluster, &findings, scene.now).unwrap();
    let row = text.lines().find(|line| line.starts_with("L1")).unwrap();
    assert!(["  ready", "00000010.999.0", "00000010.700.0"].iter().all(|cell| row.contains(cell)), "{text}");
    let object = json::object(&scene.cluster, &findings, scene.now);
    let replicas: Vec<_> =
        object["processes"].as_array().unwrap().iter().filter_map(|one| one["replica"].as_object()).collect();
    assert_eq!(
        (replicas.len(), &replicas[0]["saved"], &object["healthy"]),
        (1, &"00000010.700.0".into(), &true.into())
    );
    let page = include_str!("../../watch/json.md");
    assert!(replicas[0].keys().all(|field| page.contains(&format!("`{field}`"))));
    let page = metrics::text(&scene.cluster, &findings, scene.now);
    assert!(
        page.contains("paxos_replica_saved_instance{role=\"learner\",id=\"1\",host=\"10.0.0.1\"} 700\n"),
        "{page}"
    );
}

#[test]
fn the_headline_names_who_holds_the_level_back() {
    let mut scene = Scene::healthy();
    for key in scene.cluster.processes().map(|process| process.key()).collect::<Vec<_>>() {
        scene.change(key, |status| status.version_minor = u16::MAX.into());
    }
    scene.change(scene.key(Role::Learner, 2), |status| status.version_minor = 2.into());
    scene.pass(S);
    let mut text = String::new();
    table::write(&mut text, (None, table::Rows::Overview), &scene.cluster, &[], scene.now).unwrap();
    assert!(text.contains("level 1, held back by L2\n"), "{text}");
}

#[test]
fn a_stuck_replica_shows_everywhere_although_its_learner_is_not_heard() {
    let mut scene = Scene::healthy();
    scene.join((Role::Proposer, 3, 13), |_| {});
    scene.pulse(3, ReplicaCondition::Stuck, "");
    let (findings, mut text) = (scene.findings(), String::new());
    table::write(&mut text, (None, table::Rows::Overview), &scene.cluster, &findings, scene.now).unwrap();
    assert!(text.lines().any(|line| line.contains("L3 ") && line.contains("  stuck")), "{text}");
    assert!(
        text.contains("replica 3 on 10.0.0.1 is stuck: its state machine has not returned for 7 s"),
        "{text}"
    );
    let object = json::object(&scene.cluster, &findings, scene.now);
    assert_eq!((&object["replicas"][0]["condition"], &object["healthy"]), (&"stuck".into(), &false.into()));
    let page = metrics::text(&scene.cluster, &findings, scene.now);
    for (name, value) in [("stuck", 1), ("failed", 0), ("ready", 0)] {
        let line = format!("paxos_replica_{name}{{role=\"learner\",id=\"3\",host=\"10.0.0.1\"}} {value}\n");
        assert!(page.contains(&line), "{line}{page}");
    }
}

#[test]
fn two_thousand_processes_fit_a_screen_or_two() {
    let mut scene = Scene::healthy();
    for (role, id) in (100..1100).flat_map(|id| [(Role::Client, id), (Role::Learner, id)]) {
        scene.join((role, id, 7), |_| {});
    }
    scene.pass(2 * S);
    let told = |scene: &Scene, rows| {
        let mut text = String::new();
        table::write(&mut text, (Some(100), rows), &scene.cluster, &scene.findings(), scene.now).unwrap();
        text
    };
    let text = told(&scene, table::Rows::Overview);
    assert!(
        text.lines().count() < 15 && text.contains("and 1,001 more clients and 1,002 more learners"),
        "{text}"
    );
    assert!(told(&scene, table::Rows::All).lines().count() > 2000);
    (100..600).for_each(|id| scene.silence((Role::Learner, id, 7)));
    scene.pass(4 * S);
    let text = told(&scene, table::Rows::Overview);
    assert!(text.lines().count() < 48 && text.contains("(and 495 more of this kind)"), "{text}");
}

#[test]
fn a_node_has_one_row_and_the_tolerance_shows_everywhere() {
    let mut scene = Scene::nodes(3);
    scene.join((Role::Learner, 9, 7), |_| {});
    scene.kill(3);
    let (findings, mut text) = (scene.findings(), String::new());
    table::write(&mut text, (Some(80), table::Rows::Nodes), &scene.cluster, &findings, scene.now).unwrap();
    let text = anstream::adapter::strip_str(&text).to_string();
    let parts: Vec<Vec<&str>> = text.split("\n\n").map(|part| part.lines().collect()).collect();
    assert_eq!((parts[0][0], parts[1].len(), parts[2].len()), ("working, no spare", 4, 2), "{text}");
    assert!(parts[1][1].starts_with("1     10.0.0.1:4000  leads      voter  ready"), "{text}");
    assert!(parts[1][3].starts_with("3     10.0.0.3:4000  not heard  voter"), "{text}");
    for (dead, number, field) in [(3, 0, Some(0)), (2, -1, None)] {
        scene.kill(dead);
        assert_eq!(json::object(&scene.cluster, &[], scene.now)["failure_tolerance"].as_u64(), field);
        let page = metrics::text(&scene.cluster, &[], scene.now);
        assert!(page.contains(&format!("\npaxos_failure_tolerance {number}\n")), "{page}");
    }
}
