//! A stopped service holds the log, every tool says so, and `paxos release` ends that.

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{Config, Replica, Snapshot, StateMachine, Value};
use std::io::{self, Read, Write};
use std::process::Stdio;

/// With the name of its service.
pub struct Stateless(pub Option<&'static str>);

impl StateMachine for Stateless {
    fn apply(&mut self, _: &Value<'_>, _: &mut Vec<u8>) {}

    fn service_name(&self) -> Option<&str> {
        self.0
    }

    fn snapshot(&self) -> Option<Snapshot> {
        Some(Box::new(|_: &mut dyn Write| Ok(())))
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn clients_wait_for_a_stopped_service_until_it_is_released() {
    let cluster = Cluster::with("1", "keep 16MiB\nheartbeat 200ms\nsuspect 1s\nstatus 200ms\n");
    let _servers = (cluster.acceptors([1]), cluster.proposers([1]));
    let tool = |command, more: &[&str]| cluster.run(&[command], cluster.conf(), more, Stdio::null());
    let config = Config::load(cluster.conf()).unwrap();
    let replica =
        Replica::open(&config, 7, cluster.conf().with_file_name("replica"), Stateless(None)).unwrap();
    replica.call(b"first", PATIENCE).unwrap();
    assert!(tool("upgrade", &[]).succeeds().stderr.contains("level 7 already"));
    assert!(tool("release", &["--yes"]).fails().stderr.contains("replica 7 still runs"));
    drop(replica);

    let mut client = cluster.client(1, ("x".repeat(9_999) + "\n").repeat(13_000), &[]);
    client.says("no replica has saved a newer state");
    until(|| {
        let status = String::from_utf8(tool("status", &["--json"]).ends().stdout).unwrap();
        status.contains("replicas-unsaved").then_some(()).ok_or(status)
    });
    assert!(tool("release", &[]).fails().stderr.contains("replica 7 from instance"));
    assert!(client.runs());
    tool("release", &["--yes"]).succeeds();
    client.succeeds();
}

#[test]
fn a_retired_replica_does_not_hold_the_log_after_its_service_has_taken_a_name() {
    let (cluster, [_node]) = crate::typed::nodes();
    let config = Config::load(cluster.conf()).unwrap();
    let open = |id: u16, name| {
        let directory = cluster.conf().with_file_name(format!("replica-{id}"));
        let replica = Replica::open(&config, id, directory, Stateless(name)).unwrap();
        replica.call(b"command", PATIENCE).unwrap();
        replica
    };
    drop([open(7, None), open(8, None)]);
    let _named = open(7, Some("store"));
    until(|| {
        let said = cluster.run(&["release"], cluster.conf(), &[], Stdio::null()).fails().stderr;
        said.contains("does not hold the log").then_some(()).ok_or(said)
    });
}

#[test]
fn only_a_keep_line_bounds_a_durable_log_of_plain_values() {
    for (line, bound) in [("", "null"), ("keep 1GiB\n", "1073741824")] {
        let cluster =
            Cluster::with("1", &format!("data d%i\n{line}heartbeat 200ms\nsuspect 1s\nstatus 200ms\n"));
        let _servers = (cluster.acceptors([1]), cluster.proposers([1]));
        cluster.client(1, "first\n", &[]).succeeds();
        until(|| {
            let status = cluster.run(&["status"], cluster.conf(), &["--json"], Stdio::null()).ends().stdout;
            let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
            let mut processes = status["processes"].as_array().unwrap().iter();
            let kept =
                processes.find(|one| one["role"] == "acceptor").map(|one| one["keep_bytes"].to_string());
            (kept.as_deref() == Some(bound)).then_some(()).ok_or(format!("{kept:?}"))
        });
    }
}
