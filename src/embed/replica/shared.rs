//! What callers and the replica's thread share. Locks nest in one order: machine, client, calls.

use super::machine::MachineLock;
use super::slot::Slot;
use super::worker::Mailbox;
use crate::embed::{CallError, Client, Error, Failure, lock};
use crate::engine::clock::Clock;
use crate::limits::VALUE_MAX;
use paxos_core::replica::RequestId;
use paxos_core::replica::calls::{CallId, Calls, Command};
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

pub struct Shared<M> {
    pub machine: MachineLock<M>,
    pub client: Client,
    pub clock: Clock,
    pub calls: Mutex<Calls<Waiter<M>>>,
    pub failure: OnceLock<Failure>,
    /// Why the last save failed, if it did.
    pub save_error: Mutex<Option<Error>>,
    pub mailbox: Mailbox,
}

/// Fills a caller's slot from the reply and the state.
pub type Waiter<M> = Box<dyn FnOnce(Result<(Vec<u8>, &M), CallError>) + Send>;

/// A call in flight, and a future for its reply. Dropping it withdraws the caller.
pub struct PendingCall<M, T> {
    /// Weak, so that a forgotten future keeps no socket open.
    shared: Weak<Shared<M>>,
    /// `None`: there is nothing to withdraw.
    id: Option<CallId>,
    slot: Arc<Slot<Result<T, CallError>>>,
}

impl<M> Shared<M> {
    /// Starts a call, or a read if there is no command. `finish` runs in the replica's thread.
    pub fn start<T: Send + 'static>(
        self: &Arc<Self>,
        command: Option<(Option<RequestId>, &[u8])>,
        finish: impl FnOnce(Vec<u8>, &M) -> T + Send + 'static,
    ) -> PendingCall<M, T> {
        let slot = Arc::new(Slot::new());
        let own = Arc::clone(&slot);
        let waiter: Waiter<M> =
            Box::new(move |answer| own.fill(answer.map(|(reply, machine)| finish(reply, machine))));
        let id =
            self.enqueue(command, waiter).map_err(|error| slot.fill(Err(CallError::NotSubmitted(error))));
        PendingCall { shared: Arc::downgrade(self), id: id.ok(), slot }
    }

    fn enqueue(
        &self,
        command: Option<(Option<RequestId>, &[u8])>,
        waiter: Waiter<M>,
    ) -> Result<CallId, Error> {
        if command.is_some_and(|(_, bytes)| bytes.len() > VALUE_MAX) {
            return Err(Error::TooLong);
        }
        let command = command.map(|(id, bytes)| Command { id, bytes: bytes.to_vec() });
        let mut calls = lock(&self.calls);
        self.check_running()?; // under the lock, so that `fail` cannot miss this caller
        let is_lone = calls.is_idle();
        let id = calls.push(command, waiter);
        drop(calls);
        let needs_help = self.client.with_role(is_lone, |client| {
            let mut calls = lock(&self.calls);
            let has_offered = calls.submit(client, || self.clock.now());
            (calls.needs_room() || calls.has_queued() || !has_offered && calls.has_answers(), has_offered)
        });
        if needs_help != Ok(false) {
            self.mailbox.wake(); // the replica's thread submits the rest, or finds that the client has ended
        }
        Ok(id)
    }

    pub fn check_running(&self) -> Result<(), Error> {
        self.failure.get().map_or(Ok(()), |failure| Err(failure.clone().into_error()))
    }

    /// Ends the replica for all callers. The first failure counts.
    pub fn fail(&self, failure: Failure) {
        let cause = self.failure.get_or_init(|| failure).clone().into_error();
        let waiters = lock(&self.calls).cancel_all();
        for (waiter, outcome) in waiters {
            waiter(Err(CallError::new(outcome, cause.clone())));
        }
    }
}

impl<M, T> PendingCall<M, T> {
    /// Blocks until the reply comes, or withdraws the caller after `timeout`.
    ///
    /// # Errors
    /// As [`super::Replica::try_call`].
    pub fn wait(mut self, timeout: Duration) -> Result<T, CallError> {
        let result = self.slot.wait(timeout).or_else(|| self.cancel().map(Err));
        self.id = None;
        // If it was too late to cancel, the replica's thread is filling the slot right now.
        result.or_else(|| self.slot.wait(Duration::MAX)).expect("the wait has no timeout")
    }

    fn cancel(&mut self) -> Option<CallError> {
        let (id, shared) = (self.id.take()?, self.shared.upgrade()?);
        let (_waiter, outcome) = lock(&shared.calls).cancel(id)?;
        Some(CallError::new(outcome, Error::TimedOut))
    }
}

impl<M, T> Future for PendingCall<M, T> {
    type Output = Result<T, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = std::task::ready!(self.slot.poll(context));
        self.id = None;
        Poll::Ready(result)
    }
}

impl<M, T> fmt::Debug for PendingCall<M, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingCall").finish_non_exhaustive()
    }
}

impl<M, T> Drop for PendingCall<M, T> {
    fn drop(&mut self) {
        self.cancel();
    }
}
