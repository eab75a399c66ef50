//! One run of a replica. It does for the core what the library's threads do.

use super::callers::{Ask, Caller};
use super::{Host, ReplicaDisk};
use crate::service::directory::SimulatedDirectory;
use crate::service::model::{Model, State};
use crate::service::network::{Endpoint, KEEP, Network};
use crate::service::programs::{start_learner, values};
use crate::service::subject::{Image, Live};
use paxos_core::limits::MS;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Stop};
use paxos_core::replica::calls::{Answer, CallId, Calls};
use paxos_core::replica::envelope::Envelope;
use paxos_core::replica::store::SnapshotStore;
use paxos_core::replica::{Action, Capture, Replica, Status};
use wire::{Role, level};

const RESTARTED: &str = "a replica that has restarted from its snapshot";

pub struct ReplicaProcess {
    pub core: Replica,
    /// Its learner neither sends nor receives. Its client does, so calls outrun their replies.
    pub is_cut_off: bool,
    pub has_exited: bool,
    pub failure: Option<Stop>,
    /// When the latest read began that was answered.
    pub read_at: Option<Nanos>,
    id: u16,
    state: State,
    live: Live,
    /// Where its state came from, for messages.
    who: &'static str,
    learner: Endpoint<Learner>,
    client: Endpoint<Client>,
    calls: Calls<Caller>,
    store: SnapshotStore<SimulatedDirectory>,
    /// Work of other threads, and when it ends.
    jobs: Vec<(Nanos, Job)>,
    has_failed_to_save: bool,
    /// The next answer promises that this many commands from a peer are saved.
    fetched: Option<usize>,
}

enum Job {
    Write(Position, Image),
    Fetch(Option<(Position, Image)>),
    Restore(Image),
    TimeOut(CallId),
}

impl ReplicaProcess {
    pub fn start(
        id: u16,
        cluster: u32,
        disk: &mut ReplicaDisk,
        network: &mut Network,
        model: &Model,
    ) -> ReplicaProcess {
        let mut store = SnapshotStore::new(disk.directory.clone());
        let (stored, image) = disk.load(&mut store);
        let (state, mut live) = (image.state, Live::new(model));
        if state.count > 0 {
            model.restore(&mut live, &image, RESTARTED);
        }
        disk.promised = state.count;
        disk.commit(|| image);
        network.note(
            if store.damage().count() == 0 { "started" } else { "started despite damage" },
            (id, cluster, state),
        );
        // Its file may have another `keep` than those of the acceptors.
        let keep = if network.level == level::HIGHEST && network.chance.once_in(2) { u64::MAX } else { KEEP };
        ReplicaProcess {
            core: Replica::new(stored, live.0.needs(), keep),
            is_cut_off: false,
            has_exited: false,
            failure: None,
            read_at: None,
            id,
            state,
            live,
            who: if state.count > 0 { RESTARTED } else { "another replica" },
            learner: start_learner(network, cluster, id, stored.resume_at()),
            client: network.start(cluster, Role::Client, id, Client::new),
            calls: Calls::default(),
            store,
            jobs: Vec::new(),
            has_failed_to_save: false,
            fetched: None,
        }
    }

    /// A snapshot that is being written gets as far as the directory lets it.
    pub fn crash(mut self) {
        for (_, job) in self.jobs {
            if let Job::Write(position, image) = job {
                let _ = self.store.save(image.head(position), |to| image.write(to));
            }
        }
    }

    /// Starts a call or a read. Some callers give up early.
    pub fn ask(&mut self, ask: Ask, network: &mut Network, model: &mut Model) {
        let (caller, command) = Caller::new(ask, network, model);
        let id = self.calls.push(command, caller);
        self.client.is_due |= self.calls.submit(&mut self.client.role, || network.now);
        if network.chance.once_in(8) {
            self.schedule(Job::TimeOut(id), network);
        }
    }

    pub fn is_idle(&self) -> bool {
        self.calls.is_idle() && !self.calls.has_answers()
    }

    pub fn is_in(&self, cluster: u32) -> bool {
        self.learner.cluster() == cluster && self.client.cluster() == cluster
    }

    pub fn status(&self) -> Status {
        self.calls.status()
    }

    pub fn awaits_timer(&self) -> bool {
        self.live.0.machine.subject.awaits_timer() && self.learner.role.sessions().level >= level::CONTROLS
    }

    pub fn offer(&mut self) -> Option<(Position, Image)> {
        self.core.offer().filter(|_| !self.is_cut_off).map(|position| (position, self.live.image(self.state)))
    }

    pub fn turn(
        &mut self,
        disk: &mut ReplicaDisk,
        peers: &mut [Host],
        network: &mut Network,
        model: &mut Model,
    ) {
        if self.is_cut_off {
            self.learner.drop_packets();
        } else {
            self.learner.turn(network);
        }
        self.apply(disk, network, model);
        if let Some(stop) = self.learner.stop {
            self.core.learner_stopped(stop);
        }
        self.core.observe(&self.learner.role);
        while let Some(at) = self.jobs.iter().position(|(end, _)| *end <= network.now) {
            let (_, job) = self.jobs.remove(at);
            self.finish(job, disk, network, model);
        }
        while !self.has_exited
            && let Some(action) = self.core.poll(network.now, &mut self.learner.role)
        {
            self.perform(action, disk, peers, network, model);
            self.learner.is_due = true;
        }
        let briefing = self.core.brief(network.now, &mut self.learner.role);
        let session = self.learner.role.session(self.id);
        self.calls.brief(network.now, briefing, session);
        if self.calls.needs_client(session) {
            if self.core.is_current(&self.learner.role) {
                self.calls.advance(session, &self.client.role);
            }
            self.client.is_due |= self.calls.submit(&mut self.client.role, || network.now);
        }
        self.client.turn(network);
        assert_eq!(self.client.stop, None, "the client of replica {} stops", self.id);
        while self.core.may_answer()
            && let Some((caller, answer)) = self.calls.next_answer()
        {
            let is_saved = self.fetched.take().is_none_or(|fetched| disk.promised >= fetched);
            assert!(
                is_saved || self.has_failed_to_save,
                "replica {} answers before it has saved its peer's state",
                self.id
            );
            self.judge(&caller, answer, network, model);
        }
    }

    fn apply(&mut self, disk: &mut ReplicaDisk, network: &mut Network, model: &mut Model) {
        let is_following = self.core.is_following();
        for (origin, value) in values(&self.learner.role).filter(|_| is_following) {
            if let Some(envelope) = Envelope::open(origin.session, origin.sequence, value) {
                assert!(
                    self.learner.role.sessions().level >= level::CONTROLS,
                    "an envelope in a log of level 1"
                );
                assert!(envelope.time <= Some(network.true_time()), "cluster time is ahead of the true time");
                *network
                    .tally
                    .entry(if envelope.tick.is_some() { "tick" } else { "envelope" })
                    .or_default() += 1;
            }
            model.apply(&mut self.state, self.learner.cluster(), &origin, value);
            let mut effect = self.live.apply(&origin, value);
            model.record(&self.state, &effect, self.who);
            disk.commit(|| self.live.image(self.state));
            self.core.applied(origin.position, value.len());
            if origin.client == self.id {
                self.calls.applied(&origin, effect.verdict, &mut effect.reply);
            }
            if self.core.wants_digest() {
                self.core.digested(self.live.0.machine.subject.digest());
            }
        }
        self.core.set_needs(self.live.0.needs());
        self.learner.role.clear_values();
    }

    fn perform(
        &mut self,
        action: Action,
        disk: &ReplicaDisk,
        peers: &mut [Host],
        network: &mut Network,
        model: &mut Model,
    ) {
        match action {
            Action::Turn => {}
            Action::Digest => self.core.digested(self.live.0.machine.subject.digest()),
            Action::Quarantine { .. } => panic!("replica {} is said to have diverged", self.id),
            Action::Reopen(from) => {
                network.note("learner reopened", (self.id, self.learner.stop, from));
                self.learner = start_learner(network, self.learner.cluster(), self.id, from);
            }
            Action::Capture { with_snapshot } => {
                model.check(&self.state);
                let committed = disk.database.as_ref().and_then(|database| database.state.last);
                let capture = Capture { has_snapshot: with_snapshot, committed };
                if let Some(position) = self.core.captured(network.now, capture).expect("it can save") {
                    let image = self.live.image(self.state);
                    self.schedule(Job::Write(position, image), network);
                }
            }
            Action::Fetch { peer, .. } => {
                let mut processes = peers.iter_mut().filter_map(|host| host.process.as_mut());
                let peer = processes.find(|process| process.learner.setup.address == peer);
                self.schedule(Job::Fetch(peer.and_then(ReplicaProcess::offer)), network);
            }
            Action::Fail(stop) => self.failure = Some(stop),
            Action::Exit => {
                self.has_exited = true;
                for (caller, outcome) in self.calls.cancel_all() {
                    self.judge(&caller, Err(outcome), network, model);
                }
            }
        }
    }

    fn schedule(&mut self, job: Job, network: &mut Network) {
        // Until the log records a position, nothing holds clients back for a slow replica.
        let is_protected = self.learner.role.sessions().saved.iter().len() > 0;
        let is_slow = is_protected && network.chance.once_in(8);
        self.jobs.push((network.now + network.chance.below(if is_slow { 200 * MS } else { 6 * MS }), job));
    }

    fn finish(&mut self, job: Job, disk: &mut ReplicaDisk, network: &mut Network, model: &mut Model) {
        match job {
            Job::Write(position, image) => {
                let (state, bytes) =
                    (image.state, self.store.save(image.head(position), |to| image.write(to)).ok());
                self.core.snapshot_written(network.now, bytes);
                self.has_failed_to_save |= bytes.is_none();
                disk.promised = disk.promised.max(bytes.map_or(0, |_| state.count));
                network.note(
                    if bytes.is_some() { "saved" } else { "save failed" },
                    (self.id, state.count, position),
                );
            }
            Job::Fetch(None) => self.core.transfer_failed(network.chance.once_in(4)),
            Job::Fetch(Some((position, image))) => {
                if self.core.offered(position) {
                    self.state = State::GARBAGE;
                    self.schedule(Job::Restore(image), network);
                }
            }
            Job::Restore(_) if network.chance.once_in(8) => {
                self.core.transfer_failed(false);
                network.note("transfer broke", self.id);
            }
            Job::Restore(image) => {
                let state = image.state;
                self.who = "a replica that has restored a peer's snapshot";
                model.restore(&mut self.live, &image, self.who);
                self.core.set_needs(self.live.0.needs());
                (self.state, self.fetched) = (state, Some(state.count));
                disk.commit(|| image);
                self.core.restored();
                network.note("fetched", (self.id, state));
            }
            Job::TimeOut(id) => {
                if let Some((caller, outcome)) = self.calls.cancel(id) {
                    self.judge(&caller, Err(outcome), network, model);
                }
            }
        }
    }

    fn judge(&mut self, caller: &Caller, answer: Answer, network: &mut Network, model: &mut Model) {
        if caller.is_read() && answer.is_ok() {
            self.read_at = Some(caller.began);
        }
        caller.judge(answer, &self.state, network, model);
    }
}
