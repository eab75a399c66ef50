//! Tests for your state machine. This needs the feature `testing`.
//!
//! A [`Fixture`] is for unit tests, and a [`Simulation`] looks for mistakes that only a cluster shows.
//! Its three replicas run on the real protocol code, in simulated time and without sockets, threads or files.
//! They suffer crashes, power cuts, partitions, packet loss, full and damaged disks, trimming, state
//! transfers and migrations. Clocks jump by up to two days, so that long timers fire.
//!
//! After each command, every replica, replay and restored snapshot must have the same reply, the same
//! events, timers and state. States are compared by [`StateMachine::digest`], or else by the bytes of
//! their snapshots. Add what only you know with [`Simulation::invariant`], and check a new release against
//! the running one with [`Simulation::previous_version`].
//!
//! ```
//! # use paxos_broadcast as paxos;
//! # use paxos::{Snapshot, StateMachine, Value};
//! # #[derive(Default)]
//! # struct Counter(u64);
//! # impl StateMachine for Counter {
//! #     fn apply(&mut self, command: &Value<'_>, _: &mut Vec<u8>) { self.0 += command.bytes.len() as u64 }
//! #     fn snapshot(&self) -> Option<Snapshot> {
//! #         let count = self.0;
//! #         Some(Box::new(move |to| write!(to, "{count}")))
//! #     }
//! #     fn restore(&mut self, from: &mut dyn std::io::Read) -> std::io::Result<()> {
//! #         self.0 = std::io::read_to_string(from)?.parse().map_err(std::io::Error::other)?;
//! #         Ok(())
//! #     }
//! # }
//! use paxos::testing::Simulation;
//!
//! Simulation::new(Counter::default, |random| format!("add {}", random.below(10))).seeds(1..=2).run();
//! ```

mod audit;
mod deploy;
mod fixture;

pub use fixture::Fixture;

use crate::embed::{CallError, Hosted, Service, StateMachine, Typed, typed};
use audit::Audit;
use paxos_core::protocol::Nanos;
use paxos_sim::service::{self, Subject, Transcript, Workload};
use paxos_sim::{Chance, Failure, failure};
use std::any::{Any, type_name};
use std::cell::RefCell;
use std::fmt;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A replay this much later notices a state machine that reads the wall clock in whole seconds.
const LATER: Duration = Duration::from_millis(1100);

/// A test of one state machine.
#[must_use = "call `run`"]
pub struct Simulation {
    workload: Rc<dyn Workload>,
    seeds: RangeInclusive<u64>,
    audit: Audit,
}

/// What one value of the order has done.
#[derive(Debug)]
#[non_exhaustive]
pub struct Step<'a, M> {
    /// The state before it.
    pub before: &'a M,
    /// The state after it, and after the timers that it has fired.
    pub after: &'a M,
    /// `None`: the value only tells the time. A retry with a request id shows its command again.
    pub command: Option<&'a [u8]>,
    /// What its caller gets.
    pub reply: &'a [u8],
}

/// Random numbers that depend only on the seed.
#[derive(Debug)]
pub struct Random(Chance);

/// What a simulation has found: the seed, and the first command after which something differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    seed: u64,
    text: String,
}

impl Simulation {
    /// `machine` returns an empty state, and `command` makes up the next command. Draw keys from a small
    /// set, so that commands meet, and include those that delete and those that read.
    pub fn new<M: StateMachine, C: Into<Vec<u8>>>(
        machine: impl Fn() -> M + 'static,
        command: impl FnMut(&mut Random) -> C + 'static,
    ) -> Simulation {
        let machine = Rc::new(machine);
        let [first, second] = [Rc::clone(&machine), machine].map(|machine| move || machine());
        Simulation {
            workload: Rc::new(UserWorkload { machine: first, command: RefCell::new(command) }),
            seeds: 1..=10,
            audit: Audit { current: audit::factory(second), previous: None, invariants: Vec::new() },
        }
    }

    /// Like [`Simulation::new`], for a typed service.
    pub fn of_service<S: Service>(
        state: impl Fn() -> S + 'static,
        mut command: impl FnMut(&mut Random) -> S::Command + 'static,
    ) -> Simulation {
        Simulation::new(
            move || Typed::new(state()),
            move |random| typed::encode::<S>(&command(random)).unwrap_or_else(|error| panic!("{error}")),
        )
    }

    /// Adds something that must hold after every command and timer. `M` is the state machine or the service.
    ///
    /// # Panics
    /// When the simulation runs another type.
    #[track_caller]
    pub fn invariant<M: 'static>(self, name: &str, holds: impl Fn(&M) -> bool + 'static) -> Simulation {
        self.step_invariant(name, move |step| holds(step.after))
    }

    /// Like [`Simulation::invariant`], for a rule about changes or replies, such as "a sold seat keeps its owner".
    ///
    /// # Panics
    /// When the simulation runs another type.
    #[track_caller]
    pub fn step_invariant<M: 'static>(
        mut self,
        name: &str,
        holds: impl Fn(&Step<'_, M>) -> bool + 'static,
    ) -> Simulation {
        let fits = audit::downcast::<M>((self.audit.current)().machine()).is_some();
        assert!(
            fits,
            "the invariant \"{name}\" is about {}, which this simulation does not run",
            type_name::<M>()
        );
        let check = move |before: &dyn Any, after: &dyn Any, command: Option<&[u8]>, reply: &[u8]| {
            let [before, after] = [before, after].map(|machine| audit::downcast(machine).expect("it fits"));
            holds(&Step { before, after, command, reply })
        };
        self.audit.invariants.push((name.into(), Box::new(check)));
        self
    }

    /// Checks a rolling deploy from this state machine, and a rollback to it. Until the service is upgraded,
    /// both must give the same replies and digests, and load each other's snapshots. After the upgrade, all
    /// replicas must agree, whichever release has run on them. Wrap a typed service in [`Typed::new`].
    pub fn previous_version<M: StateMachine>(mut self, machine: impl Fn() -> M + 'static) -> Simulation {
        self.audit.previous = Some(audit::factory(machine));
        self
    }

    /// Runs these seeds instead of 1 to 10. Each has a few hundred commands.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Simulation {
        Simulation { seeds, ..self }
    }

    /// Runs all seeds, which takes at least a second.
    ///
    /// # Panics
    /// With the first [`Counterexample`], and when there is no seed.
    #[track_caller]
    pub fn run(self) {
        if let Err(counterexample) = self.try_run() {
            panic!("{counterexample}");
        }
    }

    /// Like [`Simulation::run`], but returns what it finds.
    ///
    /// # Errors
    /// When the state machine is not deterministic, its snapshots lose something, it breaks an
    /// invariant, it differs from its previous version, or it panics.
    ///
    /// # Panics
    /// When there is no seed.
    pub fn try_run(self) -> Result<(), Counterexample> {
        let mut first: Option<(u64, Transcript, Instant)> = None;
        for seed in self.seeds {
            let transcript =
                service::examine(seed, self.workload.clone()).map_err(Counterexample::of(seed))?;
            let audit = || {
                self.audit.run(&transcript.values());
                Ok(())
            };
            failure::catch(audit).map_err(Counterexample::of(seed))?;
            first.get_or_insert((seed, transcript, Instant::now()));
        }
        let (seed, transcript, ended) = first.expect("the range of seeds is empty");
        std::thread::sleep(LATER.saturating_sub(ended.elapsed()));
        transcript.replay().map_err(Counterexample::of(seed))
    }
}

impl<S: Service> Step<'_, S> {
    /// The command with its reply or its rejection. `None` for a value that is no command.
    #[allow(clippy::type_complexity)] // An alias would hide from the reference what the caller gets.
    pub fn call(&self) -> Option<(S::Command, Result<S::Reply, CallError>)> {
        Some((typed::decode_command::<S>(self.command?).ok()?, typed::decode(self.reply)))
    }
}

impl Random {
    /// One of `0..bound`.
    ///
    /// # Panics
    /// When `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// One of these.
    ///
    /// # Panics
    /// When there is none.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0.pick(choices)
    }
}

impl Counterexample {
    /// The seed that shows it.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// What went wrong.
    pub fn finding(&self) -> &str {
        &self.text
    }

    fn of(seed: u64) -> impl Fn(Failure) -> Counterexample {
        move |failure| {
            let text = match failure {
                Failure::Panic { text, .. } if text.starts_with(service::DIFFERENCE) => text,
                failure => failure.to_string(),
            };
            Counterexample { seed, text }
        }
    }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counterexample { seed, text } = self;
        write!(f, "seed {seed}: {text}. Repeat it with `.seeds({seed}..={seed})`")
    }
}

impl std::error::Error for Counterexample {}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").field("seeds", &self.seeds).finish_non_exhaustive()
    }
}

struct UserWorkload<N, G> {
    machine: N,
    command: RefCell<G>,
}

impl<M: StateMachine, C: Into<Vec<u8>>, N: Fn() -> M, G: FnMut(&mut Random) -> C> Workload
    for UserWorkload<N, G>
{
    fn machine(&self) -> Box<dyn Subject> {
        Box::new(Hosted::new((self.machine)()))
    }

    fn command(&self, chance: &mut Chance, _: Nanos) -> Vec<u8> {
        self.command.borrow_mut()(&mut Random(Chance::new(chance.draw()))).into()
    }
}

impl Subject for Hosted {
    fn snapshot(&self) -> Option<service::Snapshot> {
        self.inner.snapshot().map(|snapshot| snapshot as service::Snapshot)
    }

    fn digest(&self) -> Option<u64> {
        let job = self.inner.as_typed_machine().and_then(|typed| typed.digest_job());
        job.map_or_else(|| self.inner.digest(), |job| job().ok())
    }
}
