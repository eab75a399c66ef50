//! Running a replica's learner, and applying what it delivers.
//!
//! The replica's thread does that. But then each reply must wake its caller, which takes time. So after a lone
//! command for a [nonblocking](StateMachine::is_nonblocking) state machine the thread lends the [`Worker`] to the
//! next caller. Only the worker's lock decides who applies: a wrong guess costs time, never the order.

use super::super::snapshot::SnapshotReader;
use super::super::transfer::{self, Secrets, Server};
use super::super::{Client, Config, Error, Learner};
use super::snapshots::Snapshots;
use super::{LOOK, Shared, State, StateMachine, left};
use std::io::Read;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long the replica's thread leaves the worker to callers before it sees whether they still use it.
const LOAN: Duration = Duration::from_millis(1);
/// How long a replica that starts too late looks for another one.
const SEARCH: Duration = Duration::from_secs(20);
/// Why nobody finds the state in pieces.
const WHOLE: &str = "only `apply` can panic while it changes the state, and then it is not called again";

/// Holds the worker until the replica ends.
pub type WorkerSlot<M> = Mutex<Option<Worker<M>>>;

/// What the replica's thread does.
pub fn run<M: StateMachine>(slot: &WorkerSlot<M>, shared: &Shared<M>) {
    loop {
        let mut worker = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let is_quiet = attempt(&mut worker, shared, Worker::run);
        if shared.progress().ended.is_some() {
            return drop(worker.take());
        }
        drop(worker);
        shared.lend(is_quiet);
        let mut progress = shared.progress();
        while core::mem::take(&mut progress.was_lent) {
            progress = shared.recalled.wait_timeout(progress, LOAN).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// If the worker is free, applies commands in this thread until `is_done` or until the deadline.
pub fn help<M: StateMachine>(
    slot: &WorkerSlot<M>,
    shared: &Shared<M>,
    deadline: Option<Instant>,
    is_done: impl Fn() -> bool,
) {
    let Ok(mut worker) = slot.try_lock() else { return };
    let is_quiet = attempt(&mut worker, shared, |worker| {
        // Whatever takes long or fails is left to the replica's thread.
        let until = Instant::now() + left(deadline).min(LOOK);
        let mut is_quiet = true;
        while !is_done() {
            let left = left(Some(until));
            if left.is_zero() || worker.has_moved() || worker.learner.turn(Some(left)).is_err() {
                return Ok(false);
            }
            is_quiet = worker.apply();
        }
        Ok(is_quiet)
    });
    drop(worker);
    shared.lend(is_quiet);
}

/// Does some work, unless the replica has ended. An error or a panic ends it, and counts as false.
fn attempt<M>(
    worker: &mut Option<Worker<M>>,
    shared: &Shared<M>,
    work: impl FnOnce(&mut Worker<M>) -> Result<bool, Error>,
) -> bool {
    let Some(worker) = worker.as_mut().filter(|_| shared.progress().ended.is_none()) else { return false };
    let done = panic::catch_unwind(AssertUnwindSafe(|| work(worker)));
    let done =
        done.unwrap_or_else(|_| Err(Error::Ended("the state machine could not apply a command".into())));
    done.map_err(|error| shared.end(error)).unwrap_or(false)
}

/// The learner, and what it takes to apply its values.
pub struct Worker<M> {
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
    pub fn new(
        id: u16,
        learner: Learner,
        client: Arc<Client>,
        shared: Arc<Shared<M>>,
        snapshots: Snapshots,
    ) -> Result<Worker<M>, Error> {
        let config = learner.config();
        let secrets = Secrets::of(&config)?;
        Ok(Worker {
            learner,
            client,
            shared,
            config,
            secrets,
            incarnation: 0,
            server: None,
            id,
            session: None,
            snapshots,
            reply: Vec::new(),
        })
    }

    /// Applies commands until the replica ends. Returns true earlier if callers may take over.
    fn run(&mut self) -> Result<bool, Error> {
        while !self.shared.progress().closed {
            if self.has_moved() {
                self.serve()?;
            }
            match self.learner.turn(Some(LOOK)) {
                Err(trimmed @ Error::Trimmed { .. }) => {
                    if !self.fetch()? {
                        return Err(trimmed);
                    }
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    let is_quiet = self.apply();
                    if is_quiet && self.shared.is_nonblocking {
                        return Ok(true);
                    }
                }
            }
        }
        Err(Error::Ended("it was closed".into()))
    }

    /// Whether the learner is new, or in another cluster, since [`Worker::serve`].
    fn has_moved(&self) -> bool {
        self.incarnation != self.learner.incarnation()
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
        let begun = Instant::now();
        while begun.elapsed() < SEARCH && !self.shared.progress().closed {
            match self.learner.turn(Some(LOOK)) {
                Err(Error::Trimmed { .. }) => {
                    // Until it delivers something, the acceptors keep all that they have.
                    self.learner = Learner::open_oldest(&self.config, self.id)?;
                    self.learner.pause(true);
                }
                turned => turned?,
            }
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
        let own = self.shared.state.lock().expect(WHOLE).position;
        if own.is_some_and(|own| own.log_id == position.log_id && own >= position) {
            return Ok(false); // that replica is late, too
        }
        // It begins now, so that the latest checkpoint leads it there.
        self.learner = Learner::open(&self.config, self.id, position.next())?;
        self.learner.pause(true);
        let mut state = self.shared.state.lock().expect(WHOLE);
        state.is_whole = false;
        let machine = &mut state.machine;
        let restored = thread::scope(|scope| {
            let restoring = scope.spawn(move || machine.restore(&mut snapshot).map(|()| snapshot.length));
            // A learner that ends meanwhile says so again in its next turn.
            while !restoring.is_finished() && self.learner.turn(Some(LOOK)).is_ok() {}
            restoring.join().unwrap_or_else(|panic| panic::resume_unwind(panic))
        });
        match restored {
            Ok(length) => self.snapshots.resume(position, length),
            Err(error) => {
                log::warn!(target: "paxos", "the state of another replica cannot be restored: {error}");
                return Ok(false);
            }
        }
        (state.position, state.is_whole) = (Some(position), true);
        drop(state);
        self.learner.pause(false);
        Ok(true)
    }

    /// Applies everything that the learner has. Returns whether the replica is quiet: a caller was waiting,
    /// and at most one command came.
    fn apply(&mut self) -> bool {
        let shared = Arc::clone(&self.shared);
        let mut state = shared.state.lock().expect(WHOLE);
        let State { machine, position: last, .. } = &mut *state;
        let (mut count, mut has_answered) = (0, false);
        while let Some(value) = self.learner.next() {
            count += 1;
            self.reply.clear();
            machine.apply(&value, &mut self.reply);
            self.snapshots.applied(&value);
            *last = Some(value.position);
            if value.client == self.id {
                let (session, sequence) = (value.session, value.sequence);
                has_answered |= self.answer(session, sequence);
            }
        }
        if let Some(position) = last.filter(|_| count > 0) {
            self.snapshots.turn(position, machine);
        }
        drop(state);
        (self.tell() || has_answered) && count <= 1
    }

    /// Hands the reply to whoever waits for it. Returns whether somebody does.
    fn answer(&mut self, session: u64, sequence: u64) -> bool {
        self.session = self.session.or_else(|| self.client.session());
        if self.session != Some(session) {
            return false; // of an earlier client with this id
        }
        let Some(own) = self.learner.session(self.id, session) else { return false };
        let number = sequence - own.former + 1;
        let mut progress = self.shared.progress();
        progress.drop_calls_below(number);
        if progress.calls.front().is_some_and(|(first, _)| *first == number)
            && let Some((_, waiting)) = progress.calls.pop_front()
        {
            return waiting.try_send(core::mem::take(&mut self.reply)).is_ok(); // unless it has lost patience
        }
        false
    }

    /// Tells those who wait for a mark how far this session is applied. Returns whether it told anybody.
    fn tell(&mut self) -> bool {
        let Some(session) = self.session.or_else(|| self.client.session()) else { return false };
        self.session = Some(session);
        let Some(own) = self.learner.session(self.id, session) else { return false };
        let mut progress = self.shared.progress();
        progress.drop_calls_below(own.values - own.former + 1);
        if core::mem::replace(&mut progress.entries, own.next) != own.next
            && core::mem::take(&mut progress.is_awaited)
        {
            self.shared.changed.notify_all();
            return true;
        }
        false
    }
}
