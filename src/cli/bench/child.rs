//! Child processes that never outlive the bench.

use super::check_interrupt;
use super::namespace::Namespace;
use paxos_engine::system::process::die_with;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

const CHECK_PERIOD: Duration = Duration::from_millis(2);
/// Longest time for a child to end.
const PATIENCE: Duration = Duration::from_secs(20);

/// This program, if it is not the executable of the process.
pub static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// A command that runs this program.
pub fn command() -> Result<Command, String> {
    let program = PROGRAM.get().cloned().map_or_else(std::env::current_exe, Ok);
    program.map(Command::new).map_err(|error| format!("cannot find this program: {error}"))
}

/// Another process of this program. Dropping it kills it and waits for its end.
pub struct ChildProcess {
    name: String,
    pub child: Child,
    pub stderr: PathBuf,
    terminated: bool,
}

impl ChildProcess {
    /// Starts a process. `stderr` is a file for its messages, `network` the namespace for its sockets
    /// if it is not that of the caller.
    ///
    /// Call this from a thread that lives longer: the kernel kills the child when the thread that
    /// started it ends.
    pub fn start(
        mut command: Command,
        stderr: PathBuf,
        network: Option<&Namespace>,
    ) -> Result<ChildProcess, String> {
        let words: Vec<_> = command.get_args().take(2).map(OsStr::to_string_lossy).collect();
        let name = words.join(" ");
        let refused = |error: io::Error| format!("cannot start `paxos {name}`: {error}");
        let file = File::create(&stderr).map_err(refused)?;
        let network = network.map(Namespace::share).transpose().map_err(refused)?;
        let parent = rustix::process::getpid();
        // A process group of its own keeps Ctrl-C from the child: its parent ends it in order.
        command.stderr(file).process_group(0).env_remove("RUST_LOG").env("NO_COLOR", "1");
        let prepare =
            move || network.as_ref().map_or(Ok(()), Namespace::enter).and_then(|()| die_with(parent));
        // SAFETY: between fork and exec this makes three system calls and allocates nothing.
        unsafe { command.pre_exec(prepare) };
        let child = command.spawn().map_err(refused)?;
        Ok(ChildProcess { name, child, stderr, terminated: false })
    }

    /// Fails if it has ended.
    pub fn check_runs(&mut self) -> Result<(), String> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(self.complaint(&format!("ended early ({status})"))),
            Err(error) => Err(self.complaint(&format!("cannot be watched: {error}"))),
        }
    }

    /// Sends SIGTERM.
    pub fn terminate(&mut self) {
        self.terminated = true;
        // Nobody has waited for the child, so its pid cannot belong to another process.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
    }

    /// Waits until it ends with success, or by the SIGTERM of `terminate`: that may come before the
    /// child can catch it.
    pub fn succeeds(&mut self) -> Result<(), String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.child.try_wait() {
                Ok(Some(status)) if status.success() => return Ok(()),
                Ok(Some(status)) if self.terminated && status.signal() == Some(libc::SIGTERM) => {
                    return Ok(());
                }
                Ok(Some(status)) => return Err(self.complaint(&format!("failed ({status})"))),
                Ok(None) if Instant::now() >= deadline => {
                    return Err(self.complaint(&format!("did not end within {} s", PATIENCE.as_secs())));
                }
                Ok(None) => check_interrupt()?,
                Err(error) => return Err(self.complaint(&format!("cannot be waited for: {error}"))),
            }
            std::thread::sleep(CHECK_PERIOD);
        }
    }

    /// A sentence about the child, with its last messages.
    fn complaint(&self, what: &str) -> String {
        let text = fs::read_to_string(&self.stderr).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(3)..].join("\n  ");
        let last = if last.is_empty() { "none".into() } else { last };
        format!("`paxos {}` {what}; its last messages:\n  {last}", self.name)
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        let _ = self.child.kill(); // It may have ended already.
        let _ = self.child.wait();
    }
}
