//! Deploys of code that behaves differently without a version, and the checks of invariant 38.
//!
//! Changed code *rewrites* a command that the former code has applied, or is about to. The state counts such
//! commands, and its digest covers that count. So it differs from the others as a real one would, while the
//! model can still judge everything else.

use super::World;
use super::replica::ReplicaHost;
use crate::service::storage::ReplicaDisk;
use crate::service::subject::Image;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_replica::Status;
use paxos_replica::service::{FIRST_VERSION, version_of};

/// A replica that was idle for this long has saved its whole state, if its peers have confirmed that in time.
const IDLE: Nanos = 5_000 * MS;
const CONFIRMED: Nanos = 1_000 * MS;
/// A replica whose turns are further apart is not idle, but paused or slow.
const TURN_GAP_MAX: Nanos = 150 * MS;

/// What one run of a replica has to do with deploys.
#[derive(Default)]
pub(super) struct DeployRecord {
    /// It runs the changed code.
    is_changed: bool,
    pub started: Nanos,
    was_ready: bool,
    /// The number of its commands and the time at its last turn.
    turn: (usize, Nanos),
    /// Since when it has been idle, and since when it has needed no confirmation from its peers.
    idle_since: Nanos,
    confirmed_since: Nanos,
    /// The most rewritten commands in the state that it has loaded, or in one of its regular saves.
    kept: u64,
    /// How many commands it has applied, which a careless release counts in a new field.
    pub commands: u64,
    /// Its state has differed until a value repaired it. Peers that replay the log can still outvote the earlier state.
    pub was_repaired: bool,
}

impl DeployRecord {
    pub fn saves_regularly(&mut self, image: &Image) {
        self.kept = self.kept.max(image.rewritten);
    }
}

impl World {
    /// The operator spares a replica that could not save the former commands, because its log has warned of that.
    pub(super) fn deploy_record(&self, id: u16, loaded: &Image) -> DeployRecord {
        let is_spared = |until| self.service.disks[&id].has_failed && loaded.state.count < until;
        let is_changed = self.service.evolution.former_until.is_some_and(|until| !is_spared(until));
        let (started, kept) = (self.now, loaded.rewritten);
        DeployRecord { is_changed, started, idle_since: started, kept, ..DeployRecord::default() }
    }

    /// Whether all replicas run, and have the changed code.
    pub(crate) fn is_deploy_complete(&self) -> bool {
        let replicas = self.running().filter_map(|(_, process)| process.replica.as_ref());
        replicas.filter(|replica| replica.deploy.is_changed).count() == usize::from(self.service.replicas)
    }

    /// From now on all code behaves alike again, also that which runs.
    pub(super) fn end_changed_behaviour(&mut self) {
        self.service.evolution.former_until = None;
        self.service.evolution.disputes.end_drifts();
        for replica in self.processes.iter_mut().flatten().filter_map(|process| process.replica.as_mut()) {
            replica.deploy.is_changed = false;
        }
    }

    /// The operator restores a backup of this replica's disk with the former code, if its snapshot may be old.
    /// That of a database is only a spare copy, and a replica that was spared has failed to save.
    pub(super) fn choose_code_for_restore(&mut self, id: u16) {
        if !self.is_deploy_complete() || self.service.disks.get(&id).is_none_or(ReplicaDisk::is_database) {
            self.end_changed_behaviour();
        }
    }

    /// The replica has applied a command that is no tick.
    pub(super) fn apply_behaviour(&mut self, replica: &mut ReplicaHost) {
        replica.deploy.commands += 1;
        let Some(until) = self.service.evolution.former_until else { return };
        let mut others = self.running().filter_map(|(_, process)| process.replica.as_ref());
        let is_former = replica.state.count <= until
            || !replica.deploy.is_changed
            || others.any(|other| !other.deploy.is_changed);
        drop(others);
        if is_former {
            self.service.evolution.former_until = Some(until.max(replica.state.count));
            replica.live.0.machine.rewritten += u64::from(replica.deploy.is_changed);
        }
    }

    /// Call this after each turn. A deploy goes on once a replica is ready, so that must have rewritten nothing.
    pub(super) fn watch_deploy(&mut self, replica: &mut ReplicaHost, status: Status) {
        let (record, rewritten) = (&mut replica.deploy, replica.live.0.machine.rewritten);
        if status.is_ready && !core::mem::replace(&mut record.was_ready, true) {
            let is_right = rewritten == 0 || self.service.evolution.may_rewrite;
            assert!(is_right, "replica {} is ready, and has rewritten answered commands", replica.id);
            if record.is_changed {
                self.count("changed behaviour deployed");
            }
        }
        let has_peers = usize::from(self.service.replicas) > self.service.evolution.names.len();
        let (count, time) = core::mem::replace(&mut record.turn, (replica.state.count, self.now));
        let is_busy = count != replica.state.count || replica.core.is_recovering();
        if is_busy || self.now - time > TURN_GAP_MAX || !status.is_ready {
            record.idle_since = self.now;
        }
        if has_peers && !replica.core.is_state_confirmed() {
            record.confirmed_since = self.now;
        }
    }

    /// A replica that has never been ready gives no peer or backup the commands that it has rewritten.
    pub(super) fn check_offered_work(&self, replica: &ReplicaHost) {
        let is_right = replica.live.0.machine.rewritten == 0 || self.service.evolution.may_rewrite;
        assert!(
            is_right || replica.deploy.was_ready,
            "replica {} offers commands that it has rewritten",
            replica.id
        );
    }

    /// Invariant 38 for a replica that has crashed. The state of a user's state machine may be large.
    pub(super) fn check_saves(&mut self, replica: &ReplicaHost) {
        let (id, record, disk) = (replica.id, &replica.deploy, &self.service.disks[&replica.id]);
        let evolution = &mut self.service.evolution;
        if !evolution.has_digests {
            evolution.may_rewrite |= evolution.former_until.is_some();
            let is_undone = disk.is_database() || disk.rewritten() <= record.kept;
            assert!(is_undone, "a rollback of replica {id} would keep work that nobody has compared");
        }
        let has_lasted = |since: Nanos, time| record.turn.1 >= since + time;
        if !has_lasted(record.idle_since, IDLE) || disk.has_failed || self.service.workload.is_some() {
            return;
        }
        let shape = replica.live.0.contract().and_then(|contract| contract.active.as_ref());
        if !disk.is_database() && shape.is_none_or(|active| !active.shape.is_empty()) {
            // A late service saves the version 0 until it begins, and a restart reads that as the first.
            let saved = version_of(&disk.regular_image().bookkeeping).max(FIRST_VERSION);
            assert!(saved >= replica.live.version(), "replica {id} has not saved its upgrade regularly");
        }
        if evolution.has_digests && has_lasted(record.confirmed_since, CONFIRMED) {
            assert_eq!(
                disk.state().count,
                replica.state.count,
                "replica {id} was idle, and has not saved all"
            );
            self.count("idle replica crashed");
        }
    }

    /// Its operator rolls the deploy back, and empties the directory if the saved state is wrong, too.
    pub(super) fn quarantine(&mut self, replica: &mut ReplicaHost) {
        let has_differed = replica.live.0.machine.rewritten > 0 || replica.deploy.was_repaired;
        assert!(has_differed, "replica {} is said to have diverged", replica.id);
        self.note("canary stopped", replica.id);
        self.end_changed_behaviour();
        replica.restarts = true;
        replica.is_discarded = self.service.disks[&replica.id].rewritten() > 0;
        replica.core.abandon();
    }
}
