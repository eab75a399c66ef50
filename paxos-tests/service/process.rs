//! Child processes. `NAME.log` collects the messages of all runs of one.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Only a program that hangs takes this long.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until `look` finds something, and panics after [`TIMEOUT`].
#[track_caller]
pub fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The first word is a program, or one of `paxos`, `old-paxos` and `service`.
pub fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(match words.next().expect("a program") {
        "paxos" => std::env::var_os("PAXOS_BIN").expect("the script sets PAXOS_BIN"),
        "old-paxos" => std::env::var_os("OLD_PAXOS_BIN").expect("the caller has checked OLD_PAXOS_BIN"),
        "service" => std::env::current_exe().unwrap().into(),
        other => other.into(),
    });
    command.args(words).stdin(Stdio::piped());
    command
}

/// Runs a command line that must succeed.
#[track_caller]
pub fn run(line: &str) {
    Process::start("commands", &mut command(line)).succeeds();
}

/// Dropping it sends SIGKILL.
pub struct Process {
    child: Child,
    log: String,
}

impl Process {
    pub fn start(name: &str, command: &mut Command) -> Process {
        let log = format!("{name}.log");
        let mut file = File::options().create(true).append(true).open(&log).unwrap();
        writeln!(file, "$ {command:?}").unwrap();
        let child = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
        Process { child, log }
    }

    #[track_caller]
    pub fn assert_runs(&mut self) {
        if let Some(status) = self.child.try_wait().unwrap() {
            panic!("a process ended by itself ({status}); {}", self.last_lines());
        }
    }

    #[track_caller]
    pub fn signal(&mut self, signal: Signal) {
        self.assert_runs();
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Closes its stdin, and waits for its end.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        self.child.stdin = None;
        wait_for(&format!("the last process in {} to end", self.log), || self.child.try_wait().unwrap())
    }

    #[track_caller]
    pub fn succeeds(mut self) {
        let status = self.wait();
        assert!(status.success(), "a process failed ({status}); {}", self.last_lines());
    }

    fn last_lines(&self) -> String {
        let text = fs::read_to_string(&self.log).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        format!("{} ends with:\n{}", self.log, lines[lines.len().saturating_sub(4)..].join("\n"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill(); // It may have ended already.
        let _ = self.child.wait();
    }
}
