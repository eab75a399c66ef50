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
//!    leaves takes nothing with it. From then on anybody who has the new list may pass it on.
//! 4. **The seal names the life of each voter.** Only that life enters the epoch without help, because it
//!    cannot have voted there and forgotten it. Any other life is blank there, and gets help from the voters
//!    of that epoch alone. So each epoch is a fixed set to [`super::membership`], whose proof holds unchanged.
//!
//! An acceptor that has lost its disk during a seal thus counts as lost until it has joined the new epoch.
//!
//! A list names its log, and a fork or a migration forgets it. So a copy of a log never leads to the members
//! of the original. `paxos-tests/model/seal.rs` checks these rules.

use super::sessions::{EntryVerdict, Sessions};
use super::succession::LogPhase;
use crate::protocol::round_limit;
use wire::{Body, Entry, MemberList, Packet, Seat, level};

/// The epoch that a packet speaks of. It is 0 for packets that mean the same in all of them.
#[inline]
pub fn epoch_of(packet: &Packet<'_>) -> u16 {
    match packet.body {
        Body::Witness(body, _) => body.epoch.get(),
        _ => round_limit::ballot(packet).epoch(),
    }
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
        self.level >= level::MEMBERS
            && self.phase == LogPhase::Open
            && list.version == self.members.as_ref().map_or(1, MemberList::next_version)
    }

    /// Applies an entry that belongs to no session and is no [`wire::Control`].
    #[cold]
    pub(super) fn apply_members(&mut self, entry: &Entry<'_>) -> EntryVerdict {
        let Some(list) = MemberList::of(entry) else { return EntryVerdict::Checkpoint };
        if self.takes_members(&list) {
            let leavers =
                list.nodes.iter().filter(|node| matches!(node.seat, Seat::Leaving | Seat::Replaced));
            leavers.for_each(|node| self.saved.retire(node.id));
            self.members = Some(list);
        }
        EntryVerdict::Control
    }
}
