//! The learner inside a program.

use super::{Config, Error, Failure, FailureKind};
use crate::engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use crate::protocol;
use crate::protocol::safety::deliver::ValueFormat;
use crate::protocol::safety::value_list::{Position, ValueCursor, ValueOrigin};
use polling::{Events, Poller};
use std::fmt;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::Role;

/// Gets all values in their order.
///
/// A learner works only while the program is in [`Learner::receive`]. What comes meanwhile waits in
/// the buffers of its sockets. If it is more than they hold, the learner asks the acceptors for it
/// later. They keep as much as `keep` in the configuration says.
///
/// A program with an event loop of its own watches the learner's descriptor. At first, and whenever
/// that is readable, it calls [`Learner::receive`] without patience until nothing comes.
pub struct Learner {
    reactor: Reactor,
    role: protocol::learner::Learner,
    poller: Arc<Poller>,
    events: Events,
    /// How many of the delivered values the program has.
    taken: ValueCursor,
    ended: Option<Failure>,
}

/// A value that is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    /// Its place in the order.
    pub position: Position,
    /// The id of the client that submitted it.
    pub client: u16,
    /// The number of the client's session. Each start of a client has a larger one.
    pub session: u64,
    /// How many values of the client come before it, those of its earlier sessions included.
    pub sequence: u64,
    /// Its bytes, as they were submitted.
    pub bytes: &'a [u8],
}

impl Learner {
    /// Starts a learner that gets all values from this position on. If another learner of the cluster
    /// with this id runs already, this one ends.
    ///
    /// # Errors
    /// [`Error::Ended`] when the system does not grant sockets.
    pub fn open(config: &Config, id: u16, from: Position) -> Result<Learner, Error> {
        Learner::start(config, id, Some(from)).map_err(Failure::into_error)
    }

    /// Starts a learner that gets all values that the acceptors still keep.
    ///
    /// # Errors
    /// As [`Learner::open`].
    pub fn open_oldest(config: &Config, id: u16) -> Result<Learner, Error> {
        Learner::start(config, id, None).map_err(Failure::into_error)
    }

    pub(super) fn start(config: &Config, id: u16, from: Option<Position>) -> Result<Learner, Failure> {
        let opened = Reactor::open(Role::Learner, id, &config.0, None, ReactorOwner::Embedder);
        let (mut reactor, setup) = opened.map_err(|sentence| Failure::new(FailureKind::System, sentence))?;
        let mut role = protocol::learner::Learner::new(setup, ValueFormat::List, from);
        reactor.start(&mut role);
        let poller = reactor.poller();
        Ok(Learner {
            reactor,
            role,
            poller,
            events: Events::new(),
            taken: ValueCursor::default(),
            ended: None,
        })
    }

    /// Returns the next value. Waits for it if there is none yet.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when none comes within `patience`. Otherwise the learner has ended.
    #[inline(always)] // a call takes as long as the work for a short value
    pub fn receive(&mut self, patience: Duration) -> Result<Value<'_>, Error> {
        if self.is_empty() {
            self.fill(patience)?;
        }
        Ok(self.next().expect("there is one"))
    }

    /// Takes turns until a value is delivered.
    #[cold]
    fn fill(&mut self, patience: Duration) -> Result<(), Error> {
        let deadline = Instant::now().checked_add(patience);
        loop {
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            self.turn(left)?;
            if !self.is_empty() {
                return Ok(());
            }
            if left == Some(Duration::ZERO) && self.ended.is_none() {
                self.reactor.set_alarm().map_err(|error| Failure::system(error).into_error())?; // for a program that watches the descriptor
                return Err(Error::TimedOut);
            }
        }
    }

    /// Whether the program has taken everything that was delivered.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        !self.role.values().0.has_next(&self.taken)
    }

    /// The next of the values that the last turn has delivered.
    #[inline]
    pub(super) fn next(&mut self) -> Option<Value<'_>> {
        let (values, held) = self.role.values();
        let (ValueOrigin { position, client, session, sequence }, bytes) =
            values.next(&mut self.taken, held)?;
        Some(Value { position, client, session, sequence, bytes })
    }

    /// Takes a turn, as soon as there is something to do, or after this time. Nothing may be left of
    /// the last one.
    pub(crate) fn turn(&mut self, most: Option<Duration>) -> Result<(), Error> {
        if let Some(error) = &self.ended {
            return Err(error.clone().into_error());
        }
        self.role.clear_values();
        self.taken = ValueCursor::default();
        self.ended = match self.reactor.wait(&mut self.events, most.unwrap_or(Duration::MAX)) {
            Ok(()) => Failure::of_turn(
                self.reactor.turn(&self.events, &mut self.role, &mut |_, _| NextTurn::Whenever),
            ),
            Err(error) => Failure::of_turn(Err(error.into())),
        };
        Ok(()) // what came before the end comes first
    }

    /// Why the learner has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.ended.clone()
    }

    /// That of the cluster in which it is now.
    pub(super) fn config(&self) -> Config {
        Config(self.reactor.conf().clone())
    }

    /// It has another one in each cluster.
    pub(super) fn incarnation(&self) -> u64 {
        self.reactor.me.incarnation
    }

    /// The address from which its packets leave, which other learners know.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.reactor.address()
    }

    /// What it knows of the log.
    pub(crate) fn role(&mut self) -> &mut protocol::learner::Learner {
        &mut self.role
    }

    /// With this another thread ends a wait.
    pub(super) fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.poller)
    }
}

impl AsFd for Learner {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.poller.as_fd()
    }
}

impl Drop for Learner {
    fn drop(&mut self) {
        if self.ended.is_none() {
            let _ = self.reactor.finish(End::Command, &self.role); // nobody is left to hear of an error
        }
    }
}

impl fmt::Debug for Learner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Learner").finish_non_exhaustive()
    }
}
