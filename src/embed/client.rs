//! The client inside a program.

use super::{Config, Error, Failure, FailureKind, spawn};
use crate::engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use crate::limits::{ACK_DELAY, VALUE_MAX};
use crate::protocol;
use polling::{Events, Poller};
use std::collections::BTreeMap;
use std::fmt;
use std::future::{self, Future};
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::thread::JoinHandle;
use std::time::Duration;
use wire::{MIGRATION, Role};

/// Submits values to the cluster.
///
/// Threads can share it. Values are decided in the order in which they were submitted, whatever is
/// lost and whichever leader dies. Dropping a client ends it at once: values that are not decided yet
/// may or may not be. [`Client::finish`] waits for them.
pub struct Client {
    shared: Arc<ClientShared>,
    thread: Option<JoinHandle<()>>,
}

/// Tells one submitted value from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

impl Ticket {
    /// Its place among the values of this client, from 1.
    pub fn number(self) -> u64 {
        self.0
    }
}

impl From<u64> for Ticket {
    fn from(number: u64) -> Ticket {
        Ticket(number)
    }
}

struct ClientShared {
    poller: Arc<Poller>,
    state: Mutex<ClientState>,
    /// More is decided, or the client has ended.
    changed: Condvar,
    /// There is much room, or the client has ended. Whoever was woken for each packet that is decided
    /// could submit little before it had to wait again.
    has_room: Condvar,
}

/// Whoever holds the lock may take a turn of the reactor. The client's thread does so when packets
/// come and timers are due. A program that submits a value while little is on the way does so itself,
/// which saves the value a wake-up.
struct ClientState {
    /// `None` once it is closed. The next client may need the port, while a handle still lives.
    reactor: Option<Reactor>,
    role: protocol::client::Client,
    /// What a turn is told of that no event has caused.
    no_events: Events,
    finished: bool,
    /// How many threads wait for a change. Waking nobody would cost a system call, too.
    sleepers: usize,
    /// See [`Client::with_role`].
    expects_more: bool,
    /// Who waits for which value.
    wakers: BTreeMap<u64, Vec<Waker>>,
    ended: Option<Failure>,
}

impl Client {
    /// Starts a client. If another client of the cluster with this id runs already, this one ends.
    /// The id 65535 belongs to `paxos migrate`.
    ///
    /// # Errors
    /// [`Error::Ended`] when the system does not grant sockets or a thread.
    pub fn open(config: &Config, id: u16) -> Result<Client, Error> {
        if id == MIGRATION {
            return Err(Error::Configuration("the client id 65535 belongs to `paxos migrate`".into()));
        }
        Client::start(config, id)
    }

    pub(crate) fn start(config: &Config, id: u16) -> Result<Client, Error> {
        let opened = Reactor::open(Role::Client, id, &config.0, None, ReactorOwner::Embedder);
        let (mut reactor, setup) = opened.map_err(Error::Ended)?;
        let mut role = protocol::client::Client::new(setup);
        reactor.start(&mut role);
        let poller = reactor.poller();
        let state = ClientState {
            reactor: Some(reactor),
            role,
            no_events: Events::new(),
            finished: false,
            sleepers: 0,
            expects_more: false,
            wakers: BTreeMap::new(),
            ended: None,
        };
        let shared = Arc::new(ClientShared {
            poller,
            state: Mutex::new(state),
            changed: Condvar::new(),
            has_room: Condvar::new(),
        });
        let run = Arc::clone(&shared);
        let thread = spawn(&format!("client {id}"), move || {
            let _ = panic::catch_unwind(AssertUnwindSafe(|| run.run())); // the lock knows of a panic
            run.tell(&mut run.lock());
        })
        .map_err(Failure::into_error)?;
        Ok(Client { shared, thread: Some(thread) })
    }

    /// Submits a value, which may have any bytes. Waits while too many are on the way.
    ///
    /// # Errors
    /// [`Error::TooLong`] when the value has more than 1 MiB. Otherwise the client has ended.
    pub fn submit(&self, value: &[u8]) -> Result<Ticket, Error> {
        self.submit_with(value, Duration::MAX)
    }

    /// Submits a value if that is possible at once.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when too many values are on the way. Otherwise as [`Client::submit`].
    pub fn try_submit(&self, value: &[u8]) -> Result<Ticket, Error> {
        self.submit_with(value, Duration::ZERO)
    }

    fn submit_with(&self, value: &[u8], patience: Duration) -> Result<Ticket, Error> {
        if value.len() > VALUE_MAX {
            return Err(Error::TooLong);
        }
        self.enter(value.len(), patience, |role| {
            let taken = role.offer_value(value);
            assert!(taken > value.len(), "there was room for it");
            Ticket(role.progress().offered)
        })
    }

    /// Submits a value of any length, and waits until it is decided.
    #[cfg(feature = "cli")]
    pub(crate) fn submit_long(&self, value: &[u8], patience: Duration) -> Result<(), Error> {
        let mut taken = 0;
        while taken <= value.len() {
            taken += self.enter(1, patience, |role| role.offer_value(&value[taken..]))?;
        }
        let number = self.enter(0, patience, |role| role.progress().offered)?;
        self.wait(Ticket(number), patience)
    }

    /// Lets `work` hand something to the client, as soon as there is room for this many bytes.
    fn enter<T>(
        &self,
        length: usize,
        patience: Duration,
        work: impl FnOnce(&mut protocol::client::Client) -> T,
    ) -> Result<T, Error> {
        let is_full = |state: &ClientState| state.ended.is_none() && !state.role.has_room_for(length);
        let mut state = self.shared.lock();
        if is_full(&state) {
            state = wait(&self.shared.has_room, state, patience, is_full);
        }
        if let Some(error) = &state.ended {
            return Err(error.clone().into_error());
        }
        if is_full(&state) {
            return Err(Error::TimedOut);
        }
        // If much is in flight, its ack will cause a turn. Ask before `work`, whose entries are not sent yet.
        let sends_at_once = state.role.sends_at_once();
        let result = work(&mut state.role);
        if sends_at_once {
            self.shared.turn(&mut state);
        }
        Ok(result)
    }

    /// Returns how many values of earlier clients with this id are in the order. No more of them will
    /// ever be. So a program that submits values from a file or a queue, and was killed, goes on behind
    /// that many of them, and each gets into the order once.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when the cluster does not answer within `patience`. Otherwise the client has
    /// ended.
    pub fn resume_after(&self, patience: Duration) -> Result<u64, Error> {
        self.enter(0, patience, |role| role.begin_session())?;
        let is_unknown = |state: &ClientState| state.ended.is_none() && state.role.former().is_none();
        let state = wait(&self.shared.changed, self.shared.lock(), patience, is_unknown);
        match (state.role.former(), &state.ended) {
            (Some(former), _) => Ok(former),
            (None, Some(error)) => Err(error.clone().into_error()),
            (None, None) => Err(Error::TimedOut),
        }
    }

    /// Runs `work` without waiting for room, and takes a turn if it says that it has offered something.
    ///
    /// `is_lone`: nobody waits for the ack, and another value will probably follow. Whoever submits
    /// that one reads the ack, so the client's thread need not wake for it.
    pub(super) fn with_role<T>(
        &self,
        is_lone: bool,
        work: impl FnOnce(&mut protocol::client::Client) -> (T, bool),
    ) -> Result<T, Failure> {
        let mut state = self.shared.lock();
        if let Some(failure) = &state.ended {
            return Err(failure.clone());
        }
        let sends_at_once = state.role.sends_at_once();
        let (result, has_offered) = work(&mut state.role);
        if has_offered && sends_at_once {
            state.expects_more = is_lone;
            self.shared.turn(&mut state);
        }
        Ok(result)
    }

    /// Ends the client at once.
    pub(super) fn close(&self) {
        let mut state = self.shared.lock();
        state.close();
        self.shared.tell(&mut state);
    }

    /// Why the client has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.shared.lock().ended.clone()
    }

    /// Waits until a value is decided, and so are all that were submitted before it.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when that takes longer than `patience`. Otherwise the client has ended, and
    /// nobody can say whether the value is decided.
    pub fn wait(&self, ticket: Ticket, patience: Duration) -> Result<(), Error> {
        let is_undecided = |state: &ClientState| state.outcome(ticket).is_none();
        let state = wait(&self.shared.changed, self.shared.lock(), patience, is_undecided);
        state.outcome(ticket).unwrap_or(Err(Error::TimedOut))
    }

    /// The same for programs with an async runtime, whichever that is.
    pub fn decided(&self, ticket: Ticket) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let shared = Arc::clone(&self.shared);
        future::poll_fn(move |context| {
            let mut state = shared.lock();
            if let Some(outcome) = state.outcome(ticket) {
                return Poll::Ready(outcome);
            }
            let wakers = state.wakers.entry(ticket.0).or_default();
            if !wakers.iter().any(|waker| waker.will_wake(context.waker())) {
                wakers.push(context.waker().clone());
            }
            Poll::Pending
        })
    }

    /// Waits until all submitted values are decided, however long that takes, and ends the client.
    ///
    /// # Errors
    /// When the client ends before that.
    pub fn finish(mut self) -> Result<(), Error> {
        let mut state = self.shared.lock();
        state.finished = true;
        self.shared.turn(&mut state);
        drop(state);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // if it has panicked, the lock knows
        }
        let state = self.shared.lock();
        state.outcome(Ticket(state.role.progress().offered)).unwrap_or(Ok(()))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some(thread) = self.thread.take() {
            self.close();
            let _ = thread.join();
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

/// Waits for this change while `holds` does, but no longer than `patience`.
fn wait<'a>(
    change: &Condvar,
    mut state: MutexGuard<'a, ClientState>,
    patience: Duration,
    holds: impl Fn(&ClientState) -> bool,
) -> MutexGuard<'a, ClientState> {
    state.sleepers += 1;
    let waited = change.wait_timeout_while(state, patience, |state| holds(state));
    let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
    state.sleepers -= 1;
    state
}

impl ClientShared {
    fn lock(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock().unwrap_or_else(|poisoned| {
            let mut state = poisoned.into_inner();
            state
                .ended
                .get_or_insert_with(|| Failure::new(FailureKind::Internal, "a thread has panicked in it"));
            state
        })
    }

    /// What the client's thread does.
    fn run(&self) {
        let mut events = Events::new();
        loop {
            let mut state = self.lock();
            state.turn(Some(&events));
            if state.ended.is_some() {
                return;
            }
            self.tell(&mut state);
            drop(state);
            events.clear();
            if let Err(error) = self.poller.wait(&mut events, None) {
                self.lock().ended.get_or_insert(Failure::system(error));
            }
        }
    }

    /// Takes a turn in the thread of the program.
    fn turn(&self, state: &mut ClientState) {
        let before = state.role.decided_until();
        state.turn(None);
        if state.ended.is_some() {
            let _ = self.poller.notify(); // if that fails, the alarm wakes the client's thread
        } else if state.role.decided_until() != before {
            self.tell(state);
        }
    }

    /// Tells all who wait that more is decided, or that the client has ended.
    fn tell(&self, state: &mut ClientState) {
        if state.sleepers > 0 {
            self.changed.notify_all();
            if state.role.has_much_room() || state.ended.is_some() {
                self.has_room.notify_all();
            }
        }
        let later = match state.ended {
            Some(_) => BTreeMap::new(),
            None => state.wakers.split_off(&(state.role.progress().decided + 1)),
        };
        core::mem::replace(&mut state.wakers, later).into_values().flatten().for_each(Waker::wake);
    }
}

impl ClientState {
    fn turn(&mut self, events: Option<&Events>) {
        let Some(reactor) = self.reactor.as_mut().filter(|_| self.ended.is_none()) else { return };
        let finished = self.finished;
        let mut command = |_, role: &mut protocol::client::Client| {
            if finished {
                role.end();
            }
            NextTurn::Whenever
        };
        let events = events.unwrap_or(&self.no_events);
        let may_wait =
            core::mem::take(&mut self.expects_more) && self.sleepers == 0 && self.wakers.is_empty();
        reactor.read_delay = if may_wait { ACK_DELAY } else { 0 };
        self.ended = Failure::of_turn(reactor.turn(events, &mut self.role, &mut command))
            .or_else(|| reactor.set_alarm().err().map(Failure::system));
    }

    /// Ends the client, unless it has ended.
    fn close(&mut self) {
        let Some(mut reactor) = self.reactor.take() else { return };
        if self.ended.is_none() {
            self.ended = Failure::of_turn(reactor.finish(End::Command, &self.role).map(Some));
        }
        let _ = reactor.poller().notify();
    }

    /// What has become of a value, if that is known.
    fn outcome(&self, ticket: Ticket) -> Option<Result<(), Error>> {
        if self.role.progress().decided >= ticket.0 {
            Some(Ok(()))
        } else {
            self.ended.clone().map(|failure| Err(failure.into_error()))
        }
    }
}
