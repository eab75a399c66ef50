//! The protocol level of the log, and the saved positions of replicas.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::text::grouped;
use alloc::format;
use alloc::vec::Vec;
use wire::{Role, level};

impl ClusterJudge<'_> {
    /// Whether this process is too old for the log. Other findings skip it, because `outdated` names the cause.
    pub(super) fn is_outdated(&self, process: &ObservedProcess) -> bool {
        self.cluster.level(self.now).is_some_and(|level| process.level() < level)
    }

    pub(super) fn level(&mut self) {
        let Some(current) = self.cluster.level(self.now) else { return };
        // Clients read no batches, so old ones keep working.
        let readers =
            self.cluster.below_level(current, self.now).filter(|one| one.sender.role != Role::Client);
        let outdated: Vec<_> = readers.collect();
        if !outdated.is_empty() {
            self.findings.problem(
                "outdated",
                format!("the log has protocol level {current}, which {} cannot read", self.labels(outdated)),
                "restart each with the current release, and rebuild programs that embed the library; their data is intact",
            );
        }
        if current < level::HIGHEST && self.cluster.below_level(level::HIGHEST, self.now).next().is_none() {
            let when = match self.cluster.rises_at(self.now) {
                Some(at) => format!("at {at}"),
                None => "a week after all its servers have been heard with this release".into(),
            };
            self.findings.warning(
                "upgrade-ready",
                format!("the log has protocol level {current}, and rises to level {} {when}", level::HIGHEST),
                format!(
                    "you can roll back until then. To turn the newer safeguards on now, run `paxos upgrade {}`",
                    self.conf()
                ),
            );
        }
    }

    pub(super) fn saves(&mut self) {
        if let Some(retention) = self.cluster.retention(self.now).filter(|told| told.holds_clients == 1) {
            let saved = grouped(retention.newest.get());
            self.findings.problem(
                "replicas-unsaved",
                format!("clients wait: the log is at its limit, and no replica has saved past instance {saved}"),
                format!(
                    "start a replica, or check why its snapshots fail. If the service is retired for good, or has \
                     taken a name, run `paxos release {}`",
                    self.conf()
                ),
            );
            self.findings.suggest([Remedy::StartReplicas]);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::scene::{ID, LOG, S, Scene};
    use wire::{ProcessId, Retention, Role};
    use zerocopy::FromZeros;

    #[test]
    fn an_old_process_holds_the_level_back_and_is_outdated_once_it_has_risen() {
        let mut scene = Scene::healthy();
        for key in scene.cluster.processes().map(|process| process.key()).collect::<Vec<_>>() {
            scene.change(key, |status| status.version_minor = 11.into());
        }
        scene.pass(S);
        assert_eq!(scene.warnings(), ["upgrade-ready"]);

        scene.change(scene.key(Role::Learner, 2), |status| status.version_minor = 2.into());
        scene.pass(S);
        assert_eq!((scene.problems(), scene.warnings()), (vec![], vec!["versions-differ"]));

        let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: 11 };
        scene.packet(leader, ID, LOG, &Retention { level: 2, ..Retention::new_zeroed() });
        assert!(scene.told("outdated").0.contains("which L2 cannot read"));
    }

    #[test]
    fn no_other_finding_blames_the_network_for_an_outdated_process() {
        let mut scene = Scene::healthy();
        for key in scene.cluster.processes().map(|process| process.key()).collect::<Vec<_>>() {
            let is_old = matches!(key, (Role::Acceptor, 3, _) | (Role::Learner, 2, _));
            scene.change(key, |status| status.version_minor = if is_old { 10 } else { 11 }.into());
        }
        scene.change(scene.key(Role::Proposer, 1), |status| status.heard = 0b011.into());
        scene.change(scene.key(Role::Learner, 2), |status| status.known_until = 101_000.into());
        scene.pass(10 * S);
        assert_eq!(scene.problems(), ["acceptor-unheard", "learner-stuck"]);

        let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: 11 };
        scene.packet(leader, ID, LOG, &Retention { level: 7, ..Retention::new_zeroed() });
        assert_eq!(scene.problems(), ["outdated"]);
    }
}
