//! Each run has a results directory, and network, mount and PID namespaces of its own.
//!
//! The harness starts itself again inside them. When that process ends, the kernel ends all others
//! and removes their mounts, links and rules. It ends with its parent, or at a time limit.

use crate::process;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, exit};
use std::sync::Mutex;
use std::time::Duration;

const INSIDE: &str = "PAXOS_HARNESS_INSIDE";
/// Marks a directory as ours. `lib/run.sh` writes the same.
const MARK: &str = "# results of paxos-tests, emptied by the next run\n*\n";

pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Prints a line of the result, and appends it to the file `summary`.
pub fn say(line: &str) {
    println!("{line}");
    if is_inside() {
        let _ = writeln!(process::append("summary"), "{line}"); // It has been printed in any case.
    }
}

pub fn refuse(reason: &str) -> ! {
    eprintln!("harness: {reason}");
    exit(2)
}

pub fn skip(reason: &str) -> ! {
    eprintln!("harness: skipped: {reason}");
    exit(77)
}

/// Checks that sandboxes work here. Returns the results directory, emptied and locked.
pub fn prepare(default: &str) -> PathBuf {
    for (probe, reason) in [
        ("true", "namespaces cannot be made here"),
        ("ip link add br0 type bridge", "iproute2 is missing, or the kernel makes no bridge"),
        ("iptables -w -nL", "iptables is missing or does not work"),
    ] {
        if !process::command(&format!("{} {probe}", unshare())).output().is_ok_and(|run| run.status.success())
        {
            skip(reason);
        }
    }
    let default = Path::new(env!("CARGO_MANIFEST_DIR")).join(default);
    let results = std::path::absolute(std::env::var_os("RESULTS").map_or(default, PathBuf::from)).unwrap();
    let (name, mark) = (results.display(), results.join(".gitignore"));
    fs::create_dir_all(&results).unwrap_or_else(|error| refuse(&format!("cannot create {name}: {error}")));
    let entries = || fs::read_dir(&results).unwrap().map(|entry| entry.unwrap().path());
    if entries().next().is_some() && !fs::read_to_string(&mark).is_ok_and(|text| text == MARK) {
        refuse(&format!("will not empty {name}: no earlier run made it; name another directory in RESULTS"));
    }
    fs::write(&mark, MARK).unwrap();
    let lock = Box::leak(Box::new(File::open(&mark).unwrap()));
    if flock(lock, FlockOperation::NonBlockingLockExclusive).is_err() {
        refuse(&format!(
            "another run is writing to {name}; wait for it or name another directory in RESULTS"
        ));
    }
    for entry in entries().filter(|entry| *entry != mark) {
        fs::remove_file(&entry).or_else(|_| fs::remove_dir_all(&entry)).unwrap();
    }
    results
}

fn unshare() -> String {
    let user = if rustix::process::geteuid().is_root() { "" } else { "--map-root-user" };
    format!("setpriv --pdeathsig KILL unshare {user} --net --mount --pid --fork --kill-child --mount-proc")
}

/// The harness with these arguments, in a new sandbox that works in `directory`.
pub fn command(directory: &Path, limit: Duration, arguments: impl IntoIterator<Item = String>) -> Command {
    fs::create_dir_all(directory.join("logs")).unwrap();
    let mut command = process::command(&format!("{} timeout -v --foreground {}", unshare(), limit.as_secs()));
    command.arg(std::env::current_exe().unwrap()).args(arguments).env(INSIDE, directory);
    command
}

/// Moves into the directory of the run. Until then, relative paths are those of the caller.
pub fn enter() {
    std::env::set_current_dir(std::env::var_os(INSIDE).expect("this is a sandbox")).unwrap();
    process::output("ip link set lo up multicast on");
}

/// Runs each job in a sandbox, `width` at once, with its output in the file `log`. Returns the
/// directories of those that failed, each with its reason.
pub fn run_all(jobs: &[(PathBuf, String)], width: usize, limit: Duration) -> Vec<(PathBuf, String)> {
    let (jobs, failures) = (Mutex::new(jobs.iter()), Mutex::new(Vec::new()));
    let next = || jobs.lock().unwrap().next();
    let work = || {
        while let Some((directory, arguments)) = next() {
            let mut command = command(directory, limit, arguments.split_whitespace().map(String::from));
            let log = process::append(directory.join("log"));
            if !command.stdout(log.try_clone().unwrap()).stderr(log).status().unwrap().success() {
                let log = fs::read_to_string(directory.join("log")).unwrap();
                let reason = log.find("FAILED: ").map_or(log.lines().last().unwrap_or(""), |at| &log[at..]);
                failures.lock().unwrap().push((directory.clone(), reason.trim().into()));
            }
        }
    };
    std::thread::scope(|scope| (0..width).for_each(|_| drop(scope.spawn(work))));
    failures.into_inner().unwrap()
}

pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

pub fn show_logs(directory: &Path) {
    for log in fs::read_dir(directory.join("logs")).unwrap() {
        eprintln!("{}", process::last_lines(&log.unwrap().path()));
    }
}
