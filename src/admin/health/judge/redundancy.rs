//! Clusters that work, but survive fewer failures than their operator may think.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::{LAG_MAX, StatusReport};
use crate::text::{abridged, counted};
use crate::tolerance;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::Role;
use wire::status::state;

/// Each of these problems already says why the tolerance is low.
const CAUSES: [&str; 7] = [
    "no-leader",
    "deaf",
    "acceptor-missing",
    "acceptor-unheard",
    "acceptor-lags",
    "disk-full",
    "two-leaders",
];

impl ClusterJudge<'_> {
    /// One late report lowers the tolerance for a moment, so a problem also needs a cause that lasts.
    pub(super) fn tolerance(&mut self) {
        let (cluster, ids) = (self.cluster, self.cluster.member_ids());
        let expected = tolerance::best(ids.len());
        let Some(spare) = cluster.tolerance(self.now).voters.filter(|spare| *spare < expected) else {
            return;
        };
        if !cluster.has_only_nodes()
            || cluster.has_moved(self.now)
            || CAUSES.iter().any(|kind| self.findings.has(kind))
        {
            return;
        }
        let (causes, mut advice): (Vec<_>, Vec<_>) = ids.iter().filter_map(|id| self.weakness(*id)).unzip();
        if causes.is_empty() {
            return;
        }
        advice.sort_unstable();
        advice.dedup();
        let message = format!(
            "{} nodes should survive {}, but {} may fail now: {}",
            ids.len(),
            counted(expected as u64, "failure", "failures"),
            if spare == 0 { "none".into() } else { format!("only {spare}") },
            abridged(&causes)
        );
        self.findings.problem("low-tolerance", message, format!("stop no node now. {}", advice.join(". ")));
        self.findings.suggest(ids.iter().map(|id| Remedy::Start(Role::Proposer, *id)));
        self.findings.suggest([Remedy::RepairNetwork]);
    }

    /// Why this node could not stand in for another, and what to do.
    fn weakness(&self, id: u16) -> Option<(String, String)> {
        let (cluster, now) = (self.cluster, self.now);
        if cluster.is_joining(id) {
            return Some((format!("node {id} has no vote yet"), "Follow the advice for `joining`".into()));
        }
        let acceptor = cluster.running(Role::Acceptor, id, now)?;
        if acceptor.is(state::BLIND) {
            return Some((
                format!("node {id} is fetching data that it has lost"),
                "Wait until the data is back".into(),
            ));
        }
        if acceptor.before.is_none() || acceptor.last.lag > LAG_MAX {
            return Some((
                format!("node {id} has not shown that it keeps up"),
                "Wait for a node that has just started. Otherwise read its log, and check its disk".into(),
            ));
        }
        let network = format!(
            "Let every node reach both UDP ports of every other one. `paxos doctor {}` on all hosts at once finds \
             what is blocked",
            self.conf()
        );
        let Some(proposer) = cluster.running(Role::Proposer, id, now) else {
            return Some((format!("the proposer of node {id} is not heard"), network));
        };
        let reports = [&proposer.last, proposer.before.as_ref()?];
        let (_, other) = cluster.conf.acceptors.iter().enumerate().find(|(at, other)| {
            let misses = |report: &&StatusReport| report.status.heard.get() & 1 << at == 0;
            reports.iter().all(misses) && cluster.running(Role::Acceptor, **other, now).is_some()
        })?;
        Some((format!("node {id} does not hear node {other}"), network))
    }

    /// Roles with nobody to spare, even while all is running.
    pub(super) fn spares(&mut self) {
        let (cluster, add) = (self.cluster, format!("`paxos member add {} HOST`", self.conf()));
        if cluster.has_only_nodes() && !self.has_majority() {
            return; // No member change works now, and `no-majority` says what does.
        }
        let proposers: Vec<u16> = cluster.live(Role::Proposer, self.now).map(|one| one.sender.id).collect();
        let lone = "only one proposer is running, so nobody takes over if it fails";
        match (cluster.has_only_nodes(), cluster.member_ids().len(), &proposers[..]) {
            // A cluster that the order has left takes no new nodes.
            _ if cluster.has_moved(self.now) => {}
            (true, 1, _) => self.findings.warning(
                "no-standby",
                "the cluster has only one node, so nobody takes over if it fails",
                format!(
                    "add two nodes on other hosts, each with {add}; three nodes survive the failure of one"
                ),
            ),
            (true, 2, _) => self.findings.warning(
                "no-spare",
                "the cluster has two nodes, and stops if either fails",
                format!("add a third one with {add}"),
            ),
            (false, _, [id]) => {
                let other = self.command(Role::Proposer, if *id == 1 { 2 } else { 1 });
                self.findings.warning(
                    "no-standby",
                    lone,
                    format!("start another one on another host: {other}"),
                );
            }
            _ => {}
        }
        // The readers of a cluster of nodes come and go.
        let expects_learner = !cluster.has_only_nodes() && !self.has_service();
        if expects_learner && cluster.live(Role::Learner, self.now).next().is_none() {
            let message = "no learner is running, so nobody prints the decided values";
            let advice = format!("start one where you need the values: {}", self.command(Role::Learner, 1));
            self.findings.warning("no-learner", message, advice);
        }
    }
}
