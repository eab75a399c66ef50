//! What callers do. Each scenario returns the outcomes of its calls.

use crate::embed::CallError;
use crate::service::{COMMITTED, Call, IS_BLOCKED, KIND, Kind, Machine, REPLICA_THREAD, SLOW, Service};
use crate::sync;
use shuttle::sync::mpsc::{self, Sender};
use shuttle::thread;
use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

pub type Outcome = Result<Vec<u8>, CallError>;
pub type Scenario = fn(&Arc<Service>) -> Vec<Outcome>;

/// More calls than a thread needs to get the lease.
const LOOP: usize = 12;

std::thread_local! {
    /// How often the waker before a slow command has run outside the replica's thread.
    pub static STRAY_WAKERS: Cell<usize> = const { Cell::new(0) };
    /// How often a task has woken another.
    pub static HELPED_WAKERS: Cell<usize> = const { Cell::new(0) };
}

pub fn number(reply: &[u8]) -> u64 {
    u64::from_be_bytes(reply.try_into().expect("a reply is a number"))
}

fn check_committed(outcome: &Outcome) {
    assert!(outcome.iter().all(|reply| number(reply) <= COMMITTED.get()), "a reply precedes its commit");
}

pub fn calls(service: &Service, count: usize, timeout: Duration) -> Vec<Outcome> {
    (0..count).map(|_| service.call().wait(timeout)).inspect(check_committed).collect()
}

fn batch(service: &Service, timeout: Duration) -> Vec<Outcome> {
    service
        .replica
        .call_many(&[(None, "a"), (None, "b"), (None, "c")])
        .wait(timeout)
        .iter()
        .map(|reply| reply.map(Vec::from))
        .collect()
}

/// Runs each in a thread of its own.
fn together(service: &Arc<Service>, callers: &[Scenario]) -> Vec<Outcome> {
    let spawn = |&caller: &Scenario| {
        let service = Arc::clone(service);
        thread::spawn(move || caller(&service))
    };
    let threads: Vec<_> = callers.iter().map(spawn).collect();
    threads.into_iter().flat_map(|thread| thread.join().expect("a panic ends the run")).collect()
}

pub fn a_loop_gets_company(service: &Arc<Service>) -> Vec<Outcome> {
    let mut outcomes = calls(service, LOOP, Duration::MAX);
    let other = Arc::clone(service);
    let other = thread::spawn(move || calls(&other, 2, Duration::MAX));
    outcomes.extend(calls(service, 3, Duration::MAX));
    outcomes.extend(other.join().expect("a panic ends the run"));
    outcomes
}

pub fn a_pipeline_and_a_batch_overlap(service: &Arc<Service>) -> Vec<Outcome> {
    let pipeline: Scenario = |service| {
        let mut oldest = service.call();
        let mut outcomes: Vec<_> =
            (0..LOOP).map(|_| std::mem::replace(&mut oldest, service.call()).wait(Duration::MAX)).collect();
        outcomes.push(oldest.wait(Duration::MAX));
        outcomes
    };
    together(service, &[pipeline, |service| batch(service, Duration::MAX)])
}

/// The hub's thread must take over, and make up for the turn that the caller owes.
pub fn a_loop_ends_without_waiting(service: &Arc<Service>) -> Vec<Outcome> {
    let mut outcomes = calls(service, LOOP, Duration::MAX);
    for mut call in [service.call(), service.call()] {
        outcomes.push(loop {
            match Pin::new(&mut call).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(outcome) => break outcome,
                Poll::Pending => sync::pause(),
            }
        });
    }
    outcomes
}

pub fn callers_leave_and_the_replica_ends(service: &Arc<Service>) -> Vec<Outcome> {
    let end: Scenario = |service| {
        let outcomes = calls(service, 1, Duration::MAX);
        service.replica.shared.request_close();
        outcomes
    };
    together(
        service,
        &[
            |service| calls(service, 4, Duration::ZERO),
            |service| batch(service, Duration::ZERO),
            |service| calls(service, 3, Duration::MAX),
            end,
        ],
    )
}

/// As the callback of the C library does, in whichever thread has taken the turn.
pub fn a_waker_calls_again(service: &Arc<Service>) -> Vec<Outcome> {
    struct Callback(Arc<Service>, Sender<Call>);
    impl Wake for Callback {
        fn wake(self: Arc<Self>) {
            self.1.send(self.0.call()).expect("the scenario waits for it");
        }
    }
    let (sender, receiver) = mpsc::channel();
    let waker = Waker::from(Arc::new(Callback(Arc::clone(service), sender)));
    let (mut outcomes, mut first) = (calls(service, LOOP, Duration::MAX), service.call());
    if let Poll::Ready(outcome) = Pin::new(&mut first).poll(&mut Context::from_waker(&waker)) {
        outcomes.push(outcome);
        return outcomes;
    }
    outcomes.extend(calls(service, 2, Duration::MAX));
    let second = receiver.recv().expect("the waker runs");
    outcomes.extend([first.wait(Duration::MAX), second.wait(Duration::MAX)]);
    outcomes
}

/// A turn answers a plain read, and the replica's thread one with a closure.
pub fn reads_meet_calls(service: &Arc<Service>) -> Vec<Outcome> {
    let reader: Scenario = |service| {
        for look in [None, Some(Box::new(|_: &dyn std::any::Any| ()) as _), None] {
            service.replica.start::<Machine>(None, look).wait(Duration::MAX).expect("the replica runs");
            drop(service.replica.shared.machine.lock());
        }
        Vec::new()
    };
    together(service, &[reader, |service| calls(service, 4, Duration::MAX)])
}

/// A command blocks until the caller before it has its reply. If the replica's thread has the lease, the hub's
/// thread takes over meanwhile.
pub fn a_reply_passes_a_slow_command(service: &Arc<Service>) -> Vec<Outcome> {
    pass_a_slow_command(service, LOOP, 1)
}

/// Without the lease, only the first replies of a batch leave one by one. The hub must watch for the others.
pub fn a_late_reply_passes_a_slow_command(service: &Arc<Service>) -> Vec<Outcome> {
    pass_a_slow_command(service, 0, 2 * LOOP)
}

/// Makes `earlier` calls one after the other. Then `ahead` calls begin together with the quick and the slow one.
fn pass_a_slow_command(service: &Arc<Service>, earlier: usize, ahead: usize) -> Vec<Outcome> {
    struct Callback;
    impl Wake for Callback {
        fn wake(self: Arc<Self>) {
            if REPLICA_THREAD.get() != Some(thread::current().id()) {
                assert_ne!(KIND.get(), Kind::Callbacks, "a callback runs outside the replica's thread");
                STRAY_WAKERS.set(STRAY_WAKERS.get() + 1);
            }
            IS_BLOCKED.set(false);
        }
    }
    let mut outcomes = calls(service, earlier, Duration::MAX);
    IS_BLOCKED.set(true);
    let ahead: Vec<_> = (0..ahead).map(|_| service.call()).collect();
    let (mut quick, slow) = (service.call(), service.replica.call::<Machine>(None, SLOW));
    let polled = Pin::new(&mut quick).poll(&mut Context::from_waker(&Arc::new(Callback).into()));
    IS_BLOCKED.set(IS_BLOCKED.get() && polled.is_pending());
    outcomes.extend([slow].into_iter().chain(ahead).map(|call| call.wait(Duration::MAX)));
    outcomes.push(if let Poll::Ready(outcome) = polled { outcome } else { quick.wait(Duration::MAX) });
    outcomes
}

/// The first task that returns may wake the others. It leaves a waker of another kind alone, whose lock it holds.
pub fn tasks_wake_each_other(service: &Arc<Service>) -> Vec<Outcome> {
    thread_local!(static IS_POLLING: Cell<bool> = Cell::new(false));
    struct Task(Sender<()>);
    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            HELPED_WAKERS.set(HELPED_WAKERS.get() + usize::from(IS_POLLING.with(Cell::get)));
            let _ = self.0.send(()); // A task may find its answer before it is woken.
        }
    }
    struct Stranger;
    impl Wake for Stranger {
        fn wake(self: Arc<Self>) {
            assert!(!IS_POLLING.with(Cell::get), "a task runs a waker of another kind");
        }
    }
    let task: Scenario = |service| {
        let (sender, wakes) = mpsc::channel();
        let (waker, stranger) = (Waker::from(Arc::new(Task(sender))), Waker::from(Arc::new(Stranger)));
        let mut outcomes = Vec::new();
        for _ in 0..2 {
            let (mut own, mut other) = (service.call(), service.call());
            let polled = Pin::new(&mut other).poll(&mut Context::from_waker(&stranger));
            outcomes.push(loop {
                IS_POLLING.with(|is_polling| is_polling.set(true));
                let polled = Pin::new(&mut own).poll(&mut Context::from_waker(&waker));
                IS_POLLING.with(|is_polling| is_polling.set(false));
                match polled {
                    Poll::Ready(outcome) => break outcome,
                    Poll::Pending => wakes.recv().expect("the waker has the sender"),
                }
            });
            outcomes.push(if let Poll::Ready(outcome) = polled {
                outcome
            } else {
                other.wait(Duration::MAX)
            });
        }
        outcomes
    };
    together(service, &[task; 4])
}
