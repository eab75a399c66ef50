//! Real processes on loopback, and what the tests need to watch them.
//!
//! A [`Cluster`] is a directory with a `paxos.conf` whose groups nobody else uses. Its methods start
//! processes. A [`Proc`] is one of them, and ends when its guard is dropped. No test waits for a fixed
//! time. It waits for an event, with a deadline that only a hanging program reaches.

pub mod json;
pub mod process;
pub mod spray;
pub mod values;

pub use process::{Ended, Proc};

use log::LevelFilter;
use paxos_cli::bench::files::ClusterFiles;
use simple_logger::SimpleLogger;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};
use wire::Role;

/// Longest time for anything that takes milliseconds on an idle machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// Time between two checks.
const GLANCE: Duration = Duration::from_millis(5);

/// Calls `look` until it succeeds.
///
/// # Panics
/// With the last error of `look`, if that takes longer than [`PATIENCE`].
#[track_caller]
pub fn until<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match look() {
            Ok(found) => return found,
            Err(missing) if Instant::now() >= deadline => panic!("after {} s: {missing}", PATIENCE.as_secs()),
            Err(_) => std::thread::sleep(GLANCE),
        }
    }
}

/// A directory with a configuration and everything that processes print.
pub struct Cluster {
    files: ClusterFiles,
    /// The clients', proposers', acceptors' and learners' groups, which nobody else uses.
    pub groups: [SocketAddr; 4],
    started: AtomicU16,
}

impl Cluster {
    /// A configuration with the four required lines and `more`. `ids` are the acceptors, or "" for the
    /// default.
    pub fn with(ids: &str, more: &str) -> Cluster {
        Cluster::of(ClusterFiles::create(ids, more).expect("the temporary directory can be written"))
    }

    fn of(files: ClusterFiles) -> Cluster {
        // Nodes inside this program log to the output of their test, which is shown if it fails.
        // Only the first call sets the logger.
        let _ = SimpleLogger::new().with_level(LevelFilter::Info).env().init();
        Cluster { groups: files.groups, files, started: AtomicU16::new(0) }
    }

    /// A configuration without multicast, in which all processes run on this host.
    pub fn unicast(host: &str, more: &str) -> Cluster {
        Cluster::listing([(Role::Proposer, 2), (Role::Acceptor, 3)], host, more)
    }

    /// The same with so many processes of each role.
    pub fn listing(members: [(Role, u16); 2], host: &str, more: &str) -> Cluster {
        let members = members.map(|(role, count)| (1..=count).map(move |id| (role, id, host.to_string())));
        let members: Vec<_> = members.into_iter().flatten().collect();
        Cluster::of(ClusterFiles::unicast(&members, more).expect("the temporary directory can be written"))
    }

    /// A configuration with nothing but the four required lines.
    pub fn new() -> Cluster {
        Cluster::with("", "")
    }

    /// A cluster that soon notices when a process dies.
    pub fn quick() -> Cluster {
        Cluster::with("", "heartbeat 100ms\nsuspect 300ms\n")
    }

    /// The text of a configuration for these groups.
    pub fn text(&self, ids: &str, more: &str) -> String {
        self.files.text(ids, more)
    }

    /// The path of the configuration.
    pub fn conf(&self) -> &Path {
        &self.files.conf
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.directory.path().join(name)
    }

    /// Writes a file into the directory.
    pub fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        let path = self.file(name);
        fs::write(&path, bytes).expect("the temporary directory can be written");
        path
    }

    /// Runs `paxos` with these words, `conf` and `more`. Stdout and stderr go to files.
    pub fn run(&self, words: &[&str], conf: &Path, more: &[&str], stdin: Stdio) -> Proc {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let conf = conf.to_str().expect("a path of ours");
        let arguments: Vec<&str> = words.iter().chain([&conf]).chain(more).copied().collect();
        Proc::start(&self.file(&format!("{number:02}-{}", words.join("-"))), &arguments, stdin)
    }

    /// Starts a process of this role and id, without input.
    pub fn role(&self, role: &str, id: u16, more: &[&str]) -> Proc {
        self.run(&[role, &id.to_string()], self.conf(), more, Stdio::null())
    }

    /// Starts a process of this role and id with an environment of its own.
    pub fn role_in(
        &self,
        role: &str,
        id: u16,
        environment: impl FnOnce(&fs::File) -> Vec<(&'static str, String)>,
    ) -> Proc {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let conf = self.conf().to_str().expect("a path of ours");
        let prefix = self.file(&format!("{number:02}-{role}-{id}"));
        Proc::start_in(&prefix, &[role, &id.to_string(), conf], Stdio::null(), environment)
    }

    pub fn acceptors<const N: usize>(&self, ids: [u16; N]) -> [Proc; N] {
        ids.map(|id| self.role("acceptor", id, &[]))
    }

    pub fn proposers<const N: usize>(&self, ids: [u16; N]) -> [Proc; N] {
        ids.map(|id| self.role("proposer", id, &[]))
    }

    pub fn learners<const N: usize>(&self, ids: [u16; N]) -> [Proc; N] {
        ids.map(|id| self.role("learner", id, &[]))
    }

    /// Three acceptors and two proposers.
    pub fn servers(&self) -> (Vec<Proc>, Vec<Proc>) {
        (self.acceptors([1, 2, 3]).into(), self.proposers([1, 2]).into())
    }

    /// Starts a client whose stdin is `input`.
    pub fn client(&self, id: u16, input: impl AsRef<[u8]>, more: &[&str]) -> Proc {
        self.client_of(self.conf(), id, input, more)
    }

    /// Like [`Cluster::client`] with another configuration.
    pub fn client_of(&self, conf: &Path, id: u16, input: impl AsRef<[u8]>, more: &[&str]) -> Proc {
        let number = self.started.load(Ordering::Relaxed);
        let path = self.write(&format!("{number:02}-client-{id}.in"), input);
        let file = fs::File::open(path).expect("it was just written");
        self.run(&["client", &id.to_string()], conf, more, file.into())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.files.directory.disable_cleanup(true);
            eprintln!("what the processes printed is kept in {}", self.files.directory.path().display());
        }
    }
}
