//! Client commands submit numbered lines at a steady rate, and learner commands print them.
//!
//! Each start of a client has values of its own, and each start of a learner a file of its own.

use super::{follow, is_stopped, stop};
use crate::check::order::{self, Lasting, Verdict, last_number};
use crate::check::progress::Stream;
use crate::cluster::{Cluster, Host};
use crate::faults::Kind;
use crate::process::{Process, append};
use crate::sandbox::say;
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, symlink};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// While this file exists, the struck learner's output is read at 1 MB/s.
pub const READ_SLOWLY: &str = "read-slowly";

pub fn run(cluster: &mut Cluster, faults: impl FnOnce(&mut Cluster)) {
    let (options, clients) = (cluster.options, cluster.find("client"));
    for (id, learner) in (1..).zip(cluster.find("learner")) {
        let streams = clients.iter().map(|client| Stream::add(cluster, vec![learner, *client]));
        follow(format!("learn{id}"), (1..).map(|client| format!("c{client}-")).zip(streams).collect());
    }
    let begun = Instant::now();
    faults(cluster);
    let planned = options.rate() * begun.elapsed().as_secs().min(options.seconds) * clients.len() as u64;
    let limit = if options.stay.is_some() { Duration::from_secs(5) } else { options.time_limit() };
    end_clients(cluster, limit);

    let struck = cluster.hosts.iter().find(|host| host.is_struck && host.roles.is("learner"));
    let lasting = options.stay.map(|_| Lasting { struck_learner: struck.map(|host| host.roles.id()) });
    let mut verdict = Verdict::default();
    // With a fault in place, a learner that lacks values may only be late.
    cluster.wait_up_to(limit, |cluster| {
        await_outputs(cluster, Duration::from_millis(if lasting.is_some() { 300 } else { 1000 }), limit);
        if lasting.is_none() {
            shut_down(cluster);
        }
        verdict = order::check(Path::new("."), lasting);
        verdict.is_ok() || lasting.is_none()
    });
    assert!(verdict.is_ok(), "{verdict}");
    say(&verdict.to_string());
    // A cluster that does nothing makes no mistake.
    assert!(verdict.acknowledged >= planned / 10, "less than a tenth of {planned} values were decided");
}

/// The name of a file that the host's process writes. It is on the host's disk, if there is one.
fn file_of(host: &Host, name: String) -> String {
    if let Some(disk) = &host.disk {
        symlink(format!("{}/{name}", disk.path), &name).unwrap();
    }
    name
}

pub fn start_learner(host: &Host, line: &str) -> Process {
    let mut file = append(file_of(host, format!("learn{}.{}", host.roles.id(), host.starts)));
    let from = if host.options.trims() && host.starts > 1 { "--from oldest" } else { "" };
    let (name, mut command) = (host.roles.name(), host.command(&format!("{line} {from}")));
    if host.options.stay != Some(Kind::SlowReader) || !host.roles.is(&host.options.target) {
        return Process::start_with_output(&name, &mut command, Some(file.into()));
    }
    let (mut reader, writer) = io::pipe().unwrap();
    thread::spawn(move || {
        let mut bytes = vec![0; 100 << 10];
        while let Ok(length @ 1..) = reader.read(&mut bytes) {
            file.write_all(&bytes[..length]).unwrap();
            if Path::new(READ_SLOWLY).exists() {
                thread::sleep(Duration::from_millis(100));
            }
        }
    });
    Process::start_with_output(&name, &mut command, Some(writer.into()))
}

pub fn start_client(host: &Host, line: &str) -> Process {
    let (id, start, rate) = (host.roles.id(), host.starts, host.options.rate());
    let acked = file_of(host, format!("client{id}.{start}.acked"));
    let mut client =
        Process::start(&host.roles.name(), &mut host.command(&format!("{line} --acked {acked}")));
    let mut stdin = client.child.stdin.take().expect("it is a pipe");
    let (mut sent, chunk) = (append(format!("client{id}.{start}.sent")), (rate / 20).max(1));
    thread::spawn(move || -> io::Result<()> {
        for first in (1..).step_by(chunk as usize).take_while(|_| !is_stopped()) {
            // Noted before they are given away, so that nobody can print a value that is not noted.
            sent.write_all(format!("{}\n", first + chunk - 1).as_bytes()).unwrap();
            let values = (first..first + chunk).map(|number| order::value(&format!("c{id}-{start}"), number));
            stdin.write_all(String::from_iter(values).as_bytes())?; // This fails when the client is killed.
            thread::sleep(Duration::from_micros(1_000_000 * chunk / rate));
        }
        Ok(())
    });
    client
}

/// The healthy clients must exit with status 0, and only when all their values are acknowledged.
fn end_clients(cluster: &mut Cluster, limit: Duration) {
    let healthy = cluster.hosts.iter_mut().filter(|host| host.roles.is("client") && !host.is_struck);
    let take =
        |host: &mut Host| (format!("{}.{}", host.roles.name(), host.starts), host.process.take().unwrap());
    let mut clients: Vec<(String, Process)> = healthy.map(take).collect();
    stop();
    let have_ended = |_: &mut Cluster| clients.iter_mut().all(|(_, client)| client.exit_status().is_some());
    cluster.wait("the values of the clients to be decided", limit, have_ended);
    for (run, client) in clients {
        client.succeeds();
        let [sent, acked] = ["sent", "acked"].map(|file| last_number(format!("{run}.{file}").as_ref()));
        assert_eq!(acked, sent, "{run} has ended with status 0 before all its values were acknowledged");
        fs::write(format!("{run}.done"), "").unwrap();
    }
}

/// Waits until the healthy learners' outputs end alike, and have not changed for a while.
fn await_outputs(cluster: &mut Cluster, quiet: Duration, limit: Duration) {
    let end_of = |host: &Host| {
        let file = File::open(format!("learn{}.{}", host.roles.id(), host.starts)).unwrap();
        let (length, mut tail) = (file.metadata().unwrap().len(), [0; 14]);
        file.read_exact_at(&mut tail, length.checked_sub(14)?).ok().map(|()| (length, tail))
    };
    let (mut before, mut changed) = (Vec::new(), Instant::now());
    cluster.wait("the learners to reach the same end", limit, |cluster| {
        let learners = cluster.hosts.iter().filter(|host| host.roles.is("learner") && !host.is_struck);
        let Some(ends) = learners.map(end_of).collect::<Option<Vec<_>>>() else { return false };
        if ends != before {
            (before, changed) = (ends, Instant::now());
        }
        before.iter().all(|end| end.1 == before[0].1) && changed.elapsed() >= quiet
    });
}

/// Each process must have kept to its memory, and exit with status 0 on SIGTERM. Learners are last.
fn shut_down(cluster: &mut Cluster) {
    let limit: u64 = std::env::var("MEMORY_LIMIT_MIB").map_or(64, |text| crate::service::number(&text));
    for host in &mut cluster.hosts {
        let (Some(mut process), name) = (host.process.take(), host.roles.name()) else { continue };
        let status = fs::read_to_string(format!("/proc/{}/status", process.child.id())).unwrap();
        let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
        let mib = crate::service::number::<u64>(peak.expect("the process runs")) >> 10;
        assert!(host.roles.is("acceptor") || mib <= limit, "{name} took {mib} MiB of memory");
        let begun = Instant::now();
        process.signal(Signal::TERM);
        process.succeeds();
        assert!(begun.elapsed() < Duration::from_secs(5), "{name} took {:?} to end", begun.elapsed());
    }
}
