//! `paxos ready`

use crate::cluster::{Cluster, until};
use std::process::Stdio;

const SETTINGS: &str = "status 20ms\ndata data-%i\nkeep 16MiB\n";

#[track_caller]
fn is_not_ready(cluster: &Cluster, reason: &str) {
    until(|| {
        let ended = cluster.role("ready", 1, &["--wait", "300ms"]).ends();
        assert_eq!(ended.code, Some(1), "{}", ended.stderr);
        if ended.stderr.contains(reason) { Ok(()) } else { Err(ended.stderr) }
    });
}

fn follows_the_life_of_an_acceptor(cluster: &Cluster) {
    let ready = |id| cluster.role("ready", id, &["--wait", "50s"]);
    let [mut first] = cluster.acceptors([1]);
    is_not_ready(cluster, "not a member");
    let mut waiting = [1, 2, 3].map(ready);
    let others = cluster.acceptors([2, 3]);
    waiting.iter_mut().for_each(|probe| drop(probe.succeeds()));

    let proposer = cluster.proposers([1]);
    cluster.client(1, "a\n", &[]).succeeds();
    drop(proposer);
    first.kill();
    is_not_ready(cluster, "sends no status");
    std::fs::remove_dir_all(cluster.conf().with_file_name("data-1")).unwrap();
    let _replacement = cluster.acceptors([1]);
    is_not_ready(cluster, "lost data");
    let _proposer = cluster.proposers([1]);
    ready(1).succeeds();
    cluster.role("ready", 1, &["--spare", "--wait", "50s"]).succeeds();

    let [mut second, mut third] = others;
    third.kill();
    ready(1).succeeds();
    let refusal = cluster.role("ready", 1, &["--spare", "--wait", "300ms"]).ends();
    assert_eq!(refusal.code, Some(1), "{}", refusal.stderr);
    second.kill();
    is_not_ready(cluster, "check");
}

#[test]
fn an_acceptor_is_ready_only_as_a_full_member() {
    follows_the_life_of_an_acceptor(&Cluster::with("", SETTINGS));
}

#[test]
fn the_same_holds_with_unicast_and_a_key() {
    let cluster = Cluster::unicast("127.0.0.1", &format!("{SETTINGS}key paxos.key\n"));
    cluster.run(&["keygen"], &cluster.conf().with_file_name("paxos.key"), &[], Stdio::null()).succeeds();
    follows_the_life_of_an_acceptor(&cluster);
}

#[test]
fn a_file_from_before_a_node_was_added_finds_it() {
    let cluster = Cluster::with("1", &format!("{SETTINGS}heartbeat 100ms\nsuspect 500ms\n"));
    let current = cluster.write("current.conf", std::fs::read(cluster.conf()).unwrap());
    let _node = cluster.role("node", 1, &[]);
    cluster.client(1, "a\n", &[]).succeeds();
    cluster.run(&["member", "add"], &current, &["127.0.0.1"], Stdio::null()).succeeds();
    until(|| {
        let ended = cluster.role("ready", 2, &["--wait", "300ms"]).ends();
        if ended.stderr.contains("it is joining") { Ok(()) } else { Err(ended.stderr) }
    });
}

#[test]
fn a_probe_that_can_never_succeed_says_so() {
    assert_eq!(Cluster::with("", SETTINGS).role("ready", 4, &["--wait", "50s"]).ends().code, Some(78));
    assert_eq!(Cluster::with("", "status off\n").role("ready", 1, &[]).ends().code, Some(2));
}

#[test]
fn a_probe_waits_for_a_directory_that_does_not_exist_yet() {
    let cluster = Cluster::with("1", SETTINGS);
    let directory = cluster.conf().with_file_name("data-1");
    let probe = |words: &[&str], wait| cluster.run(words, &directory, &["--wait", wait], Stdio::null());
    let mut waiting = [probe(&["ready"], "50s"), probe(&["ready", "1"], "50s")];
    assert_eq!(probe(&["ready", "1"], "200ms").ends().code, Some(78));
    let _node = cluster.role("node", 1, &[]);
    waiting.iter_mut().for_each(|probe| drop(probe.succeeds()));
}
