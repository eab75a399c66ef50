//! One run of a replica. It does for the core what the library's threads do, and checks every answer.

use super::{Host, ReplicaDisk};
use crate::service::directory::SimulatedDirectory;
use crate::service::model::{Model, State};
use crate::service::network::{Endpoint, KEEP, Network};
use crate::service::programs::{start_learner, values};
use paxos_core::limits::MS;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Stop};
use paxos_core::replica::calls::{Answer, CallId, Calls, NoReply};
use paxos_core::replica::store::SnapshotStore;
use paxos_core::replica::{Action, Capture, Replica};
use wire::{Role, level};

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
    Write(Position, State),
    Fetch(Option<(Position, State)>),
    Restore(State),
    TimeOut(CallId),
}

struct Caller {
    /// `None`: a read.
    command: Option<u64>,
    began: Nanos,
    /// [`Model::visible`] at that time.
    visible: usize,
}

impl ReplicaProcess {
    pub fn start(id: u16, cluster: u32, disk: &mut ReplicaDisk, network: &mut Network) -> ReplicaProcess {
        let mut store = SnapshotStore::new(disk.directory.clone());
        let (stored, state) = disk.load(&mut store);
        disk.promised = state.count;
        disk.commit(state);
        network.note(
            if store.damage().count() == 0 { "started" } else { "started despite damage" },
            (id, cluster, state),
        );
        // Its file may have another `keep` than those of the acceptors.
        let keep = if network.level == level::HIGHEST && network.chance.once_in(2) { u64::MAX } else { KEEP };
        ReplicaProcess {
            core: Replica::new(stored, keep),
            is_cut_off: false,
            has_exited: false,
            failure: None,
            read_at: None,
            id,
            state,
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
            if let Job::Write(position, state) = job {
                let _ = self.store.save(position, |to| state.write(to));
            }
        }
    }

    /// Starts a call or a read. Some callers give up early.
    pub fn ask(&mut self, is_call: bool, network: &mut Network, model: &mut Model) {
        let (command, bytes) = is_call.then(|| model.command(&mut network.chance)).unzip();
        let id = self.calls.push(bytes, Caller { command, began: network.now, visible: model.visible });
        self.client.is_due |= self.calls.submit(&mut self.client.role);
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

    pub fn offer(&self) -> Option<(Position, State)> {
        self.core.offer().filter(|_| !self.is_cut_off).map(|position| (position, self.state))
    }

    pub fn turn(&mut self, disk: &mut ReplicaDisk, peers: &[Host], network: &mut Network, model: &mut Model) {
        if self.is_cut_off {
            self.learner.drop_packets();
        } else {
            self.learner.turn(network);
        }
        self.apply(disk, model);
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
        let session = self.learner.role.session(self.id);
        if self.calls.needs_client(session) {
            if self.core.is_current(&self.learner.role) {
                self.calls.advance(session, &self.client.role);
            }
            self.client.is_due |= self.calls.submit(&mut self.client.role);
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

    fn apply(&mut self, disk: &mut ReplicaDisk, model: &mut Model) {
        let is_following = self.core.is_following();
        for (origin, command) in values(&self.learner.role).filter(|_| is_following) {
            model.apply(&mut self.state, self.learner.cluster(), origin.position, command);
            disk.commit(self.state);
            self.core.applied(origin.position, command.len());
            if origin.client == self.id {
                self.calls.applied(&origin, &mut self.state.count.to_be_bytes().into());
            }
        }
        self.learner.role.clear_values();
    }

    fn perform(
        &mut self,
        action: Action,
        disk: &ReplicaDisk,
        peers: &[Host],
        network: &mut Network,
        model: &mut Model,
    ) {
        match action {
            Action::Turn => {}
            Action::Reopen(from) => {
                network.note("learner reopened", (self.id, self.learner.stop, from));
                self.learner = start_learner(network, self.learner.cluster(), self.id, from);
            }
            Action::Capture { with_snapshot } => {
                model.check(&self.state);
                let committed = disk.database.and_then(|database| database.last);
                let capture = Capture { has_snapshot: with_snapshot, committed };
                if let Some(position) = self.core.captured(network.now, capture).expect("it can save") {
                    self.schedule(Job::Write(position, self.state), network);
                }
            }
            Action::Fetch { peer, .. } => {
                let mut processes = peers.iter().filter_map(|host| host.process.as_ref());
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
        let is_slow = network.level == level::HIGHEST && network.chance.once_in(8);
        self.jobs.push((network.now + network.chance.below(if is_slow { 200 * MS } else { 6 * MS }), job));
    }

    fn finish(&mut self, job: Job, disk: &mut ReplicaDisk, network: &mut Network, model: &mut Model) {
        match job {
            Job::Write(position, state) => {
                let bytes = self.store.save(position, |to| state.write(to)).ok();
                self.core.snapshot_written(network.now, bytes);
                self.has_failed_to_save |= bytes.is_none();
                disk.promised = disk.promised.max(bytes.map_or(0, |_| state.count));
                network.note(
                    if bytes.is_some() { "saved" } else { "save failed" },
                    (self.id, state.count, position),
                );
            }
            Job::Fetch(None) => self.core.transfer_failed(network.chance.once_in(4)),
            Job::Fetch(Some((position, state))) => {
                if self.core.offered(position) {
                    self.state = State::GARBAGE;
                    self.schedule(Job::Restore(state), network);
                }
            }
            Job::Restore(_) if network.chance.once_in(8) => {
                self.core.transfer_failed(false);
                network.note("transfer broke", self.id);
            }
            Job::Restore(state) => {
                (self.state, self.fetched) = (state, Some(state.count));
                disk.commit(state);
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

    /// Checks that an answer is true, linearizable, and meant for this caller.
    fn judge(&mut self, caller: &Caller, answer: Answer, network: &mut Network, model: &mut Model) {
        let event = match (caller.command, answer) {
            (None, Ok(_)) => {
                model.check(&self.state);
                assert!(
                    self.state.count >= caller.visible,
                    "a read sees {:?} after {} commands",
                    self.state,
                    caller.visible
                );
                (model.visible, self.read_at) = (model.visible.max(self.state.count), Some(caller.began));
                "read"
            }
            (Some(id), Ok(reply)) => {
                let count = model.count_with(id).filter(|count| reply == count.to_be_bytes());
                let count =
                    count.unwrap_or_else(|| panic!("the caller of command {id} gets another one's reply"));
                assert!(count > caller.visible, "command {id} comes before one that was seen earlier");
                model.visible = model.visible.max(count);
                "replied"
            }
            (Some(id), Err(NoReply::NotSubmitted)) => {
                model.withdraw(id);
                "not submitted"
            }
            (Some(id), Err(NoReply::Applied)) => {
                assert!(model.count_with(id).is_some(), "command {id} is said to be applied");
                "applied without a reply"
            }
            (Some(_), Err(NoReply::OutcomeUnknown(_))) | (None, Err(_)) => "timed out",
        };
        *network.tally.entry(event).or_default() += 1;
    }
}
