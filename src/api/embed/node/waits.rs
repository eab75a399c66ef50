//! Waits for a node's leadership, or its end.

use super::Node;
use crate::embed::hub::NodeSignals;
use crate::embed::{Error, Failure};
use std::time::Duration;

impl Node {
    /// Waits until [`Node::is_leader`] has this value. A deposed leader learns of that late, so two nodes
    /// may think that they lead. For mutual exclusion, use a lease in the replicated state.
    ///
    /// # Errors
    /// [`Error::TimedOut`], or the error with which the node has ended.
    pub fn wait_leadership(&self, is_leader: bool, timeout: Duration) -> Result<(), Error> {
        let signal = &self.signals()?.leadership[usize::from(is_leader)];
        signal.wait(timeout, || self.has_leadership(is_leader)).ok_or(Error::TimedOut)?
    }

    /// Like [`Node::wait_leadership`], for any async runtime.
    ///
    /// # Errors
    /// When the node has ended.
    pub async fn wait_leadership_async(&self, is_leader: bool) -> Result<(), Error> {
        self.signals()?.leadership[usize::from(is_leader)].wait_async(|| self.has_leadership(is_leader)).await
    }

    /// Waits until the node has ended, and returns why. Closing it counts.
    ///
    /// # Errors
    /// [`Error::TimedOut`], or [`Error::Reentrant`] within a non-blocking `apply`.
    pub fn wait_failure(&self, timeout: Duration) -> Result<Failure, Error> {
        if let Some(failure) = self.failure() {
            return Ok(failure);
        }
        self.signals()?.end.wait(timeout, || self.failure()).ok_or(Error::TimedOut)
    }

    /// Like [`Node::wait_failure`], for any async runtime.
    pub async fn wait_failure_async(&self) -> Failure {
        match self.hub.get() {
            Ok(hub) => hub.signals.end.wait_async(|| self.failure()).await,
            Err(forked) => forked,
        }
    }

    fn signals(&self) -> Result<&NodeSignals, Error> {
        let hub = self.hub.get().map_err(Failure::into_error)?;
        hub.refuse_reentry().map(|()| &hub.signals)
    }

    fn has_leadership(&self, is_leader: bool) -> Option<Result<(), Error>> {
        let holds = self.is_leader() == is_leader;
        self.failure().map(|failure| Err(failure.into_error())).or(holds.then_some(Ok(())))
    }
}
