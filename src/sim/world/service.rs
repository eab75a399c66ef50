//! The replicated service: what outlives its replicas, and what is expected of it.

use super::World;
use super::evolution::{Arrival, Evolution};
use super::failing::Releases;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, Process, Program, RoleView};
use crate::script::{DiskFate, Requests, ServiceKind};
use crate::service::Workload;
use crate::service::callers::Ask;
use crate::service::model::{Model, State};
use crate::service::probe::Probing;
use crate::service::storage::ReplicaDisk;
use paxos_core::limits::MS;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_core::protocol::{Nanos, Stop};
use paxos_replica::Note;
use std::collections::BTreeMap;
use std::rc::Rc;
use wire::Role;

/// The id of the learner that stores its position beside the replicas.
pub(super) const CONSUMER: u16 = 50;
pub(super) const LEARNERS: Who = Who { role: Role::Learner, id: None };

pub(crate) struct Service {
    /// The learners and clients with ids up to this one belong to replicas.
    pub replicas: u16,
    kind: ServiceKind,
    /// A user's state machine, in place of the built-in one.
    pub workload: Option<Rc<dyn Workload>>,
    pub model: Model,
    pub evolution: Evolution,
    pub releases: Releases,
    pub disks: BTreeMap<u16, ReplicaDisk>,
    /// What the consumer has stored, and why it has ended.
    pub consumer: State,
    pub consumer_stop: Option<Stop>,
    /// How many commands were trimmed when it ended. A restore forgets that.
    pub trimmed_at_stop: usize,
    /// The latest cluster that has trimmed, and the most that one of its acceptors has.
    pub trimmed: (u32, u64),
}

impl Default for Service {
    fn default() -> Service {
        Service {
            replicas: 0,
            kind: ServiceKind::Plain,
            workload: None,
            model: Model::new(Rc::new(Probing::new(false)), 0),
            evolution: Evolution::default(),
            releases: Releases::default(),
            disks: BTreeMap::new(),
            consumer: State::default(),
            consumer_stop: None,
            trimmed_at_stop: 0,
            trimmed: (0, 0),
        }
    }
}

impl Service {
    pub fn disk(&mut self, id: u16) -> &mut ReplicaDisk {
        self.disks.get_mut(&id).expect("a replica has a disk")
    }
}

impl World {
    /// The first learners are replicas from now on, and start.
    pub(crate) fn start_service(&mut self, replicas: u16, kind: ServiceKind) -> Checked {
        if replicas >= CONSUMER
            || self.places.iter().any(|(role, _)| matches!(role, Role::Learner | Role::Client))
        {
            let text = format!("fewer than {CONSUMER} replicas start, once, before all learners and clients");
            return Err(Failure::Script(text));
        }
        let probe = || Rc::new(Probing::new(kind == ServiceKind::Timers)) as Rc<dyn Workload>;
        self.service.model = Model::new(self.service.workload.clone().unwrap_or_else(probe), replicas);
        self.service.model.fix = self.service.releases.fix;
        (self.service.replicas, self.service.kind) = (replicas, kind);
        (1..=replicas).try_for_each(|id| {
            self.replace_replica_disk(id);
            self.start(Role::Learner, id, None)
        })
    }

    pub(crate) fn is_replica(&self, id: u16) -> bool {
        (1..=self.service.replicas).contains(&id)
    }

    /// For request ids and timers a database needs records.
    pub(super) fn replace_replica_disk(&mut self, id: u16) {
        let needs_records = self.service.kind != ServiceKind::Plain;
        let may_be_database = self.service.workload.is_none() && !self.service.evolution.is_typed;
        self.service
            .disks
            .insert(id, ReplicaDisk::new(may_be_database && self.chance.once_in(4), needs_records));
    }

    /// Replaces or damages the disk of a replica that is down, as long as a peer has saved as much.
    pub(super) fn spoil_replica_disk(&mut self, id: u16, fate: DiskFate) -> Checked {
        if !self.is_replica(id)
            || !matches!(fate, DiskFate::Empty | DiskFate::Rotten(_) | DiskFate::Spoiled(..))
        {
            return Err(Failure::Script(format!("learner {id} has no disk to which that can happen")));
        }
        let Service { disks, model, .. } = &self.service;
        let own = disks[&id].state().count;
        let is_ordered = matches!(fate, DiskFate::Spoiled(..)); // only a written scenario does that
        if is_ordered
            || disks.iter().any(|(peer, disk)| {
                *peer != id
                && self.members.subject != Some(*peer) // it may be leaving with its state
                && self.service_of(*peer) == self.service_of(id)
                && disk.promised >= own
                && !model.is_lost(&disk.state())
            })
        {
            self.note("replica's disk lost or damaged", id);
            let disk = self.service.disk(id);
            disk.promised = 0;
            match fate {
                DiskFate::Spoiled(file, fault) if disk.directory.spoil(file, fault, &mut self.chance) => {}
                DiskFate::Spoiled(..) => {
                    return Err(Failure::Script(format!("replica {id} has no such file")));
                }
                _ => disk.directory.damage("snapshot", &mut self.chance),
            }
            if fate == DiskFate::Empty {
                self.replace_replica_disk(id);
            }
        }
        Ok(())
    }

    /// A replica that is closing starts again when it has.
    pub(crate) fn revive_after_close(&mut self, who: Who) {
        for start in self.hosts_of(who).into_iter().filter(|_| who.role == Role::Learner) {
            if let Some(replica) = self.replica_mut(start) {
                replica.restarts = replica.is_closing();
            }
        }
    }

    /// Adds a delivered value to a state, and compares it with the log and the model.
    pub(super) fn extend_state(
        &mut self,
        state: &mut State,
        cluster: u32,
        origin: &ValueOrigin,
        value: &[u8],
    ) -> Checked {
        let checked = self.checker.delivered_value(origin, value);
        self.found(checked)?;
        let time = self.earliest_time();
        self.service.model.apply(state, (cluster, origin), value, (&mut self.chance, time));
        if self.is_replica(origin.client)
            && let service = self.service_of(origin.client)
            && let Some(note) = Note::read(self.service.evolution.names[service], origin, value)
        {
            self.service.model.read_note(service, state.count, note);
        }
        Ok(())
    }

    /// Invariant 12: the acceptors trim only commands that some replica of each service has saved.
    pub(super) fn check_trimming(&mut self, role: RoleView<'_>) -> Checked {
        let Actor::Acceptor(acceptor) = role.actor else { return Ok(()) };
        let trimmed = (self.cluster, acceptor.store().kept_from());
        if trimmed <= self.service.trimmed || trimmed.1 == 0 || self.service.replicas == 0 {
            return Ok(());
        }
        self.service.trimmed = trimmed;
        self.count("trimmed");
        let gone = self.service.model.count_before(trimmed.0, trimmed.1);
        let saved_by = |ids: Vec<u16>| ids.iter().map(|id| self.service.disks[id].promised).max();
        let has_claim =
            |ids: &Vec<u16>| matches!(self.arrival_of(ids[0]), Arrival::Punctual | Arrival::Recorded);
        let saved = self.services().into_iter().filter(has_claim).filter_map(saved_by).min().unwrap_or(0);
        hold!(
            gone <= saved,
            Retention,
            "{} has trimmed {gone} commands, and only {saved} are saved",
            role.me
        );
        Ok(())
    }

    /// Whether the old cluster of a migration may stop: a replica of each service has saved all of its log.
    pub(super) fn is_old_log_saved(&self) -> bool {
        let has_saved = |process: &Process, ids: &[u16]| {
            let (replica, role) = (process.replica.as_ref()?, process.role(Role::Learner)?);
            let Actor::Learner(learner) = role.actor else { return None };
            let is_saved = self.service.disks[&replica.id].promised >= replica.state.count;
            // Only the new log can take a verdict. See [`World::recover_old_log`].
            let awaits_verdict = replica.core.is_following() && replica.core.is_recovering();
            let is_done = replica.core.is_current(learner) && is_saved || awaits_verdict;
            Some(ids.contains(&replica.id) && role.leaves && is_done)
        };
        // The log has no record of a late service before its first save, so the command does not wait for it.
        let is_unknown = |id: &u16| {
            self.arrival_of(*id) != super::evolution::Arrival::Punctual
                && self.service.disks.get(id).is_none_or(|disk| disk.promised == 0)
        };
        self.services()
            .iter()
            .filter(|ids| !ids.iter().all(is_unknown))
            .all(|ids| self.running().any(|(_, process)| has_saved(process, ids) == Some(true)))
    }

    /// How many commands the acceptors no longer have.
    pub(super) fn count_trimmed(&self) -> usize {
        let (cluster, kept_from) = (self.cluster, 0).max(self.service.trimmed);
        self.service.model.count_before(cluster, kept_from)
    }

    /// Starts the consumer behind its last value. If the log has refused that, it skips to the end.
    pub(super) fn start_consumer(&mut self, start: usize, process: &mut Process) {
        let Service { model, consumer, trimmed_at_stop, .. } = &self.service;
        if let Some(stop) = self.service.consumer_stop {
            let gone = self.count_trimmed();
            let is_true = match stop {
                // It has stopped before a restore, which has forgotten what was trimmed then.
                Stop::Trimmed { .. } if model.is_lost(consumer) || consumer.count < *trimmed_at_stop => true,
                Stop::Trimmed { .. } | Stop::Missed { .. } => consumer.count < gone || gone == model.len(),
                Stop::Misplaced { .. } => model.is_lost(consumer),
                _ => false,
            };
            assert!(is_true, "the learner with {consumer:?} stops: {stop}");
            (self.service.consumer, self.service.consumer_stop) = (model.state_after(model.len()), None);
            self.note("learner refused", stop);
        }
        let from = self.service.consumer.last.map_or(Position::START, Position::next);
        self.add_reader(start, process, (CONSUMER, Program::Consumer), from);
    }

    /// Starts calls and reads at running replicas. The last ones are still in flight afterwards.
    pub(crate) fn send_requests(&mut self, Requests { to, count, calls_percent, flaw }: Requests) -> Checked {
        for _ in 0..count {
            let hosts = self.replica_hosts(to);
            if hosts.is_empty() {
                break;
            }
            let ask = match self.chance.percent(calls_percent) {
                false => Ask::Read,
                true if self.service.kind != ServiceKind::Plain && self.chance.once_in(2) => Ask::Request,
                true => Ask::Call,
            };
            let (start, pause) = (self.chance.pick(&hosts), self.chance.below(4) * MS);
            self.service.model.next_flaw = flaw.unwrap_or_else(|| self.draw_flaw());
            self.ask(start, ask)?;
            self.until(self.now + pause, |_| false)?;
        }
        Ok(())
    }

    pub(super) fn replica_hosts(&self, who: Who) -> Vec<usize> {
        let hosts = self.running().filter(|(_, process)| process.replica.is_some() && process.hosts(who));
        hosts.map(|(start, _)| start).collect()
    }

    /// Waits until every replica that runs has answered a new read, and the consumer has the whole order.
    /// Returns whether that came by `end`.
    pub(crate) fn await_answers(&mut self, end: Nanos) -> Result<bool, Failure> {
        self.service.model.flawed_values = 0;
        let (since, promised) = (self.now, core::mem::take(&mut self.service.model.promised));
        loop {
            let mut have_answered = true;
            for start in self.replica_hosts(LEARNERS) {
                let Some(replica) = self.replica_mut(start) else { continue };
                let (is_idle, has_read) = (replica.is_idle(), replica.read_at >= Some(since));
                have_answered &= is_idle && has_read;
                if is_idle && !has_read {
                    self.ask(start, Ask::Read)?;
                }
            }
            if have_answered && self.has_consumer_caught_up()? {
                break;
            }
            if self.now >= end {
                return Ok(false);
            }
            self.until(self.now + 10 * MS, |_| false)?;
        }
        let is_kept =
            promised.iter().all(|(session, values)| self.service.model.count_of(*session) >= *values);
        hold!(is_kept, Acknowledged, "the service lacks a value that was acknowledged to a client");
        Ok(true)
    }

    /// Starts the consumer if it is down.
    fn has_consumer_caught_up(&mut self) -> Result<bool, Failure> {
        if self.service.replicas == 0 {
            return Err(Failure::Script("there are no replicas".into()));
        }
        if !self.is_running(Role::Learner, Some(CONSUMER)) {
            self.start(Role::Learner, CONSUMER, None)?;
        }
        let has_arrived = |role: RoleView<'_>| matches!(role.actor, Actor::Learner(learner) if role.program == Program::Consumer && learner.position().is_some());
        Ok(self.alive().any(has_arrived) && self.service.consumer.count == self.service.model.len())
    }

    /// Waits until every replica says that it is ready, and all timers have fired. Then nothing more
    /// may be written.
    pub(crate) fn await_rest(&mut self, end: Nanos) -> Result<bool, Failure> {
        if !self.until(end, World::are_replicas_at_rest)? {
            return Ok(false);
        }
        if self.service.kind == ServiceKind::Timers {
            self.await_clock_readings()?;
            // Ticks may be in flight.
            if !self.await_answers(end)? {
                return Ok(false);
            }
            // So may calls, which set timers again.
            if !self.are_replicas_at_rest() {
                return self.await_rest(end);
            }
            let length = self.service.model.len();
            let is_stirred =
                |world: &World| world.service.model.len() > length || !world.are_replicas_at_rest();
            let campaigns = self.counts.campaigns;
            let was_stirred = self.until(self.now + 2 * self.conditions.suspect, is_stirred)?;
            // A new leader may find proposals that only a minority has kept.
            if was_stirred && self.counts.campaigns > campaigns && self.now < end {
                return self.await_rest(end);
            }
            hold!(self.service.model.len() == length, Bounds, "an idle service writes");
            return Ok(self.are_replicas_at_rest());
        }
        Ok(true)
    }

    /// A step of the clocks needs one tick. A replica notices it at its first reading, or within a second.
    fn await_clock_readings(&mut self) -> Result<(), Failure> {
        let Some(stepped_at) = self.service.evolution.stepped_at else { return Ok(()) };
        let time = 2_000 * MS;
        let have_read = |world: &World| {
            let mut replicas = world.running().filter_map(|(_, process)| process.replica.as_ref());
            world.now >= stepped_at + time
                && replicas.all(|replica| replica.calls.cluster_time(&|| 0).is_some())
        };
        self.until(self.now + time, have_read).map(drop)
    }

    fn are_replicas_at_rest(&self) -> bool {
        self.running().all(|(_, process)| {
            let Some(replica) = &process.replica else { return true };
            // A log at its bound may still hold back a tick.
            let progress = process.node.client().map(|client| client.progress());
            replica.calls.status().is_ready
                && !replica.live.0.machine.subject.awaits_timer()
                && !replica.owes_tick
                && progress.is_none_or(|progress| progress.decided >= progress.offered)
        })
    }
}
