//! A replicated state machine: the methods that a program calls.
//!
//! [`paxos_core::replica`] makes the decisions, and [`worker`] carries them out.
//! `docs/internals/replica.md` explains the threads.

mod advice;
mod machine;
mod peers;
mod request;
mod saver;
mod shared;
mod slot;
mod status;
mod worker;

pub use machine::{Snapshot, StateMachine};
pub use paxos_core::replica::{ParseRequestIdError, RequestId, Timers};
pub use request::request_id;
pub use shared::PendingCall;
pub use status::ReplicaStatus;
pub use wire::Agreement;

use super::{CallError, Client, Config, Error, Failure, lock, spawn};
use shared::Shared;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use worker::{Event, TICK, Worker};

/// A state machine that applies all commands of the cluster, and submits some.
///
/// Threads can share it. Dropping it saves the state and ends it, as [`Replica::close`] does.
pub struct Replica<M> {
    shared: Arc<Shared<M>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl<M: StateMachine> Replica<M> {
    /// Starts a replica. It has this id among the clients and among the learners. It resumes after
    /// [`StateMachine::position`], or after the newest intact snapshot in `directory`, or else begins
    /// with the first command of the order. If the cluster no longer has what it needs next, it gets
    /// the state of another replica.
    ///
    /// # Errors
    /// When the directory cannot be used, its snapshot has a newer format or `restore` refuses it, or
    /// the system does not grant sockets or threads.
    pub fn open(
        config: &Config,
        id: u16,
        directory: impl AsRef<Path>,
        machine: M,
    ) -> Result<Replica<M>, Error> {
        Replica::try_open(config, id, directory, machine).map_err(Failure::into_error)
    }

    /// Like [`Replica::open`], but the error tells its [kind](Failure::kind).
    ///
    /// # Errors
    /// As [`Replica::open`].
    pub fn try_open(
        config: &Config,
        id: u16,
        directory: impl AsRef<Path>,
        machine: M,
    ) -> Result<Replica<M>, Failure> {
        let (worker, learner) = Worker::open(config, id, directory.as_ref(), machine)?;
        let shared = Arc::clone(&worker.shared);
        let thread = spawn(&format!("replica {id}"), move || worker.run(learner))?;
        Ok(Replica { shared, thread: Mutex::new(Some(thread)) })
    }

    /// Submits a command, and returns the reply of this replica's `apply`. A new replica first catches up.
    ///
    /// # Errors
    /// [`Error::TooLong`] when the command has more than 1 MiB. [`Error::TimedOut`] when there is no
    /// reply within `patience`: the command may still be applied. That error comes sooner if this replica
    /// falls behind the trimmed log, and loads a state that holds the command already.
    /// [`Error::Reentrant`] within `apply` or a read. After any other error the replica has ended.
    pub fn call(&self, command: &[u8], patience: Duration) -> Result<Vec<u8>, Error> {
        self.try_call(command, patience).map_err(CallError::into_cause)
    }

    /// Like [`Replica::call`], but the error tells whether it is safe to retry.
    ///
    /// # Errors
    /// What became of the command, with the error that [`Replica::call`] would return.
    pub fn try_call(&self, command: &[u8], timeout: Duration) -> Result<Vec<u8>, CallError> {
        self.refuse_reentry().map_err(CallError::NotSubmitted)?;
        self.call_async(command).wait(timeout)
    }

    /// Like [`Replica::try_call`], for any async runtime.
    ///
    /// The command is queued at once, so calls keep their order however they are polled. Dropping the
    /// future withdraws a command that is still queued. A submitted one is applied regardless.
    pub fn call_async(&self, command: &[u8]) -> PendingCall<M, Vec<u8>> {
        self.shared.start(Some((None, command)), |reply, _| reply)
    }

    /// Like [`Replica::try_call`], but the command takes effect once, however often it is submitted
    /// with this id, and at whichever replica. Every try returns the first reply.
    ///
    /// # Errors
    /// [`CallError::Refused`] when a retry comes after about 250,000 later requests or 32 MiB of their
    /// replies, or has another command. [`Error::Unsupported`] at protocol level 1, and for a state
    /// machine that implements `position`. [`Error::TooLong`] within 48 bytes of the usual limit. After
    /// any other error, retry with the same id.
    pub fn call_once(&self, id: RequestId, command: &[u8], timeout: Duration) -> Result<Vec<u8>, CallError> {
        self.refuse_reentry().map_err(CallError::NotSubmitted)?;
        self.call_once_async(id, command).wait(timeout)
    }

    /// Like [`Replica::call_once`], as a future like that of [`Replica::call_async`].
    pub fn call_once_async(&self, id: RequestId, command: &[u8]) -> PendingCall<M, Vec<u8>> {
        self.shared.start(Some((Some(id), command)), |reply, _| reply)
    }

    /// Looks at the state, which holds everything that any replica had replied before this call. That
    /// takes as long as a command, but all reads that wait at the same time share one.
    ///
    /// # Errors
    /// As [`Replica::call`].
    pub fn read<T>(&self, patience: Duration, look: impl FnOnce(&M) -> T) -> Result<T, Error> {
        self.refuse_reentry()?;
        self.shared.start(None, |_, _| ()).wait(patience).map_err(CallError::into_cause)?;
        self.read_local(look)
    }

    /// Like [`Replica::read`], for any async runtime. `look` runs in the replica's thread, so a slow
    /// `apply` never blocks the runtime. If `look` panics, so does the future.
    pub fn read_async<T, F>(&self, look: F) -> impl Future<Output = Result<T, Error>> + Send + use<M, T, F>
    where
        T: Send + 'static,
        F: FnOnce(&M) -> T + Send + 'static,
    {
        let read =
            self.shared.start(None, |_, machine| panic::catch_unwind(AssertUnwindSafe(|| look(machine))));
        async {
            Ok(read.await.map_err(CallError::into_cause)?.unwrap_or_else(|panic| panic::resume_unwind(panic)))
        }
    }

    /// Looks at the state as this replica has it now. Other replicas may be ahead. Like every read, it waits
    /// while `apply` runs, and while the state of another replica is loaded.
    ///
    /// # Errors
    /// When the replica has ended, and [`Error::Reentrant`].
    pub fn read_local<T>(&self, look: impl FnOnce(&M) -> T) -> Result<T, Error> {
        self.refuse_reentry()?;
        loop {
            let state = self.shared.machine.lock();
            self.shared.check_running()?;
            if state.is_whole {
                return Ok(look(state.machine()));
            }
            drop(state);
            thread::sleep(TICK);
        }
    }

    /// Makes everything durable that this replica has applied. It also saves by itself when needed.
    ///
    /// # Errors
    /// [`Error::NotSaved`] with the reason. Otherwise as [`Replica::call`].
    pub fn save(&self, timeout: Duration) -> Result<(), Error> {
        self.refuse_reentry()?;
        self.shared.check_running()?;
        let (done, result) = mpsc::channel();
        self.shared.mailbox.send(Event::Save(done));
        match result.recv_timeout(timeout) {
            Ok(saved) => saved,
            Err(RecvTimeoutError::Timeout) => Err(Error::TimedOut),
            Err(RecvTimeoutError::Disconnected) => {
                Err(self.failure().unwrap_or_else(Failure::closed).into_error())
            }
        }
    }

    /// Submits commands without a reply, and tells what is decided. See also [`Client::resume_after`].
    pub fn client(&self) -> &Client {
        &self.shared.client
    }
}

impl<M> Replica<M> {
    /// How the replica fares. This never waits for the cluster or for `apply`.
    pub fn status(&self) -> ReplicaStatus {
        ReplicaStatus::of(&self.shared)
    }

    /// Why the replica has ended, if it has.
    pub fn failure(&self) -> Option<Failure> {
        self.shared.failure.get().cloned()
    }

    /// Fails all waiting calls, saves the state, and releases the directory.
    ///
    /// # Errors
    /// [`Error::NotSaved`] if the last save failed. The replica has ended anyway, and the next start
    /// resumes from its earlier snapshot. [`Error::Reentrant`] within `apply` or a read.
    pub fn close(&self) -> Result<(), Error> {
        self.refuse_reentry()?;
        self.shared.mailbox.send(Event::Close);
        let mut thread = lock(&self.thread); // held, so that a second caller waits as well
        if let Some(thread) = thread.take_if(|thread| thread.thread().id() != thread::current().id()) {
            let _ = thread.join(); // it catches its panics
        }
        self.shared.client.close();
        lock(&self.shared.save_error).clone().map_or(Ok(()), Err)
    }

    fn refuse_reentry(&self) -> Result<(), Error> {
        if self.shared.machine.is_held_here() { Err(Error::Reentrant) } else { Ok(()) }
    }
}

impl<M> Drop for Replica<M> {
    fn drop(&mut self) {
        // A failed save is logged. Within `apply`, the thread closes after that has returned.
        if self.close() == Err(Error::Reentrant) {
            self.shared.mailbox.send(Event::Close);
        }
    }
}

impl<M> fmt::Debug for Replica<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").finish_non_exhaustive()
    }
}
