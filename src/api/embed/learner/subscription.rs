//! Runs a learner for a handle or a replica: on a node of its own, or on one with other roles.
//!
//! The node lends the learner out while its values are consumed.

use super::bell::{PollerBell, ReplicaBell};
use crate::embed::hub::{HubOwner, LearnerSlot, Waiter};
use crate::embed::wait::sleep;
use crate::embed::{Config, Error, Failure, FailureKind, Value};
use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::{Position, ValueCursor, ValueOrigin};
use paxos_engine::poller::{Events, Poller};
use paxos_engine::reactor::{Reactor, ReactorOwner};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};
use wire::Role;

pub struct Subscription {
    hub: Arc<HubOwner>,
    /// `None`: the node has it.
    role: Option<Box<Learner>>,
    /// Readable when the next turn is due.
    poller: Arc<Poller>,
    /// A replica on a node waits for this in place of the poller.
    replica_bell: Option<Arc<ReplicaBell>>,
    bell: Waker,
    /// The reactor applies the commands, so this replica leaves the lease to its callers.
    pub is_nonblocking: bool,
    events: Events,
    /// How many of the delivered values the program has.
    taken: ValueCursor,
    /// The start of the last batch whose checksum the program has asked for, and that checksum.
    batch: Option<(Position, Option<u64>)>,
    ended: Option<Failure>,
    /// As they were when the node last lent the learner.
    config: Config,
    incarnation: u64,
    address: Option<SocketAddr>,
}

impl Subscription {
    pub fn open(config: &Config, id: u16, from: Option<Position>) -> Result<Subscription, Failure> {
        let reactor = Reactor::open(id, ReactorOwner::Embedder).map_err(Failure::of_start)?;
        Subscription::join(&Arc::new(HubOwner::without_thread(reactor)), config, from)
    }

    /// Starts the learner of a node. It takes no turn before this subscription does.
    pub fn join(
        hub: &Arc<HubOwner>,
        config: &Config,
        from: Option<Position>,
    ) -> Result<Subscription, Failure> {
        Subscription::start(hub, config, from, None)
    }

    /// The same for the replica of a node. While that is quick, its waits take the node's turns.
    pub fn of_replica(hub: &Arc<HubOwner>, config: &Config, from: Position) -> Result<Subscription, Failure> {
        Subscription::start(hub, config, Some(from), Some(Arc::default()))
    }

    fn start(
        hub: &Arc<HubOwner>,
        config: &Config,
        from: Option<Position>,
        replica_bell: Option<Arc<ReplicaBell>>,
    ) -> Result<Subscription, Failure> {
        let poller = match hub.has_thread() && replica_bell.is_none() {
            true => Arc::new(Poller::new().map_err(Failure::system)?),
            false => Arc::clone(&hub.poller),
        };
        let bell = replica_bell.clone().map(Waker::from);
        let bell = bell.unwrap_or_else(|| Arc::new(PollerBell(Arc::downgrade(&poller))).into());
        let mut state = hub.lock();
        if state.learner.is_some() {
            return Err(Failure::new(
                FailureKind::DuplicateId,
                "the node has a learner or a replica already",
            ));
        }
        let reactor = state.running()?;
        let make = |setup| HostedRole::Learner(Some(Box::new(Learner::new(setup, ValueFormat::List, from))));
        let config = Config(reactor.home_of_guest(&config.0.anchored(), from));
        reactor.add(&config.0, Role::Learner, make).map_err(Failure::of_start)?;
        let role = reactor.take_learner();
        state.learner = Some(LearnerSlot::new(bell.clone()));
        Ok(Subscription {
            hub: Arc::clone(hub),
            role,
            poller,
            replica_bell,
            bell,
            is_nonblocking: false,
            events: Events::new(),
            taken: ValueCursor::default(),
            batch: None,
            ended: None,
            config,
            incarnation: 0,
            address: None,
        })
    }

    /// Takes turns until a value is delivered.
    #[cold]
    pub fn fill(&mut self, patience: Duration) -> Result<(), Error> {
        let deadline = Instant::now().checked_add(patience);
        loop {
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            self.turn(left)?;
            if !self.is_empty() {
                return Ok(());
            }
            if left == Some(Duration::ZERO) && self.ended.is_none() {
                // For a program that watches the descriptor.
                self.give_back();
                if !self.hub.has_thread() {
                    self.hub.schedule();
                }
                return Err(Error::TimedOut);
            }
        }
    }

    /// Whether the program has taken everything that was delivered.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.role.as_ref().is_none_or(|role| !role.values().0.has_next(&self.taken))
    }

    /// The next of the values that the last turn has delivered.
    #[inline]
    pub fn next(&mut self) -> Option<Value<'_>> {
        let (values, held) = self.role.as_ref()?.values();
        let (ValueOrigin { position, client, session, sequence }, bytes) =
            values.next(&mut self.taken, held)?;
        Some(Value { position, client, session, sequence, bytes })
    }

    /// The same with the checksum of the value's batch.
    #[inline]
    pub fn next_with_checksum(&mut self) -> Option<(Value<'_>, Option<u64>)> {
        let role = self.role.as_ref()?;
        let (values, held) = role.values();
        let (ValueOrigin { position, client, session, sequence }, bytes) =
            values.next(&mut self.taken, held)?;
        let start = Position { index: 0, ..position };
        self.batch.take_if(|(known, _)| *known != start);
        let (_, checksum) = *self.batch.get_or_insert_with(|| (start, role.batch_checksum(start)));
        Some((Value { position, client, session, sequence, bytes }, checksum))
    }

    /// Takes a turn, as soon as there is something to do, or after this time. Nothing may be left of
    /// the last one.
    pub fn turn(&mut self, most: Option<Duration>) -> Result<(), Error> {
        if let Some(error) = &self.ended {
            return Err(error.clone().into_error());
        }
        self.give_back();
        match self.hub.has_thread() {
            true => self.wait(most),
            false => self.hub.poll(&mut self.events, most.unwrap_or(Duration::MAX)),
        }
        self.borrow();
        Ok(()) // what came before the end comes first
    }

    /// Keeps the learner for this long, or until the bell rings. Meanwhile the node's thread gathers its
    /// packets. Only a replica on a node rests.
    pub fn rest(&mut self, time: Duration) {
        if let Some(bell) = self.replica_bell.as_ref().filter(|_| !time.is_zero()) {
            self.hub.end_lease();
            if sleep(time, |waker| bell.poll(waker)).is_some() {
                self.bell.wake_by_ref(); // the next turn must not sleep through that news
            }
        }
    }

    /// Lets the node run the learner until it has news.
    fn give_back(&mut self) {
        let Some(mut role) = self.role.take() else { return };
        self.taken = ValueCursor::default();
        role.clear_values();
        let mut state = self.hub.lock();
        state.return_learner(role);
        if let (true, Ok(reactor)) = (self.hub.has_thread(), &mut state.reactor) {
            reactor.request_turn(Role::Learner);
            self.hub.turn(state);
        }
    }

    /// Waits until the node has news.
    fn wait(&mut self, most: Option<Duration>) {
        let Some(bell) = &self.replica_bell else {
            let _ = self.poller.wait(&mut self.events, most); // then the caller only looks too early
            return;
        };
        let (most, poll) = (most.unwrap_or(Duration::MAX), |waker: &Waker| bell.poll(waker));
        if self.is_nonblocking || most.is_zero() {
            sleep(most, poll);
        } else {
            self.hub.wait_for((Waiter::Replica, most), poll, |left| sleep(left, poll));
        }
    }

    /// Takes the learner from the node, with the values that it has delivered.
    fn borrow(&mut self) {
        let mut state = self.hub.lock();
        (self.role, self.ended) = state.lend_learner();
        if let Some(identity) = state.reactor.as_ref().ok().and_then(|reactor| reactor.learner_identity()) {
            self.address = identity.address;
            if std::mem::replace(&mut self.incarnation, identity.incarnation) != identity.incarnation {
                self.config = Config(identity.conf.clone());
            }
        }
    }

    /// Why the learner has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.ended.clone()
    }

    pub fn reload_keys(&mut self) -> Result<(), Error> {
        self.hub.reload_keys()
    }

    /// The hub that runs the learner.
    pub fn hub(&self) -> &HubOwner {
        &self.hub
    }

    /// That of the cluster in which it is now.
    pub fn config(&self) -> Config {
        self.config.clone()
    }

    /// The same with the newest members that the learner has heard of.
    pub fn current_config(&self) -> Config {
        let update = |role: &Learner| role.members().map(|list| Config(self.config.0.following(list)));
        let updated = match &self.role {
            Some(role) => update(role),
            None if self.hub.refuse_reentry().is_err() => None,
            None => self.hub.lock().reactor.as_ref().ok().and_then(|reactor| {
                // The node may have moved the learner to another cluster since it last lent it.
                reactor.learner_identity().filter(|identity| identity.incarnation == self.incarnation)?;
                update(reactor.learner()?)
            }),
        };
        updated.unwrap_or_else(|| self.config())
    }

    /// It has another one in each cluster.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The address from which its packets leave, which other learners know.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// What it knows of the log. Ask only before the first turn, or after one.
    pub fn role(&mut self) -> &mut Learner {
        self.role.as_deref_mut().expect("a turn ends with the learner here")
    }

    /// Like [`Subscription::role`], at any time. The learner then rests until the next turn.
    pub fn fetch_role(&mut self) -> Option<&mut Learner> {
        if self.role.is_none() {
            self.borrow();
        }
        self.role.as_deref_mut()
    }

    /// With this another thread ends a wait.
    pub fn bell(&self) -> Waker {
        self.bell.clone()
    }

    /// Readable when the next turn is due.
    pub fn poller(&self) -> &Arc<Poller> {
        &self.poller
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.hub.lock();
        state.end_learner(self.role.take());
        self.hub.turn(state); // for the siblings that have heard its farewell
    }
}
