//! The protocol level of the log, and the saved positions of replicas.

use super::{ClusterJudge, senders};
use crate::text::grouped;
use wire::{Role, level};

impl ClusterJudge<'_> {
    pub(super) fn level(&mut self) {
        let Some(current) = self.cluster.level(self.now) else { return };
        // Clients read no batches, so old ones keep working.
        let readers =
            self.cluster.below_level(current, self.now).filter(|one| one.sender.role != Role::Client);
        let outdated: Vec<_> = readers.collect();
        if !outdated.is_empty() {
            self.findings.problem(
                "outdated",
                format!("the log has protocol level {current}, which {} cannot read", senders(outdated)),
                "restart each with the current release, and rebuild programs that embed the library; their data is intact",
            );
        }
        if current < level::HIGHEST && self.cluster.below_level(level::HIGHEST, self.now).next().is_none() {
            self.findings.warning(
                "upgrade-ready",
                format!(
                    "the log has protocol level {current}, so acceptors may trim what stopped replicas need"
                ),
                format!("run `paxos upgrade {}` once you will not roll back any more", self.conf()),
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
                    "start a replica, or check why its snapshots fail. If the service is retired for good, run \
                     `paxos release {}`",
                    self.conf()
                ),
            );
        }
    }
}
