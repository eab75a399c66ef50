//! What one run consists of, and the configuration that follows from it.

use crate::faults::Kind;
use crate::layout::Member::{Acceptor, Client, Learner, Proposer, Replica};
use crate::layout::{Layout, Roles};
use crate::sandbox::refuse;
use clap::{ValueEnum, value_parser};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Workload {
    /// Client commands submit lines, and learner commands print them
    Lines,
    /// Callers swap and read replicated registers
    Registers,
    /// Replicas submit numbers, and resume after their last one when they restart
    Numbers,
    /// Replicas keep eight calls in flight, and nodes delay their disk writes
    Calls,
    /// HTTP clients use the keys and locks of the key-value example
    Kv,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Disks {
    /// File systems behind loop devices, whose power can be cut
    Ext4,
    /// File systems in memory
    Memory,
    /// Acceptors keep no log
    None,
}

#[derive(clap::Parser)]
#[command(args_override_self = true)]
pub struct Options {
    #[arg(long, default_value = "separate")]
    pub layout: Layout,
    /// Use unicast instead of multicast
    #[arg(long)]
    pub unicast: bool,
    /// Use IPv6 instead of IPv4
    #[arg(long)]
    pub ipv6: bool,
    /// Authenticate packets with a key
    #[arg(long)]
    pub key: bool,
    #[arg(long, default_value = "ext4")]
    pub disks: Disks,
    /// Size of each disk [default: 512, and 1 for each second]
    #[arg(long, value_name = "MIB")]
    disk_mib: Option<u64>,
    /// Add a line to the configuration, such as 'keep 16MiB'
    #[arg(long, value_name = "LINE")]
    set: Vec<String>,
    /// Take the transport and the settings from this configuration
    #[arg(long, value_name = "FILE")]
    conf: Option<PathBuf>,
    /// Run the processes of a role or a name with another program, such as an earlier release
    #[arg(long, value_name = "NAME=PATH", value_parser = parse_program)]
    pub program: Vec<(String, PathBuf)>,
    /// Shift the clock of the preferred leader throughout, by an offset such as +1h
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true, value_parser = parse_offset)]
    pub skew: Option<String>,
    #[arg(long, default_value = "lines")]
    pub workload: Workload,
    /// Lines per second of each client [default: 2000; 25 with --stay]
    #[arg(long, value_parser = value_parser!(u64).range(1..1_000_000))]
    rate: Option<u64>,
    /// Learners of the workload `lines` [default: 3; 2 with --stay]
    #[arg(long, value_parser = value_parser!(u16).range(2..=64))]
    learners: Option<u16>,
    /// Deal faults from these decks side by side; see decks.txt [default: depends on the workload]
    #[arg(long, value_name = "DECK", num_args = 1..)]
    pub faults: Vec<String>,
    /// Deal faults for this long
    #[arg(long, default_value = "60", value_parser = value_parser!(u64).range(1..100_000))]
    pub seconds: u64,
    /// Deal this many faults from each deck instead
    #[arg(long, conflicts_with = "seconds", value_parser = value_parser!(u16).range(1..))]
    pub count: Option<u16>,
    /// Seed of the plan and of the callers
    #[arg(long, default_value = "1")]
    pub seed: u64,
    /// Deal no faults, but strike one that stays
    #[arg(long, value_name = "FAULT", conflicts_with_all = ["faults", "seconds", "count"])]
    pub stay: Option<Kind>,
    /// The process that --stay hits, such as acceptor2
    #[arg(long, value_name = "NAME", default_value = "leader", requires = "stay")]
    pub target: String,
    /// Seconds that clients and learners get to finish after the faults
    #[arg(long, value_name = "SECONDS", default_value = "120")]
    time_limit: u32,
}

fn parse_program(text: &str) -> Result<(String, PathBuf), String> {
    let (name, path) = text.split_once('=').ok_or("write NAME=PATH")?;
    Ok((name.into(), std::fs::canonicalize(path).map_err(|error| format!("{path}: {error}"))?))
}

fn parse_offset(text: &str) -> Result<String, &'static str> {
    if text.starts_with(['+', '-']) { Ok(text.into()) } else { Err("an offset begins with + or -") }
}

impl Options {
    /// Applies `--conf`, and refuses what does not fit together. The plan checks the faults.
    pub fn resolved(mut self) -> Options {
        let read = |path| std::fs::read_to_string(path).unwrap_or_else(|e| refuse(&format!("--conf: {e}")));
        for line in self.conf.take().map(read).unwrap_or_default().lines().rev() {
            let words: Vec<&str> = line.split('#').next().unwrap_or("").split_whitespace().collect();
            match words[..] {
                [] | ["interface", ..] => {}
                ["clients" | "proposers" | "acceptors" | "learners", group, ..] => {
                    self.unicast |= group == "unicast";
                    self.ipv6 |= group.contains(':') || line.contains("=[");
                }
                _ => self.set.insert(0, words.join(" ")),
            }
        }
        if self.workload == Workload::Kv && self.layout != Layout::Nodes {
            refuse("the key-value example runs only as nodes; add --layout nodes");
        }
        if self.workload != Workload::Lines && (self.rate.is_some() || self.learners.is_some()) {
            refuse("only the workload `lines` has --rate and --learners");
        }
        let hosts = self.hosts();
        for name in self.program.iter().map(|(name, _)| name).chain([&self.target]) {
            if !hosts.iter().any(|roles| roles.is(name)) {
                refuse(&format!("this cluster has no {name}"));
            }
        }
        self.target = hosts.iter().find(|roles| roles.is(&self.target)).expect("it is there").name();
        if let Err(error) = paxos::Config::parse(&self.configuration()) {
            refuse(&format!("the configuration is wrong: {error}"));
        }
        self
    }

    /// One process runs on each. Many clusters with a lasting fault run at once, so they are smaller.
    pub fn hosts(&self) -> Vec<Roles> {
        let copies = if self.stay.is_some() { 2 } else { 3 };
        let proposers = if self.layout == Layout::Separate { copies } else { 3 };
        let mut members: Vec<_> = (1..=3).map(Acceptor).chain((1..=proposers).map(Proposer)).collect();
        match self.workload {
            Workload::Lines => members
                .extend((1..=self.learners.unwrap_or(copies)).map(Learner).chain((1..=copies).map(Client))),
            _ => members.extend((1..=3).map(Replica)),
        }
        Layout::group(self.layout.sharing(), &members)
    }

    /// All of `paxos.conf` but the key.
    pub fn configuration(&self) -> String {
        let mut lines = Vec::new();
        for (role, number) in ["client", "proposer", "acceptor", "learner"].into_iter().zip(1..) {
            let port = crate::network::port(role);
            let mut line = match (self.unicast, self.ipv6) {
                (true, _) => format!("{role}s unicast"),
                (false, true) => format!("{role}s ff15::70:{number} {port}"),
                (false, false) => format!("{role}s 239.255.0.{number} {port}"),
            };
            for (host, roles) in self.hosts().iter().enumerate() {
                if self.unicast && matches!(role, "proposer" | "acceptor") && roles.is(role) {
                    let address = crate::network::address(host, self.ipv6);
                    line += &format!(" {}={}", roles.id(), std::net::SocketAddr::new(address, port));
                }
            }
            lines.push(line);
        }
        lines.extend((!self.unicast).then(|| "interface eth0".into()));
        lines.extend((self.disks == Disks::None).then(|| "data none".into()));
        // Short timeouts bring many elections, and a small cache makes acceptors read their disks.
        let defaults = match self.workload {
            _ if self.stay.is_some() => "heartbeat 200ms, suspect 1s",
            Workload::Lines => "heartbeat 250ms, suspect 1s, cache 1MiB, keep all",
            Workload::Registers | Workload::Kv => "heartbeat 100ms, suspect 300ms, keep 16MiB",
            Workload::Calls => "heartbeat 100ms, suspect 400ms, keep 16MiB, cache 4MiB",
            // The log must reach back to the snapshots, which replicas seldom live to write.
            Workload::Numbers => "keep 256MiB",
        };
        for line in defaults.split(", ").chain(self.set.iter().map(String::as_str)) {
            lines.retain(|earlier| earlier.split(' ').next() != line.split(' ').next());
            lines.push(line.into());
        }
        lines.join("\n") + "\n"
    }

    /// Whether a learner may find that the beginning of the order is gone.
    pub fn trims(&self) -> bool {
        self.set.iter().rfind(|line| line.starts_with("keep ")).is_some_and(|line| line != "keep all")
    }

    pub fn has_data(&self, roles: &Roles) -> bool {
        roles.is("replica") || roles.is("acceptor") && self.disks != Disks::None
    }

    pub fn skew_of(&self, roles: &Roles) -> Option<&str> {
        self.skew.as_deref().filter(|_| roles.is("leader"))
    }

    pub fn rate(&self) -> u64 {
        self.rate.unwrap_or(if self.stay.is_some() { 25 } else { 2000 })
    }

    pub fn disk_mib(&self) -> u64 {
        self.disk_mib.unwrap_or(512 + self.seconds)
    }

    pub fn time_limit(&self) -> Duration {
        Duration::from_secs(self.time_limit.into())
    }

    /// A last resort: each wait within a run has a shorter limit.
    pub fn overall_limit(&self) -> Duration {
        let faults = self.count.map_or(self.seconds, |count| 10 * u64::from(count));
        Duration::from_secs(faults + 180) + self.time_limit()
    }

    /// Each start of a learner prints all that the acceptors keep, and every output is stored.
    pub fn check_room(&self, results: &Path) -> Result<(), String> {
        let outputs = match self.workload {
            Workload::Lines if self.trims() => self.seconds * ((16 << 20) / 6 + 150 * self.rate()),
            Workload::Lines => 3 * self.seconds.pow(2) * self.rate(),
            _ => 0,
        };
        let (space, needed) = (rustix::fs::statvfs(results).unwrap(), outputs + 3 * (self.disk_mib() << 20));
        if space.f_bavail * space.f_frsize < needed {
            return Err(format!(
                "the run needs at least {} MiB; set RESULTS, or lower the rate",
                needed >> 20
            ));
        }
        Ok(())
    }
}
