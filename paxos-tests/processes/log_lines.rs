//! What a process writes to stderr. A datagram socket shows where each write ends.

use crate::cluster::process::first_line;
use crate::cluster::{Cluster, PATIENCE, Proc, until};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};
use wire::Role;

/// The writes of a learner that logs its start, and fails because no cluster answers.
fn writes_of_a_lonely_learner(options: &[&str]) -> Vec<String> {
    let cluster = Cluster::new();
    let (ours, theirs) = UnixDatagram::pair().unwrap();
    let mut learner = Command::new(env!("CARGO_BIN_EXE_tested-paxos"));
    learner.args(["learner", "1", "--until-idle", "0.1"]).arg(cluster.conf()).args(options);
    assert_eq!(learner.stderr(OwnedFd::from(theirs)).status().unwrap().code(), Some(75));
    ours.set_nonblocking(true).unwrap();
    let mut buffer = [0; 4096];
    let writes: Vec<String> = std::iter::from_fn(|| {
        let length = ours.recv(&mut buffer).ok()?;
        Some(String::from_utf8(buffer[..length].to_vec()).unwrap())
    })
    .collect();
    assert!(writes.len() >= 2, "{writes:?}");
    writes
}

#[test]
fn each_message_is_one_write() {
    let writes = writes_of_a_lonely_learner(&[]);
    assert!(writes.iter().all(|write| write.len() > 1 && write.ends_with('\n')), "{writes:?}");
    assert!(writes[0].contains("Z INFO  [L1] "), "{writes:?}");
}

#[test]
fn a_client_whose_stderr_nobody_reads_submits_its_values_and_exits() {
    let cluster = Cluster::new();
    let _servers = cluster.servers();
    let (_unread, stderr) = UnixDatagram::pair().unwrap();
    stderr.set_nonblocking(true).unwrap();
    while stderr.send(b"an earlier message").is_ok() {}
    stderr.set_nonblocking(false).unwrap();
    let mut client = Command::new(env!("CARGO_BIN_EXE_tested-paxos"));
    client.args(["client", "1"]).arg(cluster.conf()).stderr(OwnedFd::from(stderr));
    let mut client = client.stdin(File::open(cluster.write("values", "one\n")).unwrap()).spawn().unwrap();
    assert!(until(|| client.try_wait().unwrap().ok_or("the client hangs".into())).success());
}

#[test]
fn a_full_stderr_that_does_not_block_loses_no_message() {
    let cluster = Cluster::new();
    let (_acceptors, _proposers) = cluster.servers();
    let (ours, stderr) = UnixDatagram::pair().unwrap();
    stderr.set_nonblocking(true).unwrap();
    while stderr.send(b"an earlier message").is_ok() {}
    assert!(cluster.client(1, "one\n", &[]).ends().code == Some(0));
    let mut learner = Command::new(env!("CARGO_BIN_EXE_tested-paxos"));
    learner.args(["learner", "1"]).arg(cluster.conf()).stderr(OwnedFd::from(stderr));
    let mut learner = learner.stdout(Stdio::piped()).spawn().unwrap();
    // It has logged its start before it prints a value.
    let value = first_line(learner.stdout.as_mut().unwrap());
    ours.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut buffer = [0; 4096];
    let mut writes = std::iter::from_fn(|| {
        let length = ours.recv(&mut buffer).ok()?;
        Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
    });
    let has_start = writes.any(|write| write.contains("started learner 1"));
    learner.kill().and_then(|()| learner.wait()).unwrap();
    assert!(value == b"one\n" && has_start);
}

#[test]
fn with_json_each_message_is_an_object_and_so_is_the_final_error() {
    let writes = writes_of_a_lonely_learner(&["--log-format", "json"]);
    let objects: Vec<serde_json::Value> =
        writes.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    for field in ["time", "level", "target", "message"] {
        assert!(objects.iter().all(|object| object[field].is_string()), "{writes:?}");
    }
    assert!(objects.iter().all(|object| object["process"] == "L1"), "{writes:?}");
    assert_eq!(
        (&objects[0]["level"], &objects[objects.len() - 1]["level"]),
        (&"info".into(), &"error".into())
    );
}

/// Nobody is suspected within the patience of a test, however busy the machine is.
const PATIENT: &str = "heartbeat 100ms\nsuspect 2m\ncluster quiet\n";
/// These warnings come only after seconds, and are true if the machine stalls for so long.
const AFTER_A_STALL: [&str; 3] = ["still has no log", "received nothing from", "times whether it runs"];

/// Checks that no log of a scenario has a warning. A busy machine may cause a true one now and then,
/// so the scenario gets three tries. A false one comes every time.
#[track_caller]
fn assert_no_warning(scenario: fn() -> Vec<String>) {
    let warns = |log: &String| {
        let first = log.lines().find(|line| line.contains(" WARN ") || line.contains(" ERROR "));
        first.is_some_and(|line| !AFTER_A_STALL.iter().any(|words| line.contains(words)))
    };
    let noisy: Vec<String> = (0..3).map_while(|_| scenario().into_iter().find(warns)).collect();
    assert!(noisy.len() < 3, "{}", noisy.join("\n"));
}

fn submit(cluster: &Cluster) -> String {
    cluster.client(1, "a\n", &[]).succeeds().stderr
}

/// Runs a command that uses a learner of its own, which is not worth a line. Returns its log.
#[track_caller]
fn tool(cluster: &Cluster, words: &[&str], argument: &str) -> String {
    let log = cluster.run(words, cluster.conf(), &[argument], Stdio::null()).succeeds().stderr;
    assert!(!log.contains("learner"), "{log}");
    log
}

fn stop(mut process: Proc) -> String {
    process.serves();
    process.terminates().stderr
}

fn nodes(count: u16) -> Cluster {
    Cluster::listing([(Role::Proposer, count), (Role::Acceptor, count)], "127.0.0.1", PATIENT)
}

#[test]
fn separate_roles_start_and_stop_without_a_warning() {
    assert_no_warning(|| {
        let cluster = Cluster::with("", PATIENT);
        let mut processes = Vec::from(cluster.learners([1]));
        processes.extend(cluster.proposers([1, 2]));
        processes.extend(cluster.acceptors([1, 2, 3]));
        let client = submit(&cluster);
        processes[0].prints(1);
        processes.into_iter().map(stop).chain([client]).collect()
    });
}

#[test]
fn a_node_logs_no_warning_and_nothing_about_the_learner_of_its_gateway() {
    assert_no_warning(|| {
        let cluster = nodes(1);
        let node = cluster.role("node", 1, &["--http", "127.0.0.1:0"]);
        let (client, log) = (submit(&cluster), stop(node));
        assert!(log.contains("the gateway listens at") && log.contains("started acceptor 1"), "{log}");
        assert!(!log.lines().any(|line| line.contains(" INFO ") && line.contains("learner")), "{log}");
        vec![client, log]
    });
}

/// A handover and a promotion wait for `suspect`, so `simulated/roles/warnings.rs` tests them.
#[test]
fn a_backup_a_restart_of_the_leader_and_its_removal_log_no_warning() {
    assert_no_warning(|| {
        let cluster = nodes(3);
        let mut nodes = Vec::from([1, 2, 3].map(|id| cluster.role("node", id, &[])));
        nodes.iter_mut().for_each(|node| node.says("member of log"));
        let backup = cluster.conf().with_file_name("backup");
        let mut logs = vec![submit(&cluster), tool(&cluster, &["backup"], backup.to_str().unwrap())];

        let leads = |log: String| log.rfind("leading in ballot") > log.rfind("stepping down");
        let at = until(|| nodes.iter().position(|node| leads(node.stderr())).ok_or("nobody leads".into()));
        logs.extend([stop(nodes.remove(at)), submit(&cluster)]);

        let id = at as u16 + 1;
        let mut restarted = cluster.role("node", id, &[]);
        restarted.says("resumed as a member of log");
        logs.push(tool(&cluster, &["member", "remove"], &id.to_string()));
        logs.extend([restarted.ends().stderr, submit(&cluster)]);
        logs.extend(nodes.into_iter().map(stop));
        logs
    });
}
