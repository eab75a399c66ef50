//! One order across migrations, recoveries and restores.

use crate::cluster::process::Ended;
use crate::cluster::values::unique;
use crate::cluster::{Cluster, PATIENCE, Proc, json, until};
use paxos::{Config, Replica, Snapshot, StateMachine, Value};
use std::fs;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

const TIMES: &str = "heartbeat 100ms\nsuspect 2s\n";

/// One acceptor, because each takes two segments of disk space.
fn durable() -> Cluster {
    Cluster::with("1", &format!("{TIMES}data d%i\nkeep 16MiB\n"))
}

fn start(cluster: &Cluster) -> [Proc; 2] {
    ["acceptor", "proposer"].map(|role| cluster.role(role, 1, &[]))
}

pub fn path(cluster: &Cluster, name: &str) -> String {
    cluster.conf().with_file_name(name).to_str().expect("a path of ours").into()
}

fn until_now(cluster: &Cluster, more: &[&str]) -> Ended {
    cluster.role("learner", 9, &[&["--until-now"], more].concat()).ends()
}

/// Submits one value, and returns its position.
fn submit(cluster: &Cluster, value: &str) -> String {
    cluster.client(1, value, &[]).succeeds();
    let printed =
        String::from_utf8(until_now(cluster, &["--format", "json", "--from", "0"]).stdout).expect("text");
    json::line(printed.lines().last().expect("the value")).position.to_string()
}

fn migrate(old: &Cluster, new: &Cluster, more: &[&str]) -> Proc {
    old.run(
        &["migrate"],
        old.conf(),
        &[&[new.conf().to_str().expect("a path of ours")], more].concat(),
        Stdio::null(),
    )
}

fn backup(cluster: &Cluster, more: &[&str]) -> Proc {
    cluster.run(&["backup"], cluster.conf(), more, Stdio::null())
}

#[track_caller]
fn prints(ended: Ended, text: &str) {
    assert!(ended.code == Some(0) && ended.stdout == text.as_bytes(), "{ended:?}");
}

#[track_caller]
pub fn refuses(ended: Ended, status: i32, words: &str) {
    assert!(ended.code == Some(status) && ended.stderr.contains(words), "{:?}: {}", ended.code, ended.stderr);
}

#[test]
fn positions_and_backups_cross_a_migration_or_fail_with_the_reason() {
    let [old, new] = [(); 2].map(|()| Cluster::with("1", TIMES));
    let (_old_servers, new_servers) = (start(&old), start(&new));
    let [a, b] = ["a", "b"].map(|value| submit(&old, value));
    refuses(migrate(&new, &old, &[]).ends(), 1, "the old file comes first");
    migrate(&old, &new, &[]).succeeds();
    migrate(&old, &new, &[]).succeeds();
    let [c, _] = ["c", "d"].map(|value| submit(&new, value));

    prints(until_now(&old, &[]), "a\nb\nc\nd\n");
    prints(until_now(&old, &["--after", &a]), "b\nc\nd\n");
    prints(until_now(&old, &["--after", &c]), "d\n");
    prints(until_now(&new, &["--after", &b]), "c\nd\n");
    refuses(until_now(&new, &[]), 66, "before the migration");
    refuses(until_now(&new, &["--after", &a]), 66, "from another cluster");
    refuses(until_now(&new, &["--after", "2.0.0"]), 65, "does not continue");
    for position in [a, c] {
        refuses(until_now(&old, &["--after", &format!("{}.99999.0", &position[..8])]), 65, "beyond the end");
    }
    let file = path(&old, "backup");
    backup(&old, &[&file, "--log-only"]).succeeds();
    let before = fs::read(&file).expect("it was written");
    refuses(backup(&old, &[&file]).ends(), 66, "has moved");
    refuses(backup(&new, &[&file]).ends(), 66, "before the migration");
    refuses(backup(&new, &[&file, "--log-only"]).ends(), 65, "would lack");
    assert_eq!(fs::read(&file).expect("it is kept"), before);

    let drill = durable();
    drill.role("restore", 1, &[&file]).succeeds();
    let _drill_servers = start(&drill);
    drill.client(7, "only a drill", &[]).succeeds();
    prints(until_now(&drill, &[]), "a\nb\nonly a drill\n");

    drop(new_servers);
    let _forgetful = start(&new);
    refuses(migrate(&old, &new, &[]).ends(), 1, "no longer has");
    migrate(&old, &new, &["--accept-loss"]).succeeds();
}

#[test]
fn a_proposer_still_forwards_clients_when_the_old_acceptors_forget_the_move() {
    let [old, new] = [(); 2].map(|()| Cluster::with("1", TIMES));
    let ([acceptor, mut proposer], _new_servers) = (start(&old), start(&new));
    submit(&old, "a");
    migrate(&old, &new, &[]).succeeds();
    drop(acceptor);
    let _forgetful = old.role("acceptor", 1, &[]);
    proposer.says("lost the record of the migration");
    old.client(1, "b", &[]).succeeds();
    prints(until_now(&new, &["--from", "0"]), "b\n");

    migrate(&new, &old, &[]).succeeds();
    old.client(1, "c", &[]).succeeds();
    prints(until_now(&old, &["--from", "0"]), "c\n");
}

#[test]
fn a_recovery_takes_other_members_than_the_log_has_only_on_request() {
    let cluster = durable();
    let current = cluster.write("current.conf", fs::read(cluster.conf()).expect("it was written"));
    let mut node = cluster.role("node", 1, &[]);
    cluster.client(1, "a\n", &[]).succeeds();
    cluster.run(&["member", "add"], &current, &["127.0.0.1"], Stdio::null()).succeeds();
    // The leader grants this only once the acceptor has reported the new list from its disk.
    cluster.run(&["member", "lead"], &current, &["1"], Stdio::null()).succeeds();
    node.kill();

    refuses(cluster.role("recover", 1, &["--yes"]).ends(), 78, "acceptor  1 2\nfile      1\n");
    let text = |ended: Ended| String::from_utf8(ended.stdout).expect("text");
    let report = text(cluster.run(&["recover", "1"], &current, &[], Stdio::null()).succeeds());
    assert!(report.starts_with("Acceptor 1 holds log") && !report.contains("Warning"), "{report}");
    let report = text(cluster.role("recover", 1, &["--yes", "--accept-members"]).succeeds());
    assert!(report.contains("\nDone. "), "{report}");
}

#[test]
fn positions_survive_a_restore_and_a_recovery_unless_their_values_were_lost() {
    let cluster = durable();
    let (servers, file) = (start(&cluster), path(&cluster, "backup"));
    let [a, _] = ["a", "b"].map(|value| submit(&cluster, value));
    backup(&cluster, &[&file]).succeeds();
    let lost = submit(&cluster, "lost");
    let mut survivor = cluster.role("learner", 1, &[]);
    survivor.prints(3);
    drop(servers);
    refuses(cluster.role("restore", 1, &[&file]).ends(), 1, "not empty");
    cluster.write("d1/unfinished-restore", ""); // as if a restore had been killed
    refuses(cluster.role("acceptor", 1, &[]).ends(), 78, "has not finished");
    cluster.role("restore", 1, &[&file]).succeeds();
    let servers = start(&cluster);
    submit(&cluster, "c");
    refuses(survivor.ends(), 65, "began a new log");
    drop(servers);

    cluster.role("recover", 1, &["--yes"]).succeeds();
    assert!(
        cluster
            .role("recover", 1, &["--yes"])
            .succeeds()
            .stdout
            .starts_with(b"Acceptor 1 is recovered already")
    );
    let _servers = start(&cluster);
    // These values have no digest, so the client compares with the log.
    refuses(cluster.client(1, "a\nb\nlost\nd\n", &["--resume"]).ends(), 65, "other lines");
    cluster.client(1, "a\nb\nc\nd\n", &["--resume"]).succeeds();
    prints(until_now(&cluster, &["--after", &a]), "b\nc\nd\n");
    refuses(until_now(&cluster, &["--after", &lost]), 65, "lost in a recovery");
}

#[test]
fn a_backup_of_a_whole_log_without_a_service_waits_for_no_heartbeat() {
    let cluster = Cluster::with("1", "heartbeat 10m\nsuspect 30m\n");
    let (_servers, file) = ((cluster.acceptors([1]), cluster.proposers([1])), path(&cluster, "backup"));
    cluster.client(1, "a\n", &[]).succeeds();
    backup(&cluster, &[&file]).succeeds();
    let values = cluster.run(&["history"], file.as_ref(), &["--format", "value"], Stdio::null()).succeeds();
    assert_eq!(values.stdout, b"a\n");
}

#[test]
fn a_backup_goes_to_stdout_or_comes_from_a_directory_and_replaces_only_its_own_kind() {
    let (cluster, other) = (durable(), Cluster::with("1", TIMES));
    let (servers, _other_servers) = (start(&cluster), start(&other));
    let (file, data) = (path(&cluster, "backup"), path(&cluster, "d1"));
    submit(&cluster, "a");
    cluster.write("backup", "a key");
    refuses(backup(&cluster, &[&file]).ends(), 65, "is no backup");
    fs::write(&file, backup(&cluster, &["-"]).succeeds().stdout).expect("it is ours");
    let described = cluster.run(&["backup", "--verify"], file.as_ref(), &[], Stdio::null()).succeeds().stdout;
    assert!(described.starts_with(b"cluster ") && String::from_utf8_lossy(&described).contains("\ntime  "));
    // Like the pipe of another user, a socket cannot be opened by its name.
    let (mut sender, receiver) = UnixStream::pair().expect("descriptors are free");
    let mut verifying =
        cluster.run(&["backup", "--verify"], "-".as_ref(), &[], OwnedFd::from(receiver).into());
    io::copy(&mut fs::File::open(&file).expect("it exists"), &mut sender).expect("the command reads it");
    drop(sender);
    assert_eq!(verifying.succeeds().stdout, described);
    refuses(backup(&other, &[&file]).ends(), 65, "does not continue");
    backup(&other, &[&file, "--force"]).succeeds();
    submit(&cluster, "b");
    refuses(backup(&cluster, &[&file, "--data", &data]).ends(), 1, "stop it first");
    drop(servers);

    let segment = || fs::read(format!("{data}/00000001.seg")).expect("it exists");
    let before = segment();
    backup(&cluster, &[&file, "--data", &data]).succeeds();
    cluster.role("recover", 1, &[]).succeeds();
    assert!(segment() == before, "looking has changed the log");
    fs::remove_dir_all(&data).expect("it is ours");
    cluster.role("restore", 1, &[&file]).succeeds();
    let [_acceptor, mut proposer] = start(&cluster);
    // Unlike a client, a learner with `--until-now` does not wait for a cluster to start.
    proposer.says("leading in ballot");
    prints(until_now(&cluster, &[]), "a\nb\n");
}

/// Counts commands.
pub struct Counter(pub u64);

impl StateMachine for Counter {
    fn apply(&mut self, _: &Value<'_>, _: &mut Vec<u8>) {
        self.0 += 1;
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.0;
        Some(Box::new(move |to| write!(to, "{count}")))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.0 = io::read_to_string(from)?.parse().map_err(io::Error::other)?;
        Ok(())
    }
}

#[test]
fn a_backup_of_a_trimmed_log_brings_back_the_state_and_the_sessions() {
    let open = |cluster: &Cluster| {
        let config = Config::load(cluster.conf()).expect("it is right");
        Replica::open(&config, 5, path(cluster, "state"), Counter(0)).expect("it starts")
    };
    let count = |replica: &Replica<Counter>| replica.read(PATIENCE, |counter| counter.0).expect("it runs");
    let (old, new) = (Cluster::with("1", &format!("{TIMES}keep 16MiB\n")), durable());
    let (servers, replica, file) = (start(&old), open(&old), path(&old, "backup"));
    assert_eq!(count(&replica), 0);
    old.client(1, "a\nb\n", &["--resume"]).succeeds();
    old.client(3, "without a digest\n", &[]).succeeds();
    let filler = ("x".repeat(99_999) + "\n").repeat(250);
    until(|| {
        old.client(2, &filler, &[]).succeeds();
        let described = String::from_utf8(backup(&old, &[&file]).succeeds().stdout).expect("text");
        if described.contains("no longer had") { Ok(()) } else { Err(described) }
    });
    let before = count(&replica);
    drop(replica);
    refuses(backup(&old, &[&file]).ends(), 66, "no replica gave its state");
    drop(servers);

    old.run(&["backup", "--verify"], file.as_ref(), &[], Stdio::null()).succeeds();
    new.role("restore", 1, &[&file, "--data", &path(&new, "node")]).succeeds();
    assert!(fs::exists(path(&new, "node/replica/snapshot")).unwrap());
    std::os::unix::fs::symlink(".", path(&new, "link")).unwrap();
    for data in ["d1", "link/d1", "state/../d1"] {
        refuses(new.role("restore", 1, &[&file, "--state", &path(&new, data)]).ends(), 78, "d1/replica");
    }
    new.role("restore", 1, &[&file, "--state", &path(&new, "state")]).succeeds();
    let _servers = start(&new);
    refuses(new.client(1, "a\n", &["--resume"]).ends(), 65, "has only 1");
    refuses(new.client(1, "x\nb\nc\n", &["--resume"]).ends(), 65, "other lines");
    new.client(1, "a\nb\nc\n", &["--resume"]).succeeds();
    assert_eq!(count(&open(&new)), before + 1);
    refuses(new.client(3, "other\nd\n", &["--resume"]).ends(), 66, "--trust-input");
    new.client(3, "without a digest\nd\n", &["--resume", "--trust-input"]).succeeds();
    assert!(until_now(&new, &["--from", "oldest"]).stdout.ends_with(b"x\nc\nd\n"));
    refuses(until_now(&new, &["--after", "2.0.0"]), 65, "does not continue");
}

#[test]
fn an_output_file_gets_each_value_once_across_kills_rotations_and_a_migration() {
    let [old, new] = [(); 2].map(|()| Cluster::with("1", TIMES));
    let _servers = (start(&old), start(&new));
    let (file, mut expected) = (path(&old, "order"), String::new());
    let rotated = |round| format!("{file}.{round}");
    for round in 0..6 {
        let input = unique(round, 2000);
        let mut learner = old.role("learner", 1, &["--output", &file]);
        let mut client = old.client(round, &input, &["--rate", "10000"]);
        until(|| fs::metadata(&file).ok().filter(|file| file.len() > 0).ok_or("no output".into()));
        if round % 2 == 0 {
            learner.kill();
        }
        fs::rename(&file, rotated(round)).expect("it exists");
        if round == 3 {
            migrate(&old, &new, &[]).succeeds();
        }
        client.succeeds();
        expected += &input;
    }
    let read = |path: String| fs::read_to_string(path).expect("it exists");
    prints(until_now(&old, &["--output", &file]), "");
    assert!((0..6).map(rotated).chain([file.clone()]).map(read).collect::<String>() == expected);
    for value in ["emptied\n", "twice\n"] {
        old.write("order", "");
        submit(&new, value);
        prints(until_now(&new, &["--output", &file]), "");
        assert_eq!(read(file.clone()), value);
    }
}
