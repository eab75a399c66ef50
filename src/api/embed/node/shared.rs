//! The node of a command, which shares its values with a learner on another thread.

use crate::embed::hub::HubOwner;
use crate::embed::learner::Subscription;
use crate::embed::{Config, Error, Failure, Learner};
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{End, Reactor, ReactorError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{io, mem};

/// Lets the gateway of `paxos node` read from that node, so that the host receives each value once.
///
/// The command keeps taking all turns. The node never waits for the learner: while that is lent out, its
/// packets wait in a bounded inbox, and it later fetches the rest from the node's acceptor.
#[derive(Clone, Default)]
pub struct SharedNode(Arc<OnceLock<Arc<HubOwner>>>);

impl SharedNode {
    /// From now on the calling thread must run the node with [`SharedNode::step`].
    pub fn share(&self, mut reactor: Reactor) {
        reactor.tell_ready();
        assert!(self.0.set(Arc::new(HubOwner::of_command(reactor))).is_ok(), "a node is shared once");
    }

    /// Waits for `most` at most, and takes a turn. Returns why the node must end, if it must.
    ///
    /// # Errors
    /// Those of the reactor.
    pub fn step(&self, events: &mut Events, most: Option<Duration>) -> Result<Option<End>, ReactorError> {
        let is_due = self.with(Reactor::set_alarm)?;
        events.clear();
        self.hub().poller.wait(events, if is_due { Some(Duration::ZERO) } else { most })?;
        self.hub().turn_in_command(events)
    }

    /// Acts on the reactor between two turns.
    ///
    /// # Errors
    /// Those of `act`, and when a panic has ended the node.
    pub fn with<T>(&self, act: impl FnOnce(&mut Reactor) -> io::Result<T>) -> io::Result<T> {
        act(self.hub().lock().running().map_err(lost)?)
    }

    /// Ends the learner's handle, and returns the reactor.
    ///
    /// # Errors
    /// When a panic has ended the node.
    pub fn take_back(&self) -> io::Result<Reactor> {
        let mut state = self.hub().lock();
        if let Some(learner) = &mut state.learner {
            learner.end(Failure::closed());
        }
        mem::replace(&mut state.reactor, Err(Failure::closed())).map(|reactor| *reactor).map_err(lost)
    }

    /// Starts a passive learner in the node, for [`Learner::begin_at_end`]. It draws its id, because a
    /// separate learner may have the node's.
    ///
    /// # Errors
    /// [`Error::TimedOut`] until the node runs. Otherwise as [`Node::learner`](crate::Node::learner).
    pub fn learner(&self, config: &Config) -> Result<Learner, Error> {
        let hub = self.0.get().ok_or(Error::TimedOut)?;
        hub.lock().running().map_err(Failure::into_error)?.draw_guest_id();
        let mut subscription = Subscription::join(hub, config, Some(HEAD)).map_err(Failure::into_error)?;
        subscription.role().set_manner(true, true);
        Ok(Learner::of(subscription))
    }

    /// Lets a new learner outside the node fetch from the node's acceptor what that has now.
    pub fn lend_log(&self, learner: &mut Learner) {
        let log = self.0.get().and_then(|hub| hub.lock().running().ok()?.local_log());
        if let Some((log, subscription)) = log.zip(learner.subscription()) {
            subscription.role().use_neighbour(log);
        }
    }

    fn hub(&self) -> &HubOwner {
        self.0.get().expect("the node is shared before it runs")
    }
}

fn lost(failure: Failure) -> io::Error {
    io::Error::other(failure.to_string())
}
