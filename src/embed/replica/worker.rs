//! The replica's thread. It runs the learner, applies commands, and performs the core's actions.

use super::machine::{Hosted, MachineLock, MachineState};
use super::peers::Peers;
use super::saver::Saver;
use super::shared::Shared;
use super::{Snapshot, StateMachine, advice};
use crate::embed::transfer::Download;
use crate::embed::{CallError, Client, Config, Error, Failure, FailureKind, Learner, Position, Value, lock};
use crate::engine::clock::Clock;
use crate::protocol::safety::sessions::Session;
use crate::protocol::safety::value_list::ValueOrigin;
use paxos_core::replica::service::Unsupported;
use paxos_core::replica::snapshot::SnapshotHead;
use paxos_core::replica::{self, Action, Capture, NoSave, Service};
use polling::Poller;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};

/// The longest time between two turns.
pub const TICK: Duration = Duration::from_millis(100);
/// The same while callers wait for room in the client, whose acks arrive in another thread.
const ROOM_TICK: Duration = Duration::from_millis(1);

const VOLATILE: &str = "the state machine offers neither `snapshot` nor `position`";
const PANICKED: &str = "the state machine failed in `snapshot`, `position` or `digest`";

/// What other threads tell the replica's thread.
pub enum Event {
    Close,
    Save(Sender<Result<(), Error>>),
    Written(io::Result<u64>),
    /// A peer wants the state.
    Asked(Sender<(SnapshotHead, Snapshot)>),
    Connected(TcpStream),
    Offered(Box<Download>),
    Transferred(io::Result<()>),
    RestorePanicked,
}

#[derive(Clone)]
pub struct Mailbox {
    events: Sender<Event>,
    /// That of the present learner, in which the thread sleeps.
    poller: Arc<Mutex<Weak<Poller>>>,
}

impl Mailbox {
    /// Drops the event if the thread has ended.
    pub fn send(&self, event: Event) {
        let _ = self.events.send(event);
        self.wake();
    }

    pub fn wake(&self) {
        if let Some(poller) = lock(&self.poller).upgrade() {
            let _ = poller.notify(); // otherwise the thread wakes within a tick
        }
    }
}

pub struct Worker<M> {
    pub shared: Arc<Shared<M>>,
    id: u16,
    core: replica::Replica,
    /// When the client was last seen running.
    client_checked: Instant,
    events: Receiver<Event>,
    peers: Peers,
    saver: Saver,
    /// Callers of [`super::Replica::save`].
    save_waiters: Vec<Sender<Result<(), Error>>>,
    /// The last capture found no way to save.
    is_volatile: bool,
    /// The status whose troubles were logged.
    logged: replica::Status,
    reply: Vec<u8>,
}

impl<M: StateMachine> Worker<M> {
    pub fn open(
        config: &Config,
        id: u16,
        directory: &Path,
        machine: M,
    ) -> Result<(Worker<M>, Learner), Failure> {
        let (sender, events) = mpsc::channel();
        let mailbox = Mailbox { events: sender, poller: Arc::default() };
        let mut service = Service::new(Hosted(machine)).map_err(|Unsupported| Failure::unsupported())?;
        let (saver, stored) = Saver::open(directory, &mut service, mailbox.clone())?;
        let core = replica::Replica::new(stored, service.needs(), config.0.keep);
        let client = Client::open(config, id).map_err(|error| match error {
            Error::Configuration(sentence) => Failure::new(FailureKind::Configuration, sentence),
            error => Failure::new(FailureKind::System, error.to_string()),
        })?;
        let worker = Worker {
            peers: Peers::new(config, mailbox.clone())?,
            shared: Arc::new(Shared {
                machine: MachineLock::new(service),
                client,
                clock: Clock::start(),
                calls: Mutex::default(),
                failure: OnceLock::new(),
                save_error: Mutex::default(),
                mailbox,
            }),
            id,
            core,
            client_checked: Instant::now(),
            events,
            saver,
            save_waiters: Vec::new(),
            is_volatile: false,
            logged: replica::Status::default(),
            reply: Vec::new(),
        };
        let learner = worker.open_learner(config, stored.resume_at())?;
        Ok((worker, learner))
    }

    pub fn run(mut self, learner: Learner) {
        let result = panic::catch_unwind(AssertUnwindSafe(|| self.take_turns(learner)));
        let panicked = |_| Err(Failure::new(FailureKind::Internal, "the replica's thread has panicked"));
        if let Err(failure) = result.unwrap_or_else(panicked) {
            self.fail(failure);
        }
    }

    fn take_turns(&mut self, mut learner: Learner) -> Result<(), Failure> {
        let mut timeout = Duration::ZERO;
        loop {
            let mut event = None;
            match learner.turn(Some(timeout)) {
                Ok(()) => self.apply(&mut learner),
                Err(_) => event = self.events.recv_timeout(timeout).ok(),
            }
            if let Err(failure) = self.watch(&learner) {
                self.fail(failure);
            }
            self.core.observe(learner.role());
            while let Some(event) = event.take().or_else(|| self.events.try_recv().ok()) {
                self.handle(event)?;
            }
            timeout = TICK;
            while let Some(action) = self.core.poll(self.shared.clock.now(), learner.role()) {
                timeout = Duration::ZERO;
                match action {
                    Action::Turn => {}
                    Action::Reopen(from) => {
                        let config = learner.config();
                        drop(learner); // first, because a firewall may admit only its port
                        learner = self.open_learner(&config, from)?;
                    }
                    Action::Capture { with_snapshot } => self.capture(with_snapshot),
                    Action::Digest => {
                        let digest = self.inspect(|state| state.machine().digest());
                        self.core.digested(digest.flatten());
                    }
                    Action::Quarantine { last, differs_after } => self.quarantine(last, differs_after),
                    Action::Fetch { peer, timeout } => {
                        self.peers.fetch(peer, Duration::from_nanos(timeout))?
                    }
                    Action::Fail(stop) => self.fail(advice::explain(stop, &self.saver, &self.peers.refusals)),
                    Action::Exit => {
                        self.brief(&mut learner);
                        return Ok(());
                    }
                }
            }
            timeout = timeout.min(self.serve_callers(&mut learner));
        }
    }

    fn open_learner(&self, config: &Config, from: Position) -> Result<Learner, Failure> {
        let mut learner = Learner::start(config, self.id, Some(from))?;
        learner.role().demand_whole_order();
        *lock(&self.shared.mailbox.poller) = Arc::downgrade(&learner.poller());
        Ok(learner)
    }

    /// Notices that the learner has stopped, or has another address.
    fn watch(&mut self, learner: &Learner) -> Result<(), Failure> {
        match learner.failure() {
            Some(failure) => self.core.learner_stopped(failure.stop.ok_or(failure)?),
            None => self.peers.serve(learner)?,
        }
        Ok(())
    }

    /// Applies what the learner's last turn has delivered.
    fn apply(&mut self, learner: &mut Learner) {
        if learner.is_empty() || !self.core.is_following() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let mut state = shared.machine.lock();
        let mut result = Ok(());
        M::run_batch(&mut || result = self.apply_values(learner, &mut state));
        state.is_whole &= result.is_ok();
        drop(state);
        if let Err(failure) = result {
            self.core.abandon();
            self.fail(failure);
        }
    }

    fn apply_values(&mut self, learner: &mut Learner, state: &mut MachineState<M>) -> Result<(), Failure> {
        while let Some(Value { position, client, session, sequence, bytes }) = learner.next() {
            let origin = ValueOrigin { position, client, session, sequence };
            self.reply.clear();
            let verdict = panic::catch_unwind(AssertUnwindSafe(|| {
                state.service.apply(&origin, bytes, &mut self.reply)
            }))
            .map_err(|_| Failure::of_command(position))?
            .map_err(|Unsupported| Failure::unsupported())?;
            self.core.applied(position, bytes.len());
            if client == self.id {
                lock(&self.shared.calls).applied(&origin, verdict, &mut self.reply);
                self.answer(state.machine());
            }
            if self.core.wants_digest() {
                let digest = panic::catch_unwind(AssertUnwindSafe(|| state.machine().digest()));
                self.core.digested(digest.map_err(|_| Failure::new(FailureKind::StateMachine, PANICKED))?);
            }
        }
        self.core.set_needs(state.service.needs());
        Ok(())
    }

    /// Submits queued calls, and completes reads and saves. Returns how long the thread may sleep.
    fn serve_callers(&mut self, learner: &mut Learner) -> Duration {
        let is_current = self.core.is_current(learner.role());
        let until_tick = self.brief(learner);
        let served = self.advance_calls(learner.role().session(self.id), is_current);
        if self.core.may_answer() && lock(&self.shared.calls).has_answers() {
            self.answer(self.shared.machine.lock().machine());
        }
        if is_current && !self.core.is_saving() {
            for waiter in self.save_waiters.drain(..) {
                let volatile = self.is_volatile.then(|| Error::NotSaved(VOLATILE.into()));
                let error = volatile.or_else(|| lock(&self.shared.save_error).clone());
                let _ = waiter.send(error.map_or(Ok(()), Err)); // it may have timed out
            }
        }
        match served {
            Ok(true) => return ROOM_TICK,
            Ok(false) => {}
            Err(failure) => self.fail(failure),
        }
        until_tick.unwrap_or(TICK)
    }

    /// Publishes the status, and what callers need to submit. Returns how long until a timer needs a tick.
    fn brief(&mut self, learner: &mut Learner) -> Option<Duration> {
        let now = self.shared.clock.now();
        let briefing = self.core.brief(now, learner.role());
        advice::log_changes(self.id, std::mem::replace(&mut self.logged, briefing.status), briefing.status);
        let due = lock(&self.shared.calls).brief(now, briefing, learner.role().session(self.id))?;
        Some(Duration::from_nanos(due - now))
    }

    /// Returns whether callers wait for room, or why the client has ended.
    fn advance_calls(&mut self, session: &Session, is_current: bool) -> Result<bool, Failure> {
        // A caller holds the client's lock while it sends, so this thread avoids it between ticks.
        if self.client_checked.elapsed() < TICK && !lock(&self.shared.calls).needs_client(session) {
            return Ok(false);
        }
        self.client_checked = Instant::now();
        self.shared.client.with_role(false, |client| {
            let mut calls = lock(&self.shared.calls);
            if is_current {
                calls.advance(session, client);
            }
            let has_offered = calls.submit(client, || self.shared.clock.now());
            (calls.needs_room(), has_offered)
        })
    }

    fn answer(&self, machine: &M) {
        while self.core.may_answer() {
            let Some((waiter, answer)) = lock(&self.shared.calls).next_answer() else { return };
            waiter(
                answer
                    .map(|reply| (reply, machine))
                    .map_err(|outcome| CallError::new(outcome, Error::TimedOut)),
            );
        }
    }

    fn handle(&mut self, event: Event) -> Result<(), Failure> {
        match event {
            Event::Close => self.fail(Failure::closed()),
            Event::Save(waiter) => {
                self.core.request_save();
                self.save_waiters.push(waiter);
            }
            Event::Written(result) => {
                self.core.snapshot_written(self.shared.clock.now(), result.as_ref().ok().copied());
                self.note_save(result.err().map(|error| error.to_string()));
            }
            Event::Asked(peer) => {
                if let Some(position) = self.core.offer()
                    && let Some(Some(snapshot)) = self.inspect(|state| state.machine().snapshot())
                {
                    let head = self.shared.machine.lock().head(position);
                    let _ = peer.send((head, snapshot)); // its thread waits for nothing else
                }
            }
            Event::Connected(connection) => self.peers.connection = Some(connection),
            Event::Offered(download) => match self.core.offered(download.position) {
                true => self.peers.restore(*download, Arc::clone(&self.shared))?,
                false => self.peers.finish(&Ok(())),
            },
            Event::Transferred(result) => {
                self.peers.finish(&result);
                match result {
                    Ok(()) => {
                        self.core.restored();
                        self.core.set_needs(self.shared.machine.lock().service.needs());
                    }
                    Err(error) => self.core.transfer_failed(error.kind() == ErrorKind::TimedOut),
                }
            }
            Event::RestorePanicked => {
                self.fail(Failure::new(FailureKind::StateMachine, "the state machine panicked in `restore`"));
            }
        }
        Ok(())
    }

    fn capture(&mut self, with_snapshot: bool) {
        let look = |state: &mut MachineState<M>| {
            (with_snapshot.then(|| state.machine().snapshot()).flatten(), state.machine().position())
        };
        let Some((snapshot, committed)) = self.inspect(look) else { return };
        let plan = self
            .core
            .captured(self.shared.clock.now(), Capture { has_snapshot: snapshot.is_some(), committed });
        let was_volatile = std::mem::replace(&mut self.is_volatile, plan == Err(NoSave::Unsupported));
        match plan.map(|position| position.zip(snapshot)) {
            Ok(Some((position, snapshot))) => {
                self.saver.write(self.shared.machine.lock().head(position), snapshot)
            }
            Ok(None) => self.note_save(None),
            Err(NoSave::Declined) => self.note_save(Some("the state machine offers nothing to save".into())),
            Err(NoSave::Unsupported) if was_volatile => {}
            Err(NoSave::Unsupported) => log::warn!(
                target: "paxos",
                "{VOLATILE}, so replica {} cannot restart once the log is trimmed or migrated",
                self.id
            ),
        }
    }

    /// Fails all callers, and keeps the state. The thread goes on, so that `paxos status` names the replica.
    fn quarantine(&mut self, last: Position, differs_after: Position) {
        let failure = Failure::diverged(differs_after, &self.saver.path);
        log::error!(target: "paxos", "replica {} stops answering: {failure}", self.id);
        self.shared.fail(failure);
        if let Some((head, state)) = self.inspect(|state| (state.head(last), state.machine().snapshot())) {
            self.saver.set_aside(head, state);
        }
    }

    /// Asks the state machine something. A panic ends the replica.
    fn inspect<T>(&mut self, look: impl FnOnce(&mut MachineState<M>) -> T) -> Option<T> {
        let result = panic::catch_unwind(AssertUnwindSafe(|| look(&mut self.shared.machine.lock())));
        if result.is_err() {
            self.note_save(Some(PANICKED.into()));
            self.core.abandon();
            self.fail(Failure::new(FailureKind::StateMachine, PANICKED));
        }
        result.ok()
    }

    /// Logs each new reason why saves fail, and their recovery.
    fn note_save(&mut self, problem: Option<String>) {
        let path = self.saver.path.display();
        let error = problem.map(|problem| Error::NotSaved(format!("{path}: a snapshot failed: {problem}")));
        if std::mem::replace(&mut *lock(&self.shared.save_error), error.clone()) != error {
            self.core.save_problem = error.as_ref().map(Error::to_string).unwrap_or_default();
            match error {
                Some(error) => log::warn!(target: "paxos", "{error}"),
                None => log::info!(target: "paxos", "{path}: the state is saved again"),
            }
        }
    }

    /// Fails all callers. The thread goes on until the core has saved what it can.
    fn fail(&mut self, failure: Failure) {
        if self.shared.failure.get().is_none() && failure.kind() != FailureKind::Closed {
            log::error!(target: "paxos", "replica {} ends: {failure}", self.id);
        }
        self.shared.fail(failure);
        self.core.close();
    }
}
