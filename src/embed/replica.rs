//! A replicated state machine.

mod snapshots;

use super::snapshot::{SnapshotDirectory, SnapshotReader};
use super::transfer::{self, Secrets, Server};
use super::{Client, Config, Error, Learner, Position, Value, spawn};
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
}

/// Writes a state to a snapshot.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// How often a thread that waits for a reply sees whether the client still runs.
const LOOK: Duration = Duration::from_millis(100);
/// How long a replica that starts too late looks for another one.
const SEARCH: Duration = Duration::from_secs(20);
/// Why nobody finds the state in pieces.
const WHOLE: &str = "only `apply` can panic while it changes the state, and then it is not called again";

/// How long a wait may take now that must end at this time; [`LOOK`] if it need not end.
fn left(deadline: Option<Instant>) -> Duration {
    deadline.map_or(LOOK, |deadline| deadline.saturating_duration_since(Instant::now()))
}

/// A state machine that applies all commands of the cluster, and submits some.
///
/// Threads can share it. Dropping it ends it.
pub struct Replica<M> {
    shared: Arc<Shared<M>>,
    client: Arc<Client>,
    /// Wakes the thread.
    poller: Arc<Poller>,
    thread: Option<JoinHandle<()>>,
}

struct Shared<M> {
    state: Mutex<State<M>>,
    progress: Mutex<Progress>,
    /// More is applied, or the replica has ended.
    changed: Condvar,
}

struct State<M> {
    machine: M,
    /// That of the last command that was applied.
    position: Option<Position>,
}

#[derive(Default)]
struct Progress {
    /// Who waits for the reply to which command of this session, in their order.
    calls: VecDeque<(u64, SyncSender<Vec<u8>>)>,
    /// Entries of this session below are applied.
    entries: u64,
    /// A read waits for more of them.
    is_awaited: bool,
    closed: bool,
    ended: Option<Error>,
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
        let secrets = Secrets::of(config)?;
        let poller = learner.poller();
        let client = Arc::new(Client::open(config, id)?);
        let shared = Arc::new(Shared {
            state: Mutex::new(State { machine, position }),
            progress: Mutex::new(Progress::default()),
            changed: Condvar::new(),
        });
        let mut worker = Worker {
            learner,
            client: Arc::clone(&client),
            shared: Arc::clone(&shared),
            config: config.clone(),
            secrets,
            incarnation: 0,
            server: None,
            id,
            session: None,
            snapshots: Snapshots::new(directory, config.0.keep),
            reply: Vec::new(),
        };
        worker.snapshots.resume(position.unwrap_or_default(), last);
        let thread = spawn(&format!("replica {id}"), move || {
            let ended = panic::catch_unwind(AssertUnwindSafe(|| worker.run()));
            let ended =
                ended.unwrap_or_else(|_| Error::Ended("the state machine could not apply a command".into()));
            worker.shared.end(ended);
        })?;
        Ok(Replica { shared, client, poller, thread: Some(thread) })
    }

    /// Submits a command, and returns the reply of this replica's `apply`.
    ///
    /// # Errors
    /// [`Error::TooLong`] when the command has more than 1 MiB. [`Error::TimedOut`] when there is no
    /// reply within `patience`: the command may still be applied. Otherwise the replica has ended.
    pub fn call(&self, command: &[u8], patience: Duration) -> Result<Vec<u8>, Error> {
        let deadline = Instant::now().checked_add(patience);
        let (reply, told) = sync_channel(1);
        self.client.submit_with(command, patience, |number| {
            let mut progress = self.shared.progress();
            if progress.ended.is_none() {
                progress.calls.push_back((number, reply));
            }
        })?;
        self.reply(&told, deadline)
    }

    fn reply(&self, told: &Receiver<Vec<u8>>, deadline: Option<Instant>) -> Result<Vec<u8>, Error> {
        loop {
            let left = left(deadline);
            match told.recv_timeout(left.min(LOOK)) {
                Ok(reply) => return Ok(reply),
                Err(RecvTimeoutError::Disconnected) => return Err(self.shared.why()),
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
        // Its own entry gets into the order behind everything that was decided before. If the client goes over to
        // another cluster meanwhile, its entries get other numbers, so it needs another one.
        let mark = || {
            let enter =
                |role: &mut protocol::client::Client| (role.mark().expect("there is room"), role.moves());
            self.client.enter(0, left(deadline), enter)
        };
        let (mut number, mut moves) = mark()?;
        loop {
            let left = left(deadline);
            let waits = |progress: &mut Progress| {
                progress.is_awaited = true;
                progress.entries <= number && progress.ended.is_none()
            };
            let progress = self.shared.progress();
            let waited = self.shared.changed.wait_timeout_while(progress, left.min(LOOK), waits);
            let progress = waited.unwrap_or_else(PoisonError::into_inner).0;
            if progress.entries > number {
                drop(progress);
                if self.client.moves() == moves {
                    break;
                }
                (number, moves) = mark()?;
                continue;
            }
            if let Some(error) = &progress.ended {
                return Err(error.clone());
            }
            drop(progress); // whoever holds the client's lock may wait for this one
            if let Some(error) = self.client.error() {
                return Err(error);
            }
            if left.is_zero() {
                return Err(Error::TimedOut);
            }
        }
        self.read_local(look)
    }

    /// Looks at the state as this replica has it now. Other replicas may be ahead.
    ///
    /// # Errors
    /// When the replica has ended.
    pub fn read_local<T>(&self, look: impl FnOnce(&M) -> T) -> Result<T, Error> {
        let state = self.shared.state.lock().map_err(|_| self.shared.why())?;
        if let Some(error) = &self.shared.progress().ended {
            return Err(error.clone());
        }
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
        let state = self.state.lock().ok()?;
        Some((state.position?, state.machine.snapshot()?))
    }
}

impl<M> Shared<M> {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        // Nobody panics in the middle of a change.
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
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

/// Applies commands, in a thread of its own.
struct Worker<M> {
    learner: Learner,
    client: Arc<Client>,
    shared: Arc<Shared<M>>,
    config: Config,
    secrets: Secrets,
    /// That of the learner when `config` was its configuration.
    incarnation: u64,
    /// Where other replicas ask for the state.
    server: Option<Server>,
    id: u16,
    /// That of this replica's client, as soon as it is certain.
    session: Option<u64>,
    snapshots: Snapshots,
    reply: Vec<u8>,
}

impl<M: StateMachine> Worker<M> {
    fn run(&mut self) -> Error {
        loop {
            if self.incarnation != self.learner.incarnation()
                && let Err(error) = self.serve()
            {
                return error;
            }
            match self.learner.turn(Some(LOOK)) {
                Err(trimmed @ Error::Trimmed { .. }) => match self.fetch() {
                    Ok(true) => {}
                    Ok(false) => return trimmed,
                    Err(error) => return error,
                },
                Err(error) => return error,
                Ok(()) => self.apply(),
            }
            if self.shared.progress().closed {
                return Error::Ended("it was closed".into());
            }
        }
    }

    /// Lets other replicas get the state at the address from which the learner's packets come.
    fn serve(&mut self) -> Result<(), Error> {
        self.server = None;
        (self.config, self.incarnation) = (self.learner.config(), self.learner.incarnation());
        self.secrets = Secrets::of(&self.config)?;
        let shared = Arc::clone(&self.shared);
        let start = |listener| Server::start(listener, self.secrets.clone(), move || shared.snapshot());
        self.server = self.learner.listen().and_then(|listener| start(listener).ok());
        Ok(())
    }

    /// Gets the state of another replica, and a learner that goes on behind it. Returns whether that
    /// worked.
    fn fetch(&mut self) -> Result<bool, Error> {
        // Until it delivers something, the acceptors keep all that they have.
        self.learner = Learner::open_oldest(&self.config, self.id)?;
        self.learner.pause(true);
        let begun = Instant::now();
        while begun.elapsed() < SEARCH && !self.shared.progress().closed {
            self.learner.turn(Some(LOOK))?;
            for peer in self.learner.peers() {
                match transfer::fetch(peer, &self.secrets) {
                    Ok(snapshot) => {
                        log::info!(target: "paxos", "loading the state of the replica at {peer}");
                        if self.restore(snapshot)? {
                            return Ok(true);
                        }
                    }
                    Err(error) => log::debug!(target: "paxos", "no snapshot from {peer}: {error}"),
                }
            }
        }
        Ok(false)
    }

    /// Restores a state in another thread, while the learner tells the acceptors that it is there.
    fn restore(&mut self, mut snapshot: SnapshotReader<impl Read + Send>) -> Result<bool, Error> {
        let position = snapshot.position;
        // It begins now, so that the latest checkpoint leads it there.
        self.learner = Learner::open(&self.config, self.id, position.next())?;
        self.learner.pause(true);
        let mut state = self.shared.state.lock().expect(WHOLE);
        state.position = None; // nobody may get half a state
        let machine = &mut state.machine;
        let restored = thread::scope(|scope| {
            let restoring = scope.spawn(move || machine.restore(&mut snapshot).map(|()| snapshot.length));
            while !restoring.is_finished() {
                self.learner.turn(Some(LOOK))?;
            }
            Ok(restoring.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
        })?;
        match restored {
            Ok(length) => self.snapshots.resume(position, length),
            Err(error) => {
                log::warn!(target: "paxos", "the state of another replica cannot be restored: {error}");
                return Ok(false);
            }
        }
        state.position = Some(position);
        drop(state);
        self.learner.pause(false);
        Ok(true)
    }

    /// Applies everything that the learner has.
    fn apply(&mut self) {
        let shared = Arc::clone(&self.shared);
        let mut state = shared.state.lock().expect(WHOLE);
        let State { machine, position: last } = &mut *state;
        let before = *last;
        while let Some(value) = self.learner.next() {
            self.reply.clear();
            machine.apply(&value, &mut self.reply);
            self.snapshots.applied(&value);
            *last = Some(value.position);
            if value.client == self.id {
                let (session, sequence) = (value.session, value.sequence);
                self.answer(session, sequence);
            }
        }
        if let Some(position) = last.filter(|_| before != *last) {
            self.snapshots.turn(position, machine);
        }
        drop(state);
        self.tell();
    }

    /// Hands the reply to whoever waits for it.
    fn answer(&mut self, session: u64, sequence: u64) {
        self.session = self.session.or_else(|| self.client.session());
        if self.session != Some(session) {
            return; // of an earlier client with this id
        }
        let number = sequence - self.learner.former(self.id) + 1;
        let mut progress = self.shared.progress();
        if progress.calls.front().is_some_and(|(first, _)| *first == number)
            && let Some((_, waiting)) = progress.calls.pop_front()
        {
            let _ = waiting.try_send(core::mem::take(&mut self.reply)); // unless it has lost patience
        }
    }

    /// Tells those who wait for a mark how far this session is applied.
    fn tell(&mut self) {
        let Some(session) = self.session.or_else(|| self.client.session()) else { return };
        self.session = Some(session);
        let entries = self.learner.entries(self.id, session);
        let mut progress = self.shared.progress();
        if core::mem::replace(&mut progress.entries, entries) != entries
            && core::mem::take(&mut progress.is_awaited)
        {
            self.shared.changed.notify_all();
        }
    }
}
