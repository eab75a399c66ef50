//! A node's reactor, shared between its thread and the program's handles.
//!
//! Whoever holds the lock may take a turn. The hub's thread does so when packets come and timers are
//! due. A program that submits a value while little is in flight does so itself, which saves the value
//! a wake-up. Wakers run only after the lock is released, because they may call the library.
//!
//! The hub of a separate learner has no thread. Its only handle takes all turns, in [`Hub::poll`]. In the
//! hub of a command the command takes all turns, because it must see how the node ends.

mod guests;
mod lease;
mod signals;
mod turns;

pub use guests::{ClientEnd, ClientSlot, LearnerSlot, TurnHook};
pub use lease::Waiter;
pub use signals::NodeSignals;

use super::sync::thread::{self, JoinHandle};
use super::sync::{Condvar, Mutex, MutexGuard};
use super::{Error, Failure, FailureKind, lock, spawn};
use lease::Lease;
use paxos_engine::logging as log;
use paxos_engine::poller::{Events, Poller, check_spin};
use paxos_engine::reactor::Reactor;
use std::cell::Cell;
use std::ops::Deref;
use std::panic::{self, AssertUnwindSafe};
use std::ptr;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;
use wire::Role;

/// Keeps a hub running. Dropping it ends all roles.
pub struct HubOwner {
    hub: Arc<Hub>,
    /// `None`: the hub has no thread.
    thread_id: Option<thread::ThreadId>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

pub struct Hub {
    pub poller: Arc<Poller>,
    state: Mutex<HubState>,
    lease: Lease,
    /// Handles take no turns here.
    is_of_command: bool,
    /// More of the client's values are decided, or the client has ended.
    pub decided: Condvar,
    /// The client has much room, or has ended. Whoever was woken for each packet that is decided
    /// could submit little before it had to wait again.
    pub has_room: Condvar,
    pub signals: NodeSignals,
}

pub struct HubState {
    /// Why the node has ended, once it has. Its ports are free then, even while handles live.
    pub reactor: Result<Box<Reactor>, Failure>,
    pub client: Option<ClientSlot>,
    pub learner: Option<LearnerSlot>,
    /// To wake once the lock is released.
    pub wakers: Vec<Waker>,
}

pub type HubGuard<'a> = MutexGuard<'a, HubState>;

thread_local! {
    /// The address of the hub whose turn this thread is taking, or 0. A state machine may run in a turn.
    static HELD: Cell<usize> = const { Cell::new(0) };
}

/// Sets [`HELD`] while it lives.
struct Holder(usize);

impl Holder {
    fn of(hub: &Hub) -> Holder {
        Holder(HELD.with(|held| held.replace(ptr::from_ref(hub).addr())))
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        HELD.with(|held| held.set(self.0));
    }
}

/// Whether this thread is taking the turn of any hub.
pub fn is_any_held_here() -> bool {
    HELD.with(Cell::get) != 0
}

impl HubOwner {
    pub fn start(name: &str, reactor: Reactor) -> Result<Arc<HubOwner>, Failure> {
        let mut owner = HubOwner::without_thread(reactor);
        let hub = Arc::clone(&owner.hub);
        let thread = spawn(name, move || {
            let _ = panic::catch_unwind(AssertUnwindSafe(|| hub.run()));
            hub.end(hub.lock(), panicked()); // unless it has ended in order
        })?;
        owner.thread_id = Some(thread.thread().id());
        owner.thread = Mutex::new(Some(thread));
        Ok(Arc::new(owner))
    }

    pub fn without_thread(reactor: Reactor) -> HubOwner {
        HubOwner::new(reactor, None)
    }

    /// A hub whose turns the calling thread takes, with [`Hub::turn_in_command`].
    pub fn of_command(reactor: Reactor) -> HubOwner {
        HubOwner::new(reactor, Some(thread::current().id()))
    }

    fn new(reactor: Reactor, command: Option<thread::ThreadId>) -> HubOwner {
        let poller = reactor.poller();
        let state =
            HubState { reactor: Ok(Box::new(reactor)), client: None, learner: None, wakers: Vec::new() };
        let hub = Arc::new(Hub {
            poller,
            state: Mutex::new(state),
            lease: Lease::default(),
            is_of_command: command.is_some(),
            decided: Condvar::new(),
            has_room: Condvar::new(),
            signals: NodeSignals::default(),
        });
        HubOwner { hub, thread_id: command, thread: Mutex::default() }
    }

    pub fn has_thread(&self) -> bool {
        self.thread_id.is_some()
    }

    pub fn hub(&self) -> &Arc<Hub> {
        &self.hub
    }

    /// Ends all roles, and waits until their ports and their directory are free.
    pub fn close(&self) {
        self.end(self.lock(), Failure::closed());
        if self.thread_id == Some(thread::current().id()) {
            return; // in a waker, while another caller may be joining this thread
        }
        let mut thread = lock(&self.thread); // held, so that a second caller waits as well
        if let Some(thread) = thread.take() {
            let _ = thread.join(); // it catches its panics
        }
    }
}

impl Deref for HubOwner {
    type Target = Hub;

    fn deref(&self) -> &Hub {
        &self.hub
    }
}

impl Drop for HubOwner {
    fn drop(&mut self) {
        self.close();
    }
}

impl HubState {
    #[inline]
    pub fn running(&mut self) -> Result<&mut Reactor, Failure> {
        self.reactor.as_deref_mut().map_err(|failure| failure.clone())
    }
}

impl Hub {
    #[inline]
    pub fn lock(&self) -> HubGuard<'_> {
        self.state.lock().unwrap_or_else(|poisoned| self.recover(poisoned.into_inner()))
    }

    /// After a panic a role may be half changed, so it must not even say farewell.
    #[cold]
    fn recover<'a>(&self, mut state: HubGuard<'a>) -> HubGuard<'a> {
        self.abandon(&mut state, panicked());
        state
    }

    /// Waits for this change while `holds` does, but no longer than `timeout`.
    pub fn wait<'a>(
        &self,
        change: &Condvar,
        state: HubGuard<'a>,
        timeout: Duration,
        holds: impl Fn(&HubState) -> bool,
    ) -> HubGuard<'a> {
        let sleepers = state.client.as_ref().map(|client| Arc::clone(&client.sleepers));
        let waited = change.wait_timeout_while(state, timeout, |state| holds(state));
        drop(sleepers);
        waited.map_or_else(|poisoned| self.recover(poisoned.into_inner().0), |(state, _)| state)
    }

    /// Waits for work, for `most` at most, and takes a turn. Only a hub without a thread allows this.
    pub fn poll(&self, events: &mut Events, most: Duration) {
        let mut state = self.lock();
        let Ok(reactor) = &mut state.reactor else { return };
        if let Err(error) = reactor.wait(events, most) {
            return self.fail(&mut state, Failure::system(error));
        }
        reactor.request_turn(Role::Learner); // its handle may have changed it
        if let Some(slot) = &mut state.learner {
            slot.mute();
        }
        self.run_roles(&mut state, events);
    }

    /// Makes the poller readable when the next turn is due.
    pub fn schedule(&self) {
        if self.set_alarm(&mut self.lock()) {
            self.wake();
        }
    }

    /// Within a turn, the lock would wait for itself.
    #[inline]
    pub fn refuse_reentry(&self) -> Result<(), Error> {
        if HELD.with(Cell::get) == ptr::from_ref(self).addr() { Err(Error::Reentrant) } else { Ok(()) }
    }

    pub fn reload_keys(&self) -> Result<(), Error> {
        self.refuse_reentry()?;
        let reloaded = self.lock().running().map_err(Failure::into_error)?.reload_keys();
        reloaded.map_err(|error| Error::Configuration(error.to_string()))
    }

    /// Sets the spin of whichever thread waits for the reactor. It takes no lock, so a callback may call it.
    pub fn set_spin(&self, time: Duration) -> Result<(), Error> {
        check_spin(time).map(|()| self.poller.set_spin(time)).map_err(Error::Configuration)
    }

    /// Returns whether the next turn is due at once.
    fn take_turn(&self, state: &mut HubState, events: &Events) -> bool {
        self.run_roles(state, events);
        self.set_alarm(state)
    }

    fn run_roles(&self, state: &mut HubState, events: &Events) {
        let turned = {
            let _holder = Holder::of(self);
            state.turn(events)
        };
        match turned.transpose() {
            None => self.tell_guests(state),
            Some(outcome) => self.fail(state, Failure::of_end(outcome)),
        }
    }

    /// Returns whether the next turn is due at once.
    fn set_alarm(&self, state: &mut HubState) -> bool {
        let Ok(reactor) = &mut state.reactor else { return false };
        reactor.set_alarm().unwrap_or_else(|error| {
            self.fail(state, Failure::system(error));
            false
        })
    }

    fn fail(&self, state: &mut HubState, failure: Failure) {
        log::error!(target: "paxos", "the node has stopped: {failure}");
        self.finish(state, failure);
    }

    fn end(&self, mut state: HubGuard<'_>, failure: Failure) {
        self.finish(&mut state, failure);
        Hub::release(state);
    }

    /// Ends all roles in order, unless they have ended.
    fn finish(&self, state: &mut HubState, failure: Failure) {
        self.tell_guests(state);
        self.end_client(state, failure.clone());
        if let Some(learner) = &mut state.learner {
            learner.end(failure.clone());
        }
        if let Ok(reactor) = &mut state.reactor {
            reactor.finish();
        }
        self.tell_guests(state);
        self.abandon(state, failure);
    }

    fn abandon(&self, state: &mut HubState, failure: Failure) {
        let Ok(reactor) = &mut state.reactor else { return };
        if let Some(slot) = &mut state.learner {
            slot.remains = slot.remains.take().or_else(|| reactor.take_learner());
            slot.end(failure.clone());
        }
        state.reactor = Err(failure.clone());
        self.signals.ended(&mut state.wakers);
        self.end_client(state, failure);
        self.lease.end();
        self.wake();
    }
}

fn panicked() -> Failure {
    Failure::new(FailureKind::Internal, "a thread has panicked in it")
}
