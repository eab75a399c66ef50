//! Starts the processes of one system, and gives them work.

mod hosts;
mod warm_up;

pub use hosts::Fault;

use crate::lan::Link;
use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::ValueEnum;
use member::{IDS, Job, Report, Request, Setup, Shape, Status};
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{env, thread};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(30);
const TRIES: usize = 5;
/// The packets never leave the run's own network, so the key need not be secret.
const KEY: &[u8] = b"1 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum System {
    Multicast,
    Unicast,
    /// Unicast with a key, as `paxos init` sets it up
    Keyed,
    /// Multicast, with `call_many`
    CallMany,
    Omnipaxos,
    Openraft,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Storage {
    Volatile,
    Durable,
}

/// Where the calls are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Place {
    Leader,
    Follower,
}

/// How the roles are spread over processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    Replicas,
    StreamingNodes,
    /// Three acceptors, three proposers, three learners and a client.
    SeparateRoles,
}

/// What all clusters of a run share.
#[derive(clap::Args, Clone, Debug)]
pub struct Site {
    /// Directory on a real disk for the logs; they are removed afterwards
    #[arg(long, default_value = "/var/tmp")]
    pub data: PathBuf,
    /// The program `paxos`, for its `init` and for the separate roles that streaming is compared with
    #[arg(long, env = "PAXOS_BIN")]
    pub paxos: Option<PathBuf>,
    /// Another build of `member-ours`, to measure against the same peers
    #[arg(long, value_name = "PROGRAM")]
    ours: Option<PathBuf>,
    /// A line for our configuration, such as 'mtu 9000'
    #[arg(long, value_name = "LINE")]
    set: Vec<String>,
    /// Let our nodes spin for this long before they sleep
    #[arg(long, value_name = "MICROSECONDS", value_parser = crate::between(1, 1000))]
    spin: Option<usize>,
    #[command(flatten)]
    link: Link,
    /// Give each of these hosts a simulated disk, whose writes take this long
    #[arg(long, value_name = "MICROSECONDS")]
    pub disk: Option<u64>,
    /// Megabytes that a simulated disk writes in a second
    #[arg(long, default_value_t = 250, value_parser = crate::between(1, 100_000))]
    disk_speed: usize,
    /// With transparent huge pages, each buffer that is hardly used would count as 2 MiB.
    #[arg(skip)]
    counts_memory: bool,
}

impl Site {
    pub fn spin(&self) -> Option<Duration> {
        self.spin.map(|micros| Duration::from_micros(micros as u64))
    }

    /// For idle nodes, with the library's default timing or with that of `paxos init`.
    pub fn for_idling(&self, has_default_timing: bool) -> Site {
        let timing = ["heartbeat 2s", "suspect 5s"].into_iter().filter(|_| has_default_timing);
        let set = self.set.iter().cloned().chain(timing.map(String::from)).collect();
        Site { set, counts_memory: true, ..self.clone() }
    }
}

pub struct Cluster {
    pub system: System,
    /// Those that apply commands.
    members: Vec<Process>,
    /// With separate roles: the client first, then the acceptors and proposers.
    others: Vec<Process>,
    /// Commands that all members must have applied.
    count: u64,
    directory: TempDir,
}

struct Process {
    command: Command,
    child: Child,
    answers: Receiver<String>,
}

impl System {
    pub fn is_ours(self) -> bool {
        !matches!(self, System::Omnipaxos | System::Openraft)
    }

    pub fn name(self) -> &'static str {
        match self {
            System::Multicast => "ours, multicast",
            System::Unicast => "ours, unicast",
            System::Keyed => "ours, unicast with a key",
            System::CallMany => "ours, call_many",
            System::Omnipaxos => "OmniPaxos",
            System::Openraft => "openraft",
        }
    }

    fn program(self, site: &Site) -> Result<PathBuf> {
        if let Some(program) = site.ours.clone().filter(|_| self.is_ours()) {
            return Ok(program);
        }
        let name = match self {
            System::Omnipaxos => "member-omnipaxos",
            System::Openraft => "member-openraft",
            _ => "member-ours",
        };
        Ok(env::current_exe()?.with_file_name(name))
    }
}

impl Cluster {
    pub fn start(site: &Site, system: System, storage: Storage, layout: Layout) -> Result<Cluster> {
        let port = next_port();
        let directory = TempDir::with_prefix_in("paxos-calls-", &site.data)
            .with_context(|| format!("cannot write to {}", site.data.display()))?;
        let (path, conf) = (directory.path().to_owned(), directory.path().join("paxos.conf"));
        fs::write(&conf, configuration(site, system, storage, port))?;
        if system == System::Keyed {
            File::options()
                .create_new(true)
                .write(true)
                .mode(0o600)
                .open(path.join("key"))?
                .write_all(KEY)?;
        }
        let member = |id: u16, job: Job| {
            let setup = Setup {
                id,
                job,
                directory: path.clone(),
                is_durable: storage == Storage::Durable,
                port,
                has_hosts: false,
                disk: None,
                spin: site.spin(),
            };
            let mut command = Command::new(system.program(site)?);
            command.envs(site.counts_memory.then_some(("MIMALLOC_ALLOW_THP", "0")));
            command.arg(serde_json::to_string(&setup)?);
            Process::start(command, &path)
        };
        let job = match layout {
            Layout::Replicas if system == System::CallMany => Job::BatchingReplica,
            Layout::Replicas => Job::Replica,
            Layout::StreamingNodes => Job::StreamingNode,
            Layout::SeparateRoles => Job::Learner,
        };
        let members = IDS.into_iter().map(|id| member(id, job)).collect::<Result<_>>()?;
        let mut others = Vec::new();
        if layout == Layout::SeparateRoles {
            others.push(member(1, Job::Client)?);
            let paxos =
                site.paxos.as_ref().context("streaming needs the program `paxos`; name it with --paxos")?;
            for (role, id) in IDS.into_iter().flat_map(|id| [("acceptor", id), ("proposer", id)]) {
                let mut command = Command::new(paxos);
                command.args(["-q", role, &id.to_string()]).arg(&conf);
                others.push(Process::start(command, &path)?);
            }
        }
        Ok(Cluster { system, members, others, count: 0, directory })
    }

    /// Runs `work`, and adds what the processes said to its error.
    pub fn explain<T>(&mut self, work: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T> {
        work(self).map_err(|error| {
            let said = fs::read_to_string(self.directory.path().join("stderr")).unwrap_or_default();
            anyhow!("{}: {error:#}\n{said}", self.system.name())
        })
    }

    /// Makes calls at the present leader, and returns their rate. In a new cluster the lead may still pass
    /// to the lowest id meanwhile.
    pub fn load(&mut self, shape: Shape) -> Result<f64> {
        let leader = self.leader()?;
        let report: Report = self.members[leader].ask(Request::Call(shape))?;
        self.settle(report.calls).map(|()| report.per_second)
    }

    pub fn call(&mut self, place: Place, shape: Shape) -> Result<Report> {
        self.under_one_leader(|cluster, leader| {
            let caller = if place == Place::Leader { leader } else { (leader + 1) % cluster.members.len() };
            cluster.call_at(caller, shape)
        })
    }

    /// Calls at the leader, while each of its syncs takes longer by `delay`.
    pub fn call_with_slow_disk(&mut self, delay: Duration, shape: Shape) -> Result<Report> {
        let (report, delayed) = self.under_one_leader(|cluster, leader| {
            cluster.members[leader].ask::<u64>(Request::DelaySyncs(delay))?;
            let report = cluster.call_at(leader, shape)?;
            Ok((report, cluster.members[leader].ask::<u64>(Request::DelaySyncs(Duration::ZERO))?))
        })?;
        ensure!(delayed > 0, "no sync was delayed; the journal no longer calls fdatasync of libc");
        Ok(report)
    }

    /// Runs `measure` with the leader's index, and repeats it if the leader changed meanwhile.
    /// A busy host can cause that, and the result would mix calls at a leader and at a follower.
    fn under_one_leader<T>(&mut self, measure: impl Fn(&mut Cluster, usize) -> Result<T>) -> Result<T> {
        for _ in 0..TRIES {
            let leader = self.leader()?;
            let result = measure(self, leader)?;
            if self.leader()? == leader {
                return Ok(result);
            }
            eprintln!("{}: dropped a measurement during which the leader changed", self.system.name());
        }
        bail!("the leader changed during {TRIES} measurements in a row")
    }

    /// Makes calls for a fifth of the time to warm up, and then measures.
    fn call_at(&mut self, caller: usize, shape: Shape) -> Result<Report> {
        let warm_up: Report =
            self.members[caller].ask(Request::Call(Shape { time: shape.time / 5, ..shape }))?;
        let report: Report = self.members[caller].ask(Request::Call(shape))?;
        self.settle(warm_up.calls + report.calls)?;
        Ok(report)
    }

    /// Values per second, until the last of the three learners has the last value.
    pub fn stream(&mut self, size: usize, time: Duration) -> Result<f64> {
        let at = if self.others.is_empty() { self.leader()? } else { 0 };
        let client = self.others.first_mut().unwrap_or(&mut self.members[at]);
        let begun = Instant::now();
        let count: u64 = client.ask(Request::Stream { size, time })?;
        self.settle(count)?;
        Ok(count as f64 / begun.elapsed().as_secs_f64())
    }

    pub fn process_ids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.child.id()).collect()
    }

    /// Waits for exactly one leader, and returns its index.
    pub fn leader(&mut self) -> Result<usize> {
        self.wait("one leader", |all| {
            let mut leaders = (0..all.len()).filter(|at| all[*at].leads);
            leaders.next().filter(|_| leaders.next().is_none())
        })
    }

    /// Waits until all members have applied these further commands, to the same state. So no system
    /// leaves work for the next one's turn.
    fn settle(&mut self, more: u64) -> Result<()> {
        self.count += more;
        let count = self.count;
        let is_final = |status: &Status, first: &Status| {
            status.machine.count == count && status.machine == first.machine
        };
        self.wait(&format!("equal states after {count} commands"), |all| {
            all.iter().all(|status| is_final(status, &all[0])).then_some(())
        })
    }

    fn wait<T>(&mut self, what: &str, find: impl Fn(&[Status]) -> Option<T>) -> Result<T> {
        let begun = Instant::now();
        loop {
            let all: Vec<Status> =
                self.members.iter_mut().map(|member| member.ask(Request::Status)).collect::<Result<_>>()?;
            match find(&all) {
                Some(found) => return Ok(found),
                None if begun.elapsed() > TIMEOUT => bail!("waited in vain for {what}: {all:?}"),
                None => thread::sleep(Duration::from_millis(2)),
            }
        }
    }
}

/// The settings of `paxos init`, with a short log. The peers have no key, so only [`System::Keyed`] has one.
fn configuration(site: &Site, system: System, storage: Storage, port: u16) -> String {
    let listed = |first: u16| IDS.map(|id| format!("{id}=127.0.0.1:{}", first + id)).join(" ");
    let groups = if matches!(system, System::Unicast | System::Keyed) {
        format!(
            "clients unicast\nlearners unicast\nacceptors unicast {}\nproposers unicast {}",
            listed(port),
            listed(port + 3)
        )
    } else {
        let roles = ["clients", "proposers", "acceptors", "learners"].into_iter().zip(port..);
        roles.map(|(role, port)| format!("{role} 239.0.0.1 {port}\n")).collect()
    };
    let data = if storage == Storage::Durable { "data data-%i" } else { "data none" };
    let key = if system == System::Keyed { "key key" } else { "key none" };
    let defaults = ["cluster calls", "heartbeat 100ms", "suspect 500ms", "keep 64MiB", data, key];
    format!("{groups}\n{}", with_settings(defaults.into_iter(), &site.set))
}

/// Joins the lines of a configuration, in which `settings` replace their namesakes.
fn with_settings<'a>(lines: impl Iterator<Item = &'a str>, settings: &'a [String]) -> String {
    let is_set = |line: &str| settings.iter().any(|set| set.split(' ').next() == line.split(' ').next());
    lines
        .filter(|line| !is_set(line))
        .chain(settings.iter().map(String::as_str))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Fixed ports, because `calls.sh` gives the run a network of its own.
fn next_port() -> u16 {
    static STARTS: AtomicU16 = AtomicU16::new(0);
    20_000 + STARTS.fetch_add(1, Ordering::Relaxed) % 1000 * 10
}

fn spawn(command: &mut Command) -> Result<(Child, Receiver<String>)> {
    let spawned = command.spawn();
    let mut child = spawned.with_context(|| format!("cannot start {}", command.get_program().display()))?;
    let stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    let (sender, answers) = mpsc::channel();
    thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    Ok((child, answers))
}

impl Process {
    fn start(mut command: Command, directory: &Path) -> Result<Process> {
        let stderr = File::options().create(true).append(true).open(directory.join("stderr"))?;
        let (child, answers) = spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr))?;
        Ok(Process { command, child, answers })
    }

    /// Starts a process again that was killed.
    fn restart(&mut self) -> Result<()> {
        self.child.wait()?;
        (self.child, self.answers) = spawn(&mut self.command)?;
        Ok(())
    }

    fn ask<T: DeserializeOwned>(&mut self, request: Request) -> Result<T> {
        let line = serde_json::to_string(&request)? + "\n";
        self.child.stdin.as_mut().expect("it is piped").write_all(line.as_bytes())?;
        let answer = self.answers.recv_timeout(TIMEOUT + Duration::from_secs(60));
        Ok(serde_json::from_str(&answer.with_context(|| format!("no answer to {request:?}"))?)?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
