//! The learner inside a program.

mod bell;
mod inspection;
mod options;
mod readiness;
mod subscription;

pub use options::LearnerOptions;
pub(super) use subscription::Subscription;

use super::fork::ProcessBound;
use super::{Config, Error, Failure, Value};
use paxos_core::protocol::safety::value_list::{HEAD, Position};
use readiness::Readiness;
use std::fmt;
use std::future;
use std::os::fd::{AsFd, BorrowedFd};
use std::task::Poll;
use std::time::Duration;

/// Gets all values in their order.
///
/// A learner works only while the program is in [`Learner::receive`]. What comes meanwhile waits in
/// the buffers of its sockets. If it is more than they hold, the learner asks the acceptors for it
/// later. They keep as much as `keep` in the configuration says.
///
/// A program with an event loop of its own watches the learner's descriptor. At first, and whenever
/// that is readable, it calls [`Learner::receive`] without timeout until nothing comes.
pub struct Learner {
    /// Made for the first future. It watches the subscription's descriptor, so it is dropped first.
    readiness: ProcessBound<Option<Readiness>>,
    subscription: ProcessBound<Subscription>,
}

impl Learner {
    /// Starts a learner that gets all values from this position on. If another learner of the cluster
    /// with this id runs already, this one ends.
    ///
    /// # Errors
    /// [`Error::Ended`] when the system does not grant sockets.
    pub fn open(config: &Config, id: u16, from: Position) -> Result<Learner, Error> {
        Subscription::open(config, id, Some(from)).map(Learner::of).map_err(Failure::into_error)
    }

    /// Starts a learner that gets all values that the acceptors still keep.
    ///
    /// # Errors
    /// As [`Learner::open`].
    pub fn open_oldest(config: &Config, id: u16) -> Result<Learner, Error> {
        Subscription::open(config, id, None).map(Learner::of).map_err(Failure::into_error)
    }

    /// Finds the present end of the order. A learner that starts there gets every value that is submitted
    /// after this call, and none that was decided before it.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when the cluster makes no progress for `timeout`. Otherwise as [`Learner::open`].
    pub fn find_end(config: &Config, timeout: Duration) -> Result<Position, Error> {
        Learner::open_with(config, LearnerOptions::new().from(HEAD).passive(true))?
            .begin_at_end(timeout, &|| true)
    }

    /// Starts a learner that may be passive, or take a free id.
    ///
    /// # Errors
    /// As [`Learner::open`].
    pub fn open_with(config: &Config, options: LearnerOptions) -> Result<Learner, Error> {
        let id = options.id.unwrap_or_else(paxos_engine::reactor::auto_id);
        let mut subscription = Subscription::open(config, id, options.from).map_err(Failure::into_error)?;
        subscription.role().set_manner(options.is_passive, options.id.is_none());
        Ok(Learner::of(subscription))
    }

    pub(super) fn of(subscription: Subscription) -> Learner {
        Learner { readiness: ProcessBound::new(None), subscription: ProcessBound::new(subscription) }
    }

    /// `None` in a forked process.
    pub(super) fn subscription(&mut self) -> Option<&mut Subscription> {
        self.subscription.get_mut().ok()
    }

    /// Returns the next value. Waits for it if there is none yet.
    ///
    /// # Errors
    /// [`Error::TimedOut`] when none comes within `timeout`. Otherwise the learner has ended.
    #[inline(always)] // a call takes as long as the work for a short value
    pub fn receive(&mut self, timeout: Duration) -> Result<Value<'_>, Error> {
        let subscription = self.subscription.get_mut().map_err(Failure::into_error)?;
        if subscription.is_empty() {
            subscription.fill(timeout)?;
        }
        Ok(subscription.next().expect("there is one"))
    }

    /// Like [`Learner::receive`], for any async runtime. Dropping the future loses no value.
    ///
    /// # Errors
    /// When the learner has ended.
    pub async fn receive_async(&mut self) -> Result<Value<'_>, Error> {
        future::poll_fn(|context| {
            let subscription = self.subscription.get_mut().map_err(Failure::into_error)?;
            match if subscription.is_empty() { subscription.fill(Duration::ZERO) } else { Ok(()) } {
                Err(Error::TimedOut) => {}
                filled => return Poll::Ready(filled),
            }
            let readiness = match self.readiness.get_mut().map_err(Failure::into_error)? {
                Some(readiness) => readiness,
                none => none.insert(Readiness::watch(subscription.poller()).map_err(Failure::into_error)?),
            };
            readiness.register(context.waker()).map_err(Failure::into_error)?;
            Poll::Pending
        })
        .await?;
        self.receive(Duration::ZERO)
    }

    /// Where another learner would resume this one. `None` while values wait to be received, and until the
    /// cluster has confirmed the position at which this one started.
    ///
    /// [`Position::START`] needs no confirmation. A learner may return it before it hears that the
    /// acceptors have trimmed the first values.
    pub fn position(&mut self) -> Option<Position> {
        let subscription = self.subscription.get_mut().ok().filter(|subscription| subscription.is_empty())?;
        subscription.turn(Some(Duration::ZERO)).ok()?;
        let is_idle = subscription.is_empty() && subscription.failure().is_none();
        is_idle.then(|| subscription.role().position())?
    }

    /// Makes a learner that starts at [`Position::START`] end with [`Error::Trimmed`] if the order began in an
    /// earlier cluster. Otherwise it starts with this cluster's first value. Call it before `receive`.
    pub fn demand_whole_order(&mut self) {
        self.subscription
            .get_mut()
            .into_iter()
            .for_each(|subscription| subscription.role().demand_whole_order());
    }

    /// The configuration of the cluster that it reads now. A migration changes it, and so does a change
    /// of members.
    pub fn config(&self) -> Config {
        self.subscription
            .get()
            .map_or_else(|_| self.subscription.peek().config(), Subscription::current_config)
    }

    /// Why the learner has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.subscription.get().map_or_else(Some, Subscription::failure)
    }

    /// Reads the key file again. The learner of a node does so for all roles of that node.
    ///
    /// # Errors
    /// [`Error::Configuration`] when the file is wrong. The keys from before stay in use.
    pub fn reload_keys(&mut self) -> Result<(), Error> {
        self.subscription.get_mut().map_err(Failure::into_error)?.reload_keys()
    }

    /// Lets a busy [`Learner::receive`] poll for up to this long before it sleeps. The learner of a node sets that
    /// for the node's thread instead.
    ///
    /// # Errors
    /// As [`Node::set_spin`](super::Node::set_spin), which says when this helps.
    pub fn set_spin(&self, time: Duration) -> Result<(), Error> {
        self.subscription.get().map_err(Failure::into_error)?.hub().set_spin(time)
    }
}

impl AsFd for Learner {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.subscription.peek().poller().as_fd()
    }
}

impl fmt::Debug for Learner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Learner").finish_non_exhaustive()
    }
}
