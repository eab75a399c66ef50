//! States that differ without a majority, and the check that only one of them answers (invariant 11).
//!
//! A *drift* changes the count of rewritten commands in one state. As in a [deploy](super::deploys), only the
//! digest shows that, so the model can still judge everything else.

use super::World;
use super::replica::ReplicaHost;
use super::service::LEARNERS;
use crate::failure::Failure;
use crate::process::Process;
use crate::service::callers::Ask;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use wire::Role;

/// A replica that has run for this long has caught up, and its peers know its state.
const KNOWN_AFTER: Nanos = 3_000 * MS;

#[derive(Default)]
pub(crate) struct Disputes {
    /// The number of a value, the replica that drifts there, and the amount. A replay drifts again.
    drifts: Vec<(usize, u16, u64)>,
    /// The numbers of the values that make all states equal.
    repairs: Vec<usize>,
    /// The replicas have had the time to compare their states.
    is_known: bool,
    /// Some state has drifted, which the digest of a whole state shows too.
    pub has_drifted: bool,
}

impl Disputes {
    pub fn plan_drift(&mut self, value: usize, id: u16, amount: u64) {
        self.drifts.push((value, id, amount));
        (self.is_known, self.has_drifted) = (false, true);
    }

    pub fn plan_repair(&mut self, value: usize) {
        self.repairs.push(value);
        self.is_known = false;
    }

    /// No later run of a replica drifts, as after a rollback.
    pub fn end_drifts(&mut self) {
        self.drifts.clear();
    }

    /// The replica has applied a value.
    pub fn apply(&self, replica: &mut ReplicaHost) {
        let (value, rewritten) = (replica.state.count, &mut replica.live.0.machine.rewritten);
        let own = self.drifts.iter().filter(|(at, id, _)| (*at, *id) == (value, replica.id));
        *rewritten += own.map(|(_, _, amount)| amount).sum::<u64>();
        if self.repairs.contains(&value) {
            replica.deploy.was_repaired |= std::mem::take(rewritten) > 0;
        }
    }
}

impl World {
    /// Waits until some replica has answered a new read, and returns whether that came by `end`.
    pub(crate) fn await_one_state(&mut self, end: Nanos) -> Result<bool, Failure> {
        self.service.evolution.disputes.is_known = true;
        let since = self.now;
        let has_answered = |world: &World| {
            let mut replicas = world.running().filter_map(|(_, process)| process.replica.as_ref());
            replicas.any(|replica| replica.read_at >= Some(since))
        };
        while self.now < end {
            for start in self.replica_hosts(LEARNERS) {
                self.ask(start, Ask::Read)?;
            }
            if self.until(end.min(self.now + 200 * MS), has_answered)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn check_right_to_answer(&mut self, process: &Process, replica: &ReplicaHost) {
        if let Some(oldest) = self.rival(process, replica) {
            panic!("replica {} answers, although the older replica {oldest} has another state", replica.id);
        }
        if replica.calls.status().agreement == wire::Agreement::Disputed {
            self.count("answered in a dispute");
        }
    }

    /// The exception to invariant 38: a rollback must undo the work of a replica that yields.
    pub(super) fn check_save(&self, process: &Process, replica: &ReplicaHost) {
        let rival = self.rival(process, replica).filter(|_| self.now >= replica.deploy.started + KNOWN_AFTER);
        assert!(rival.is_none(), "replica {} saves a state that has lost a dispute", replica.id);
    }

    /// The id of the oldest replica, if it has another state than this one, and no majority is against it.
    fn rival(&self, process: &Process, replica: &ReplicaHost) -> Option<u16> {
        if !self.service.evolution.disputes.is_known {
            return None;
        }
        let age =
            |process: &Process| process.role(Role::Learner).map(|role| (role.me.incarnation, role.me.id));
        let agrees = |peer: &ReplicaHost| peer.live.0.machine.rewritten == replica.live.0.machine.rewritten;
        let peers: Vec<_> = (self.running())
            .filter_map(|(_, process)| Some((age(process)?, process.replica.as_deref()?)))
            .filter(|(_, peer)| {
                self.service_of(peer.id) == self.service_of(replica.id) && peer.core.is_following()
            })
            .collect();
        let votes = 1 + peers.iter().filter(|(_, peer)| agrees(peer)).count();
        let (oldest_age, oldest) = peers.iter().min_by_key(|(age, _)| *age)?;
        let is_rival = Some(*oldest_age) < age(process)
            && self.now >= oldest.deploy.started + KNOWN_AFTER
            && !agrees(oldest)
            && 2 * votes <= peers.len() + 1;
        is_rival.then_some(oldest.id)
    }
}
