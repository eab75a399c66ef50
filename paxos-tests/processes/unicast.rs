//! Clusters without multicast.

use crate::cluster::values::unique;
use crate::cluster::{Cluster, until};
use crate::crashes::a_leader_is_killed_and_comes_back;
use crate::sealed::{line, write_keys};
use std::process::Stdio;
use std::time::Duration;

const QUICK: &str = "heartbeat 100ms\nsuspect 300ms\nstatus 100ms\n";

#[test]
fn nothing_is_lost_when_the_leader_is_killed() {
    a_leader_is_killed_and_comes_back(&Cluster::unicast("127.0.0.1", QUICK), 5000, "4000", || {});
}

#[test]
fn the_same_holds_with_ipv6_and_a_key() {
    let cluster = Cluster::unicast("[::1]", &format!("{QUICK}key paxos.key\nencrypt yes\n"));
    write_keys(&cluster, &line(1, 1));
    a_leader_is_killed_and_comes_back(&cluster, 5000, "4000", || {});
}

/// Clients and learners are in no configuration. They are found all the same, also by name.
#[test]
fn the_status_shows_all_processes() {
    for (host, more) in [("localhost", ""), ("127.0.0.1", "key paxos.key\n")] {
        let cluster = Cluster::unicast(host, &format!("{QUICK}{more}"));
        write_keys(&cluster, &line(1, 1));
        let _servers = cluster.servers();
        let _learners = cluster.learners([1, 2]);
        let mut client = cluster.client(1, unique(1, 100_000), &["--rate", "1000"]);
        until(|| {
            let ended = cluster.run(&["status"], cluster.conf(), &["--wait", "500ms"], Stdio::null()).ends();
            let told = String::from_utf8_lossy(&ended.stdout).into_owned();
            let all = "3 acceptors of 3, 2 proposers, 2 learners and 1 client;";
            if told.contains(all) && told.contains("all is well") {
                Ok(())
            } else {
                Err(told + &ended.stderr)
            }
        });
        client.kill();
    }
}

#[test]
fn two_processes_with_one_id_do_not_fit_a_host() {
    let cluster = Cluster::unicast("127.0.0.1", QUICK);
    let _first = cluster.role("acceptor", 1, &[]);
    std::thread::sleep(Duration::from_millis(100)); // it has its port by then, or the second one does
    let ended = cluster.role("acceptor", 1, &[]).ends();
    assert!(ended.stderr.contains("is in use, perhaps by a process with the same role"), "{}", ended.stderr);
}
