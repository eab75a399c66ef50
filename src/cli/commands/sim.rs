//! `paxos sim`: tells one run as a story, or makes many runs in parallel.

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use paxos_engine::heap;
use paxos_sim::failure::{Failure, Rule};
use paxos_sim::shrink::shrink;
use paxos_sim::story::Seconds;
use paxos_sim::{Explored, Explorer, FAMILY, Scope, Script, Story, SweepCoverage, Trace, Watch, World};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

#[derive(Args, Debug)]
pub struct SimArgs {
    /// Run one seed, and print every packet
    #[arg(long, conflicts_with_all = ["seeds", "from", "minutes"])]
    seed: Option<u64>,
    /// Number of seeds to run; by default 1000
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// First seed
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    from: u64,
    /// Run seeds for this time instead of a fixed number
    #[arg(long, conflicts_with = "seeds")]
    minutes: Option<f64>,
    /// Run this scenario instead of the one that the seed generates
    ///
    /// Write sentences separated by semicolons, as in "3 acceptors; 1 proposer; 1 learner; client 1
    /// submits 9 values; expect all delivered within 1s".
    #[arg(long, value_name = "SENTENCES")]
    script: Option<String>,
    /// Write every packet of the run to a capture file, for `wire check`, `wire story` and `wire
    /// dump`
    #[arg(long, value_name = "FILE", requires = "seed")]
    trace: Option<PathBuf>,
    /// Do not check the run, so that the trace shows what comes after a violation
    #[arg(long, requires = "trace")]
    unchecked: bool,
    /// Stop at the first seed that fails, and print one line about it
    #[arg(long, conflicts_with = "seed")]
    first: bool,
    /// Generate only clusters with replicas: calls, snapshots, transfers, recoveries, backups
    #[arg(long, conflicts_with = "script")]
    service: bool,
    /// Generate only clusters with nodes: pending writes, slow applications, and crashes of whole nodes
    #[arg(long, conflicts_with = "script")]
    nodes: bool,
    /// Generate only life cycles of a service: backups, restores and recoveries, killed at random steps
    #[arg(long, conflicts_with_all = ["script", "roles"])]
    life_cycles: bool,
    /// Generate only services with an archiver under faults, and restores to random points
    #[arg(long, conflicts_with_all = ["script", "roles", "life_cycles"])]
    archives: bool,
    /// Generate only clusters of nodes whose members change
    #[arg(long, conflicts_with_all = ["script", "roles"])]
    members: bool,
    /// Generate only typed services whose commands and timers fail
    #[arg(long, conflicts_with_all = ["script", "roles"])]
    failures: bool,
    /// Generate only clusters of separate roles, without replicas
    #[arg(long, conflicts_with_all = ["script", "service", "nodes"])]
    roles: bool,
}

impl SimArgs {
    fn scope(&self) -> Scope {
        let wanted = |is_asked: bool| (is_asked || self.roles).then_some(is_asked);
        Scope {
            has_nodes: wanted(self.nodes),
            has_replicas: wanted(self.service),
            is_life_cycle: self.life_cycles || self.archives,
            has_archives: self.archives,
            changes_members: self.members,
            has_failures: self.failures,
        }
    }

    /// The options that a replay must repeat, because they change what a seed draws.
    fn scope_options(&self) -> String {
        let options = [
            (self.roles, " --roles"),
            (self.nodes, " --nodes"),
            (self.service, " --service"),
            (self.life_cycles, " --life-cycles"),
            (self.archives, " --archives"),
            (self.members, " --members"),
            (self.failures, " --failures"),
        ];
        options.into_iter().filter_map(|(is_given, option)| is_given.then_some(option)).collect()
    }
}

/// A sweep ends after this many failed seeds.
const FAILURES_MAX: usize = 10;
/// Every 64th seed is run twice to check that runs are deterministic.
const REPEAT_EVERY: u64 = 64;
/// Longest time to shorten a failing run.
const SHRINK_TIME: Duration = Duration::from_secs(30);
/// Lines of the story in the report of a failure.
const LAST_LINES: usize = 40;

pub fn run(args: &SimArgs, quiet: bool) -> Result<ExitCode, String> {
    heap::keep_freed_blocks();
    let script = args.script.as_deref().map(parse).transpose()?;
    match args.seed {
        Some(seed) => run_one(seed, script.as_ref(), quiet, args),
        None => Ok(Sweep::new(args, script).run()),
    }
}

fn parse(text: &str) -> Result<Script, String> {
    Script::parse(text).map_err(|failure| format!("--script: {failure}"))
}

/// Runs this script, or lets the adversary of the seed act.
fn run_seed(
    explorer: &mut Explorer,
    seed: u64,
    script: Option<&Script>,
    story: Story,
    watch: Watch,
) -> Explored {
    match script {
        Some(script) => Explored {
            seed,
            script: script.clone(),
            run: paxos_sim::run_watched(seed, script, story, watch),
            coverage: SweepCoverage::default(),
        },
        None => explorer.explore(seed, story, watch),
    }
}

/// Prints one run as a story, and writes its trace.
fn run_one(seed: u64, script: Option<&Script>, quiet: bool, args: &SimArgs) -> Result<ExitCode, String> {
    let failed_on = |path: &Path, error: io::Error| format!("{}: {error}", path.display());
    let create = |path: &PathBuf| File::create(path).map(Trace::new).map_err(|error| failed_on(path, error));
    let trace = args.trace.as_ref().map(create).transpose()?;
    let story = if quiet { Story::Untold } else { Story::Aloud(Box::new(print_line)) };
    let started = Instant::now();
    let watch = Watch { trace, unchecked: args.unchecked };
    let Explored { mut run, .. } = run_seed(&mut Explorer::new(args.scope()), seed, script, story, watch);
    if let (Some(path), Some(trace)) = (&args.trace, run.world.take_trace()) {
        trace.finish().map_err(|error| failed_on(path, error))?;
    }
    let mut totals = Totals::default();
    totals.add(&run.world);
    match run.result {
        Ok(()) => {
            print_line(&format!("seed {seed}: as expected; {}", totals.summary(started.elapsed())));
            Ok(ExitCode::SUCCESS)
        }
        Err(failure) => {
            print_line(&format!("seed {seed}: {failure}"));
            Ok(ExitCode::FAILURE)
        }
    }
}

/// Prints a line on stdout. If the reader has closed it, there is nothing more to do.
fn print_line(line: &str) {
    if writeln!(io::stdout().lock(), "{line}").is_err() {
        std::process::exit(0);
    }
}

/// Sums over many runs.
#[derive(Clone, Debug, Default)]
struct Totals {
    runs: u64,
    time: u64,
    events: u64,
    values: u64,
    refused: u64,
    /// Runs that lost more acceptors at once than the engine claims to survive.
    beyond: u64,
    coverage: SweepCoverage,
}

impl Totals {
    fn add(&mut self, world: &World) {
        self.runs += 1;
        self.time += world.now();
        self.events += world.counts().events;
        self.values += world.lines();
        self.refused += world.counts().refused.iter().sum::<u64>();
        self.beyond += u64::from(world.is_beyond_claims());
    }

    fn summary(&self, took: Duration) -> String {
        let seconds = took.as_secs_f64().max(1e-9);
        format!(
            "{} runs, {:.2} simulated hours, {} events, {:.0} events/s, {} values delivered, {} damaged packets refused, \
             {} runs with more faults than claimed",
            self.runs,
            self.time as f64 / 3.6e12,
            self.events,
            self.events as f64 / seconds,
            self.values,
            self.refused,
            self.beyond
        )
    }
}

struct Failed {
    seed: u64,
    /// Replays the script.
    world_seed: u64,
    script: Script,
    failure: Failure,
}

struct Sweep {
    script: Option<Script>,
    scope: Scope,
    scope_options: String,
    next: AtomicU64,
    until: u64,
    deadline: Option<Instant>,
    first: bool,
    stop: AtomicBool,
    totals: Mutex<Totals>,
    failed: Mutex<Vec<Failed>>,
    bar: ProgressBar,
}

impl Sweep {
    fn new(args: &SimArgs, script: Option<Script>) -> Sweep {
        let seconds = args.minutes.map(|minutes| (minutes * 60.0).clamp(0.0, 1e9));
        let count = args.seeds.unwrap_or(if seconds.is_some() { u64::MAX } else { 1000 });
        let bar = ProgressBar::new(if seconds.is_some() { 0 } else { count });
        let style = ProgressStyle::with_template("{spinner} {pos} seeds {wide_bar} {msg}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        Sweep {
            script,
            scope: args.scope(),
            scope_options: args.scope_options(),
            next: AtomicU64::new(args.from),
            until: args.from.saturating_add(count),
            deadline: seconds.map(|seconds| Instant::now() + Duration::from_secs_f64(seconds)),
            first: args.first,
            stop: AtomicBool::new(false),
            totals: Mutex::default(),
            failed: Mutex::default(),
            bar,
        }
    }

    fn run(self) -> ExitCode {
        let started = Instant::now();
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| self.work(started));
            }
        });
        self.bar.finish_and_clear();
        let took = started.elapsed();
        let mut failed = lock(&self.failed);
        failed.sort_by_key(|failed| failed.seed);
        if let Some(first) = failed.first().filter(|_| !self.first) {
            self.report(first);
        }
        for other in failed.iter().skip(usize::from(!self.first)) {
            print_line(&format!(
                "seed {}: {}\n  {}",
                other.seed,
                first_line(&other.failure),
                self.replay(other.seed)
            ));
        }
        let totals = lock(&self.totals);
        if self.script.is_none() && !self.first {
            print_line(&totals.coverage.to_string());
        }
        print_line(&format!("{}, {} failures", totals.summary(took), failed.len()));
        if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Runs seeds until there are none left.
    fn work(&self, started: Instant) {
        let mut explorer = Explorer::new(self.scope);
        let mut seeds = 0..0;
        loop {
            let seed = seeds.next().unwrap_or_else(|| {
                // A family at a time, since its runs build on each other.
                let next = |first: u64| first - first % FAMILY + FAMILY;
                let first = self
                    .next
                    .try_update(Ordering::Relaxed, Ordering::Relaxed, |first| Some(next(first)))
                    .expect("there always is a next one");
                seeds = first + 1..next(first);
                first
            });
            let late = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            if seed >= self.until || late || self.stop.load(Ordering::Relaxed) {
                return;
            }
            let Explored { seed: world_seed, script, mut run, coverage } =
                run_seed(&mut explorer, seed, self.script.as_ref(), Story::Untold, Watch::default());
            if run.result.is_ok() && seed.is_multiple_of(REPEAT_EVERY) {
                run.result = repeat(world_seed, &script, &run.world);
            }
            let mut totals = lock(&self.totals);
            totals.add(&run.world);
            totals.coverage.add(&coverage);
            self.bar.inc(1);
            self.bar.set_message(format!(
                "{:.0} events/s, {} simulated",
                totals.events as f64 / started.elapsed().as_secs_f64(),
                Seconds(totals.time)
            ));
            drop(totals);
            if let Err(failure) = run.result {
                let mut failed = lock(&self.failed);
                failed.push(Failed { seed, world_seed, script, failure });
                self.stop.store(self.first || failed.len() >= FAILURES_MAX, Ordering::Relaxed);
            }
        }
    }

    /// The command that replays a seed.
    fn replay(&self, seed: u64) -> String {
        match &self.script {
            Some(script) => format!("paxos sim --seed {seed} --script \"{script}\""),
            None => format!("paxos sim{} --seed {seed}", self.scope_options),
        }
    }

    /// Reports a failure, the command that replays it, and a shorter run that fails in the same
    /// way.
    fn report(&self, failed: &Failed) {
        let seed = failed.seed;
        print_line(&format!("seed {seed}: {}\n\nTo replay it:\n  {}\n", failed.failure, self.replay(seed)));
        let (seed, script) = (failed.world_seed, &failed.script);
        if matches!(failed.failure, Failure::Script(_)) {
            return; // A script error needs no shorter run.
        }
        let deadline = Instant::now() + SHRINK_TIME;
        let shrunk = shrink(seed, script, &failed.failure, || Instant::now() < deadline);
        let (from, to) = (script.sentences.len(), shrunk.script.sentences.len());
        let again = paxos_sim::run(seed, &shrunk.script, Story::last(LAST_LINES));
        print_line(&format!(
            "Shortened from {from} sentences to {to} in {} runs; its last lines are",
            shrunk.runs
        ));
        again.world.story().lines().for_each(|line| print_line(&format!("  {line}")));
        print_line(&format!("  {}\n", shrunk.failure));
        print_line(&format!("  paxos sim --seed {seed} --script \"{}\"\n", shrunk.script));
    }
}

/// Checks that a second run of a seed has the same result.
fn repeat(seed: u64, script: &Script, first: &World) -> Result<(), Failure> {
    let again = paxos_sim::run(seed, script, Story::Untold).world;
    if (first.digest(), first.now()) == (again.digest(), again.now()) {
        return Ok(());
    }
    let text = "two runs of this seed differ".to_owned();
    Err(Failure::Violation { rule: Rule::Repeatable, text })
}

fn first_line(failure: &Failure) -> String {
    failure.to_string().lines().next().unwrap_or_default().to_owned()
}

/// Locks a mutex. Panics of a run are caught, so none can poison it.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
