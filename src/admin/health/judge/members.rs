//! Changes of members that are under way, and nodes whose files lag behind them.

use super::ClusterJudge;
use crate::health::cluster::address_text;
use crate::text::grouped;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use wire::{ListedNode, Role};

impl ClusterJudge<'_> {
    pub(super) fn members(&mut self) {
        for node in self.cluster.members.iter().flat_map(|list| &list.nodes) {
            self.newcomer(node);
            self.outdated_file(node);
        }
    }

    fn newcomer(&mut self, node: &ListedNode) {
        let (id, conf, listed) = (node.id, self.conf(), address_text(&node.host, node.ports[0]));
        let (message, advice) = match (&node.successor, self.cluster.running(Role::Acceptor, id, self.now)) {
            (Some(next), _) => (
                format!("node {id} keeps its vote until its successor on {} has caught up", next.host),
                format!(
                    "if the successor does not run yet, {}. To keep the old host, run `paxos member replace {conf} {id} {}`",
                    self.join_advice(id),
                    if listed.is_empty() { "OLD-HOST" } else { &listed }
                ),
            ),
            _ if node.seat.votes() => return,
            (None, Some(acceptor)) => (
                format!("node {id} is joining, and lacks {} instances", grouped(acceptor.last.lag)),
                "wait; it votes once it has caught up. If it does not, check that it reaches every other node".into(),
            ),
            (None, None) => (
                format!("node {id} was added on {}, and does not run", node.host),
                format!("{}. To undo that, run `paxos member remove {conf} {id}`", self.join_advice(id)),
            ),
        };
        self.findings.warning("joining", message, advice);
    }

    fn join_advice(&self, id: u16) -> String {
        let cluster = self.cluster;
        let voters = cluster.live(Role::Acceptor, self.now).filter(|one| !cluster.is_newcomer(one));
        let seed = voters.filter_map(|voter| cluster.listed(voter.sender.id)).find(|seed| seed.ports[0] != 0);
        let key = if cluster.conf.keys.is_empty() { "" } else { " --key KEY-FILE" };
        let command = match seed {
            Some(seed) => {
                format!("`paxos node {id} --join {}{key}`", address_text(&seed.host, seed.ports[0]))
            }
            None => "the command that `paxos member` has printed".into(),
        };
        match self.has_service() {
            true => format!("start your program there. A node without a replica starts with {command}"),
            false => format!("start it there with {command}"),
        }
    }

    fn outdated_file(&mut self, node: &ListedNode) {
        let Some(acceptor) = self.cluster.running(Role::Acceptor, node.id, self.now) else { return };
        let Some(seat) = &acceptor.seat else { return };
        if seat.could_found {
            let founders: Vec<String> = self.cluster.local.founders.iter().map(u16::to_string).collect();
            self.findings.warning(
                "could-found",
                format!(
                    "{} still has its first configuration, and could begin a second log if it lost its disk",
                    self.node_name(node.id)
                ),
                format!(
                    "add the line `founders {}` to its configuration, and restart it",
                    founders.join(",")
                ),
            );
        }
        if let Some(own) = &seat.address {
            let listed = address_text(&node.host, node.ports[0]);
            self.findings.warning(
                "address-differs",
                format!("the configuration of node {} places it at {own}, but the member list has {listed}", node.id),
                "the leader updates the list by itself once a majority works. If the node was not meant to move, \
                 correct its configuration and restart it",
            );
        }
    }
}
