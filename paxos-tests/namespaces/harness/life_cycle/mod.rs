//! Takes a service through a random sequence of operations, and compares it with a plain model.
//!
//! Each operation follows the manual, so nothing may be lost. Only a restore or a recovery takes the
//! model back. The seed determines the operations, but not the timing of the processes.

mod deployment;
mod health;
mod procedures;

use crate::layout::Layout;
use crate::layout::Member::{self, Acceptor, Replica};
use crate::process::{self, Process, command, wait_for};
use crate::sandbox;
use crate::service::{Connection, KEYS, State};
use deployment::{Deployment, KEEP, OUTPUT, REPLICAS, SERVERS, everything};
use fastrand::Rng;
use procedures::Uncertain;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::time::Duration;

type Step = (&'static str, fn(&mut Sequence));

const STEPS: [Step; 13] = [
    ("write", Sequence::write),
    ("read", Sequence::compare),
    ("trim", Sequence::trim),
    ("write without replicas", Sequence::write_without_replicas),
    ("restart", Sequence::restart),
    ("replace an acceptor", Sequence::replace_acceptor),
    ("replace the replicas", Sequence::replace_replicas),
    ("fill disks", Sequence::fill_disks),
    ("migrate", Sequence::migrate),
    ("recover", Sequence::recover),
    ("back up, or restore", Sequence::back_up_or_restore),
    ("upgrade", Sequence::upgrade),
    ("follow the advice", Sequence::examine),
];
const LENGTH: usize = 6;
/// A short sequence takes its steps from these.
const PROCEDURES: [Step; 3] = [
    ("back up, or restore", Sequence::back_up_or_restore),
    ("recover", Sequence::recover),
    ("back up, or restore", Sequence::back_up_or_restore),
];
/// Bytes of a value that is there to fill the log.
const PADDING: usize = 32 << 10;

#[derive(clap::Args)]
pub struct Batch {
    /// Sequences to run, each with the next seed
    count: u32,
    #[arg(default_value = "0")]
    seed: u32,
    #[arg(default_value = "separate")]
    layout: Layout,
    /// Take only two steps, each a backup, a restore or a recovery
    #[arg(long)]
    procedures: bool,
    /// Sequences that run side by side, with up to 2 GiB of memory each [default: one for each core]
    #[arg(long)]
    jobs: Option<std::num::NonZeroUsize>,
}

impl Batch {
    pub fn run(&self) -> bool {
        if sandbox::is_inside() {
            sandbox::enter();
            run(self.seed.into(), self.layout, self.procedures);
            return true;
        }
        let (results, layout) = (sandbox::prepare("results"), format!("{:?}", self.layout).to_lowercase());
        let option = if self.procedures { " --procedures" } else { "" };
        let job =
            |seed: u32| (results.join(seed.to_string()), format!("life-cycles 1 {seed} {layout}{option}"));
        let jobs = Vec::from_iter((self.seed..).take(self.count as usize).map(job));
        let width = self.jobs.map_or(sandbox::cores(), usize::from);
        let failures = sandbox::run_all(&jobs, width, Duration::from_secs(900));
        for (directory, arguments) in
            jobs.iter().filter(|job| failures.iter().any(|failure| failure.0 == job.0))
        {
            eprint!("{}", fs::read_to_string(directory.join("log")).unwrap());
            eprintln!(
                "See {}, and repeat it with: namespaces/harness/run.sh {arguments}",
                directory.display()
            );
        }
        println!("{} runs, {} disagree with the model", self.count, failures.len());
        failures.is_empty()
    }
}

fn run(seed: u64, layout: Layout, only_procedures: bool) {
    let mut sequence = Sequence::new(seed, layout);
    // Any thirteen seeds in a row take every step. Most faults show only once the log is trimmed.
    let (all, length) = if only_procedures { (&PROCEDURES[..], 2) } else { (&STEPS[..], LENGTH) };
    let mut steps = vec![all[seed as usize % all.len()]];
    steps.extend((1..length).map(|_| all[sequence.random.usize(..all.len())]));
    if sequence.random.bool() {
        steps.insert(0, ("trim", Sequence::trim));
    }
    for (name, step) in steps {
        println!("{name}");
        step(&mut sequence);
        // Not always: a new command could hide that the step left something unsaved.
        if sequence.random.bool() {
            sequence.write();
        }
    }
    sequence.finish();
}

/// What a single process without faults would hold.
#[derive(Clone, Default)]
struct Model {
    state: State,
    /// All commands, as a learner prints them.
    order: String,
    /// The commands that went through `paxos client --resume`.
    resumed_input: String,
}

struct Sequence {
    random: Rng,
    cluster: Deployment,
    model: Model,
    backup: Option<Uncertain>,
    has_killed_backup: bool,
    /// Where in the model's order the learner's file begins.
    output_start: usize,
}

impl Sequence {
    fn new(seed: u64, layout: Layout) -> Sequence {
        let (mut random, mut cluster) = (Rng::with_seed(seed), Deployment::new(layout, seed));
        cluster.is_old_release = random.u8(..3) == 0 && std::env::var_os("OLD_PAXOS_BIN").is_some();
        process::run("paxos keygen paxos.key");
        fs::create_dir("disks").unwrap();
        process::output("mount -t tmpfs disks disks");
        cluster.configure(&mut random);
        cluster.start(&everything());
        let mut sequence = Sequence {
            random,
            cluster,
            model: Model::default(),
            backup: None,
            has_killed_backup: false,
            output_start: 0,
        };
        sequence.write();
        sequence.compare();
        sequence
    }

    fn finish(mut self) {
        println!("kill and restart everything");
        self.cluster.kill(&everything());
        self.cluster.start(&everything());
        self.write();
        self.compare();
        if self.backup.is_some() {
            println!("restore");
            self.back_up_or_restore();
        }
    }

    /// Draws a command and applies it to the model. Returns it with the model's reply.
    fn next_command(&mut self, padding: usize) -> (String, u64) {
        let command =
            format!("{} {} {}", self.random.usize(..KEYS), self.random.u64(..), "x".repeat(padding));
        self.model.order.extend([&command, "\n"]);
        let reply = self.model.state.execute(&command);
        (command, reply)
    }

    fn submit(&self, arguments: &str, input: &str) {
        fs::write("disks/input", input).unwrap();
        let mut client = command(&format!("paxos client {arguments} {}", self.cluster.conf()));
        Process::start("client", client.stdin(File::open("disks/input").unwrap())).succeeds();
    }

    /// Calls each replica, and appends a line to the input of a client that resumes.
    fn write(&mut self) {
        for id in 1..=3 {
            // A call loses its reply if a state transfer overtakes it. After a read none is due.
            self.compare_replica(id);
            let padding = self.random.choice([0, 100, PADDING]).unwrap();
            let (command, reply) = self.next_command(padding);
            assert_eq!(
                self.cluster.ask(id, |replica| replica.call(&command)),
                reply,
                "reply of replica {id}"
            );
        }
        let (command, _) = self.next_command(0);
        self.model.resumed_input.extend([&command, "\n"]);
        self.submit("--resume 7", &self.model.resumed_input);
    }

    fn flood(&mut self, bytes: usize) {
        let start = self.model.order.len();
        for _ in 0..bytes / PADDING {
            self.next_command(PADDING);
        }
        self.submit("8", &self.model.order[start..]);
    }

    fn compare_replica(&mut self, id: u16) {
        assert_eq!(self.cluster.ask(id, Connection::read), self.model.state, "state of replica {id}");
    }

    /// Waits until the learner has written the last command, and returns its file.
    fn output(&mut self) -> Vec<u8> {
        let last = self.model.order.split_inclusive('\n').next_back().unwrap();
        let mut tail = vec![0; last.len()];
        wait_for("the learner's file to end with the last value", || {
            self.cluster.assert_runs();
            let mut file = File::open(OUTPUT).ok()?;
            file.seek(SeekFrom::End(-(tail.len() as i64))).ok()?;
            file.read_exact(&mut tail).ok().filter(|()| tail == last.as_bytes())
        });
        fs::read(OUTPUT).unwrap()
    }

    fn compare_learner(&mut self) {
        let (found, expected) = (self.output(), &self.model.order.as_bytes()[self.output_start..]);
        assert!(
            found == expected,
            "the learner's {} bytes differ from the model's {}",
            found.len(),
            expected.len()
        );
    }

    fn compare(&mut self) {
        (1..=3).for_each(|id| self.compare_replica(id));
        self.compare_learner();
    }

    /// Writes until every acceptor has trimmed all that was decided before.
    fn trim(&mut self) {
        self.compare();
        let decided = self.cluster.of_acceptors("decided_until").into_iter().max().unwrap();
        // The number of rounds depends on timing, and must not change the later steps.
        let later = self.random.fork();
        self.flood(KEEP);
        // A killed backup is a silent learner, for which the acceptors keep four times `keep` instead of once.
        let times = if self.has_killed_backup { 8 } else { 5 };
        for round in 0.. {
            assert!(
                round < 2 * (times - 1),
                "{times} times `keep` was written, and an acceptor has not trimmed"
            );
            if round == 4 {
                // A new leader keeps the log for learners that it has not heard yet. The remaining
                // rounds span a checkpoint.
                self.cluster.await_settled_leader();
            }
            self.flood(KEEP / 2);
            self.compare(); // A reader that lags would rightly hold trimming back.
            if self.cluster.of_acceptors("kept_from").iter().all(|first| *first >= decided) {
                break;
            }
        }
        self.random = later;
    }

    fn write_without_replicas(&mut self) {
        self.leave_old_release();
        self.compare();
        self.shut_down(&REPLICAS);
        self.flood(2 * KEEP);
        self.compare_learner();
        self.cluster.start(&REPLICAS);
    }

    fn shut_down(&mut self, nodes: &[Member]) {
        if self.random.bool() { self.cluster.kill(nodes) } else { self.cluster.stop(nodes) }
    }

    fn restart(&mut self) {
        let nodes = match self.random.u8(..3) {
            0 => everything(),
            1 => REPLICAS.into(),
            _ => self.random.choose_multiple(everything(), 3),
        };
        self.shut_down(&nodes);
        self.cluster.start(&nodes);
    }

    fn replace(&mut self, node: Member) {
        self.shut_down(&[node]);
        self.cluster.lose_disks(&[node]);
        self.cluster.start(&[node]);
    }

    fn replace_acceptor(&mut self) {
        let id = self.random.u16(1..=3);
        self.replace(Acceptor(id));
    }

    fn replace_replicas(&mut self) {
        for id in 1..=3 {
            self.replace(Replica(id));
            self.compare_replica(id);
        }
    }

    /// No replica can save, and one acceptor can add no segment, while more than `keep` is written.
    fn fill_disks(&mut self) {
        self.leave_old_release();
        self.compare();
        let acceptor = self.random.u16(1..=3);
        let nodes = [&REPLICAS[..], &[Acceptor(acceptor)]].concat();
        nodes.iter().for_each(|node| self.cluster.disk(*node).fill());
        self.flood(2 * KEEP);
        self.compare();
        self.cluster.kill(&REPLICAS);
        nodes.iter().for_each(|node| self.cluster.disk(*node).make_room());
        self.cluster.start(&REPLICAS);
        self.cluster.await_ready(acceptor);
    }

    fn migrate(&mut self) {
        self.leave_old_release();
        self.cluster.migrate(&mut self.random);
    }

    fn await_equal_acceptors(&mut self) {
        wait_for("all acceptors to hold every decision", || {
            let decided = self.cluster.of_acceptors("decided_until");
            decided.iter().all(|until| *until == decided[0]).then_some(())
        });
    }

    /// Restarts the servers one by one with this release.
    fn upgrade(&mut self) {
        self.cluster.is_old_release = false;
        for node in SERVERS {
            self.cluster.stop(&[node]);
            self.write();
            self.cluster.start(&[node]);
        }
    }

    /// For the steps that the previous release does not claim to survive.
    fn leave_old_release(&mut self) {
        if self.cluster.is_old_release {
            self.upgrade();
        }
    }
}
