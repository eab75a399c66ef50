//! An operation in flight, for which threads and event loops can wait.

use crate::bell::Bell;
use crate::fault::Fault;
use crate::process::Local;
use crate::{gate, lock};
use paxos::Error;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::os::fd::{AsRawFd, RawFd};
use std::panic::{self, AssertUnwindSafe};
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use std::{io, mem};

/// A reply, which is empty for operations that have none.
pub type Outcome = Result<Vec<u8>, Fault>;

/// A future that can tell what became of it when it is given up.
pub trait Operation: Send {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome>;

    fn withdraw(self: Box<Self>) -> Outcome {
        Err(Error::TimedOut.into())
    }

    /// Nobody can ask for the outcome any more.
    fn abandon(self: Box<Self>) {}
}

impl<F: Future<Output = Outcome> + Send> Operation for Pin<Box<F>> {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        self.as_mut().poll(context)
    }
}

#[pyclass(frozen, module = "paxos._native")]
pub struct Pending(Local<Flight>);

struct Flight {
    /// Locked only with the GIL.
    state: Mutex<State>,
    signal: Arc<Signal>,
}

enum State {
    Running(Box<dyn Operation>),
    Done(Outcome),
}

/// Wakes all who wait for one operation. It never needs the GIL.
#[derive(Default)]
struct Signal {
    waiters: Mutex<Waiters>,
    raised: Condvar,
}

#[derive(Default)]
struct Waiters {
    is_raised: bool,
    threads: usize,
    tasks: Vec<(Arc<Tokens>, u64)>,
}

/// Tells an event loop which of its tasks to wake. One system call serves all that are due together.
#[pyclass(frozen, module = "paxos._native")]
pub struct Inbox(Local<Arc<Tokens>>);

struct Tokens {
    due: Mutex<Vec<u64>>,
    bell: Bell,
}

impl Pending {
    pub fn new(operation: impl Operation + 'static) -> Pending {
        Pending::with(State::Running(Box::new(operation)), Arc::default())
    }

    /// An operation without a reply.
    pub fn of(future: impl Future<Output = Result<(), Fault>> + Send + 'static) -> Pending {
        Pending::new(Box::pin(async { future.await.map(|()| Vec::new()) }))
    }

    /// Runs a function that blocks. It goes on to its end even if nobody waits any more.
    pub fn in_thread(name: &str, work: impl FnOnce() -> Result<(), Fault> + Send + 'static) -> Pending {
        let (signal, slot) = (Arc::<Signal>::default(), Arc::new(Mutex::new(None)));
        let (own_signal, own_slot) = (Arc::clone(&signal), Arc::clone(&slot));
        let thread = paxos::internal::spawn_thread(&format!("paxos {name}"), move || {
            let panicked = |_| Err(Fault::ended("Internal", "a thread of the library has panicked"));
            let result = panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(panicked);
            *lock(&own_slot) = Some(result.map(|()| Vec::new()));
            own_signal.wake();
        });
        let result = std::future::poll_fn(move |_| lock(&slot).take().map_or(Poll::Pending, Poll::Ready));
        let state = match thread {
            Ok(_) => State::Running(Box::new(Box::pin(result))),
            Err(error) => State::Done(Err(Fault::ended("System", format!("cannot start a thread: {error}")))),
        };
        Pending::with(state, signal)
    }

    fn with(state: State, signal: Arc<Signal>) -> Pending {
        Pending(Local::new(Flight { state: Mutex::new(state), signal }))
    }
}

#[pymethods]
impl Pending {
    /// Waits for at most this many seconds. Returns whether the operation is done.
    fn wait(&self, py: Python<'_>, seconds: f64) -> PyResult<bool> {
        let flight = self.0.get()?;
        let is_done = flight.poll();
        if is_done || seconds <= 0.0 {
            return Ok(is_done);
        }
        let timeout = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        gate::detach(py, || flight.signal.wait(timeout));
        Ok(flight.poll())
    }

    /// Returns whether the operation is done. If not, the inbox gets the token when it is time to ask again.
    fn watch(&self, inbox: &Inbox, token: u64) -> PyResult<bool> {
        let (flight, tokens) = (self.0.get()?, inbox.0.get()?);
        while !flight.poll() {
            let mut waiters = lock(&flight.signal.waiters);
            if !waiters.is_raised {
                waiters.tasks.push((Arc::clone(tokens), token));
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Gives the operation up, unless it is done. Nothing happens in a forked child.
    fn withdraw(&self) {
        if let Ok(flight) = self.0.get() {
            let _ = flight.conclude(|_| ());
        }
    }

    /// Returns the reply if it is there, and otherwise `None`, also after an error.
    fn reply<'py>(&self, py: Python<'py>) -> Option<Bound<'py, PyBytes>> {
        let flight = self.0.get().ok()?;
        flight.poll();
        if let State::Done(Ok(reply)) = &*lock(&flight.state) { Some(PyBytes::new(py, reply)) } else { None }
    }

    /// Returns the reply, or raises the error. It withdraws an operation that is not done.
    fn result<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(self.0.get()?.conclude(|reply| PyBytes::new(py, reply))?)
    }
}

impl Flight {
    fn poll(&self) -> bool {
        let mut state = lock(&self.state);
        let State::Running(operation) = &mut *state else { return true };
        lock(&self.signal.waiters).is_raised = false;
        let waker = Waker::from(Arc::clone(&self.signal));
        let Poll::Ready(outcome) = operation.poll(&mut Context::from_waker(&waker)) else { return false };
        *state = State::Done(outcome);
        waker.wake(); // other waiters may have missed the signal that this call took down
        true
    }

    fn conclude<T>(&self, read: impl FnOnce(&[u8]) -> T) -> Result<T, Fault> {
        self.poll();
        let mut state = lock(&self.state);
        let outcome = match mem::replace(&mut *state, State::Done(Ok(Vec::new()))) {
            State::Done(outcome) => outcome,
            State::Running(operation) => {
                self.signal.wake_by_ref();
                operation.withdraw()
            }
        };
        let result = outcome.as_deref().map(read).map_err(Fault::clone);
        *state = State::Done(outcome);
        result
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        let state = self.state.get_mut().unwrap_or_else(PoisonError::into_inner);
        if let State::Running(operation) = mem::replace(state, State::Done(Ok(Vec::new()))) {
            operation.abandon();
        }
    }
}

impl Signal {
    fn wait(&self, timeout: Duration) {
        let mut waiters = lock(&self.waiters);
        waiters.threads += 1;
        let waited = self.raised.wait_timeout_while(waiters, timeout, |waiters| !waiters.is_raised);
        waited.unwrap_or_else(|poisoned| poisoned.into_inner()).0.threads -= 1;
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut waiters = lock(&self.waiters);
        waiters.is_raised = true;
        let (has_threads, tasks) = (waiters.threads > 0, mem::take(&mut waiters.tasks));
        drop(waiters);
        if has_threads {
            self.raised.notify_all();
        }
        for (tokens, token) in tasks {
            tokens.push(token);
        }
    }
}

#[pymethods]
impl Inbox {
    #[new]
    fn new() -> io::Result<Inbox> {
        Ok(Inbox(Local::new(Arc::new(Tokens { due: Mutex::default(), bell: Bell::new()? }))))
    }

    /// A descriptor that is readable while tokens are due.
    fn fileno(&self) -> PyResult<RawFd> {
        Ok(self.0.get()?.bell.as_raw_fd())
    }

    fn take(&self) -> PyResult<Vec<u64>> {
        let tokens = self.0.get()?;
        tokens.bell.clear(); // first, so that no later push goes unseen
        Ok(mem::take(&mut lock(&tokens.due)))
    }
}

impl Tokens {
    fn push(&self, token: u64) {
        let mut due = lock(&self.due);
        due.push(token);
        if due.len() == 1 {
            drop(due);
            self.bell.ring();
        }
    }
}
