//! Runs the synchronization code of the call path under random thread schedules, with shuttle.
//!
//! The library's own files queue, submit, answer and withdraw calls, and hand the reactor from thread to
//! thread. A lost wake-up shows as a deadlock, and shuttle prints the schedule that replays it.

#[allow(dead_code)] // The library uses more of its files than the scenarios do.
mod embed;
mod sync;

use embed::hub::Hub;
use embed::pending::PendingCall;
use embed::{CallError, Error, start, start_many};
use shuttle::thread;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

type Outcome = Result<Vec<u8>, CallError>;
type Scenario = fn(&Arc<Hub>) -> Vec<Outcome>;

/// More calls than a thread needs to get the lease.
const LOOP: usize = 12;

const SCENARIOS: [(&str, Scenario); 5] = [
    ("a loop gets company", a_loop_gets_company),
    ("a pipeline and a batch overlap", a_pipeline_and_a_batch_overlap),
    ("a loop ends with a call that nobody waits for", a_loop_ends_without_waiting),
    ("callers leave, and the replica ends", callers_leave_and_the_replica_ends),
    ("a waker calls again", a_waker_calls_again),
];

fn main() {
    let schedules =
        std::env::args().nth(1).and_then(|count| count.parse().ok()).expect("run.sh passes a number");
    for (name, scenario) in SCENARIOS {
        // The alarm of a group commit causes turns, which could hide a lost wake-up.
        for has_group_commit in [false, true] {
            shuttle::check_random_with_seed(move || check(scenario, has_group_commit), 1, schedules);
        }
        println!("{name}: {schedules} schedules each without and with group commit");
    }
}

/// Each submitted command belongs to exactly one caller, who has its reply or its ticket.
fn check(scenario: Scenario, has_group_commit: bool) {
    sync::reset();
    let (hub, threads) = Hub::start(has_group_commit);
    let (outcomes, submitted) = (scenario(&hub), hub.stop());
    threads.into_iter().for_each(|thread| thread.join().expect("a panic ends the run"));
    let number = |outcome: &Outcome| match outcome {
        Ok(reply) => Some(u64::from_be_bytes(reply[..].try_into().expect("a reply is a number"))),
        Err(CallError::OutcomeUnknown { ticket, .. }) => Some(*ticket as u64),
        Err(CallError::NotSubmitted(_)) => None,
    };
    let mut numbers: Vec<_> = outcomes.iter().filter_map(number).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(1..=submitted), "{submitted} commands were submitted: {outcomes:?}");
}

fn calls(hub: &Hub, count: usize, timeout: Duration) -> Vec<Outcome> {
    (0..count).map(|_| start(hub).wait(timeout)).collect()
}

fn batch(hub: &Hub, timeout: Duration) -> Vec<Outcome> {
    start_many(hub).wait(timeout).iter().map(|reply| reply.map(Vec::from)).collect()
}

/// Runs each in a thread of its own.
fn together(hub: &Arc<Hub>, callers: &[Scenario]) -> Vec<Outcome> {
    let spawn = |&caller: &Scenario| {
        let hub = Arc::clone(hub);
        thread::spawn(move || caller(&hub))
    };
    let threads: Vec<_> = callers.iter().map(spawn).collect();
    threads.into_iter().flat_map(|thread| thread.join().expect("a panic ends the run")).collect()
}

fn a_loop_gets_company(hub: &Arc<Hub>) -> Vec<Outcome> {
    let mut outcomes = calls(hub, LOOP, Duration::MAX);
    let other = Arc::clone(hub);
    let other = thread::spawn(move || calls(&other, 2, Duration::MAX));
    outcomes.extend(calls(hub, 3, Duration::MAX));
    outcomes.extend(other.join().expect("a panic ends the run"));
    outcomes
}

fn a_pipeline_and_a_batch_overlap(hub: &Arc<Hub>) -> Vec<Outcome> {
    let pipeline: Scenario = |hub| {
        let mut oldest = start(hub);
        let mut outcomes: Vec<_> =
            (0..LOOP).map(|_| std::mem::replace(&mut oldest, start(hub)).wait(Duration::MAX)).collect();
        outcomes.push(oldest.wait(Duration::MAX));
        outcomes
    };
    together(hub, &[pipeline, |hub| batch(hub, Duration::MAX)])
}

/// The hub's thread must take over, and make up for the turn that the caller owes.
fn a_loop_ends_without_waiting(hub: &Arc<Hub>) -> Vec<Outcome> {
    let mut outcomes = calls(hub, LOOP, Duration::MAX);
    for mut call in [start(hub), start(hub)] {
        outcomes.push(loop {
            match Pin::new(&mut call).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(outcome) => break outcome,
                Poll::Pending => sync::pause(),
            }
        });
    }
    outcomes
}

fn callers_leave_and_the_replica_ends(hub: &Arc<Hub>) -> Vec<Outcome> {
    let end: Scenario = |hub| {
        let outcomes = calls(hub, 1, Duration::MAX);
        hub.callers.fail(Error::Ended);
        outcomes
    };
    together(
        hub,
        &[
            |hub| calls(hub, 4, Duration::ZERO),
            |hub| batch(hub, Duration::ZERO),
            |hub| calls(hub, 3, Duration::MAX),
            end,
        ],
    )
}

/// As the callback of the C library does, in whichever thread has taken the turn.
fn a_waker_calls_again(hub: &Arc<Hub>) -> Vec<Outcome> {
    struct Callback(Arc<Hub>, shuttle::sync::mpsc::Sender<PendingCall<(), Vec<u8>>>);
    impl Wake for Callback {
        fn wake(self: Arc<Self>) {
            self.1.send(start(&self.0)).expect("the scenario waits for it");
        }
    }
    let (sender, receiver) = shuttle::sync::mpsc::channel();
    let waker = Waker::from(Arc::new(Callback(Arc::clone(hub), sender)));
    let (mut outcomes, mut first) = (calls(hub, LOOP, Duration::MAX), start(hub));
    if let Poll::Ready(outcome) = Pin::new(&mut first).poll(&mut Context::from_waker(&waker)) {
        outcomes.push(outcome);
        return outcomes;
    }
    outcomes.extend(calls(hub, 2, Duration::MAX));
    let second = receiver.recv().expect("the waker runs");
    outcomes.extend([first.wait(Duration::MAX), second.wait(Duration::MAX)]);
    outcomes
}
