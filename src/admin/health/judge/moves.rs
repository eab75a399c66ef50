//! A cluster that the order has left, or has yet to enter.

use super::ClusterJudge;
use crate::text::counted;
use alloc::format;
use wire::Role;
use wire::status::state;
use wire::syntax::shell::quoted;

impl ClusterJudge<'_> {
    pub(super) fn moved(&mut self) {
        let (cluster, conf) = (self.cluster, self.conf());
        if cluster.leader(self.now).is_some_and(|leader| leader.is(state::RESERVED)) {
            let advice = format!(
                "run `paxos migrate OLD {conf}` again, and keep the old cluster running until it succeeds"
            );
            self.findings.problem(
                "reserved",
                "this cluster waits for a migration and serves no clients",
                advice,
            );
        }
        if cluster.has_moved(self.now) {
            self.left_behind();
        } else if cluster.has_followed {
            let old = quoted(&cluster.conf.path);
            self.findings.warning(
                "moved",
                format!("the order has left the cluster of {old}, and this tool has followed it here"),
                format!("replace {old} with the file of this cluster, which other advice here calls {conf}"),
            );
        }
    }

    fn left_behind(&mut self) {
        let [clients, learners] =
            [Role::Client, Role::Learner].map(|role| self.cluster.live(role, self.now).count() as u64);
        let next = if clients + learners == 0 {
            "Then you may stop the processes that the new cluster does not list. Leave the nodes that it lists \
             running, because they serve both. Keep all data: the new cluster does not hold the earlier values"
                .into()
        } else {
            format!(
                "{} and {} are still here",
                counted(clients, "client", "clients"),
                counted(learners, "learner", "learners")
            )
        };
        let advice = format!(
            "keep this cluster running until `paxos migrate {} NEW` has succeeded; run it again if you are unsure. {next}",
            if self.cluster.has_followed { "OLD".into() } else { self.conf() }
        );
        self.findings.warning("moved", "the order has migrated to another cluster", advice);
        let message = match self.cluster.successor_problems {
            Some(0) => return,
            Some(count) => format!(
                "the cluster that now has the order has {}",
                counted(count as u64, "problem", "problems")
            ),
            None => "this tool could not find the cluster that now has the order".into(),
        };
        self.findings.problem(
            "successor-unhealthy",
            message,
            "run `paxos status` with the file of that cluster",
        );
    }
}
