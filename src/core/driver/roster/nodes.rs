//! Which of the processes that are heard form nodes.

use super::{Roster, of_role, place};
use crate::protocol::Nanos;
use crate::protocol::kinship::are_siblings;
use core::net::SocketAddr;
use wire::{ProcessId, Role};

impl Roster {
    /// Whether groups are unicast, and nobody has proposed or campaigned for a heartbeat.
    #[inline]
    pub fn is_idle(&self, now: Nanos) -> bool {
        self.is_unicast() && now >= self.beats.active + self.heartbeat
    }

    /// The proposers of other nodes whose last heartbeat has come, with their addresses.
    pub fn punctual_nodes(&self, now: Nanos) -> impl Iterator<Item = (ProcessId, SocketAddr)> {
        of_role(&self.heard, Role::Proposer)
            .iter()
            .filter(move |known| known.sender.id != self.me.id && now < known.at + self.heartbeat * 9 / 8)
            .map(|known| (known.sender, known.address))
            .filter(|proposer| self.roles_of_node(*proposer).any(|(role, _)| role == Role::Acceptor))
    }

    /// The roles of this proposer's node that are heard, apart from its client, with their addresses.
    pub fn roles_of_node(
        &self,
        (proposer, at): (ProcessId, SocketAddr),
    ) -> impl Iterator<Item = (Role, SocketAddr)> {
        [Role::Acceptor, Role::Proposer, Role::Learner].into_iter().filter_map(move |role| {
            let known = &self.heard[place(&self.heard, role, proposer.id).ok()?];
            (are_siblings(proposer, known.sender) && known.address.ip() == at.ip())
                .then_some((role, known.address))
        })
    }
}
