//! One process of the program.

use super::until;
use paxos_cli::bench::child::ChildProcess;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};

/// A running `paxos`. Dropping this kills it.
pub struct Proc {
    name: String,
    process: ChildProcess,
    out: PathBuf,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// `None` when a signal ended it.
    pub code: Option<i32>,
    pub signal: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: String,
}

impl Proc {
    /// Starts `paxos` with these arguments. Its output goes to `prefix.out` and `prefix.err`.
    pub fn start(prefix: &Path, arguments: &[&str], stdin: Stdio) -> Proc {
        Proc::start_in(prefix, arguments, stdin, |_| Vec::new())
    }

    /// Like [`Proc::start`] with a pipe for stdout: see [`Proc::take_stdout`].
    pub fn start_piped(prefix: &Path, arguments: &[&str]) -> Proc {
        Proc::start_onto(prefix, arguments, Stdio::piped())
    }

    /// Like [`Proc::start`] with another stdout.
    pub fn start_onto(prefix: &Path, arguments: &[&str], stdout: Stdio) -> Proc {
        let mut command = command(arguments);
        command.stdin(Stdio::null()).stdout(stdout);
        Proc::spawn(prefix, arguments, command)
    }

    /// Like [`Proc::start`] with more variables in the environment, as a service manager sets them. They may
    /// depend on the file for stderr.
    pub fn start_in(
        prefix: &Path,
        arguments: &[&str],
        stdin: Stdio,
        environment: impl FnOnce(&File) -> Vec<(&'static str, String)>,
    ) -> Proc {
        let create =
            |end| File::create(with_end(prefix, end)).expect("the temporary directory can be written");
        let mut command = command(arguments);
        command.envs(environment(&create(".err"))).stdin(stdin).stdout(create(".out"));
        Proc::spawn(prefix, arguments, command)
    }

    fn spawn(prefix: &Path, arguments: &[&str], command: Command) -> Proc {
        let process = ChildProcess::start(command, with_end(prefix, ".err"), None);
        Proc {
            name: format!("paxos {}", arguments.join(" ")),
            process: process.expect("cargo built the program"),
            out: with_end(prefix, ".out"),
        }
    }

    pub fn take_stdin(&mut self) -> ChildStdin {
        self.process.child.stdin.take().expect("it was started with a pipe, and taken once")
    }

    pub fn take_stdout(&mut self) -> ChildStdout {
        self.process.child.stdout.take().expect("it was started with a pipe, and taken once")
    }

    /// Its stdout so far.
    pub fn stdout(&self) -> Vec<u8> {
        fs::read(&self.out).unwrap_or_default() // a piped one has no file
    }

    /// Its stderr so far.
    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.process.stderr).expect("it was created with the process"))
            .into_owned()
    }

    /// Number of lines on stdout so far.
    pub fn printed(&self) -> usize {
        self.stdout().iter().filter(|byte| **byte == b'\n').count()
    }

    /// Whether it still runs.
    pub fn runs(&mut self) -> bool {
        self.status().is_none()
    }

    /// Waits until it has printed this many lines.
    #[track_caller]
    pub fn prints(&mut self, lines: usize) {
        until(|| {
            let runs = self.runs(); // looked at first: what it printed last counts
            let printed = self.printed();
            if printed >= lines {
                return Ok(());
            }
            let missing =
                format!("{} printed {printed} lines of {lines}, and said {}", self.name, self.stderr());
            assert!(runs, "it has ended: {missing}");
            Err(missing)
        });
    }

    /// Waits until its stderr contains `words`.
    #[track_caller]
    pub fn says(&mut self, words: &str) {
        until(|| {
            let runs = self.runs(); // looked at first: what it said last counts
            let said = self.stderr();
            if said.contains(words) {
                return Ok(());
            }
            let missing = format!("{} does not say {words:?} but {said}", self.name);
            assert!(runs, "it has ended: {missing}");
            Err(missing)
        });
    }

    /// Waits until its sockets are open and it catches signals.
    #[track_caller]
    pub fn serves(&mut self) {
        self.says(", cluster ");
    }

    pub fn pid(&self) -> u32 {
        self.process.child.id()
    }

    /// Its resident memory in KiB, and the number of its open files.
    pub fn holds(&self) -> (u64, usize) {
        let pid = self.process.child.id();
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("the kernel tells it");
        let kib = line.trim().trim_end_matches(" kB").parse().expect("a number of KiB");
        let files = fs::read_dir(format!("/proc/{pid}/fd")).expect("it runs").count();
        (kib, files)
    }

    /// Sends it a signal.
    #[track_caller]
    pub fn signal(&mut self, signal: i32) {
        assert!(self.runs(), "{} has ended already: {}", self.name, self.stderr());
        let pid = i32::try_from(self.process.child.id()).expect("a pid is an int");
        // SAFETY: no memory is involved; the child was not waited for, so the pid is still its own.
        let result = unsafe { libc::kill(pid, signal) };
        assert_eq!(result, 0, "a child of ours can be signalled");
    }

    /// Waits for its end.
    #[track_caller]
    pub fn ends(&mut self) -> Ended {
        let status = until(|| {
            self.status().ok_or_else(|| format!("{} does not end; it says {}", self.name, self.stderr()))
        });
        Ended { code: status.code(), signal: status.signal(), stdout: self.stdout(), stderr: self.stderr() }
    }

    /// Waits for its successful end.
    #[track_caller]
    pub fn succeeds(&mut self) -> Ended {
        let ended = self.ends();
        assert_eq!(ended.code, Some(0), "{} failed ({:?}): {}", self.name, ended.signal, ended.stderr);
        ended
    }

    /// Waits until it ends with the status of an error, not by a signal or a panic.
    #[track_caller]
    pub fn fails(&mut self) -> Ended {
        let ended = self.ends();
        assert!(
            matches!(ended.code, Some(1 | 2 | 65 | 75 | 78)),
            "{} ended with {:?} {:?}: {}",
            self.name,
            ended.code,
            ended.signal,
            ended.stderr
        );
        ended
    }

    /// Sends SIGTERM, and waits for its successful end.
    #[track_caller]
    pub fn terminates(&mut self) -> Ended {
        self.signal(libc::SIGTERM);
        self.succeeds()
    }

    /// `kill -9`.
    pub fn kill(&mut self) {
        let _ = self.process.child.kill(); // it may have ended already
        let _ = self.process.child.wait();
    }

    fn status(&mut self) -> Option<std::process::ExitStatus> {
        self.process.child.try_wait().expect("a child of ours can be waited for")
    }
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tested-paxos"));
    std::os::unix::process::CommandExt::arg0(&mut command, "paxos");
    command.args(arguments).env_remove("JOURNAL_STREAM").env_remove("NOTIFY_SOCKET");
    // As with the role scripts, an acceptor has a disk only if its test names one.
    command.env("PAXOS_SCRATCH", "1");
    command
}

fn with_end(prefix: &Path, end: &str) -> PathBuf {
    let mut path = prefix.as_os_str().to_owned();
    path.push(end);
    path.into()
}

/// Reads the first line, with its newline.
pub fn first_line(pipe: &mut impl Read) -> Vec<u8> {
    let mut line = Vec::new();
    let mut byte = [0];
    while line.last() != Some(&b'\n') && pipe.read(&mut byte).expect("a pipe can be read") == 1 {
        line.push(byte[0]);
    }
    line
}

/// Writes to a process that may have ended. Returns whether that worked.
pub fn feed(pipe: &mut impl Write, bytes: &[u8]) -> bool {
    pipe.write_all(bytes).and_then(|()| pipe.flush()).is_ok()
}
