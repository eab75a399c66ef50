//! A service under load grows from one node to three and five, shrinks to three, and replaces every host.
//!
//! Its history must be linearizable, a learner must read it from the start, and an exporter that has run
//! throughout must show the final members. Nobody gets a new file: only the operator's own copy changes.

mod load;
mod troubles;
mod upgrade;

use crate::disk::Disk;
use crate::network::{Network, address};
use crate::process::{Process, command, output, run, wait_for};
use crate::sandbox::{self, say};
use crate::workload::registers::PACE;
use fastrand::Rng;
use load::{Load, OUTSIDER};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// The operator's host, five hosts for the growth, and five replacements.
const HOSTS: usize = 11;
/// The exit status of a node that was removed or replaced.
const REMOVED: i32 = 78;

#[derive(clap::Args, Clone)]
pub struct Scenario {
    /// Runs, each with the next seed; odd seeds use multicast, and every other even one host names
    count: u32,
    #[arg(default_value = "0")]
    seed: u32,
    /// Kill the command, the newcomer or the leader during each change
    #[arg(long)]
    kills: bool,
    /// Replace every host while one node is faulty, and let the retired hosts return
    #[arg(long, conflicts_with_all = ["kills", "short", "pause"])]
    faults: bool,
    /// Only grow to three nodes, and replace the first one
    #[arg(long)]
    short: bool,
    /// Grow to three nodes with the release in OLD_PAXOS_BIN, and upgrade them under load
    #[arg(long)]
    upgrade: bool,
    /// Fail if a change pauses calls for longer
    #[arg(long, value_name = "MILLISECONDS", conflicts_with = "kills")]
    pause: Option<u64>,
    /// Longest pause of each caller between two calls; a longer one lets more runs share a processor
    #[arg(long, value_name = "MILLISECONDS", default_value_t = PACE, value_parser = clap::value_parser!(u64).range(1..))]
    pace: u64,
    /// Runs side by side
    #[arg(long, default_value = "1")]
    jobs: std::num::NonZeroUsize,
}

impl Scenario {
    pub fn run(&self) -> bool {
        if sandbox::is_inside() {
            sandbox::enter();
            let network = Network::new(HOSTS, false);
            network.namespaces[0].within(|| Operator::start(self, &network).run());
            return true;
        }
        if self.upgrade && std::env::var_os("OLD_PAXOS_BIN").is_none() {
            sandbox::skip("OLD_PAXOS_BIN does not name the previous release");
        }
        let flags = [
            (self.faults, " --faults"),
            (self.kills, " --kills"),
            (self.short, " --short"),
            (self.upgrade, " --upgrade"),
        ];
        let mut options: String = flags.iter().filter(|flag| flag.0).map(|flag| flag.1).collect();
        options.extend(self.pause.map(|limit| format!(" --pause {limit}")));
        let results = sandbox::prepare("results");
        let job = |seed: u32| {
            (results.join(seed.to_string()), format!("members 1 {seed} --pace {}{options}", self.pace))
        };
        let jobs = Vec::from_iter((self.seed..).take(self.count as usize).map(job));
        let failures = sandbox::run_all(&jobs, self.jobs.into(), Duration::from_secs(600));
        for (directory, arguments) in &jobs {
            let log = fs::read_to_string(directory.join("log")).unwrap();
            println!("{arguments}: {}", log.lines().last().unwrap_or_default());
        }
        failures.iter().for_each(|(directory, reason)| eprintln!("See {}. {reason}", directory.display()));
        println!("{} runs, {} have failed", self.count, failures.len());
        failures.is_empty()
    }

    /// What the operator calls a host.
    fn host(&self, host: usize) -> String {
        if self.seed % 4 == 2 { format!("db{host}") } else { address(host, false).to_string() }
    }
}

/// A node with its replica inside.
struct Node {
    host: usize,
    line: String,
    process: Process,
}

struct Operator<'a> {
    scenario: &'a Scenario,
    network: &'a Network,
    random: Rng,
    nodes: BTreeMap<u16, Node>,
    /// The outsider's replica and the exporter. They only ever have the first file.
    bystanders: [Process; 2],
    load: Load,
    longest_pause: Duration,
}

impl<'a> Operator<'a> {
    fn start(scenario: &'a Scenario, network: &'a Network) -> Operator<'a> {
        let program = if scenario.upgrade { "old-paxos" } else { "paxos" };
        let names = (0..HOSTS).map(|host| format!("{} db{host}\n", address(host, false)));
        fs::write("hosts", String::from_iter(names)).unwrap();
        output("mount --bind hosts /etc/hosts"); // only within the sandbox
        run(&format!("{program} init {}", scenario.host(1)));
        let mut text = fs::read_to_string("paxos.conf").unwrap();
        if scenario.seed % 2 == 1 {
            let kept = text.lines().filter(|line| !line.contains(" unicast")).flat_map(|line| [line, "\n"]);
            text = String::from_iter(kept)
                + "clients 239.0.0.1 5100\nproposers 239.0.0.1 6100\nacceptors 239.0.0.1 7100 1\n\
                   learners 239.0.0.1 8100\ninterface eth0\n";
        }
        // With less, the leaders on a saturated machine would only depose each other.
        text = text.replace("suspect 500ms", "suspect 3s") + "keep 64MiB\ncache 4MiB\n";
        // Under a light load, quick heartbeats would take most of the processor time.
        text = text.replace("heartbeat 100ms", &format!("heartbeat {}ms", scenario.pace.clamp(100, 500)));
        for name in ["paxos.conf", "first.conf"] {
            fs::write(name, &text).unwrap();
        }
        (0..HOSTS).for_each(|host| _ = Disk::in_memory(&format!("host{host}"), 512));
        let line = match scenario.upgrade {
            true => format!("old-paxos node 1 first.conf --data {}", data(1)),
            false => format!("harness serve node 1 first.conf {}", data(1)),
        };
        let nodes = BTreeMap::from([(1, Node::start(network, 1, line))]);
        let replica = format!("harness serve replica {OUTSIDER} first.conf {}", data(0));
        let bystanders =
            [("outsider", &*replica), ("exporter", "paxos exporter first.conf --listen 127.0.0.1:9100")]
                .map(|(name, line)| Process::start(name, &mut command(line)));
        let mut random = Rng::with_seed(scenario.seed.into());
        let load = Load::start(&mut random, scenario.pace);
        Operator { scenario, network, random, nodes, bystanders, load, longest_pause: Duration::ZERO }
    }

    fn run(mut self) {
        self.await_calls();
        if self.scenario.upgrade {
            self.grow_and_upgrade();
        }
        match self.scenario {
            Scenario { faults: true, .. } => self.exchange_hosts_in_trouble(),
            Scenario { short: true, .. } => self.replace_founder(),
            _ => self.exchange_hosts(),
        }
        let voters = Vec::from_iter(self.nodes.keys().copied());
        wait_for("the exporter to show the final members", || {
            let page = metrics()?;
            let members = page.lines().filter(|line| line.starts_with("paxos_member{"));
            let wanted = voters.iter().map(|id| format!("paxos_member{{id=\"{id}\"}} 1"));
            (members.eq(wanted) && page.contains(&format!("\npaxos_acceptors_voting {}\n", voters.len())))
                .then_some(())
        });
        self.check_directories();
        let operations = self.load.check(&voters);
        let longest = self.longest_pause.as_millis();
        assert!(
            self.scenario.pause.is_none_or(|limit| longest <= limit.into()),
            "calls paused for {longest} ms"
        );
        say(&format!("{operations} operations are linearizable; the longest pause was {longest} ms"));
    }

    /// Grows to three nodes, and moves the first one to another host.
    fn replace_founder(&mut self) {
        self.grow_to(3);
        self.change(&format!("replace paxos.conf 1 {}", self.scenario.host(4)), 1, Some(4));
    }

    /// Grows to five nodes, shrinks to three, and replaces these.
    fn exchange_hosts(&mut self) {
        self.grow_to(5);
        // The first node leads, and is the only one that the bystanders' file names.
        self.change("remove paxos.conf 1", 1, None);
        self.change("lead paxos.conf 4", 4, None);
        self.change("remove paxos.conf 2", 2, None);
        for (id, host) in (3..=5).zip(6..) {
            self.change(&format!("replace paxos.conf {id} {}", self.scenario.host(host)), id, Some(host));
        }
    }

    fn grow_to(&mut self, nodes: u16) {
        for id in self.nodes.len() as u16 + 1..=nodes {
            self.change(&format!("add paxos.conf {}", self.scenario.host(id.into())), id, Some(id.into()));
        }
    }

    /// Runs `paxos member`, and starts the node with this id if it gets a new `host`.
    fn change(&mut self, arguments: &str, id: u16, host: Option<usize>) {
        let (line, leader) = (format!("paxos member {arguments} --json --timeout 10s"), self.leader());
        let victim = self.scenario.kills.then(|| self.random.u8(..4));
        self.load.take_pause();
        let mut former = if arguments.starts_with("lead") { None } else { self.nodes.remove(&id) };
        if let Some(node) = former.as_mut().filter(|_| self.scenario.kills && self.random.bool()) {
            node.process.signal(rustix::process::Signal::KILL);
        }
        if matches!(victim, Some(0 | 1)) {
            let _command = Process::start("commands", &mut command(&line));
            self.strike(leader.filter(|_| victim == Some(1)));
        }
        let outcome: Value = serde_json::from_str(&self.repeat(&line)).unwrap();
        assert_eq!(outcome["id"], id, "{outcome}");
        if let Some(host) = host {
            let seed = outcome["join"].as_str().unwrap();
            let joins = format!("harness serve node {id} {seed} {} --join", data(host));
            self.nodes.insert(id, Node::start(self.network, host, joins));
            self.strike(victim.and_then(|victim| [None, None, Some(id), leader][usize::from(victim)]));
            self.repeat(&format!("{line} --wait"));
        }
        self.await_calls();
        let pause = self.load.take_pause();
        say(&format!("{arguments}: calls paused for {} ms", pause.as_millis()));
        self.longest_pause = self.longest_pause.max(pause);
        if let Some(former) = former {
            self.check_fence(id, former);
        }
        self.load.await_state(id, self.nodes.contains_key(&id));
    }

    /// After a random moment, kills a node and starts it again.
    fn strike(&mut self, id: Option<u16>) {
        let most = 1 << self.random.u32(4..10);
        std::thread::sleep(Duration::from_millis(self.random.u64(..most)));
        if let Some((id, Node { host, line, process })) = id.and_then(|id| self.nodes.remove_entry(&id)) {
            drop(process);
            self.nodes.insert(id, Node::start(self.network, host, line));
        }
    }

    /// A former member that returns with its disk must stop, while it can find a present one.
    fn check_fence(&mut self, id: u16, Node { host, process, .. }: Node) {
        drop(process);
        let line = format!("paxos node {}", data(host));
        let mut process = Node::start(self.network, host, line).process;
        let status = process.wait().code();
        assert_eq!(status, Some(REMOVED), "the former node {id} has ended so: {}", process.messages());
    }

    /// Each node's directory lists the present members, and leads a command to the cluster.
    fn check_directories(&mut self) {
        let listed = |conf: &str| {
            let text = paxos::Config::load(conf).unwrap().to_string();
            text.lines().find(|line| line.starts_with("acceptors")).map(String::from)
        };
        for directory in Vec::from_iter(self.nodes.values().map(|node| data(node.host))) {
            wait_for(&format!("{directory} to list the members"), || {
                (listed(&directory) == listed("paxos.conf")).then_some(())
            });
            self.repeat(&format!("paxos member list {directory}"));
        }
    }

    /// Repeats a command until it succeeds, and returns what it prints.
    fn repeat(&mut self, line: &str) -> String {
        wait_for(&format!("`{line}` to succeed"), || {
            self.assert_runs();
            let log = crate::process::append("logs/commands.log");
            let output = command(line).stderr(log).output().unwrap();
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        })
    }

    fn leader(&self) -> Option<u16> {
        let list: Value = serde_json::from_str(&output("paxos member list paxos.conf --json")).unwrap();
        list["leader"].as_u64().map(|id| id as u16)
    }

    fn await_calls(&mut self) {
        let goal = self.load.answers() + 20;
        wait_for("calls to be answered", || {
            self.assert_runs();
            (self.load.answers() >= goal).then_some(())
        });
    }

    fn assert_runs(&mut self) {
        let nodes = self.nodes.values_mut().map(|node| &mut node.process);
        nodes.chain(&mut self.bystanders).for_each(Process::assert_runs);
    }
}

impl Node {
    fn start(network: &Network, host: usize, line: String) -> Node {
        let start = || Process::start(&format!("host{host}"), &mut command(&line));
        Node { host, process: network.namespaces[host].within(start), line }
    }
}

fn data(host: usize) -> String {
    format!("disks/host{host}/data")
}

fn metrics() -> Option<String> {
    let (mut stream, mut page) = (TcpStream::connect("127.0.0.1:9100").ok()?, String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
    stream.read_to_string(&mut page).ok().map(|_| page)
}
