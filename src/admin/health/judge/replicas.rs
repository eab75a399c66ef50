//! What replicas report on themselves.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::{ObservedProcess, ObservedReplica};
use crate::limits::MS;
use crate::replica::DISPUTE_LIFE;
use crate::replica::service::ShapeId;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::{Agreement, Role};

impl ClusterJudge<'_> {
    pub(super) fn replicas(&mut self) {
        // A program may exit when its replica diverges, so a last report counts, too.
        for process in self.cluster.processes() {
            if process.replica.as_ref().is_some_and(|replica| replica.agreement() == Agreement::Diverged) {
                self.findings.problem(
                    "replica-diverged",
                    format!("replica {} has another state than the majority, and has stopped", self.name(process)),
                    "inspect `snapshot.diverged` in its directory, and make the state machine deterministic. To \
                     rejoin, start it with an empty directory and state (on a node, empty only the folder `replica`)",
                );
            }
        }
        let (cluster, now) = (self.cluster, self.now);
        let those = |holds: fn(&ObservedReplica) -> bool| -> Vec<&ObservedProcess> {
            cluster.live(Role::Learner, now).filter(|one| one.replica.as_ref().is_some_and(holds)).collect()
        };
        let disputed = those(|replica| replica.agreement() == Agreement::Disputed);
        if !disputed.is_empty() {
            let unready =
                those(|replica| replica.agreement() == Agreement::Disputed && replica.report.is_ready == 0);
            let rollback = match unready.is_empty() {
                true => String::new(),
                false => format!(
                    "if a deploy waits for {} to become ready, roll that release back first. If the replicas still \
                     differ then, ",
                    self.labels(unready)
                ),
            };
            let ready =
                those(|replica| replica.agreement() == Agreement::Disputed && replica.report.is_ready == 1);
            let answering = if ready.is_empty() { "the oldest replica".into() } else { self.labels(ready) };
            self.findings.problem(
                "replicas-differ",
                format!(
                    "replicas hold different states, and no majority agrees with {}",
                    self.labels(disputed)
                ),
                format!(
                    "{rollback}make the state machine deterministic. Until then callers get answers only from \
                     {answering}. Leave one replica running, stop all others, and wait {} s. Only then start them \
                     with empty directories (on a node, empty only the folder `replica`). One that starts sooner \
                     replays the log, and may outvote the state that you keep",
                    DISPUTE_LIFE / (1000 * MS)
                ),
            );
        }
        for process in
            those(|replica| replica.snapshot_error.is_some() && replica.agreement() != Agreement::Diverged)
        {
            let error = process.replica.iter().flat_map(|replica| replica.snapshot_error.clone());
            self.findings.problem(
                "snapshot-fails",
                format!("replica {} cannot save: {}", self.name(process), error.collect::<String>()),
                "remove the cause; the replica tries again by itself",
            );
            self.findings.suggest([Remedy::FreeSpace(Role::Learner, process.sender.id)]);
        }
        let uncompared = those(ObservedReplica::is_uncompared);
        if !uncompared.is_empty() {
            self.findings.warning(
                "state-not-compared",
                format!("the state of {} was not compared with that of any peer for over a minute", self.labels(uncompared)),
                "run a second replica with the same release and language, and check that both keep up with the log",
            );
        }
        let early = those(ObservedReplica::has_differing_fields);
        if !early.is_empty() {
            self.findings.warning(
                "new-fields-differ",
                format!("the new fields of the state differ between {}", self.labels(early)),
                "their logs name the fields. Unless the release has a new version whose `on_upgrade` sets them, the \
                 deploy cannot finish, so roll it back",
            );
        }
        let timeless = those(|replica| replica.report.lacks_time == 1);
        if !timeless.is_empty() {
            self.findings.warning(
                "no-cluster-time",
                format!(
                    "{} found no majority of voters whose clocks agree, so timers may be late",
                    self.labels(timeless)
                ),
                "synchronize the clocks of their hosts, and start any voter that is down",
            );
        }
    }

    /// A new version, or a new shape, takes effect only once all running replicas of its service have it.
    pub(super) fn deploys(&mut self) {
        let mut services = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
        for process in self.cluster.live(Role::Learner, self.now) {
            if let Some(ObservedReplica { service: Some(report), comparison: Some(typed), .. }) =
                &process.replica
            {
                let release = (report.highest.get(), ShapeId(typed.report.shape.get()).types());
                services.entry(report.service).or_default().entry(release).or_default().push(process);
            }
        }
        for (name, releases) in services.into_iter().filter(|(_, releases)| releases.len() > 1) {
            // Two releases of the library may describe the same types differently.
            let versions = || releases.keys().map(|(version, _)| version);
            if self.findings.has("versions-differ") && versions().min() == versions().max() {
                continue;
            }
            let releases = releases.into_iter().map(|((version, types), replicas)| {
                format!("version {version} with types {types:08x} on {}", self.labels(replicas))
            });
            let service = if name.is_named() { format!("service {name}") } else { "the service".into() };
            let releases = releases.collect::<Vec<_>>().join("; ");
            self.findings.warning(
                "deploy-unfinished",
                format!("a deploy of {service} cannot finish while its replicas run different releases: {releases}"),
                "restart all its replicas with the same release of your program and of the library, or stop the \
                 others. Until then, calls that use something new are refused",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::process::ObservedReplica;
    use crate::health::scene::{ID, LOG, Scene};
    use wire::{Agreement, ComparisonReport, ProcessId, ReplicaReport, Role, ServiceReport};
    use zerocopy::FromZeros;

    #[test]
    fn troubles_name_their_replica() {
        let mut scene = Scene::healthy();
        scene.replica(1, |report| (report.agreement, report.lacks_time) = (Agreement::Disputed as u8, 1));
        scene.replica(2, |report| report.agreement = Agreement::Diverged as u8);
        assert!(
            scene.told("replica-diverged").0.contains("L2") && scene.told("replicas-differ").0.contains("L1")
        );
        assert_eq!(scene.warnings(), ["no-cluster-time"]);
    }

    #[test]
    fn a_dispute_that_holds_a_deploy_back_asks_for_a_rollback_first() {
        for (is_ready, advice) in [(0, "if a deploy waits for L2 to"), (1, "make the state machine")] {
            let mut scene = Scene::healthy();
            for (id, is_ready) in [(1, 1), (2, is_ready)] {
                scene.replica(id, |report| {
                    (report.agreement, report.is_ready) = (Agreement::Disputed as u8, is_ready)
                });
            }
            let told = scene.told("replicas-differ").1;
            assert!(told.starts_with(advice) && told.contains("answers only from L1"), "{told}");
        }
    }

    #[test]
    fn a_state_that_is_not_compared_gets_a_warning() {
        let mut scene = Scene::healthy();
        scene.replica(1, |_| ());
        let (role, id, incarnation) = scene.key(Role::Learner, 1);
        let report = ComparisonReport { is_uncompared: 1, ..ComparisonReport::new_zeroed() };
        scene.packet(ProcessId { role, id, incarnation }, ID, LOG, &report);
        scene.replica(1, |_| ());
        assert_eq!(scene.warnings(), ["state-not-compared"]);
    }

    #[test]
    fn new_fields_that_differ_get_a_warning() {
        for (differs, warnings) in [(false, &[][..]), (true, &["new-fields-differ"])] {
            let mut scene = Scene::healthy();
            scene.replica(1, |_| ());
            let whole_digest = Some(wire::WholeDigest { differs: differs.into(), ..FromZeros::new_zeroed() });
            let extensions = wire::Extensions { whole_digest, ..Default::default() };
            scene.extended(scene.key(Role::Learner, 1), &ComparisonReport::new_zeroed(), extensions);
            assert_eq!(scene.warnings(), warnings);
        }
    }

    #[test]
    fn other_types_hold_a_deploy_back_and_other_defaults_or_services_do_not() {
        let warnings = |service: &str, shape: u64| {
            let mut scene = Scene::healthy();
            for (id, service, shape) in [(1, "bank", 0), (2, service, shape)] {
                scene.replica(id, |_| ());
                let (role, id, incarnation) = scene.key(Role::Learner, id);
                let (sender, service) = (ProcessId { role, id, incarnation }, service.parse().unwrap());
                scene.packet(
                    sender,
                    ID,
                    LOG,
                    &ServiceReport { service, ..ReplicaReport::new_zeroed().into() },
                );
                let report =
                    ComparisonReport { service, shape: shape.into(), ..ComparisonReport::new_zeroed() };
                scene.packet(sender, ID, LOG, &report);
            }
            scene.warnings()
        };
        assert_eq!(warnings("bank", 1 << 32), ["deploy-unfinished"]);
        assert!(warnings("bank", 1).is_empty() && warnings("locks", 1 << 32).is_empty());
    }

    #[test]
    fn an_error_cannot_control_the_terminal() {
        let replica = ObservedReplica::new(ReplicaReport::new_zeroed(), b"disk\x1b[2J full\xff");
        assert_eq!(replica.snapshot_error.as_deref(), Some("disk [2J full\u{fffd}"));
    }
}
