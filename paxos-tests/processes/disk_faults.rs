//! Damage to the files of real nodes. The simulator has the whole table, in `simulated/roles/disk_faults.rs`.

use crate::cluster::{Cluster, PATIENCE, Proc};
use crate::recovery::{Counter, path, refuses};
use paxos::{Config, Node};
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

const SETTINGS: &str = "heartbeat 100ms\nsuspect 2s\nstatus 200ms\n";

fn run(cluster: &Cluster, words: &[&str], directory: &str, more: &[&str]) -> Proc {
    cluster.run(words, path(cluster, directory).as_ref(), more, Stdio::null())
}

fn open(cluster: &Cluster, id: u16, directory: &str) -> Node {
    Node::open(&Config::load(cluster.conf()).unwrap(), id, path(cluster, directory)).unwrap()
}

/// Makes one call at the node, closes it, and returns the count.
fn count_once(node: Node) -> u64 {
    let replica = node.replica(Counter(0)).unwrap();
    replica.call(b"count", PATIENCE).unwrap();
    replica.read(PATIENCE, |counter| counter.0).unwrap()
}

fn overwrite(file: &Path, bytes: &[u8]) {
    OpenOptions::new().write(true).open(file).unwrap().write_all_at(bytes, 0).unwrap();
}

#[test]
fn a_cluster_of_one_that_has_lost_its_log_waits_and_needs_only_its_snapshot() {
    let cluster = Cluster::with("1", SETTINGS);
    assert_eq!([(); 2].map(|()| count_once(open(&cluster, 1, "data"))), [1, 2]);
    overwrite(path(&cluster, "data/00000001.seg").as_ref(), &[0x77; 512]);
    refuses(run(&cluster, &["recover"], "data", &["--yes"]).ends(), 1, "--from state");
    let backup = path(&cluster, "backup");
    cluster
        .run(&["backup"], cluster.conf(), &[&backup, "--data", &path(&cluster, "data")], Stdio::null())
        .succeeds();

    // The second start finds a log that is intact and empty.
    for _ in 0..2 {
        let mut node = run(&cluster, &["node"], "data", &[]);
        node.says("so it begins no new one");
        cluster.role("ready", 1, &["--wait", "1s"]).fails();
        node.terminates();
    }
    run(&cluster, &["recover"], "data", &["--from", "state", "--yes"]).succeeds();
    assert_eq!(count_once(open(&cluster, 1, "data")), 3);
    let into = path(&cluster, "restored");
    cluster.run(&["restore", "1"], cluster.conf(), &[&backup, "--data", &into], Stdio::null()).succeeds();
    assert_eq!(count_once(open(&cluster, 1, "restored")), 3);
}

#[test]
fn a_recovery_keeps_the_intact_beginning_of_a_log_also_after_a_start_has_set_it_aside() {
    let cluster = Cluster::with("1", SETTINGS);
    for (directory, is_set_aside) in [("first", false), ("second", true)] {
        let node = open(&cluster, 1, directory);
        for value in ["kept\n", "doomed\n", "lost\n"] {
            cluster.client(9, value, &[]).succeeds();
        }
        drop(node);
        let segment = OpenOptions::new()
            .read(true)
            .write(true)
            .open(path(&cluster, &format!("{directory}/00000001.seg")))
            .unwrap();
        let mut bytes = vec![0; 1 << 20];
        segment.read_exact_at(&mut bytes, 0).unwrap();
        let at = bytes.windows(6).position(|word| word == b"doomed").unwrap();
        segment.write_all_at(&[0x77; 512], (at - at % 512) as u64).unwrap();
        if is_set_aside {
            drop(open(&cluster, 1, directory));
        }
        refuses(run(&cluster, &["recover"], directory, &["--yes"]).ends(), 1, "--from log");
        run(&cluster, &["recover"], directory, &["--from", "log", "--yes"]).succeeds();
        let _node = open(&cluster, 1, directory);
        assert_eq!(cluster.role("learner", 7, &["--until-now"]).succeeds().stdout, b"kept\n");
    }
}

#[test]
fn a_recovery_from_the_state_of_another_log_fails() {
    let cluster = Cluster::with("1", SETTINGS);
    assert_eq!(["first", "second"].map(|directory| count_once(open(&cluster, 1, directory))), [1, 1]);
    fs::remove_dir_all(path(&cluster, "second/replica")).unwrap();
    let options = ["--from", "state", "--yes", "--state", &path(&cluster, "first/replica")];
    refuses(run(&cluster, &["recover"], "second", &options).ends(), 78, "no intact snapshot belongs to log");
}

#[test]
fn a_node_ends_when_its_directory_is_deleted_and_then_starts_over() {
    let cluster = Cluster::with("1", SETTINGS);
    for _ in 0..2 {
        let mut node = cluster.role("node", 1, &[]);
        cluster.client(9, "a\n", &[]).succeeds();
        // The node may still be making its spare.
        while fs::remove_dir_all(path(&cluster, "data-1")).is_err() {}
        refuses(node.ends(), 1, "the data directory was deleted");
    }
}

#[test]
fn a_data_line_that_misses_the_log_in_the_default_directory_is_refused() {
    let cluster = Cluster::with("1", &format!("{SETTINGS}data store/%i\n"));
    count_once(open(&cluster, 1, "data-1"));
    refuses(cluster.role("node", 1, &[]).ends(), 78, "but the log of node 1 is in");
    assert!(!Path::new(&path(&cluster, "store")).exists());
}

#[test]
#[ignore = "it writes 700 MiB"]
fn one_node_of_three_survives_a_fault_of_each_kind_of_file() {
    let cluster = crate::nodes::nodes(3, true, "");
    let _others = [2, 3].map(|id| open(&cluster, id, &format!("data-{id}")));
    let node = open(&cluster, 1, "data-1");
    cluster.client(9, format!("{}\n", "x".repeat(1023)).repeat(135 << 10), &[]).succeeds();
    let mut count = count_once(node);
    count += 1;
    assert_eq!(count_once(open(&cluster, 1, "data-1")), count);

    let zero = |file: &Path| overwrite(file, &[0; 64 << 10]);
    let spoil = |file: &Path| overwrite(file, &[0x77; 512]);
    let empty = |file: &Path| fs::write(file, "").unwrap();
    let remove = |file: &Path| fs::remove_file(file).unwrap();
    // An earlier case may have set the log aside, and then the segments have higher numbers.
    let remove_newest = |directory: &Path| {
        let segments = (1..20).map(|number| directory.join(format!("{number:08}.seg")));
        let is_used = |file: &PathBuf| fs::read(file).is_ok_and(|bytes| bytes[..512] != [0; 512]);
        let mut but_spare = segments.rev().filter(|file| file.exists()).skip(1);
        remove(&but_spare.find(is_used).unwrap());
    };
    let (clean, intact, lost) = ("; clean", "promises and votes intact", "would start with an empty log");
    type Damage<'a> = &'a dyn Fn(&Path);
    let cases: [(&str, Damage, &str); 9] = [
        ("replica/snapshot", &spoil, clean),
        ("replica/snapshot.old", &empty, clean),
        ("999999999999.log", &spoil, clean),
        ("cluster.conf", &spoil, clean),
        ("lock", &remove, clean),
        ("00000004.seg", &spoil, intact), // the spare
        ("00000001.seg", &zero, intact),
        ("00000002.seg", &spoil, ""), // a start reads it only if something in it was undecided
        ("", &remove_newest, lost),
    ];
    for (file, damage, verdict) in cases {
        let set_aside = || {
            let names =
                fs::read_dir(path(&cluster, "data-1")).unwrap().map(|entry| entry.unwrap().file_name());
            names.filter(|name| name.to_string_lossy().starts_with("damaged-")).count()
        };
        damage(path(&cluster, &format!("data-1/{file}")).as_ref());
        let said = String::from_utf8(run(&cluster, &["log", "verify"], "data-1", &[]).ends().stdout).unwrap();
        assert!(said.trim_end().ends_with(verdict), "{file}: {said}");
        let (before, node) = (set_aside(), open(&cluster, 1, "data-1"));
        assert_eq!(set_aside() > before, said.contains(lost), "{file}: {said}");
        cluster.role("ready", 1, &["--wait", "60s"]).succeeds();
        count += 1;
        assert_eq!(count_once(node), count, "{file}");
    }
}
