//! What the table, the JSON object and the metrics show of one and the same cluster.

use super::{json, metrics, table};
use paxos_core::health::scene::{S, Scene};
use wire::Role;

#[test]
fn the_table_the_object_and_the_metrics_show_a_replica() {
    let mut scene = Scene::healthy();
    scene.replica(1, |_| ());
    let (findings, mut text) = (scene.findings(), String::new());
    table::write(&mut text, None, &scene.cluster, &findings, scene.now).unwrap();
    let row = text.lines().find(|line| line.starts_with("L1")).unwrap();
    assert!(["  ready", "00000010.999.0", "00000010.700.0"].iter().all(|cell| row.contains(cell)), "{text}");
    let object = json::object(&scene.cluster, &findings, scene.now);
    let replicas: Vec<_> =
        object["processes"].as_array().unwrap().iter().filter_map(|one| one["replica"].as_object()).collect();
    assert_eq!(
        (replicas.len(), &replicas[0]["saved"], &object["healthy"]),
        (1, &"00000010.700.0".into(), &true.into())
    );
    let page = include_str!("../../../docs/operate/watching.md");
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
    table::write(&mut text, None, &scene.cluster, &[], scene.now).unwrap();
    assert!(text.contains("level 1, held back by L2\n"), "{text}");
}
