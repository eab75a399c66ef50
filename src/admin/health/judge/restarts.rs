//! Voters that end again and again. Between two ends, each report of theirs looks healthy.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use alloc::format;
use wire::Role;

impl ClusterJudge<'_> {
    pub(super) fn crash_loops(&mut self) {
        for &id in &self.cluster.conf.acceptors {
            let acceptor = self.cluster.running(Role::Acceptor, id, self.now);
            if let Some(acceptor) = acceptor.filter(|one| one.restarts.is_loop(self.now)) {
                self.findings.problem(
                    "acceptor-missing",
                    format!("{} keeps restarting", self.full_name(acceptor)),
                    "read its log, which says why it ends. If the log just breaks off, check the memory of its host",
                );
                self.findings.suggest([Remedy::Start(Role::Acceptor, id)]);
            }
        }
    }
}
