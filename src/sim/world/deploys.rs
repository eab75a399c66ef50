//! Deploys of code that behaves differently without a version, and the checks of invariant 38.
//!
//! Changed code *rewrites* a command that the former code has applied, or is about to. The state counts such
//! commands, and its digest covers that count. So it differs from the others as a real one would, while the
//! model can still judge everything else.

use super::World;
use super::replica::ReplicaHost;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_core::replica::Status;
use wire::Agreement;

/// A replica that was idle for this long has saved its whole state.
const IDLE: Nanos = 5_000 * MS;
/// A replica whose turns are further apart is not idle, but paused or slow.
const TURN_GAP_MAX: Nanos = 150 * MS;

/// What one run of a replica has to do with deploys.
#[derive(Default)]
pub(super) struct DeployRecord {
    /// It runs the changed code.
    is_changed: bool,
    was_ready: bool,
    /// The number of its commands and the time at its last turn.
    turn: (usize, Nanos),
    /// Since when nothing has excused it from saving.
    idle_since: Nanos,
    /// How many commands it has applied, which a careless release counts in a new field.
    pub commands: u64,
}

impl World {
    /// The operator spares a replica that could not save, because its log has warned of that.
    pub(super) fn deploy_record(&self, id: u16) -> DeployRecord {
        let is_changed = self.service.evolution.former_until.is_some() && !self.service.disks[&id].has_failed;
        DeployRecord { is_changed, idle_since: self.now, ..DeployRecord::default() }
    }

    /// From now on all code behaves alike again, also that which runs.
    pub(super) fn end_changed_behaviour(&mut self) {
        self.service.evolution.former_until = None;
        for replica in self.processes.iter_mut().flatten().filter_map(|process| process.replica.as_mut()) {
            replica.deploy.is_changed = false;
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
            assert_eq!(rewritten, 0, "replica {} is ready, and has rewritten answered commands", replica.id);
            if record.is_changed {
                self.count("changed behaviour deployed");
            }
        }
        let has_peers = usize::from(self.service.replicas) > self.service.evolution.names.len();
        let (count, time) = core::mem::replace(&mut record.turn, (replica.state.count, self.now));
        if count != replica.state.count
            || self.now - time > TURN_GAP_MAX
            || !status.is_ready
            || has_peers && status.agreement != Agreement::Agreed
        {
            record.idle_since = self.now;
        }
    }

    /// Invariant 38 for a replica that has crashed. The state of a user's state machine may be large.
    pub(super) fn check_early_save(&mut self, replica: &ReplicaHost) {
        let (record, disk) = (&replica.deploy, &self.service.disks[&replica.id]);
        if record.turn.1 - record.idle_since.min(record.turn.1) >= IDLE
            && !disk.has_failed
            && self.service.workload.is_none()
        {
            let saved = disk.state().count;
            assert_eq!(saved, replica.state.count, "replica {} was idle, and has not saved all", replica.id);
            self.count("idle replica crashed");
        }
    }

    /// Its operator rolls the deploy back, and empties the directory if the saved state is wrong, too.
    pub(super) fn quarantine(&mut self, replica: &mut ReplicaHost) {
        assert!(replica.live.0.machine.rewritten > 0, "replica {} is said to have diverged", replica.id);
        self.note("canary stopped", replica.id);
        self.end_changed_behaviour();
        replica.restarts = true;
        replica.is_discarded = self.service.disks[&replica.id].rewritten() > 0;
        replica.core.abandon();
    }
}
