//! Changes of members that are under way.

use super::ClusterJudge;
use crate::text::grouped;
use alloc::format;
use wire::Role;

impl ClusterJudge<'_> {
    pub(super) fn members(&mut self) {
        let Some(list) = &self.cluster.members else { return };
        for node in list.nodes.iter().filter(|node| !node.seat.votes()) {
            let id = node.id;
            let (message, advice) = match self
                .cluster
                .live(Role::Acceptor, self.now)
                .find(|one| one.sender.id == id)
            {
                Some(acceptor) => (
                    format!("node {id} is joining, and lacks {} instances", grouped(acceptor.last.lag)),
                    "wait; it votes once it has caught up".into(),
                ),
                None => (
                    format!("node {id} was added on {}, and does not run", node.host),
                    format!(
                        "start it there with `paxos node {id} --join`, or undo that with `paxos member remove {} {id}`",
                        self.conf()
                    ),
                ),
            };
            self.findings.warning("joining", message, advice);
        }
    }
}
