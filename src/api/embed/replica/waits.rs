//! Waits for a replica's readiness, its end, or a condition on its state.

use super::Replica;
use crate::embed::{Error, Failure, Position, StateMachine};
use std::time::{Duration, Instant};

impl<M> Replica<M> {
    /// Waits until the replica [is ready](super::ReplicaStatus::is_ready).
    ///
    /// # Errors
    /// [`Error::TimedOut`], [`Error::Reentrant`], or the error with which the replica has ended.
    pub fn wait_ready(&self, timeout: Duration) -> Result<(), Error> {
        let signal = &self.blocking()?.shared.signals.ready;
        signal.wait(timeout, || self.unless_ended(self.status().is_ready)).ok_or(Error::TimedOut)?
    }

    /// Like [`Replica::wait_ready`], for any async runtime.
    ///
    /// # Errors
    /// When the replica has ended.
    pub async fn wait_ready_async(&self) -> Result<(), Error> {
        self.handle()?.shared.signals.ready.wait_async(|| self.unless_ended(self.status().is_ready)).await
    }

    /// Waits until the replica has ended, and returns why. Closing it counts.
    ///
    /// # Errors
    /// [`Error::TimedOut`] or [`Error::Reentrant`].
    pub fn wait_failure(&self, timeout: Duration) -> Result<Failure, Error> {
        if let Some(failure) = self.failure() {
            return Ok(failure);
        }
        self.blocking()?.shared.signals.end.wait(timeout, || self.failure()).ok_or(Error::TimedOut)
    }

    /// Like [`Replica::wait_failure`], for any async runtime.
    pub async fn wait_failure_async(&self) -> Failure {
        match self.handle.get() {
            Ok(handle) => handle.shared.signals.end.wait_async(|| self.failure()).await,
            Err(forked) => forked,
        }
    }

    /// Waits until the status shows another last command. The Python binding builds its `wait_until` on this.
    #[doc(hidden)]
    pub async fn wait_past_async(&self, applied: Option<Position>) -> Result<(), Error> {
        self.handle()?.shared.signals.progress.wait_async(|| self.is_past(applied)).await
    }

    fn is_past(&self, applied: Option<Position>) -> Option<Result<(), Error>> {
        self.unless_ended(self.status().applied != applied)
    }

    fn unless_ended(&self, holds: bool) -> Option<Result<(), Error>> {
        self.failure().map(|failure| Err(failure.into_error())).or(holds.then_some(Ok(())))
    }
}

impl<M: StateMachine> Replica<M> {
    /// Waits until `look` finds something in the state. It first runs as a [read](Replica::read), and again
    /// after later commands and timers. A state that lasts only for a moment may go unseen.
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub fn wait_until<T>(
        &self,
        timeout: Duration,
        mut look: impl FnMut(&M) -> Option<T>,
    ) -> Result<T, Error> {
        let (signal, begun) = (&self.blocking()?.shared.signals.progress, Instant::now());
        let mut applied = self.status().applied;
        let mut found = self.read(timeout, &mut look)?;
        loop {
            if let Some(found) = found {
                return Ok(found);
            }
            let left = timeout.checked_sub(begun.elapsed()).ok_or(Error::TimedOut)?;
            signal.wait(left, || self.is_past(applied)).ok_or(Error::TimedOut)??;
            applied = self.status().applied;
            found = self.read_local_until(begun.checked_add(timeout), &mut look)?;
        }
    }

    /// Like [`Replica::wait_until`], for any async runtime. Each look is a [`Replica::read_async`].
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub async fn wait_until_async<T, F>(&self, mut look: F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: FnMut(&M) -> Option<T> + Send + 'static,
    {
        loop {
            let applied = self.status().applied;
            match self.read_async(move |machine| look(machine).ok_or(look)).await? {
                Ok(found) => return Ok(found),
                Err(returned) => look = returned,
            }
            self.wait_past_async(applied).await?;
        }
    }
}
