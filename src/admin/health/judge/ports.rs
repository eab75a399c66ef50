//! Nodes that vote, but whose proposer or replica was never heard, as behind a closed port.
//!
//! A role that was heard earlier gets the finding `silent`, and an acceptor gets `acceptor-missing`.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::protocol::kinship::are_siblings;
use alloc::format;
use alloc::vec::Vec;
use wire::{ReplicaCondition, Role};

/// The roles of a node get this long to start and to find the listener, ms.
const START_MS: u64 = 5_000;

impl ClusterJudge<'_> {
    pub(super) fn ports(&mut self) {
        let (cluster, now) = (self.cluster, self.now);
        let is_working = self.has_majority() && cluster.leader(now).is_some() && !cluster.has_moved(now);
        if !is_working || !cluster.is_warm(now) || cluster.left_out > 0 {
            return;
        }
        for &id in &cluster.conf.acceptors {
            let acceptor = cluster.running(Role::Acceptor, id, now);
            let Some(acceptor) = acceptor.filter(|acceptor| self.is_settled_node(acceptor)) else { continue };
            let is_unheard = |role| cluster.starts(role, id).next().is_none();
            if is_unheard(Role::Proposer)
                && self.expects_proposer(acceptor)
                && !self.findings.has("low-tolerance")
            {
                self.report_port(Role::Proposer, id);
                self.findings.suggest([Remedy::Start(Role::Proposer, id), Remedy::RepairNetwork]);
            }
            if is_unheard(Role::Learner) && self.expects_learner(acceptor) {
                self.report_port(Role::Learner, id);
                self.findings.suggest([Remedy::RepairNetwork]);
            }
        }
    }

    fn is_settled_node(&self, acceptor: &ObservedProcess) -> bool {
        let (cluster, id) = (self.cluster, acceptor.sender.id);
        cluster.is_node(id)
            && acceptor.is_full_member()
            && acceptor.before.is_some()
            && !self.is_deaf(acceptor)
            && cluster.listed(id).is_none_or(|node| node.successor.is_none())
            && self.roles_of(acceptor).all(|role| role.last.status.up_ms.get() >= START_MS)
    }

    /// The roles that are heard from the process of this acceptor, including the acceptor.
    fn roles_of(&self, acceptor: &ObservedProcess) -> impl Iterator<Item = &ObservedProcess> {
        let sender = acceptor.sender;
        let running =
            Role::GROUPS.into_iter().filter_map(move |role| self.cluster.running(role, sender.id, self.now));
        running.filter(move |other| other.sender == sender || are_siblings(sender, other.sender))
    }

    /// A separate acceptor may run among nodes, and needs no proposer.
    fn expects_proposer(&self, acceptor: &ObservedProcess) -> bool {
        self.listed_proposer_port(acceptor.sender.id).is_some() || self.roles_of(acceptor).count() > 1
    }

    /// Whether the node has said twice that its replica runs, and the replica is not busy.
    fn expects_learner(&self, acceptor: &ObservedProcess) -> bool {
        self.cluster.pulse(acceptor.sender.id).is_some_and(|pulse| {
            self.roles_of(acceptor).any(|role| role.sender == pulse.sender)
                && pulse.health.condition() == ReplicaCondition::Running
                && pulse.at > pulse.since + self.cluster.period() / 2
                && pulse.age() < self.cluster.conf.period
        })
    }

    fn listed_proposer_port(&self, id: u16) -> Option<u16> {
        self.cluster.listed(id).map(|node| node.ports[1]).filter(|port| *port != 0)
    }

    /// The port of this role on the other nodes, if they all use the same one.
    fn common_port(&self, role: Role) -> Option<u16> {
        let peers = self.cluster.live(role, self.now).filter(|peer| self.cluster.is_part_of_node(peer));
        let ports: Vec<u16> = peers.map(|peer| peer.address.port()).collect();
        ports.get(1).copied().filter(|port| ports.iter().all(|other| other == port))
    }

    fn report_port(&mut self, role: Role, id: u16) {
        let (part, effect, listed, otherwise) = match role {
            Role::Proposer => (
                "proposer",
                "it may be unable to lead",
                self.listed_proposer_port(id),
                "If that host runs separate roles, start its proposer",
            ),
            _ => ("replica", "calls there may time out", None, "If the port is open, read the node's log"),
        };
        let port = listed.or_else(|| self.common_port(role));
        let port =
            port.map_or_else(|| format!("the UDP port of the {role}s"), |port| format!("UDP port {port}"));
        self.findings.problem(
            "partly-heard",
            format!("{} runs, but its {part} is not heard, so {effect}", self.node_name(id)),
            format!("open {port} in the firewall of its host. {otherwise}"),
        );
    }
}
