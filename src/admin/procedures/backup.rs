//! `paxos backup`: the kept log and the state of each service in one file.
//!
//! The log is copied batch by batch from its oldest checkpoint, which holds the client sessions. So
//! every value keeps its position in a restored cluster. The states follow, while the copy goes on until
//! it has reached each of them.
//!
//! The host runs a [`Learner::copying`]. After each of its turns it reports what its transfers have
//! brought, and performs each [`Action`] that [`Backup::poll`] returns.

pub mod contents;
pub mod file;
mod refusal;
mod search;

pub use refusal::{BackupError, Need, Warning};

use super::replay::count_sessions;
use super::saves::{is_registered, services};
use crate::limits::{BACKUP_ATTEMPTS, MS};
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::lineage::{Extent, Place, place};
use crate::protocol::safety::sessions::Sessions;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use contents::{Contents, Origin, StoredService};
use core::net::SocketAddr;
use file::{BackupWriter, Sink};
use search::{Attempt, StateSearch};
use wire::{Batch, ServiceName, level};

/// How long the log may stand still, at least, before a backup that needs more of it gives up.
const TIMEOUT_MIN: Nanos = 20_000 * MS;
/// How long a backup waits at least for a replica that should be there.
const REPLICA_WAIT_MIN: Nanos = 3_000 * MS;

/// What the operator has asked for.
#[derive(Clone, Debug, Default)]
pub struct BackupOptions {
    pub origin: Origin,
    /// Takes no state, and accepts a log that is only a part of the order.
    pub log_only: bool,
    /// The backup that this one will replace, unless that is forced.
    pub replaces: Option<Contents>,
    /// These are the settings of the configuration.
    pub continues: bool,
    pub heartbeat: Nanos,
    pub suspect: Nanos,
}

/// What the host must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Ask a peer for its state, and tell [`Backup::transferred`] what comes of it.
    Fetch {
        transfer: TransferId,
        peer: SocketAddr,
    },
    /// End this transfer.
    Cancel(TransferId),
    Warn(Warning),
    /// All is written. Make it durable.
    Finish(Contents),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransferId(u32);

/// What comes of an [`Action::Fetch`].
#[derive(Debug)]
pub enum TransferEvent {
    /// The peer will send the state of this service after this command.
    Offered(ServiceName, Position),
    /// The next bytes of [`contents::pack_state`].
    Bytes(Vec<u8>),
    Complete,
    /// The peer has no replica, or that offers no state.
    Nothing,
    Failed(String),
}

struct Transfer {
    peer: SocketAddr,
    state: Option<StoredService>,
    is_complete: bool,
    /// The operator was told that the peer is silent.
    is_overdue: bool,
    /// The copy of the log has reached the state with the instances below this one.
    reached_at: Option<u64>,
}

pub struct Backup<W> {
    options: BackupOptions,
    writer: BackupWriter<W>,
    attempts: usize,
    /// See [`Backup::continue_after`].
    trimmed_end: Option<Position>,
    /// How far the log was copied, and when the copy got there or last had nothing to wait for.
    progress: Option<(u64, Nanos)>,
    /// No leader gets anything decided, so the acceptors' word on the end of the log must do.
    is_stalled: bool,
    /// `None` until the log is copied as far as it went at the start.
    search: Option<StateSearch>,
    /// The services that still lack a state.
    wanted: Vec<ServiceName>,
    transfers: BTreeMap<TransferId, Transfer>,
    next_transfer: u32,
    /// The states that count, each with the [`Transfer::reached_at`].
    states: Vec<(StoredService, u64)>,
    actions: VecDeque<Action>,
}

impl<W: Sink> Backup<W> {
    pub fn new(options: BackupOptions, sink: W) -> Result<Backup<W>, BackupError> {
        Ok(Backup {
            options,
            writer: BackupWriter::new(sink)?,
            attempts: 1,
            trimmed_end: None,
            progress: None,
            is_stalled: false,
            search: None,
            wanted: Vec::new(),
            transfers: BTreeMap::new(),
            next_transfer: 0,
            states: Vec::new(),
            actions: VecDeque::new(),
        })
    }

    /// Returns the next thing to do. Call it after every turn, until it returns nothing or finishes.
    pub fn poll(&mut self, now: Nanos, learner: &mut Learner) -> Result<Option<Action>, BackupError> {
        for (instance, batch) in learner.take_batches() {
            self.copy(instance, batch)?;
        }
        if self.actions.is_empty() {
            self.advance(now, learner)?;
        }
        Ok(self.actions.pop_front())
    }

    /// Takes the learner's next batch, from a host that needs it as well.
    pub fn copy(&mut self, instance: u64, batch: Batch<'_>) -> Result<(), BackupError> {
        Ok(self.writer.batch(instance, batch)?)
    }

    /// The batches so far came from an archive, and begin after the values up to this position. An
    /// archive may hold older states, so its archiver judges whether the backup may lack one.
    pub fn continue_after(&mut self, trimmed_end: Position) {
        self.trimmed_end = Some(trimmed_end);
    }

    /// Takes what a transfer has brought.
    pub fn transferred(
        &mut self,
        now: Nanos,
        id: TransferId,
        event: TransferEvent,
    ) -> Result<(), BackupError> {
        let Some(transfer) = self.transfers.get_mut(&id) else { return Ok(()) };
        match (event, &mut transfer.state) {
            (TransferEvent::Offered(name, _), None) if !self.wanted.contains(&name) => {
                self.end_transfer(now, id, Attempt::Done);
                return Ok(());
            }
            (TransferEvent::Offered(name, position), state @ None) => {
                *state = Some(StoredService { name, position, bytes: 0, stream: self.writer.open_stream() });
            }
            (TransferEvent::Bytes(bytes), Some(state)) => {
                state.bytes += bytes.len() as u64;
                self.writer.state(state.stream, &bytes)?;
            }
            (TransferEvent::Complete, Some(_)) => transfer.is_complete = true,
            (TransferEvent::Nothing, None) => {
                self.end_transfer(now, id, Attempt::Nothing);
                return Ok(());
            }
            (TransferEvent::Failed(reason), _) => {
                self.fail_transfer(now, id, reason);
                return Ok(());
            }
            (event, _) => panic!("a transfer begins with one offer, but {event:?} came"),
        }
        self.note(now, id, Attempt::Running);
        Ok(())
    }

    /// The acceptors have trimmed what the learner needed next. Unless this fails, open a new learner.
    pub fn overtaken(&mut self) -> Result<(), BackupError> {
        if self.attempts == BACKUP_ATTEMPTS {
            return Err(BackupError::Overtaken);
        }
        self.actions.extend(core::mem::take(&mut self.transfers).into_keys().map(Action::Cancel));
        (self.attempts, self.progress, self.is_stalled) = (self.attempts + 1, None, false);
        (self.search, self.states) = (None, Vec::new());
        Ok(self.writer.restart()?)
    }

    /// Bytes that were written so far.
    pub fn written(&self) -> u64 {
        self.writer.written
    }

    pub fn into_sink(self) -> W {
        self.writer.into_sink()
    }

    fn advance(&mut self, now: Nanos, learner: &mut Learner) -> Result<(), BackupError> {
        match learner.phase() {
            LogPhase::Ended { .. } if !self.options.log_only => return Err(BackupError::Moved),
            LogPhase::Ended { .. } if !learner.has_copied_all() => return Err(BackupError::NothingLeft),
            _ => {}
        }
        let still = self.watch_progress(now, learner);
        // A failover is over sooner.
        let stall = 2 * self.options.suspect + self.options.heartbeat;
        self.is_stalled |= still >= stall;
        let undecided = if self.is_stalled { learner.copy_what_acceptors_have() } else { None };
        let has_timed_out = still >= TIMEOUT_MIN.max(2 * stall);
        if self.search.is_none() {
            match undecided {
                _ if learner.has_copied_all() => {}
                Some(instances) => self.actions.push_back(Action::Warn(Warning::Undecided(instances))),
                None if has_timed_out => {
                    return Err(BackupError::Silence { is_heard: learner.log_id() != 0 });
                }
                None => return Ok(()),
            }
            self.options.check_log(learner.log_id(), learner.sessions())?;
            self.begin_search(now, learner);
        }
        self.place_states(now, learner, has_timed_out);
        if self.wanted.is_empty() || !self.ask_peers(now, learner) {
            self.finish(learner)?;
        }
        Ok(())
    }

    /// Returns for how long the backup has waited for the next instance.
    fn watch_progress(&mut self, now: Nanos, learner: &Learner) -> Nanos {
        let is_ahead = |transfer: &Transfer| transfer.state.is_some() && transfer.reached_at.is_none();
        let waits = self.search.is_none() || self.transfers.values().any(is_ahead);
        let copied = learner.delivered_until();
        let since = self.progress.filter(|(until, _)| waits && *until == copied).map_or(now, |(_, at)| at);
        self.progress = Some((copied, since));
        now - since
    }

    fn begin_search(&mut self, now: Nanos, learner: &Learner) {
        let (BackupOptions { heartbeat, suspect, log_only, .. }, log) = (&self.options, learner.sessions());
        self.wanted = if *log_only { Vec::new() } else { services(log) };
        let is_expected = self
            .wanted
            .iter()
            .any(|service| is_registered(log, *service) || self.need(*service, learner).is_some());
        // Learners are known only by their heartbeats, and a busy host sends those late. A replica that has never
        // saved is not worth that wait while the log has all its commands.
        let wait = match is_expected {
            true => (suspect + heartbeat).max(REPLICA_WAIT_MIN),
            false if self.is_whole(learner) => 0,
            false => heartbeat * 5 / 4,
        };
        self.search = Some(StateSearch::new(is_expected, now + wait));
    }

    /// Takes the first complete state of each service that the copied log continues.
    fn place_states(&mut self, now: Nanos, learner: &mut Learner, has_timed_out: bool) {
        let extent = self.extent(learner);
        for id in Vec::from_iter(self.transfers.keys().copied()) {
            let Some(transfer) = self.transfers.get_mut(&id) else { continue };
            let Some(state) = transfer.state else { continue };
            match place(state.position.next(), learner.sessions(), extent) {
                Place::Here(_) => {
                    let reached_at = *transfer.reached_at.get_or_insert(learner.delivered_until());
                    if transfer.is_complete {
                        self.accept(now, state, reached_at);
                    }
                }
                // Without a leader nobody else would tell the learner that the log goes that far.
                Place::Future if !has_timed_out => learner.copy_until(state.position.instance + 1),
                _ => {
                    let reason =
                        format!("the kept log does not continue its state at position {}", state.position);
                    self.fail_transfer(now, id, reason);
                }
            }
        }
    }

    fn accept(&mut self, now: Nanos, state: StoredService, reached_at: u64) {
        let is_same = |transfer: &Transfer| transfer.state.is_some_and(|other| other.name == state.name);
        let over = self.transfers.iter().filter(|(_, transfer)| is_same(transfer));
        for id in Vec::from_iter(over.map(|(id, _)| *id)) {
            self.end_transfer(now, id, Attempt::Done);
        }
        self.wanted.retain(|service| *service != state.name);
        self.states.push((state, reached_at));
    }

    /// Asks the next peer, if that is due. Returns false once no state can come any more.
    fn ask_peers(&mut self, now: Nanos, learner: &Learner) -> bool {
        let search = self.search.as_mut().expect("the log is copied");
        for silent in self.transfers.values_mut().filter(|transfer| !transfer.is_complete) {
            if search.is_overdue(now, silent.peer) && !core::mem::replace(&mut silent.is_overdue, true) {
                let reason = format!("it has sent nothing for {} s", search::PATIENCE / (1_000 * MS));
                self.actions.push_back(Action::Warn(Warning::Peer(silent.peer, reason)));
            }
        }
        let Some(peer) = search.next(now, learner.peers()) else { return !search.is_exhausted(now) };
        let id = TransferId(self.next_transfer);
        self.next_transfer += 1;
        self.transfers.insert(
            id,
            Transfer { peer, state: None, is_complete: false, is_overdue: false, reached_at: None },
        );
        self.actions.push_back(Action::Fetch { transfer: id, peer });
        true
    }

    fn finish(&mut self, learner: &Learner) -> Result<(), BackupError> {
        let (log, mut contents) = (learner.sessions(), self.writer.contents.clone());
        let has_failure = self.search.as_ref().is_some_and(StateSearch::has_failure);
        let is_whole = self.is_whole(learner);
        let is_judged_by_archiver =
            self.trimmed_end.is_some() && !is_whole && log.level >= level::stored::CONTROLS;
        for &service in self.wanted.iter().filter(|_| !is_judged_by_archiver) {
            let unreachable = (has_failure && !is_whole).then_some(Need::Unreachable);
            if let Some(need) = self.need(service, learner).or(unreachable) {
                return Err(BackupError::NoState { service, need });
            }
            self.actions
                .extend(is_registered(log, service).then_some(Action::Warn(Warning::NoState(service))));
        }
        // Without a saved position nothing would keep the restored acceptors from trimming past a state.
        if self.states.iter().any(|(state, _)| !is_registered(log, state.name)) {
            contents.instances.end = self.states.iter().map(|(_, reached_at)| *reached_at).fold(0, u64::max);
        }
        contents.origin = Some(self.options.origin.clone());
        (contents.log_id, contents.level) = (learner.log_id(), log.level);
        (contents.is_whole, contents.sessions) = (is_whole, count_sessions(log));
        contents.decided_until = contents.instances.end;
        contents.digest = (learner.delivered_until() == contents.instances.end).then(|| learner.digest());
        contents.states = self.states.drain(..).map(|(state, _)| state).collect();
        self.writer.finish(&contents)?;
        self.actions.push_back(Action::Finish(contents));
        Ok(())
    }

    /// The part of the log that the backup has.
    fn extent(&self, learner: &Learner) -> Extent {
        let extent = learner.extent();
        Extent { trimmed_end: self.trimmed_end.unwrap_or(extent.trimmed_end), ..extent }
    }

    /// Whether the backup has the order from its first value on.
    fn is_whole(&self, learner: &Learner) -> bool {
        self.extent(learner).trimmed_end == Position::START && learner.omitted_log().is_none()
    }

    fn need(&self, service: ServiceName, learner: &Learner) -> Option<Need> {
        Need::of(service, learner.sessions(), self.extent(learner).trimmed_end != Position::START)
    }

    fn fail_transfer(&mut self, now: Nanos, id: TransferId, reason: String) {
        self.actions.push_back(Action::Warn(Warning::Peer(self.transfers[&id].peer, reason)));
        self.end_transfer(now, id, Attempt::Failed);
    }

    fn end_transfer(&mut self, now: Nanos, id: TransferId, how: Attempt) {
        self.note(now, id, how);
        self.transfers.remove(&id);
        self.actions.push_back(Action::Cancel(id));
    }

    fn note(&mut self, now: Nanos, id: TransferId, attempt: Attempt) {
        let search = self.search.as_mut().expect("only a search begins transfers");
        search.note(now, self.transfers[&id].peer, attempt);
    }
}

impl BackupOptions {
    /// Refuses a log that is no order yet, or whose backup would replace one that holds more.
    pub(super) fn check_log(&self, log_id: u32, log: &Sessions) -> Result<(), BackupError> {
        if log.awaits_order(self.continues) {
            return Err(BackupError::AwaitsMigration);
        }
        // A backup without sessions holds no value.
        match self.replaces.as_ref().filter(|old| old.sessions > 0).map(|old| old.log_id) {
            Some(old) if old == log_id => Ok(()),
            Some(old) if log.lineage.since(old).is_none() => Err(BackupError::Unrelated { log_id: old }),
            Some(old) if self.log_only && log.lineage.migrated_from(old) => Err(BackupError::Predecessor),
            _ => Ok(()),
        }
    }
}
