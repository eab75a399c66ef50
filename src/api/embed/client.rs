//! The client inside a program.

mod lean;

use super::fork::ProcessBound;
use super::hub::{ClientEnd, ClientSlot, Hub, HubGuard, HubOwner, HubState, TurnHook};
use super::{Config, Error, Failure, FailureKind, Ticket};
use paxos_core::limits::VALUE_MAX;
use paxos_core::node::HostedRole;
use paxos_core::protocol;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::reactor::{Reactor, ReactorOwner, auto_id};
use std::fmt;
use std::future::{self, Future};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use wire::{MIGRATION, Role};

/// Submits values to the cluster.
///
/// Threads can share it. Values are decided in the order in which they were submitted, whatever is
/// lost and whichever leader dies. Dropping a client ends it at once: values that are not decided yet
/// may or may not be. [`Client::finish`] waits for them.
///
/// ```no_run
/// # use paxos_broadcast as paxos;
/// use paxos::{Client, Config, Learner, Position};
/// use std::time::Duration;
///
/// # fn main() -> Result<(), paxos::Error> {
/// let config = Config::load("paxos.conf")?;
/// let client = Client::open(&config, 1)?;
/// let mut learner = Learner::open(&config, 1, Position::START)?;
/// let ticket = client.submit(b"any bytes")?;
/// client.wait(ticket, Duration::from_secs(10))?;
/// let value = learner.receive(Duration::from_secs(10))?;
/// println!("{:?}: {} bytes", value.position, value.bytes.len());
/// # Ok(())
/// # }
/// ```
pub struct Client {
    session: ProcessBound<ClientSession>,
    /// Its id is drawn, so the earlier values with that id are those of strangers.
    is_auto: bool,
}

/// Dropping it ends the client.
struct ClientSession {
    hub: Arc<HubOwner>,
    end: Arc<OnceLock<ClientEnd>>,
}

impl Client {
    /// Starts a client. If another client of the cluster with this id runs already, this one ends.
    /// The id 65535 belongs to `paxos migrate`.
    ///
    /// # Errors
    /// [`Error::Ended`] when the system does not grant sockets or a thread.
    pub fn open(config: &Config, id: u16) -> Result<Client, Error> {
        Client::refuse_reserved(id).map_err(Failure::into_error)?;
        Client::start(config, id)
    }

    /// Starts a client with a free id. Each run is a new client, so it cannot use
    /// [`Client::resume_after`].
    ///
    /// # Errors
    /// As [`Client::open`].
    pub fn open_auto(config: &Config) -> Result<Client, Error> {
        let reactor = Reactor::open(auto_id(), ReactorOwner::Embedder).map_err(Failure::of_start);
        let hub = reactor.and_then(|reactor| HubOwner::start("client auto", reactor));
        hub.and_then(|hub| Client::join_as(&hub, config, protocol::client::Client::auto))
            .map(|client| Client { is_auto: true, ..client })
            .map_err(Failure::into_error)
    }

    /// The id that its values carry. After [`Client::open_auto`] it is `None` until the cluster has
    /// granted one, which is before the first value is decided. It is also `None` once the client has ended.
    pub fn id(&self) -> Option<u16> {
        let ClientSession { hub, end } = self.session().ok()?;
        role(&hub.lock(), end).ok().and_then(protocol::client::Client::id)
    }

    pub(super) fn refuse_reserved(id: u16) -> Result<(), Failure> {
        if id == MIGRATION {
            return Err(Failure::new(
                FailureKind::Configuration,
                "the client id 65535 belongs to `paxos migrate`",
            ));
        }
        Ok(())
    }

    #[doc(hidden)] // For the commands.
    pub fn start(config: &Config, id: u16) -> Result<Client, Error> {
        Client::alone(config, id).map_err(Failure::into_error)
    }

    /// Starts a client with a reactor of its own.
    pub(super) fn alone(config: &Config, id: u16) -> Result<Client, Failure> {
        let reactor = Reactor::open(id, ReactorOwner::Embedder).map_err(Failure::of_start)?;
        Client::join(&HubOwner::start(&format!("client {id}"), reactor)?, config)
    }

    /// Starts the client of a hub.
    pub(super) fn join(hub: &Arc<HubOwner>, config: &Config) -> Result<Client, Failure> {
        Client::join_as(hub, config, protocol::client::Client::new)
    }

    fn join_as(
        hub: &Arc<HubOwner>,
        config: &Config,
        new: fn(protocol::Setup) -> protocol::client::Client,
    ) -> Result<Client, Failure> {
        let mut state = hub.lock();
        if state.client.is_some() {
            return Err(Failure::new(FailureKind::DuplicateId, "the node has a client or a replica already"));
        }
        let make = |setup| HostedRole::Client(Box::new(new(setup)));
        let reactor = state.running()?;
        reactor
            .add(&reactor.home_of_guest(&config.0.anchored(), Some(HEAD)), Role::Client, make)
            .map_err(Failure::of_start)?;
        let end = Arc::clone(&state.client.insert(ClientSlot::default()).end);
        hub.turn(state);
        Ok(Client { session: ProcessBound::new(ClientSession { hub: Arc::clone(hub), end }), is_auto: false })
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

    fn submit_with(&self, value: &[u8], timeout: Duration) -> Result<Ticket, Error> {
        if value.len() > VALUE_MAX {
            return Err(Error::TooLong);
        }
        self.enter(value.len(), timeout, |role| {
            let taken = role.offer_value(value);
            assert!(taken > value.len(), "there was room for it");
            Ticket(role.progress().offered)
        })
    }

    /// Submits a value of any length, and waits until it is decided.
    #[doc(hidden)] // For the commands.
    pub fn submit_long(&self, value: &[u8], timeout: Duration) -> Result<(), Error> {
        let mut taken = 0;
        while taken <= value.len() {
            taken += self.enter(1, timeout, |role| role.offer_value(&value[taken..]))?;
        }
        let number = self.enter(0, timeout, |role| role.progress().offered)?;
        self.wait(Ticket(number), timeout)
    }

    /// Lets `work` hand something to the client, as soon as there is room for this many bytes.
    fn enter<T>(
        &self,
        length: usize,
        timeout: Duration,
        work: impl FnOnce(&mut protocol::client::Client) -> T,
    ) -> Result<T, Error> {
        let session = self.session()?;
        let is_full =
            |state: &HubState| role(state, &session.end).is_ok_and(|role| !role.has_room_for(length));
        let mut state = session.hub.lock();
        if is_full(&state) {
            state = session.hub.wait(&session.hub.has_room, state, timeout, is_full);
            if is_full(&state) {
                return Err(Error::TimedOut);
            }
        }
        session.work(state, |role| (work(role), true)).map_err(Failure::into_error)
    }

    /// Returns how many values of earlier clients with this id are in the order. No more of them will
    /// ever be. So a program that submits values from a file or a queue, and was killed, goes on behind
    /// that many of them, and each gets into the order once.
    ///
    /// On a replica's client it also counts the values that start and fire timers, and those that record a
    /// shape.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when the cluster does not answer within `timeout`, and
    /// [`Error::Configuration`] after [`Client::open_auto`]. Otherwise the client has ended.
    pub fn resume_after(&self, timeout: Duration) -> Result<u64, Error> {
        if self.is_auto {
            return Err(Error::Configuration(
                "`resume_after` finds the earlier runs by their id, so it cannot use `auto`; give this client a number"
                    .into(),
            ));
        }
        self.count_former(timeout)
    }

    /// Begins the session in the log, and counts the values of all earlier sessions with this id.
    fn count_former(&self, timeout: Duration) -> Result<u64, Error> {
        self.enter(0, timeout, |role| role.begin_session())?;
        let ClientSession { hub, end } = self.session()?;
        let is_unknown = |state: &HubState| role(state, end).is_ok_and(|role| role.former().is_none());
        match role(&hub.wait(&hub.decided, hub.lock(), timeout, is_unknown), end) {
            Ok(role) => role.former().ok_or(Error::TimedOut),
            Err(end) => end.former.ok_or_else(|| end.failure.clone().into_error()),
        }
    }

    /// Runs `work` without waiting for room, and takes a turn if it says that it has offered something.
    pub(super) fn with_role(
        &self,
        work: impl FnOnce(&mut protocol::client::Client) -> bool,
    ) -> Result<(), Failure> {
        let session = self.session.get()?;
        session.work(session.hub.lock(), |role| ((), work(role)))
    }

    /// Lets a replica submit in every turn, until the client ends.
    pub(super) fn set_hook(&self, hook: Arc<dyn TurnHook>) {
        let ClientSession { hub, end } = self.session.peek();
        if let Some(slot) = hub.lock().client.as_mut().filter(|_| end.get().is_none()) {
            slot.hook = Some(hook);
        }
    }

    /// The caller has ruled out a fork.
    #[inline]
    pub(super) fn hub(&self) -> &Hub {
        &self.session.peek().hub
    }

    /// Ends the client at once.
    pub(super) fn close(&self) {
        if let Ok(session) = self.session.get() {
            session.close();
        }
    }

    /// Why the client has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.session.get().map_or_else(Some, |session| Some(session.end.get()?.failure.clone()))
    }

    /// Reads the key file again. The client of a node does so for all roles of that node.
    ///
    /// # Errors
    /// [`Error::Configuration`] when the file is wrong. The keys from before stay in use.
    pub fn reload_keys(&self) -> Result<(), Error> {
        self.session()?.hub.reload_keys()
    }

    /// Lets the busy client poll for up to this long before it sleeps. The client of a node does so for
    /// all roles of that node.
    ///
    /// # Errors
    /// As [`Node::set_spin`](super::Node::set_spin), which says when this helps.
    pub fn set_spin(&self, time: Duration) -> Result<(), Error> {
        self.session()?.hub.set_spin(time)
    }

    /// Waits until a value is decided, and so are all that were submitted before it.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when that takes longer than `timeout`. Otherwise the client has ended, and
    /// nobody can say whether the value is decided.
    pub fn wait(&self, ticket: Ticket, timeout: Duration) -> Result<(), Error> {
        let ClientSession { hub, end } = self.session()?;
        let is_undecided = |state: &HubState| outcome(state, end, ticket).is_none();
        outcome(&hub.wait(&hub.decided, hub.lock(), timeout, is_undecided), end, ticket)
            .unwrap_or(Err(Error::TimedOut))
    }

    /// The same for programs with an async runtime, whichever that is.
    pub fn decided(&self, ticket: Ticket) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let shared = self.session().map(|session| (Arc::clone(session.hub.hub()), Arc::clone(&session.end)));
        let shared = ProcessBound::new(shared);
        future::poll_fn(move |context| {
            let (hub, end) = shared.get().map_err(Failure::into_error)?.as_ref().map_err(Error::clone)?;
            let mut state = hub.lock();
            if let Some(outcome) = outcome(&state, end, ticket) {
                return Poll::Ready(outcome);
            }
            let wakers = state.client.as_mut().expect("it has not ended").wakers.entry(ticket.0).or_default();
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
    pub fn finish(self) -> Result<(), Error> {
        let session @ ClientSession { hub, end } = self.session()?;
        let mut state = hub.lock();
        if let Some(slot) = state.client.as_mut().filter(|_| end.get().is_none()) {
            slot.is_finishing = true;
        }
        let _ = session.work(state, |_| ((), true)); // `end` tells of a failure
        drop(hub.wait(&hub.decided, hub.lock(), Duration::MAX, |_| end.get().is_none()));
        match end.get() {
            Some(end) if end.progress.decided < end.progress.offered => Err(end.failure.clone().into_error()),
            _ => Ok(()),
        }
    }

    #[inline]
    fn session(&self) -> Result<&ClientSession, Error> {
        let session = self.session.get().map_err(Failure::into_error)?;
        session.hub.refuse_reentry().map(|()| session)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl ClientSession {
    /// See [`Client::with_role`].
    #[inline]
    fn work<T>(
        &self,
        mut state: HubGuard<'_>,
        work: impl FnOnce(&mut protocol::client::Client) -> (T, bool),
    ) -> Result<T, Failure> {
        if let Some(end) = self.end.get() {
            return Err(end.failure.clone());
        }
        let reactor = state.running()?;
        let role = reactor.client_mut().expect("it has not ended");
        // If much is in flight, its ack will cause a turn. Ask before `work`, whose entries are not sent yet.
        let sends_at_once = role.sends_at_once();
        let (result, has_offered) = work(role);
        if has_offered && sends_at_once {
            reactor.request_turn(Role::Client);
            self.hub.turn(state);
        }
        Ok(result)
    }

    fn close(&self) {
        let mut state = self.hub.lock();
        if self.end.get().is_none() {
            self.hub.end_client(&mut state, Failure::closed());
            self.hub.turn(state); // for the siblings that have heard its farewell
        }
    }
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        self.close();
    }
}

/// The client of a handle, or how it has ended. A node may have a later client by now.
#[inline]
fn role<'a>(
    state: &'a HubState,
    end: &'a OnceLock<ClientEnd>,
) -> Result<&'a protocol::client::Client, &'a ClientEnd> {
    match end.get() {
        Some(end) => Err(end),
        None => {
            Ok(state.reactor.as_ref().ok().and_then(|reactor| reactor.client()).expect("it has not ended"))
        }
    }
}

/// What has become of a value, if that is known.
fn outcome(state: &HubState, end: &OnceLock<ClientEnd>, ticket: Ticket) -> Option<Result<(), Error>> {
    match role(state, end) {
        Ok(role) => (role.progress().decided >= ticket.0).then_some(Ok(())),
        Err(end) if end.progress.decided >= ticket.0 => Some(Ok(())),
        Err(end) => Some(Err(end.failure.clone().into_error())),
    }
}
