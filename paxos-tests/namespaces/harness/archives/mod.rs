//! An archiver follows two services through mishaps. Then a copy of its archive is restored to a random point.
//!
//! The live replicas record their state after each command. Replays and the restored cluster must have the same.

mod bench;
mod ledger;
mod steps;

use crate::disk::Disk;
use crate::process::{Process, TIMEOUT, command, output, run, wait_for};
use crate::sandbox::{self, say};
use fastrand::Rng;
use ledger::{History, Ledger};
use paxos::{CallError, Config, Error, Position, Replay, Replica, RequestId};
use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const SERVICES: [&str; 2] = ["one", "other"];
const ARCHIVE: &str = "disks/archive/data";
const COPY: &str = "disks/hosts/copy";

#[derive(clap::Args)]
pub struct Runs {
    /// Runs, each with the next seed; odd seeds use multicast
    count: u32,
    #[arg(default_value = "0")]
    seed: u32,
    /// Only kill the archiver, and switch a version
    #[arg(long)]
    short: bool,
    /// Measure instead: make calls for this long, and then kill all nodes and the archiver at once
    #[arg(long, value_name = "SECONDS", conflicts_with = "short")]
    bench: Option<u64>,
    /// Calls per second of --bench
    #[arg(long, default_value = "50000")]
    rate: u64,
}

impl Runs {
    pub fn run(&self) -> bool {
        if sandbox::is_inside() {
            sandbox::enter();
            simple_logger::init_with_level(log::Level::Info).unwrap();
            match self.bench {
                Some(seconds) => bench::run(Duration::from_secs(seconds), self.rate),
                None => Site::start(self.seed).run(self.short),
            }
            return true;
        }
        let mut options = String::from(if self.short { " --short" } else { "" });
        options.extend(self.bench.map(|seconds| format!(" --bench {seconds} --rate {}", self.rate)));
        let results = sandbox::prepare("results");
        let job = |seed: u32| (results.join(seed.to_string()), format!("archives 1 {seed}{options}"));
        let jobs = Vec::from_iter((self.seed..).take(self.count as usize).map(job));
        let failures = sandbox::run_all(&jobs, 1, Duration::from_secs(600 + self.bench.unwrap_or(0)));
        for (directory, arguments) in &jobs {
            println!(
                "{arguments}: {}",
                fs::read_to_string(directory.join("summary")).unwrap_or_default().trim()
            );
        }
        failures.iter().for_each(|(directory, reason)| eprintln!("See {}. {reason}", directory.display()));
        println!("{} runs, {} have failed", self.count, failures.len());
        failures.is_empty()
    }
}

/// One node, a replica of each service, and the archiver. That only ever has the first configuration.
struct Site {
    random: Rng,
    node: Process,
    replicas: Vec<Replica<Ledger>>,
    histories: [History; 2],
    archiver: Option<Process>,
    disk: Disk,
    /// By the number of its command.
    requests: BTreeMap<u64, (RequestId, String)>,
    /// Times at which the archive was current, with the number of commands then.
    marks: Vec<(SystemTime, u64)>,
}

impl Site {
    fn start(seed: u32) -> Site {
        let mut text = configure("127.0.0.1") + "keep 16MiB\ncache 4MiB\n";
        if seed % 2 == 1 {
            let kept = text.lines().filter(|line| !line.contains(" unicast")).flat_map(|line| [line, "\n"]);
            text = String::from_iter(kept)
                + "clients 239.0.0.1 5100\nproposers 239.0.0.1 6100\nacceptors 239.0.0.1 7100 1\n\
                   learners 239.0.0.1 8100\n";
        }
        for name in ["paxos.conf", "first.conf", "new.conf"] {
            fs::write(name, &text).unwrap();
        }
        Disk::in_memory("hosts", 2048);
        let histories = <[History; 2]>::default();
        let mut site = Site {
            random: Rng::with_seed(seed.into()),
            node: start("node1", "paxos node 1 paxos.conf --data disks/hosts/1"),
            replicas: open_replicas("paxos.conf", "old", &histories),
            histories,
            archiver: None,
            disk: Disk::in_memory("archive", 1024),
            requests: BTreeMap::new(),
            marks: Vec::new(),
        };
        site.call();
        site.await_archive();
        site
    }

    fn run(mut self, is_short: bool) {
        let mut steps = steps::ALL[..if is_short { 2 } else { steps::ALL.len() }].to_vec();
        self.random.shuffle(&mut steps);
        for (name, step) in steps {
            println!("{name}");
            self.call();
            step(&mut self);
            self.call();
            self.await_archive();
        }
        self.copy_under_load();
        let restorable = self.restorable();
        self.compare_replays(&restorable);
        let number = *self
            .random
            .choice(restorable.iter().filter(|number| self.requests.contains_key(number)).collect::<Vec<_>>())
            .unwrap();
        self.restore(number, restorable.contains(&(number + 1)));
    }

    /// Overlapping calls, so that several share an instance.
    fn call(&mut self) {
        for replica in &self.replicas {
            let request = |_| (paxos::request_id(), format!("timer {}", self.random.u64(..)));
            let requests = Vec::from_iter((0..8).map(request));
            let calls = Vec::from_iter(
                requests.iter().map(|(id, text)| replica.call_once_async(*id, text.as_bytes())),
            );
            let numbers = calls
                .into_iter()
                .map(|call| u64::from_be_bytes(call.wait(TIMEOUT).unwrap().try_into().unwrap()));
            self.requests.extend(numbers.zip(requests));
        }
    }

    fn archiver(&mut self) -> &mut Process {
        self.archiver.get_or_insert_with(|| {
            let every = self.random.choice(["3s", "1h"]).unwrap();
            start(
                "archiver",
                &format!("paxos backup first.conf {ARCHIVE} --follow --full-every {every} --metrics metrics"),
            )
        })
    }

    fn await_archive(&mut self) {
        await_current(self.archiver());
        self.marks.push((SystemTime::now(), *self.requests.keys().next_back().unwrap()));
    }

    fn copy_under_load(&mut self) {
        let has_rsync = command("rsync --version").output().is_ok();
        let mut copier =
            start("commands", &format!("{} -a {ARCHIVE}/ {COPY}", if has_rsync { "rsync" } else { "cp" }));
        // Either program complains of drafts that vanish meanwhile, so its status says nothing.
        wait_for("the copy", || {
            self.call();
            copier.exit_status()
        });
        self.replicas.iter().for_each(|replica| replica.read(TIMEOUT, |_| ()).unwrap());
    }

    /// The numbers of the commands in the spans of the copy.
    fn restorable(&self) -> Vec<u64> {
        let report = output(&format!("paxos backup --verify {COPY}"));
        print!("{report}");
        let ends = Vec::from_iter(report.split_whitespace().filter_map(|word| word.parse::<Position>().ok()));
        let is_inside =
            |position: &Position| ends.chunks(2).any(|span| (span[0]..=span[1]).contains(position));
        let history = self.histories[0].lock().unwrap().clone();
        let numbers = Vec::from_iter(
            history.iter().filter(|(_, (position, _))| is_inside(position)).map(|(number, _)| *number),
        );
        // After a gap, the last command before a mark may be part of the state with which a span begins.
        for (_, number) in self.marks.iter().filter(|(_, number)| !numbers.contains(number)) {
            let (position, expected) = history[number];
            let start = ends.iter().find(|end| **end > position).expect("the metric has promised too much");
            let found =
                Replay::new(COPY).until(*start).run(Ledger::new(SERVICES[0], None)).unwrap().state.entries;
            assert_eq!((found.commands, found.sealed), (*number, expected.sealed), "the state at {start}");
        }
        numbers
    }

    fn compare_replays(&mut self, restorable: &[u64]) {
        for (name, history) in SERVICES.into_iter().zip(&self.histories) {
            let (position, entries) = history.lock().unwrap()[self.random.choice(restorable).unwrap()];
            let replay = Replay::new(COPY).until(position);
            assert_eq!(replay.run(Ledger::new(name, None)).unwrap().state.entries, entries, "at {position}");
            if restorable.contains(&(entries.commands - 1)) {
                let found =
                    replay.find(Ledger::new(name, None), |ledger| ledger.entries.sealed == entries.sealed);
                assert_eq!(found.unwrap().unwrap().position, Some(position));
            }
        }
        // A time at the very end of a span is refused, and so is one at which the archiver lagged.
        let replayed = self.marks.iter().rev().find_map(|(time, number)| {
            Some((
                Replay::new(COPY)
                    .until(*time)
                    .run(Ledger::new(SERVICES[0], None))
                    .ok()?
                    .state
                    .entries
                    .commands,
                *number,
            ))
        });
        assert!(
            replayed.is_some_and(|(found, expected)| found == expected),
            "commands at a time: {replayed:?}"
        );
    }

    fn restore(mut self, number: u64, has_next: bool) {
        let histories = self.histories.map(|history| history.lock().unwrap().clone());
        drop((self.archiver, self.replicas, self.node));
        let point = match has_next && self.random.bool() {
            true => format!("--before {}", histories[0][&(number + 1)].0),
            false => format!("--until {}", histories[0][&number].0),
        };
        let states = SERVICES.map(|name| format!("--state {name}=disks/hosts/new-{name}")).join(" ");
        run(&format!("paxos restore 1 new.conf {COPY} --data disks/hosts/new {states} {point}"));
        let _node = start("restored", "paxos node 1 new.conf --data disks/hosts/new");
        let replicas = open_replicas("new.conf", "new", &Default::default());
        let (id, text) = &self.requests[&number];
        match replicas[0].call_once(*id, text.as_bytes(), TIMEOUT) {
            Err(CallError::Refused(Error::TooOld)) => {}
            reply => assert_eq!(reply.unwrap(), number.to_be_bytes(), "the reply to a kept request"),
        }
        for (replica, history) in replicas.iter().zip(&histories) {
            let entries = wait_for("the restored timers to fire", || {
                Some(replica.read(TIMEOUT, |ledger| ledger.entries).unwrap())
                    .filter(|entries| entries.pending_timers == 0)
            });
            assert_eq!((entries.commands, entries.sealed), (number, history[&number].1.sealed));
        }
        if let Some((id, text)) = self.requests.get(&(number + 1)) {
            replicas[0].call_once(*id, text.as_bytes(), TIMEOUT).unwrap();
            assert_eq!(
                replicas[1].read(TIMEOUT, |ledger| ledger.entries.commands),
                Ok(number + 1),
                "after a dropped request"
            );
        }
        let mut archiver = start("archiver", &format!("paxos backup new.conf {ARCHIVE} --follow"));
        assert_eq!(archiver.wait().code(), Some(65), "an archive must refuse another log");
        say(&format!("both services have their states after command {number}, with {point}"));
    }
}

/// Returns the configuration for nodes on these hosts.
fn configure(hosts: &str) -> String {
    run(&format!("paxos init {hosts}"));
    // With less, the leaders on a saturated machine would only depose each other.
    fs::read_to_string("paxos.conf").unwrap().replace("suspect 500ms", "suspect 3s")
}

fn start(name: &str, line: &str) -> Process {
    Process::start(name, &mut command(line))
}

fn open_replicas(conf: &str, prefix: &str, histories: &[History; 2]) -> Vec<Replica<Ledger>> {
    let open = |((id, name), history): ((u16, &'static str), &History)| {
        let ledger = Ledger::new(name, Some(history.clone()));
        Replica::open(&Config::load(conf).unwrap(), id, format!("disks/hosts/{prefix}-{name}"), ledger)
            .unwrap()
    };
    (20..).zip(SERVICES).zip(histories).map(open).collect()
}

fn metric(name: &str) -> Option<u64> {
    let page = fs::read_to_string("metrics").ok()?;
    page.lines()
        .find(|line| line.starts_with(&format!("paxos_archive_{name}")))?
        .rsplit(' ')
        .next()?
        .parse()
        .ok()
}

/// Waits until the metric says that the archive has all that is decided now.
fn await_current(archiver: &mut Process) {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    wait_for("the archive to be current", || {
        archiver.assert_runs();
        metric("current_timestamp_seconds").filter(|current| *current > now)
    });
}
