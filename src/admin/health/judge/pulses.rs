//! Replicas that do not answer: failed, stuck, not ready, or gone.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::text::{counted, list, span};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::{Agreement, ReplicaCondition, Role, ServiceName};

impl ClusterJudge<'_> {
    pub(super) fn pulses(&mut self) {
        for pulse in self.cluster.pulses() {
            let id = pulse.sender.id;
            let name = format!("replica {id} on {}", self.cluster.host(pulse.address.ip()));
            let mut reports =
                self.cluster.starts(Role::Learner, id).filter_map(|learner| learner.replica.as_ref());
            match pulse.health.condition() {
                ReplicaCondition::Failed if reports.any(|replica| replica.agreement() == Agreement::Diverged) => {}
                ReplicaCondition::Failed => {
                    self.findings.problem(
                        "replica-failed",
                        format!("{name} has failed: {}", pulse.reason),
                        "remove the cause, and restart its program. The replica resumes from its saved state",
                    );
                    self.findings.suggest([Remedy::RestartReplica(id)]);
                }
                ReplicaCondition::Stuck => {
                    self.findings.problem(
                        "replica-stuck",
                        format!("{name} is stuck: its state machine has not returned for {}", span(pulse.age())),
                        "find what `apply`, `snapshot` or a read waits for, such as a lock or a disk. Restart its \
                         program if that does not end",
                    );
                    self.findings.suggest([Remedy::RestartReplica(id)]);
                }
                ReplicaCondition::Starting => self.findings.problem(
                    "replica-unready",
                    format!("{name} is still loading its stored state"),
                    "wait until `restore` has returned",
                ),
                ReplicaCondition::Running if pulse.health.refuses_transfers == 1 => self.findings.problem(
                    "transfers-fail",
                    format!("{name} cannot send its state to new replicas and backups: {}", pulse.reason),
                    "free that TCP port, and the replica takes it within a second. Or give the learners another port",
                ),
                ReplicaCondition::Running => {}
            }
        }
    }

    /// Whether replicas have ever saved in this log, or one is heard of.
    pub(super) fn has_service(&self) -> bool {
        self.recorded_replicas() > 0 || self.cluster.pulses().next().is_some()
    }

    fn recorded_replicas(&self) -> usize {
        self.cluster.retention(self.now).map_or(0, |retention| retention.replicas.get().into())
    }

    /// Whether so many unheard replicas can be those of absent nodes, which have their own findings.
    fn accounts_for(&self, unheard: usize) -> bool {
        let nodes = self.cluster.nodes(self.now);
        let (absent, present): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| self.is_absent_node(node.id));
        let mut replicas = self.cluster.of_role(Role::Learner).filter(|learner| learner.replica.is_some());
        replicas.all(|replica| self.cluster.is_part_of_node(replica))
            && present.iter().all(|node| node.replica.is_some())
            && unheard <= absent.len()
    }

    /// Reports that these services have no replica. Without names, no service has one.
    fn no_replica(&mut self, services: &BTreeSet<ServiceName>) {
        let names: Vec<_> = services.iter().map(|name| name.describe()).collect();
        let message = match &names[..] {
            [] => "no replica is responding, so the service answers no calls".into(),
            names => format!("no replica is responding for {}, so calls get no answer", list(names)),
        };
        let option = match Vec::from_iter(services)[..] {
            [name] if name.is_named() => format!(" --service {name}"),
            _ => String::new(),
        };
        let advice = format!(
            "start the replicas. If they run, read their logs and check the network. If the service is \
             retired for good, run `paxos release {}{option}`",
            self.conf()
        );
        self.findings.problem("no-replica", message, advice);
        self.findings.suggest([Remedy::StartReplicas, Remedy::RepairNetwork]);
    }

    /// Compares the replicas that answer with those that the log knows.
    pub(super) fn service(&mut self) {
        let cluster = self.cluster;
        if cluster.has_moved(self.now) {
            return;
        }
        let replicas = || cluster.live(Role::Learner, self.now).filter(|learner| learner.replica.is_some());
        let heard =
            replicas().map(|learner| learner.sender).chain(cluster.pulses().map(|pulse| pulse.sender));
        let (heard, recorded) =
            (heard.map(|one| one.id).collect::<BTreeSet<_>>().len(), self.recorded_replicas());
        let is_unready = |learner: &&ObservedProcess| {
            let differs = learner.replica.as_ref().is_some_and(|replica| replica.differs());
            learner.unready_reports >= 2 && !differs && cluster.halted(learner.sender.id).is_none()
        };
        let unready: Vec<_> = replicas().filter(is_unready).collect();
        let silent = cluster.silent_services(self.now);
        if recorded > 0 && (heard == 0 || !silent.is_empty()) {
            self.no_replica(&silent);
        } else if heard < recorded && !self.accounts_for(recorded - heard) {
            self.findings.warning(
                "replica-missing",
                format!("{} saved in this log, but only {heard} can be reached", counted(recorded as u64, "replica has", "replicas have")),
                "start the others, or read their logs if they run. The log also counts replicas that you have retired",
            );
        }
        // Without a leader or a majority no replica is ready, and other findings say why.
        if !unready.is_empty() && self.has_majority() && cluster.leader(self.now).is_some() {
            let explain = |one: &ObservedProcess| match one.replica.as_ref().and_then(|replica| replica.hold)
            {
                Some(hold) => format!("{} ({hold})", self.labels([one])),
                None => self.labels([one]),
            };
            let unready: Vec<_> = unready.into_iter().map(explain).collect();
            self.findings.problem(
                "replica-unready",
                format!("these replicas do not answer yet: {}", list(&unready)),
                "wait while they catch up. If that does not end, read their logs: a replica must hear the leader and \
                 a majority of the voters, and may need the state of another replica that runs",
            );
            self.findings.suggest([Remedy::RepairNetwork, Remedy::StartReplicas]);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::scene::{S, Scene};
    use wire::status::state;
    use wire::{ReplicaCondition, Role};

    #[test]
    fn a_report_on_a_replica_ages_and_that_of_a_failure_outlives_its_program() {
        let mut scene = Scene::healthy();
        scene.pulse(1, ReplicaCondition::Running, "10.0.0.1:8000: in use");
        scene.pulse(2, ReplicaCondition::Failed, "no\x1b number");
        assert_eq!(scene.problems(), ["transfers-fail", "replica-failed"]);
        assert_eq!(scene.told("replica-failed").0, "replica 2 on 10.0.0.1 has failed: no  number");
        scene.pass(4 * S);
        assert_eq!(scene.problems(), ["replica-failed"]);
        scene.pulse(2, ReplicaCondition::Running, "");
        assert_eq!(scene.findings(), []);
    }

    #[test]
    fn a_replica_that_stays_unready_is_a_problem() {
        let mut scene = Scene::healthy();
        scene.replica(1, |report| report.is_ready = 0);
        assert_eq!(scene.findings(), []);
        scene.replica(1, |report| report.is_ready = 0);
        assert_eq!(scene.problems(), ["replica-unready"]);
    }

    #[test]
    fn an_unready_replica_is_named_with_its_reason() {
        let mut scene = Scene::healthy();
        scene.replica(1, |report| report.is_ready = 0);
        let report: wire::ServiceReport = zerocopy::FromZeros::new_zeroed();
        let held_back = Some(wire::HeldBack { hold: wire::Hold::Uncompared as u8 });
        scene.extended(
            scene.key(Role::Learner, 1),
            &report,
            wire::Extensions { held_back, ..Default::default() },
        );
        scene.replica(1, |report| report.is_ready = 0);
        assert!(scene.told("replica-unready").0.contains("(its peers have not compared its state"));
    }

    #[test]
    fn a_change_of_the_leader_hides_no_unready_replica() {
        let mut scene = Scene::healthy();
        scene.replica(1, |report| report.is_ready = 0);
        scene.replica(1, |report| report.is_ready = 0);
        scene.say(scene.key(Role::Proposer, 1), |status| status.state = state::READY.into());
        scene.say(scene.key(Role::Proposer, 2), |status| status.mark(state::LEADING, true));
        assert_eq!(scene.problems(), ["replica-unready"]);
    }
}
