//! A node's data directory is all that an operator needs, also in an emergency.

use crate::cluster::{Cluster, PATIENCE, Proc, until};
use crate::recovery::{Counter, path, refuses};
use paxos::{Config, Node, Replica};
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

const SETTINGS: &str = "heartbeat 100ms\nsuspect 2s\nkeep 16MiB\n";

fn run(cluster: &Cluster, words: &[&str], directory: &str, more: &[&str]) -> Proc {
    cluster.run(words, path(cluster, directory).as_ref(), more, Stdio::null())
}

/// As a program that has its configuration in its code.
fn embed(cluster: &Cluster, id: u16, directory: &str) -> Node {
    let config = Config::parse(&fs::read_to_string(cluster.conf()).unwrap()).unwrap();
    Node::open(&config, id, path(cluster, directory)).unwrap()
}

/// Makes one call, and returns the count after it.
fn count(replica: &Replica<Counter>) -> u64 {
    replica.call(b"count", PATIENCE).unwrap();
    replica.read(PATIENCE, |counter| counter.0).unwrap()
}

fn count_once(node: Node) -> u64 {
    count(&node.replica(Counter(0)).unwrap())
}

#[test]
fn an_output_file_is_not_continued_from_a_directory_that_went_back() {
    let cluster = Cluster::with("1", SETTINGS);
    let [data, copy, file] = ["data", "copy", "order"].map(|name| path(&cluster, name));
    let copy_directory =
        |from, to| assert!(Command::new("cp").args(["-a", from, to]).status().unwrap().success());
    let resume = || cluster.role("learner", 9, &["--until-now", "--output", &file]).ends();
    let serve = |values: &[&str]| {
        let node = embed(&cluster, 1, "data");
        values.iter().for_each(|value| drop(cluster.client(9, value, &[]).succeeds()));
        (resume(), node).0
    };
    assert_eq!(serve(&["kept\n"]).code, Some(0));
    copy_directory(&data, &copy);
    assert_eq!(serve(&["lost\n"]).code, Some(0));
    fs::remove_dir_all(&data).unwrap();
    copy_directory(&copy, &data);
    refuses(serve(&["new\n"; 3]), 65, "lacks values that this process has seen decided");
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept\nlost\n");
}

#[test]
fn a_survivor_serves_alone_also_after_a_recovery_that_waits_for_the_lost_hosts() {
    let cluster = Cluster::with("1 2", SETTINGS);
    let lost = embed(&cluster, 1, "lost");
    let survivor = embed(&cluster, 2, "data");
    cluster.client(9, "a\n", &[]).succeeds();
    drop((lost, survivor));
    refuses(run(&cluster, &["node", "1"], "data", &[]).ends(), 78, "belongs to node 2");

    let edited = cluster.write("edited.conf", cluster.text("2", &format!("{SETTINGS}data data\n")));
    refuses(cluster.run(&["recover", "2"], &edited, &["--yes"], Stdio::null()).ends(), 78, "acceptor  1 2\n");
    run(&cluster, &["recover"], "data", &["--yes"]).succeeds();
    for beginning in ["Acceptor 2 holds", "Acceptor 2 is recovered already"] {
        let ended = run(&cluster, &["recover"], "data", &["--alone", "--yes"]).succeeds();
        assert!(ended.stdout.starts_with(beginning.as_bytes()), "{ended:?}");
    }
    assert_eq!(count_once(embed(&cluster, 2, "data")), 2, "the program is unchanged");
    let _node = run(&cluster, &["node"], "data", &[]);
    run(&cluster, &["member", "add"], "data", &["127.0.0.1", "--id", "7"]).succeeds();
    until(|| {
        let described = Config::load(path(&cluster, "data")).unwrap().to_string();
        if described.contains(" 2 7\n") { Ok(()) } else { Err(described) }
    });
}

#[test]
fn former_nodes_end_for_good_when_they_reach_the_survivor() {
    let cluster = crate::nodes::nodes(3, true, "");
    let nodes = [(1, "first"), (2, "second"), (3, "data")].map(|(id, name)| embed(&cluster, id, name));
    cluster.client(9, "a\n", &[]).succeeds();
    cluster.role("ready", 3, &["--spare", "--wait", "60s"]).succeeds();
    let [first, second, third] = nodes;
    drop(third);
    for options in [&["--alone"][..], &["--alone", "--yes"]] {
        refuses(run(&cluster, &["recover"], "data", options).ends(), 1, "(1 and 2) still runs");
    }
    drop((first, second));
    run(&cluster, &["recover"], "data", &["--yes"]).succeeds();
    run(&cluster, &["recover"], "data", &["--alone", "--yes"]).succeeds();
    let survivor = embed(&cluster, 3, "data");
    for mut former in ["first", "second"].map(|name| run(&cluster, &["node"], name, &[])) {
        refuses(former.ends(), 65, "on node 3 has superseded");
    }
    count_once(survivor);
    refuses(run(&cluster, &["node"], "first", &[]).ends(), 78, "has superseded this log");
    refuses(run(&cluster, &["log", "verify"], "first", &[]).ends(), 1, "has superseded this log");
    run(&cluster, &["recover"], "first", &["--alone", "--yes"]).succeeds();
    assert_eq!(count_once(embed(&cluster, 1, "first")), 2, "it has kept its data");
}

#[test]
fn the_recovery_of_a_superseded_log_does_not_end_the_cluster_that_has_superseded_it() {
    let cluster = crate::nodes::nodes(2, true, "cluster recoveries\n");
    let nodes = [(1, "first"), (2, "data")].map(|(id, name)| embed(&cluster, id, name));
    cluster.client(9, "a\n", &[]).succeeds();
    drop(nodes);
    run(&cluster, &["recover"], "data", &["--alone", "--yes"]).succeeds();
    let meet = || {
        let survivor = embed(&cluster, 2, "data");
        refuses(run(&cluster, &["node"], "first", &[]).ends(), 65, "on node 2 has superseded");
        count_once(survivor)
    };
    let count = meet();
    run(&cluster, &["recover"], "first", &["--alone", "--yes"]).succeeds();
    assert_eq!(meet(), count + 1);
}

#[test]
fn a_state_that_is_ahead_of_the_log_is_recovered_backed_up_and_restored() {
    let cluster = Cluster::with("1", SETTINGS);
    // Gives `to` the log that `from` has now, and the snapshots that it has after two more commands.
    let lag = |from: &str, to: &str| {
        let [source, copy] = [from, to].map(|name| path(&cluster, name));
        assert!(Command::new("cp").args(["-r", &source, &copy]).status().unwrap().success());
        count_once(embed(&cluster, 1, from));
        count_once(embed(&cluster, 1, from));
        fs::copy(format!("{source}/replica/snapshot"), format!("{copy}/replica/snapshot")).unwrap();
        let _ = fs::remove_file(format!("{copy}/replica/snapshot.old"));
        fs::remove_dir_all(source).unwrap();
    };
    count_once(embed(&cluster, 1, "first"));
    lag("first", "whole");
    refuses(run(&cluster, &["recover"], "whole", &["--yes"]).ends(), 78, "--from state");
    run(&cluster, &["recover"], "whole", &["--yes", "--from", "state"]).succeeds();
    let node = embed(&cluster, 1, "whole");
    refuses(cluster.role("learner", 9, &["--from", "0", "--until-now"]).ends(), 66, "");
    assert_eq!(count_once(node), 4);

    lag("whole", "trimmed");
    let file = path(&cluster, "backup");
    run(&cluster, &["backup"], "trimmed", &[&file, "--data", &path(&cluster, "trimmed")]).succeeds();
    run(&cluster, &["recover"], "trimmed", &["--yes"]).succeeds();
    assert_eq!(count_once(embed(&cluster, 1, "trimmed")), 7);
    run(&cluster, &["restore"], "restored", &[&file]).succeeds();
    let restored = path(&cluster, "restored");
    assert_eq!(count_once(Node::open(&Config::load(&restored).unwrap(), 1, &restored).unwrap()), 7);
}

#[test]
fn a_founder_whose_cluster_has_grown_begins_no_second_log_after_the_loss_of_its_volume() {
    let cluster = Cluster::with("1", SETTINGS);
    let open =
        || Node::open(&Config::load(cluster.conf()).unwrap(), 1, path(&cluster, "volume/data")).unwrap();
    let node = open();
    cluster.client(9, "a\n", &[]).succeeds();
    assert!(!node.could_found_again());
    node.members().add("127.0.0.1", PATIENCE).unwrap();
    until(|| node.could_found_again().then_some(()).ok_or("the node reports nothing".into()));
    drop(node);

    fs::remove_dir_all(path(&cluster, "volume")).unwrap();
    let answer = open().replica(Counter(0)).unwrap().call(b"count", Duration::from_secs(2));
    assert!(answer.is_err(), "the node has answered from an empty state");
    fs::remove_dir_all(path(&cluster, "paxos-founded")).unwrap();
    assert_eq!(count_once(open()), 1);
}
