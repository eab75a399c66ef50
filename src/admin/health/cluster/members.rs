//! How the view follows the member list, so that an outdated file shows the present cluster.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::protocol::Nanos;
use alloc::format;
use wire::{Body, MemberList, Packet, Role};

impl ClusterView {
    /// Takes the list in a packet of this cluster, if it is news. That of another log replaces any.
    pub(super) fn hears_members(&mut self, now: Nanos, packet: &Packet<'_>) {
        let Body::Members(_, bytes) = packet.body else { return };
        let is_news =
            |(log, version)| self.members.as_ref().is_none_or(|old| old.log != log || old.version < version);
        let Some(list) =
            MemberList::identify(bytes).filter(|name| is_news(*name)).and_then(|_| MemberList::parse(bytes))
        else {
            return;
        };
        // A replaced node is gone as well, although its id stays.
        let old = self.members.take().filter(|old| old.log == list.log);
        let former = old.iter().flat_map(|old| &old.nodes);
        for node in former.filter(|node| list.node(node.id).is_none_or(|new| new.since != node.since)) {
            self.observed.retain(|(_, id, _), _| *id != node.id);
            self.pulses.remove(&node.id);
            self.departed.retain(|(id, _)| *id != node.id);
            self.departed.push((node.id, now));
        }
        if old.is_some() {
            self.event(now, format!("{list}"));
        }
        self.conf.acceptors = list.voters().map(|node| node.id).collect();
        self.members = Some(list);
    }

    /// Whether these are the last words of a node that has just left.
    pub(super) fn is_departing(&self, now: Nanos, id: u16) -> bool {
        let is_unlisted = self.members.as_ref().is_some_and(|list| list.node(id).is_none());
        let patience = if is_unlisted { 10 * self.period() } else { self.period() / 4 };
        self.departed.iter().any(|(departed, at)| *departed == id && now < at + patience)
    }

    /// Whether the node with this id copies the log, and does not vote yet.
    pub fn is_joining(&self, id: u16) -> bool {
        self.members.as_ref().and_then(|list| list.node(id)).is_some_and(|node| !node.seat.votes())
    }

    /// Whether this is an acceptor without a vote, of which nothing is expected.
    pub fn is_newcomer(&self, process: &ObservedProcess) -> bool {
        process.sender.role == Role::Acceptor && self.is_joining(process.sender.id)
    }
}
