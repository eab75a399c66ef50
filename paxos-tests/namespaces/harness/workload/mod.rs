//! The workloads. Each starts its load, lets the faults run, ends its load, and calls its checkers.

mod kv;
pub mod lines;
pub mod numbers;
pub mod registers;

use crate::check::progress::Stream;
use crate::cluster::{Cluster, Host};
use crate::options::Workload;
use crate::process::Process;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub fn run(cluster: &mut Cluster, faults: impl FnOnce(&mut Cluster)) {
    match cluster.options.workload {
        Workload::Lines => lines::run(cluster, faults),
        Workload::Registers => registers::run(cluster, faults),
        Workload::Numbers | Workload::Calls => numbers::run(cluster, faults),
        Workload::Kv => kv::run(cluster, faults),
    }
}

/// Starts the process of a host. The caller has entered its namespace.
pub fn launch(host: &Host) -> Process {
    let roles = &host.roles;
    let line = roles.command_line("paxos.conf", &host.data());
    let mut command = match host.options.workload {
        Workload::Kv => kv::command(host),
        _ if roles.is("learner") => return lines::start_learner(host, &line),
        _ if roles.is("client") => return lines::start_client(host, &line),
        Workload::Numbers | Workload::Calls if roles.is("replica") => numbers::command(host, &line),
        _ if roles.is("acceptor") && !roles.is("replica") => {
            host.command(&format!("{line} --data {}", host.data()))
        }
        _ => host.command(&line),
    };
    Process::start(&roles.name(), &mut command)
}

/// Ends the load. This is a file, because replicas make load too.
pub fn stop() {
    fs::write("stop", "").unwrap();
}

pub fn is_stopped() -> bool {
    Path::new("stop").exists()
}

/// Follows the files `PREFIX.1`, `PREFIX.2` and so on, which the starts of one process write. A
/// stream advances whenever its pattern appears.
fn follow(prefix: String, streams: Vec<(String, Arc<Stream>)>) {
    std::thread::spawn(move || {
        let (mut start, mut file, mut bytes) = (0, None, Vec::new());
        while !is_stopped() {
            while let Ok(next) = File::open(format!("{prefix}.{}", start + 1)) {
                (start, file) = (start + 1, Some(next));
            }
            bytes.clear();
            if let Some(file) = &mut file {
                file.read_to_end(&mut bytes).unwrap();
            }
            let is_there = |pattern: &String| memchr::memmem::find(&bytes, pattern.as_bytes()).is_some();
            streams.iter().filter(|(pattern, _)| is_there(pattern)).for_each(|(_, stream)| stream.advance());
            std::thread::sleep(Duration::from_millis(20));
        }
    });
}
