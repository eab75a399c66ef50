//! How the voters change inside one log [Lamport01 §3, RSM-Reconf].
//!
//! The log decides its own [`MemberList`]. An *epoch* is a run of instances with one set of voters. A list
//! that is a *seal* names the next set, and the instance with which that one begins.
//!
//! 1. **A ballot belongs to one epoch**, and only the voters of that epoch count in it (invariant 21). A
//!    process ignores the ballots of an epoch until it has its list.
//! 2. **A leader proposes an instance only in that instance's epoch.** The next epoch begins a whole pipeline
//!    after its seal, and no leader proposes further ahead of what it has applied. So it always knows. Nothing
//!    of the old epoch is ever accepted after its end, and no process has to take anything back.
//! 3. **The next epoch begins once a majority of its voters holds the old one on their disks.** So a node that
//!    leaves takes nothing with it. Any acceptor or proposer may count their reports, and anybody who has the new
//!    list may pass it on.
//! 4. **The seal names the life of each voter.** Only that life enters the epoch without help, because it
//!    cannot have voted there and forgotten it. Any other life is blank there, and gets help from the voters
//!    of that epoch alone. So each epoch is a fixed set to [`super::membership`], whose proof holds unchanged.
//! 5. **A seat passes to another host only with a new epoch** (invariant 24). A *successor* first copies the log
//!    under the id of a voter, and says nothing in that name. In the seal that swaps them, rules 3 and 4 apply to
//!    the successor alone, as they would to a node with a new id.
//!
//! An acceptor that has lost its disk during a seal thus counts as lost until it has joined the new epoch.
//!
//! A list names its log, and a fork or a migration forgets it. So a copy of a log never leads to the members
//! of the original. `paxos-tests/search/model/seal.rs` checks these rules.

use super::sessions::{EntryVerdict, Sessions};
use super::succession::LogPhase;
use crate::protocol::round_limit;
use wire::{Body, Entry, ListedNode, MemberList, Packet, Role, Seat, flags};

/// A node as its acceptor knows it. Both numbers are 0 before the first list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The version of the newest list that has the node.
    pub version: u32,
    /// See [`wire::ListedNode::since`].
    pub since: u32,
}

/// Counts who holds the whole of a sealed epoch (rule 3). Bit i stands for the i-th voter after the seal, so each
/// list needs a new tally.
///
/// Proposers count as well as acceptors. So a seal needs only the links that a decision needs, and a filter between
/// acceptors cannot stop a cluster that serves (invariant 25).
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct SealTally(u16);

impl SealTally {
    /// Counts a packet if it is the report of an acceptor that has this very list.
    pub fn count(&mut self, list: &MemberList, packet: &Packet<'_>) {
        if let Body::Members(body, bytes) = packet.body
            && packet.sender.role == Role::Acceptor
            && MemberList::identify(bytes) == Some((list.log, list.version))
        {
            self.note(list, packet.sender.id, packet.has(flags::WAITING), body.holds_until.get());
        }
    }

    /// The acceptor with this id has this list, and holds the log below this instance.
    pub fn note(&mut self, list: &MemberList, id: u16, is_successor: bool, holds_until: u64) {
        let is_sender = |node: &ListedNode| (node.id, node.seat == Seat::Succeeded) == (id, is_successor);
        if list.ends.is_some_and(|ends| holds_until >= ends)
            && let Some(at) = list.next_voters().position(is_sender)
        {
            self.0 |= 1 << at;
        }
    }

    /// The first list of the next epoch, once that may begin.
    pub fn next_list(self, list: &MemberList) -> Option<MemberList> {
        let is_held = 2 * self.0.count_ones() as usize > list.next_voters().count();
        is_held.then(|| list.successor()).flatten()
    }
}

/// The epoch that a packet speaks of. It is 0 for packets that mean the same in all of them.
#[inline]
pub fn epoch_of(packet: &Packet<'_>) -> u16 {
    match packet.body {
        Body::Witness(body, _) => body.epoch.get(),
        Body::ReadIndex(body, _) => body.epoch.get(),
        _ => round_limit::ballot(packet).epoch(),
    }
}

/// The nodes without a vote that the next list removes or replaces. That needs no seal.
pub fn dropped_newcomers(present: &MemberList, next: &MemberList) -> impl Iterator<Item = u16> {
    let dropped = present.nodes.iter().filter(move |node| {
        node.seat == Seat::Joining && next.node(node.id).is_none_or(|kept| kept.since != node.since)
    });
    dropped.map(|node| node.id)
}

impl Sessions {
    /// A leader of this epoch may propose only instances below, as far as the log is applied.
    #[inline]
    pub fn epoch_end(&self, epoch: u16) -> u64 {
        match &self.members {
            Some(list) if list.epoch > epoch => 0,
            Some(list) if list.epoch == epoch => list.ends.unwrap_or(u64::MAX),
            _ => u64::MAX,
        }
    }

    /// Whether this list would count if it were decided now. A leader may find one that its predecessor
    /// made of an older list, and must propose that again.
    pub fn takes_members(&self, list: &MemberList) -> bool {
        self.level >= list.level()
            && self.phase == LogPhase::Open
            && list.version == self.members.as_ref().map_or(1, MemberList::next_version)
    }

    /// Whether the applied log has removed or replaced this node, or sealed its last epoch.
    pub fn has_dropped(&self, log_id: u32, id: u16, listing: Listing) -> bool {
        let stays = |node: &ListedNode| node.since == listing.since && !node.seat.leaves();
        let list = self.members.as_ref().filter(|list| list.log == log_id && list.version >= listing.version);
        list.is_some_and(|list| !list.node(id).is_some_and(stays))
    }

    /// Applies an entry that belongs to no session and is no [`wire::Control`].
    #[cold]
    pub(super) fn apply_members(&mut self, entry: &Entry<'_>) -> EntryVerdict {
        let Some(list) = MemberList::of(entry) else { return EntryVerdict::Checkpoint };
        if self.takes_members(&list) {
            let leavers = list.nodes.iter().filter(|node| node.seat.leaves());
            leavers.for_each(|node| self.saved.retire(node.id));
            if let Some(last) = self.members.take() {
                let present = last.successor().unwrap_or(last);
                dropped_newcomers(&present, &list).for_each(|id| self.saved.retire(id));
            }
            self.members = Some(list);
        }
        EntryVerdict::Control
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::members::founder;
    use wire::{Batch, ServiceName, level};

    #[test]
    fn a_newcomer_that_is_removed_takes_its_saved_position_along() {
        let node = |id| founder(id, "db".into(), [0, 0]);
        let nodes = alloc::vec![node(1), ListedNode { seat: Seat::Joining, ..node(2) }];
        let mut list = MemberList { version: 2, nodes, ..MemberList::default() };
        let mut sessions = Sessions::default();
        (sessions.level, sessions.members) = (level::stored::MEMBERS, Some(list.clone()));
        sessions.saved.record(ServiceName::NONE, 1, 5, 10);
        sessions.saved.record(ServiceName::NONE, 2, 9, 11);
        list.version += 1;
        list.nodes.pop();
        let bytes = list.to_batch().unwrap();
        sessions.apply_members(&Batch::parse(&bytes).unwrap().entries().next().unwrap());
        assert!(sessions.saved.iter().eq([(1, 5)]));
    }
}
