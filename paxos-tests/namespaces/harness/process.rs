//! Child processes. `logs/NAME.log` collects the messages of all runs of one.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Only a program that hangs takes this long.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two polls.
pub const TICK: Duration = Duration::from_millis(10);

/// Polls until `look` finds something, and panics after [`TIMEOUT`].
#[track_caller]
pub fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(TICK);
    }
}

/// The first word is a program, or one of `paxos`, `old-paxos`, `kv` and `harness`.
pub fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let variable = |name| std::env::var_os(name).unwrap_or_else(|| panic!("{name} is not set; use run.sh"));
    let mut command = Command::new(match words.next().expect("a program") {
        "paxos" => variable("PAXOS_BIN"),
        "old-paxos" => variable("OLD_PAXOS_BIN"),
        "kv" => variable("KV_BIN"),
        "harness" => std::env::current_exe().unwrap().into(),
        other => other.into(),
    });
    command.args(words).stdin(Stdio::piped());
    command
}

/// Runs a command line that must succeed, and logs what it prints.
#[track_caller]
pub fn run(line: &str) {
    Process::start("commands", &mut command(line)).succeeds();
}

/// Runs a system tool that must succeed, and returns what it prints.
#[track_caller]
pub fn output(line: &str) -> String {
    let output = command(line).output().unwrap_or_else(|error| panic!("cannot run `{line}`: {error}"));
    assert!(output.status.success(), "`{line}` has failed: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

pub fn append(path: impl AsRef<Path>) -> File {
    File::options().create(true).append(true).open(path).unwrap()
}

pub fn last_lines(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    format!("{} ends with:\n{}", log.display(), lines[lines.len().saturating_sub(4)..].join("\n"))
}

pub fn faketime_library() -> Option<PathBuf> {
    let directories = fs::read_dir("/usr/lib").ok()?.flatten();
    directories.map(|each| each.path().join("faketime/libfaketimeMT.so.1")).find(|path| path.exists())
}

/// Dropping it sends SIGKILL.
pub struct Process {
    pub child: Child,
    log: PathBuf,
    /// Where in the log this run begins.
    log_start: usize,
}

impl Process {
    pub fn start(name: &str, command: &mut Command) -> Process {
        Process::start_with_output(name, command, None)
    }

    /// Without an `output`, stdout goes to the log as well.
    pub fn start_with_output(name: &str, command: &mut Command, output: Option<Stdio>) -> Process {
        let log = PathBuf::from(format!("logs/{name}.log"));
        let mut file = append(&log);
        writeln!(file, "$ {command:?}").unwrap();
        let log_start = file.metadata().unwrap().len() as usize;
        command.stdout(output.unwrap_or_else(|| file.try_clone().unwrap().into())).stderr(file);
        let child = command.spawn().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        Process { child, log, log_start }
    }

    /// What this run has logged.
    pub fn messages(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap()[self.log_start..]).into()
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    #[track_caller]
    pub fn assert_runs(&mut self) {
        if let Some(status) = self.exit_status() {
            panic!("a process ended by itself ({status}); {}", last_lines(&self.log));
        }
    }

    pub fn signal(&mut self, signal: Signal) {
        if self.exit_status().is_none() {
            kill_process(Pid::from_child(&self.child), signal).unwrap();
        }
    }

    /// Closes its stdin, and waits for its end.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        self.child.stdin = None;
        wait_for(&format!("the last process in {} to end", self.log.display()), || self.exit_status())
    }

    #[track_caller]
    pub fn succeeds(mut self) {
        let status = self.wait();
        assert!(status.success(), "a process failed ({status}); {}", last_lines(&self.log));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill(); // It may have ended already.
        let _ = self.child.wait();
    }
}
