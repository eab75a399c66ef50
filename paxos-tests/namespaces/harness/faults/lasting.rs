//! Strikes one process with a fault that stays, and measures how long the healthy ones then wait.
//!
//! It leaves that figure in the file `result`, and the findings of `paxos status` in `found`.

use super::{Fault, Kind};
use crate::check::progress::{self, Stream};
use crate::cluster::{Cluster, Host};
use crate::options::Workload;
use crate::process::{Process, TIMEOUT, command};
use crate::sandbox::say;
use rustix::process::Signal;
use std::fs;
use std::io::Write;
use std::time::{Duration, Instant};

/// Ten times the suspicion time without progress count as "never".
const BOUND: Duration = Duration::from_secs(10);

pub fn run(cluster: &mut Cluster, kind: Kind) {
    let struck = cluster.find(&cluster.options.target)[0];
    let fault = Fault { kind, hosts: vec![struck], percent: 30 };
    let lines = if kind == Kind::SlowReader { 1_000_000 } else { 2000 };
    let burst = String::from_iter((1..=lines).map(|number| format!("{number}\n")));
    progress::await_steps(cluster, 5);
    let before = submit(cluster, 3, burst.clone());

    let mut from = Instant::now();
    cluster.hosts[struck].is_struck = true;
    fault.strike(cluster);
    if kind == Kind::Clock {
        // On a busy machine an acceptor needs seconds to read its journal. The others must hear both starts.
        await_return(cluster);
        cluster.pass(Duration::from_secs(3).saturating_sub(from.elapsed()).max(Duration::from_secs(1)));
        fault.repair(cluster);
        await_return(cluster);
    } else if kind == Kind::FillDisk && cluster.hosts[struck].roles.is("acceptor") {
        // An acceptor has made its segment ahead. What fills that is no part of the load.
        submit(cluster, 4, ("x".repeat(60_000) + "\n").repeat(1150));
        from = Instant::now();
    }
    let observer = healthy(cluster, "acceptor").namespace;
    let status = std::thread::spawn(|| observer.within(ask_status));
    let seconds = match kind {
        Kind::Restart3s => 8,
        Kind::Clock => 7,
        Kind::Restart700ms | Kind::Restart60ms | Kind::Address | Kind::Card => 6,
        _ => 4,
    };
    let waited = watch(cluster, from, seconds, |stream| !stream.hosts.contains(&struck));
    fs::write("found", status.join().unwrap()).unwrap();
    require(waited < BOUND, "never", "nothing is decided any more");
    fs::write("result", format!("{:.1}", waited.as_secs_f64())).unwrap();
    say(&format!("the healthy processes waited up to {waited:.1?}"));

    // The burst must get through. How long it may take is judged in simulated/roles/lasting_faults.rs.
    let after = submit(cluster, 3, burst);
    say(&format!("a burst took {before:.1?} before the fault, and {after:.1?} with it"));
    // These faults are over at once, so the process must take part again.
    if matches!(kind, Kind::Clock | Kind::Address | Kind::Card) {
        require(depend_on(cluster, struck) < BOUND, "never back", "the process does not take part again");
    } else if cluster.options.workload != Workload::Lines {
        fault.repair(cluster); // The states of all replicas will be compared.
    }
}

fn await_return(cluster: &mut Cluster) {
    require(cluster.wait_up_to(TIMEOUT, Cluster::is_whole), "never back", "the acceptor is no member again");
}

#[track_caller]
fn require(holds: bool, result: &str, failure: &str) {
    if !holds {
        fs::write("result", result).unwrap();
        panic!("{failure}");
    }
}

fn healthy<'a>(cluster: &'a Cluster, role: &str) -> &'a Host {
    cluster.hosts.iter().rfind(|host| host.roles.is(role) && !host.is_struck).expect("only one is struck")
}

/// Measures how long one more client takes for this input. A service takes no such lines.
fn submit(cluster: &mut Cluster, id: u16, input: String) -> Duration {
    if cluster.options.workload != Workload::Lines {
        return Duration::ZERO;
    }
    let (begun, line) = (Instant::now(), format!("paxos client {id} paxos.conf"));
    let mut client =
        healthy(cluster, "client").namespace.within(|| Process::start("burst", &mut command(&line)));
    let mut stdin = client.child.stdin.take().expect("it is a pipe");
    std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    require(
        cluster.wait_up_to(TIMEOUT, |_| client.exit_status().is_some()),
        "never",
        "a burst is not decided",
    );
    client.succeeds();
    begun.elapsed()
}

/// Returns the codes of the problems. It first lets the consequences of a leader's death pass.
fn ask_status() -> String {
    std::thread::sleep(Duration::from_millis(1200));
    let status = String::from_utf8(command("paxos status paxos.conf").output().unwrap().stdout).unwrap();
    fs::write("status", &status).unwrap();
    let problems = status.lines().filter_map(|line| line.strip_prefix("problem ")?.split(':').next());
    Vec::from_iter(problems).join(", ")
}

/// Watches some streams for this long, and then until they all advance or one has been silent for
/// too long. Returns the longest silence of any.
fn watch(cluster: &mut Cluster, from: Instant, seconds: u64, which: impl Fn(&Stream) -> bool) -> Duration {
    cluster.pass(Duration::from_secs(seconds).saturating_sub(from.elapsed()));
    loop {
        let streams = cluster.streams.iter().filter(|stream| which(stream));
        let silences =
            Vec::from_iter(streams.map(|stream| progress::silences(std::slice::from_ref(stream), from)));
        let longest = *silences.iter().flatten().max().expect("the workload has such a stream");
        if longest >= BOUND || silences.iter().all(|all| all.last() < Some(&Duration::from_millis(500))) {
            return longest;
        }
        cluster.pass(Duration::from_millis(100));
    }
}

/// Makes progress depend on the struck process, and returns the longest wait.
fn depend_on(cluster: &mut Cluster, struck: usize) -> Duration {
    let (from, roles) = (Instant::now(), &cluster.hosts[struck].roles);
    let (acceptors, mut stopped) = (cluster.find("acceptor"), Vec::new());
    if roles.is("acceptor") {
        stopped.extend(acceptors.iter().rfind(|at| **at != struck));
    } else if roles.is("proposer") {
        stopped.extend(
            cluster.find("proposer").into_iter().filter(|at| *at != struck && !acceptors.contains(at)),
        );
    } else {
        return watch(cluster, from, 1, |stream| stream.hosts.contains(&struck));
    }
    for mut process in stopped.iter().filter_map(|at| cluster.hosts[*at].process.take()) {
        process.signal(Signal::TERM);
        process.wait();
    }
    let waited = watch(cluster, from, 2, |stream| !stream.hosts.iter().any(|at| stopped.contains(at)));
    if cluster.options.workload != Workload::Lines {
        stopped.iter().for_each(|at| cluster.hosts[*at].revive());
    }
    waited
}
