//! `paxos status` and `paxos exporter` while keys are replaced, the order moves, and processes end.

use crate::cluster::{Cluster, PATIENCE, Proc, until};
use crate::retention::Stateless;
use crate::sealed::{self, line, scrape, write_keys};
use paxos::{Config, Replica};
use serde_json::Value;
use std::process::Stdio;
use std::time::{Duration, Instant};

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
        (line(2, 2), "authenticating packets with key 2; encrypting\n", 1),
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

#[test]
fn the_exporter_counts_a_learner_that_fails_but_no_signal_and_no_mistake() {
    let cluster = Cluster::with("1", SETTINGS);
    let ([mut acceptor], _proposer) = (cluster.acceptors([1]), cluster.proposers([1]));
    let (exporter, [mut failing, mut interrupted]) = (exporter(&cluster), cluster.learners([1, 2]));
    cluster.client(1, "a\n", &[]).succeeds();
    failing.prints(1);
    interrupted.prints(1);
    interrupted.terminates();
    cluster.role("learner", 3, &["--after", "12345678.9.0"]).fails();
    acceptor.kill();
    let _new_log = cluster.acceptors([1]);
    failing.fails();
    let latest = "paxos_process_failure_age_seconds{kind=\"learner\",id=\"1\",";
    until(|| Some(scrape(&exporter)).filter(|page| page.contains(latest)).ok_or("no failure".into()));
    shows(&exporter, &["paxos_process_failures_total{kind=\"learner\"} 1"]);
}

#[test]
fn a_new_exporter_and_the_status_know_a_stopped_service_until_it_is_released() {
    let cluster = Cluster::with("1", SETTINGS);
    let _servers = (cluster.acceptors([1]), cluster.proposers([1]));
    let config = Config::load(cluster.conf()).unwrap();
    let [orders, _stock] = [(7, "orders"), (8, "stock")].map(|(id, name)| {
        let replica = Replica::open(&config, id, cluster.conf().with_file_name(name), Stateless(Some(name)));
        replica.inspect(|replica| drop(replica.call(b"first", PATIENCE).unwrap())).unwrap()
    });
    drop(orders);
    let exporter = exporter(&cluster);
    shows(&exporter, &["{service=\"orders\"} -1", "{service=\"stock\"} 0"]);
    // On a busy machine the servers' reports may be overdue, and `status` then finds that instead.
    until(|| {
        let report = cluster.run(&["status"], cluster.conf(), &[], Stdio::null()).fails().stdout;
        let report = String::from_utf8(report).unwrap();
        report.contains("no replica is responding for service `orders`,").then_some(()).ok_or(report)
    });
    cluster.run(&["release"], cluster.conf(), &["--service", "orders", "--yes"], Stdio::null()).succeeds();
    until(|| {
        Some(scrape(&exporter)).filter(|page| !page.contains("orders")).ok_or("it is still listed".into())
    });
}

#[test]
fn a_short_wait_makes_no_healthy_cluster_fail() {
    let cluster = Cluster::with("1", "heartbeat 100ms\nsuspect 300ms\nstatus 200ms\n");
    let _servers = (cluster.acceptors([1]), cluster.proposers([1]));
    cluster.client(1, "a\n", &[]).succeeds();
    until(|| {
        let ended = cluster.run(&["status"], cluster.conf(), &["--wait", "10ms"], Stdio::null()).ends();
        if ended.code == Some(0) { Ok(()) } else { Err(String::from_utf8_lossy(&ended.stdout).into()) }
    });
}

/// Listening alone never ends before the warm-up, so an earlier end shows that the answers have sufficed.
fn answers_end_the_wait_unless_a_process_misses_the_question(cluster: &Cluster) {
    const PERIOD: Duration = Duration::from_secs(1);
    let (_servers, [mut learner]) = (cluster.servers(), cluster.learners([1]));
    cluster.client(1, "a\n", &[]).succeeds();
    let time = |words: &[&str]| {
        let begun = Instant::now();
        (cluster.run(words, cluster.conf(), &[], Stdio::null()).ends(), begun.elapsed())
    };
    let is_answered = |words: &[&str], least: Duration| {
        until(|| match time(words) {
            (ended, took) if ended.code == Some(0) && took < least => Ok(ended.stdout),
            (ended, took) => Err(format!("after {took:?}: {}", String::from_utf8_lossy(&ended.stdout))),
        })
    };
    is_answered(&["ready", "1"], PERIOD * 5 / 4);
    let answered: Value = serde_json::from_slice(&is_answered(&["status", "--json"], 2 * PERIOD)).unwrap();
    let listened: Value =
        serde_json::from_slice(&time(&["status", "--json", "--wait", "3s"]).0.stdout).unwrap();
    for field in ["healthy", "findings", "summary"] {
        assert!(!answered[field].is_null() && answered[field] == listened[field], "{answered}\n{listened}");
    }
    // On a busy host the learner may have left the rolls before the tool starts.
    until(|| {
        learner.signal(libc::SIGCONT);
        is_answered(&["status"], 2 * PERIOD);
        learner.signal(libc::SIGSTOP);
        (time(&["status"]).1 >= 2 * PERIOD).then_some(()).ok_or("the learner is not awaited".into())
    });
}

#[test]
fn the_tools_ask_through_the_groups() {
    answers_end_the_wait_unless_a_process_misses_the_question(&sealed::cluster(""));
}

#[test]
fn the_tools_ask_each_address_without_multicast() {
    let cluster = Cluster::unicast("127.0.0.1", "heartbeat 100ms\nsuspect 500ms\n");
    answers_end_the_wait_unless_a_process_misses_the_question(&cluster);
}
