//! The calls that go on while the members change, and their checks.

use crate::check::history::assert_verdict;
use crate::check::progress::Stream;
use crate::process::{command, wait_for};
use crate::service::Connection;
use crate::workload::registers::{Register, Request, call, without};
use crate::workload::{is_stopped, stop};
use fastrand::Rng;
use porcupine_rs::{CheckResult, Operation};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The id of a replica outside the nodes. It lives through all changes, so it can measure their pauses.
pub const OUTSIDER: u16 = 20;

pub struct Load {
    callers: Vec<JoinHandle<Vec<Operation<Register>>>>,
    probe: JoinHandle<()>,
    figures: Arc<Figures>,
}

#[derive(Default)]
struct Figures {
    answers: AtomicU64,
    longest_microseconds: AtomicU64,
}

impl Load {
    /// Each id has a writer and a reader, whenever a replica runs with it.
    pub fn start(random: &mut Rng, pace: u64) -> Load {
        let mut callers = Vec::new();
        for id in (1..=5).chain([OUTSIDER]) {
            for request in [Request::Swap, Request::Read] {
                let random = random.fork();
                callers.push(thread::spawn(move || call(id, request, (random, pace), &Stream::default())));
            }
        }
        let figures = Arc::<Figures>::default();
        let shared = figures.clone();
        Load {
            callers,
            probe: thread::spawn(move || probe(&shared, Duration::from_millis(pace) / 10)),
            figures,
        }
    }

    pub fn answers(&self) -> u64 {
        self.figures.answers.load(SeqCst)
    }

    /// The longest call since the last look.
    pub fn take_pause(&self) -> Duration {
        Duration::from_micros(self.figures.longest_microseconds.swap(0, SeqCst))
    }

    /// Waits until the replica of a node that `runs` has the state.
    pub fn await_state(&self, id: u16, runs: bool) {
        if runs {
            wait_for(&format!("replica {id} to answer"), || Connection::open(id)?.read());
        }
    }

    /// Ends the load, and returns the length of its history.
    pub fn check(self, replicas: &[u16]) -> usize {
        stop();
        self.probe.join().unwrap();
        let history = Vec::from_iter(self.callers.into_iter().flat_map(|caller| caller.join().unwrap()));
        let history = without(Request::ReadLocal, &history);
        assert_verdict(&history, CheckResult::Ok);
        wait_for("the replicas to have equal states", || {
            let state = Connection::open(OUTSIDER)?.read()?;
            replicas
                .iter()
                .all(|id| Connection::open(*id).and_then(|mut at| at.read()) == Some(state.clone()))
                .then_some(())
        });
        let order = command("paxos learner 30 paxos.conf --from oldest --until-now").output().unwrap();
        assert!(order.status.success(), "{}", String::from_utf8_lossy(&order.stderr));
        let order = String::from_utf8_lossy(&order.stdout);
        let numbers = order
            .split("next 0 ")
            .skip(1)
            .map(|rest| rest.split(' ').next().unwrap().parse::<u64>().unwrap());
        assert!(
            numbers.eq(0..self.figures.answers.load(SeqCst)),
            "a learner does not read all calls in order"
        );
        history.len()
    }
}

/// Makes one numbered call after another, and times them.
fn probe(figures: &Figures, pause: Duration) {
    let mut connection = wait_for("the outsider to open", || Connection::open(OUTSIDER));
    while !is_stopped() {
        let (number, begun) = (figures.answers.load(SeqCst), Instant::now());
        connection.call(&format!("next 0 {number} ;")).expect("the outsider answers");
        figures.longest_microseconds.fetch_max(begun.elapsed().as_micros() as u64, SeqCst);
        figures.answers.fetch_add(1, SeqCst);
        thread::sleep(pause);
    }
}
