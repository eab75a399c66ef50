//! A replicated state machine.

mod snapshots;
mod worker;

use super::snapshot::SnapshotDirectory;
use super::{Client, Config, Error, Learner, Position, Value, spawn};
use crate::limits::VALUE_MAX;
use crate::protocol;
use polling::Poller;
use snapshots::Snapshots;
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Read, Write};
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use worker::{Worker, WorkerSlot};

/// What a service does with the values of the cluster.
///
/// All replicas apply the same commands in the same order. So `apply` must depend on nothing but the
/// state and the command: not on the time, on random numbers, or on the order of a hash map.
pub trait StateMachine: Send + 'static {
    /// Applies the next command. `reply` is empty. What is put there is what [`Replica::call`] returns
    /// in the process that has submitted the command.
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>);

    /// Returns a view of the state as it is now, for a snapshot. Another thread writes it while `apply`
    /// goes on, so this should take little time. `None`: no snapshot now.
    fn snapshot(&self) -> Option<Snapshot> {
        None
    }

    /// Puts the state of a snapshot in the place of this one.
    ///
    /// # Errors
    /// When the bytes cannot be read, or are no state.
    fn restore(&mut self, _from: &mut dyn Read) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The position of the last command that this state holds. Only a state machine that keeps it
    /// itself, as a database does in the transaction of the command, has an answer. It needs no
    /// snapshots to go on after a restart.
    fn position(&self) -> Option<Position> {
        None
    }

    /// Whether `apply` and `snapshot` never wait, and may run in any thread. Then a thread that waits in
    /// [`Replica::call`] or [`Replica::read`] may apply commands itself, which makes a series of calls faster.
    ///
    /// Such a thread cannot time out while `apply` or the closure of a read runs, so neither may use the replica. And
    /// after the last call, commands of other replicas wait up to 2 ms. [`Replica::open`] asks once.
    fn is_nonblocking(&self) -> bool {
        false
    }
}

/// Writes a state to a snapshot.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// How often a thread that waits for a reply sees whether the client still runs.
const LOOK: Duration = Duration::from_millis(100);

/// How long a wait may take now that must end at this time; [`LOOK`] if it need not end.
fn left(deadline: Option<Instant>) -> Duration {
    deadline.map_or(LOOK, |deadline| deadline.saturating_duration_since(Instant::now()))
}

/// The time until the deadline; [`Duration::MAX`] if there is none.
fn timeout_for(deadline: Option<Instant>) -> Duration {
    deadline.map_or(Duration::MAX, |_| left(deadline))
}

/// A state machine that applies all commands of the cluster, and submits some.
///
/// Threads can share it. Dropping it ends it.
pub struct Replica<M> {
    shared: Arc<Shared<M>>,
    client: Arc<Client>,
    worker: Arc<WorkerSlot<M>>,
    /// Wakes the thread.
    poller: Arc<Poller>,
    thread: Option<JoinHandle<()>>,
}

struct Shared<M> {
    state: Mutex<State<M>>,
    progress: Mutex<Progress>,
    /// More is applied, or the replica has ended.
    changed: Condvar,
    /// The replica's thread shall take the worker back.
    recalled: Condvar,
    is_nonblocking: bool,
}

struct State<M> {
    machine: M,
    /// That of the last command that was applied.
    position: Option<Position>,
    /// False after a `restore` that failed, until one succeeds. Nobody may see half a state.
    is_whole: bool,
}

#[derive(Default)]
struct Progress {
    /// Who waits for the reply to which command of this session, in their order.
    calls: VecDeque<(u64, SyncSender<Vec<u8>>)>,
    /// Entries of this session below are applied.
    entries: u64,
    /// A read waits for more of them.
    is_awaited: bool,
    /// The worker was left to callers since the replica's thread last looked.
    was_lent: bool,
    closed: bool,
    ended: Option<Error>,
}

impl Progress {
    /// Tells the callers of earlier commands that no reply will come. Those commands were already applied in
    /// the state that came from another replica.
    fn drop_calls_below(&mut self, number: u64) {
        while self.calls.front().is_some_and(|(first, _)| *first < number) {
            self.calls.pop_front();
        }
    }
}

impl<M: StateMachine> Replica<M> {
    /// Starts a replica. It has this id among the clients and among the learners. It goes on behind
    /// [`StateMachine::position`], or behind the snapshot in `directory`, or else begins with the first
    /// command of all. If the acceptors have trimmed what it needs next, it gets the state of another
    /// replica.
    ///
    /// # Errors
    /// When the directory cannot be used, its snapshot cannot be restored, or the system does not grant
    /// sockets or threads.
    pub fn open(
        config: &Config,
        id: u16,
        directory: impl AsRef<Path>,
        mut machine: M,
    ) -> Result<Replica<M>, Error> {
        let path = directory.as_ref();
        let failed = |error: io::Error| Error::Ended(format!("{}: {error}", path.display()));
        let directory = SnapshotDirectory::open(path).map_err(failed)?;
        let (mut position, mut last) = (machine.position(), 0);
        if position.is_none() {
            let restored = directory.read().and_then(|snapshot| {
                let Some(mut snapshot) = snapshot else { return Ok(()) };
                machine.restore(&mut snapshot)?;
                (position, last) = (Some(snapshot.position), snapshot.length);
                Ok(())
            });
            let broken = |error| {
                let path = path.display();
                Error::Ended(format!(
                    "{path}: {error}; without this directory the replica gets another one's state"
                ))
            };
            restored.map_err(broken)?;
        }
        let learner = Learner::open(config, id, position.map_or(Position::START, Position::next))?;
        let poller = learner.poller();
        let client = Arc::new(Client::open(config, id)?);
        let shared = Arc::new(Shared {
            is_nonblocking: machine.is_nonblocking(),
            state: Mutex::new(State { machine, position, is_whole: true }),
            progress: Mutex::new(Progress::default()),
            changed: Condvar::new(),
            recalled: Condvar::new(),
        });
        let mut snapshots = Snapshots::new(directory, config.0.keep);
        snapshots.resume(position.unwrap_or_default(), last);
        let worker = Worker::new(id, learner, Arc::clone(&client), Arc::clone(&shared), snapshots)?;
        let worker = Arc::new(Mutex::new(Some(worker)));
        let (slot, of_thread) = (Arc::clone(&worker), Arc::clone(&shared));
        let thread = spawn(&format!("replica {id}"), move || worker::run(&slot, &of_thread))?;
        Ok(Replica { shared, client, worker, poller, thread: Some(thread) })
    }

    /// Submits a command, and returns the reply of this replica's `apply`. A new replica first catches up.
    ///
    /// # Errors
    /// [`Error::TooLong`] when the command has more than 1 MiB. [`Error::TimedOut`] when there is no
    /// reply within `patience`: the command may still be applied. That error comes sooner if this replica
    /// falls behind the trimmed log, and loads a state that holds the command already. After any
    /// other error the replica has ended.
    pub fn call(&self, command: &[u8], patience: Duration) -> Result<Vec<u8>, Error> {
        let deadline = Instant::now().checked_add(patience);
        if self.shared.progress().entries == 0 && command.len() <= VALUE_MAX {
            // It may have to load another replica's state. If that held this command, nobody would reply.
            self.catch_up(deadline)?;
        }
        let (reply, told) = sync_channel(1);
        if self.shared.is_nonblocking && self.worker.try_lock().is_ok() {
            self.client.expect_more();
        }
        let ticket = self.client.submit_with(command, timeout_for(deadline), |number| {
            let mut progress = self.shared.progress();
            if progress.ended.is_none() {
                progress.calls.push_back((number, reply));
            }
        })?;
        self.help(deadline, |progress| {
            progress.calls.front().is_none_or(|(first, _)| *first > ticket.number())
        });
        self.reply(&told, deadline)
    }

    /// Applies commands in this thread until `is_done`, if it may and no other thread does.
    fn help(&self, deadline: Option<Instant>, is_done: impl Fn(&mut Progress) -> bool) {
        if self.shared.is_nonblocking {
            worker::help(&self.worker, &self.shared, deadline, || is_done(&mut self.shared.progress()));
        }
    }

    fn reply(&self, told: &Receiver<Vec<u8>>, deadline: Option<Instant>) -> Result<Vec<u8>, Error> {
        loop {
            let left = left(deadline);
            match told.recv_timeout(left.min(LOOK)) {
                Ok(reply) => return Ok(reply),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.shared.progress().ended.clone().unwrap_or(Error::TimedOut));
                }
                Err(RecvTimeoutError::Timeout) => {
                    if let Some(error) = self.client.error() {
                        return Err(error);
                    }
                    if left.is_zero() {
                        return Err(Error::TimedOut);
                    }
                }
            }
        }
    }

    /// Looks at the state, which holds everything that any replica had replied before this call. That
    /// takes as long as a command, but all reads that wait at the same time share one.
    ///
    /// # Errors
    /// As [`Replica::call`].
    pub fn read<T>(&self, patience: Duration, look: impl FnOnce(&M) -> T) -> Result<T, Error> {
        let deadline = Instant::now().checked_add(patience);
        self.catch_up(deadline)?;
        self.read_local(look)
    }

    /// Waits until everything is applied that was decided before this call.
    fn catch_up(&self, deadline: Option<Instant>) -> Result<(), Error> {
        // Its own entry gets into the order behind everything that was decided before. If the client goes over to
        // another cluster meanwhile, its entries get other numbers, so it needs another one.
        let mark = || {
            let enter =
                |role: &mut protocol::client::Client| (role.mark().expect("there is room"), role.moves());
            self.client.enter(0, timeout_for(deadline), enter)
        };
        let (mut number, mut moves) = mark()?;
        loop {
            let is_done = |progress: &mut Progress| {
                let is_done = progress.entries > number || progress.ended.is_some();
                progress.is_awaited |= !is_done;
                is_done
            };
            self.help(deadline, is_done);
            let left = left(deadline);
            let waits = |progress: &mut Progress| {
                let waits = !is_done(progress);
                if waits {
                    self.shared.recall(progress);
                }
                waits
            };
            let progress = self.shared.progress();
            let waited = self.shared.changed.wait_timeout_while(progress, left.min(LOOK), waits);
            let progress = waited.unwrap_or_else(PoisonError::into_inner).0;
            let (is_applied, ended) = (progress.entries > number, progress.ended.clone());
            drop(progress); // whoever holds the client's lock may wait for this one
            if self.client.moves() != moves {
                (number, moves) = mark()?;
            } else if is_applied {
                return Ok(());
            }
            if let Some(error) = ended.or_else(|| self.client.error()) {
                return Err(error);
            }
            if left.is_zero() {
                return Err(Error::TimedOut);
            }
        }
    }

    /// Looks at the state as this replica has it now. Other replicas may be ahead. Like every read, it waits
    /// while `apply` runs, and while the state of another replica is loaded.
    ///
    /// # Errors
    /// When the replica has ended.
    pub fn read_local<T>(&self, look: impl FnOnce(&M) -> T) -> Result<T, Error> {
        let state = loop {
            let state = self.shared.state.lock().map_err(|_| self.shared.why())?;
            if let Some(error) = &self.shared.progress().ended {
                return Err(error.clone());
            }
            if state.is_whole {
                break state;
            }
            drop(state);
            thread::sleep(LOOK);
        };
        // If it panics, that is the caller's matter, and the replica goes on.
        let seen = panic::catch_unwind(AssertUnwindSafe(|| look(&state.machine)));
        drop(state);
        Ok(seen.unwrap_or_else(|panic| panic::resume_unwind(panic)))
    }

    /// Submits commands without a reply, and tells what is decided. See also [`Client::resume_after`].
    pub fn client(&self) -> &Client {
        &self.client
    }
}

impl<M> Drop for Replica<M> {
    fn drop(&mut self) {
        self.shared.progress().closed = true;
        let _ = self.poller.notify(); // if that fails, it looks soon
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // if it has panicked, it has said so
        }
    }
}

impl<M> fmt::Debug for Replica<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").finish_non_exhaustive()
    }
}

impl<M: StateMachine> Shared<M> {
    /// The present state, for another replica.
    fn snapshot(&self) -> Option<(Position, Snapshot)> {
        let state = self.state.lock().ok().filter(|state| state.is_whole)?;
        Some((state.position?, state.machine.snapshot()?))
    }
}

impl<M> Shared<M> {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        // Nobody panics in the middle of a change.
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A thread has let go of the worker. Leaves it to the next caller if the replica is quiet and nobody waits.
    fn lend(&self, is_quiet: bool) {
        let mut progress = self.progress();
        if is_quiet && progress.calls.is_empty() && !progress.is_awaited {
            progress.was_lent = true;
        } else {
            self.recall(&mut progress);
        }
    }

    /// Makes the replica's thread take the worker back.
    fn recall(&self, progress: &mut Progress) {
        if self.is_nonblocking {
            progress.was_lent = false;
            self.recalled.notify_one();
        }
    }

    fn end(&self, why: Error) {
        let mut progress = self.progress();
        progress.ended = Some(why);
        progress.calls.clear(); // which tells those who wait
        self.changed.notify_all();
    }

    fn why(&self) -> Error {
        self.progress().ended.clone().unwrap_or_else(|| Error::Ended("it was closed".into()))
    }
}
