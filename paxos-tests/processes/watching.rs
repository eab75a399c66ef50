//! `paxos status` and `paxos exporter` while keys are replaced, and while the order moves.

use crate::cluster::{Cluster, Proc, until};
use crate::sealed::{self, line, scrape, write_keys};
use serde_json::Value;
use std::process::Stdio;

const SETTINGS: &str = "heartbeat 100ms\nsuspect 300ms\nstatus 50ms\n";

fn exporter(cluster: &Cluster) -> Proc {
    let mut exporter =
        cluster.run(&["exporter"], cluster.conf(), &["--listen", "127.0.0.1:0"], Stdio::null());
    exporter.says("/metrics");
    exporter
}

#[track_caller]
fn shows(exporter: &Proc, series: &[&str]) {
    until(|| {
        let page = scrape(exporter);
        if series.iter().all(|series| page.contains(&format!("{series}\n"))) { Ok(()) } else { Err(page) }
    });
}

#[test]
fn the_exporter_lists_keys_notices_a_conflict_and_survives_a_rotation() {
    let cluster = sealed::cluster("status 50ms\n");
    let (mut servers, proposers) = cluster.servers();
    servers.extend(proposers);
    let mut exporter = exporter(&cluster);
    shows(&exporter, &["paxos_healthy 1", "paxos_processes{role=\"proposer\"} 2"]);
    let key =
        |id: u8, seals: u8| format!("role=\"acceptor\",id=\"3\",host=\"127.0.0.1\",key=\"{id}\"}} {seals}");
    let conflicts = |count: u8| format!("kind=\"keys-conflict\"}} {count}");

    write_keys(&cluster, &(line(1, 1) + &line(2, 9)));
    servers[2].signal(libc::SIGHUP);
    shows(&exporter, &[&key(2, 0)]);
    write_keys(&cluster, &(line(1, 1) + &line(2, 2)));
    shows(&exporter, &[&conflicts(1)]);

    let steps = [
        (line(1, 1) + &line(2, 2), "authenticating packets with key 1, and accepting key 2", 0),
        (line(2, 2) + &line(1, 1), "authenticating packets with key 2, and accepting key 1", 1),
        (line(2, 2), "authenticating packets with key 2\n", 1),
    ];
    for (keys, said, seals) in steps {
        write_keys(&cluster, &keys);
        servers.iter_mut().chain([&mut exporter]).for_each(|process| process.signal(libc::SIGHUP));
        servers.iter_mut().for_each(|server| server.says(said));
        shows(&exporter, &["paxos_healthy 1", &key(2, seals), &conflicts(0)]);
    }
    exporter.says("read the keys 2 from");
    shows(&exporter, &["paxos_healthy 1"]);
}

#[test]
fn the_tools_follow_a_move_and_see_an_outage_there() {
    let (old, new) = (Cluster::with("", SETTINGS), Cluster::with("", SETTINGS));
    let (_servers, (acceptors, _proposers)) = (old.servers(), new.servers());
    let exporter = exporter(&old);
    old.client(1, "a\n", &[]).succeeds();
    old.run(&["migrate"], old.conf(), &[new.conf().to_str().unwrap()], Stdio::null()).succeeds();
    shows(&exporter, &["paxos_healthy 1", "paxos_warning{kind=\"moved\"} 1"]);
    let status = |is_healthy: bool| {
        until(|| {
            let ended = old.run(&["status"], old.conf(), &["--json"], Stdio::null()).ends();
            let status: Value = serde_json::from_slice(&ended.stdout).unwrap();
            let verdicts = [&status["healthy"], &status["successor"]["healthy"]];
            if verdicts == [is_healthy; 2] && (ended.code == Some(0)) == is_healthy {
                Ok(())
            } else {
                Err(status.to_string())
            }
        })
    };
    status(true);
    drop(acceptors);
    shows(&exporter, &["paxos_healthy 0", "paxos_acceptors_voting 0"]);
    status(false);
}
