//! The roles of a node take their log, their member list and the right to their id from its acceptor.
//!
//! Only the acceptor has a disk. The configuration may be outdated, and the first peer that answers may belong to a
//! second log.

use super::slot::RoleSlot;
use super::{HostedRole, Node};
use crate::protocol::Nanos;
use crate::protocol::acceptor::Tenancy;
use wire::{MemberList, Role};

impl<M> Node<M> {
    /// A role has started, and is not among the slots yet.
    pub(super) fn seat(&mut self, now: Nanos, slot: &mut RoleSlot) {
        if slot.name() == Role::Acceptor {
            return self.follow_acceptor(now, slot);
        }
        // The acceptor's own list may not be durable yet.
        let list = self.driver(Role::Proposer).and_then(|driver| driver.out.members());
        slot.follow(now, self.tenancy, list.filter(|list| list.log == self.tenancy.home_log));
    }

    /// Passes on what has changed, if this role is the acceptor and its disk has that.
    #[inline]
    pub(super) fn follow_acceptor(&mut self, now: Nanos, slot: &mut RoleSlot) {
        if let HostedRole::Acceptor(acceptor) = &slot.role
            && let tenancy = acceptor.tenancy(slot.driver.out.is_durable())
            && tenancy != self.tenancy
            && slot.driver.out.is_membership_durable()
            // An acceptor that becomes blank in a new epoch records no list. It may still have counted its own
            // unwritten instances for the seal.
            && (acceptor.state().membership().is_member() || !slot.driver.out.is_ahead_of_disk())
        {
            self.share_tenancy(now, tenancy, acceptor.state().membership().list());
            tenancy.tell(slot.driver.host_mut());
        }
    }

    #[cold]
    pub(super) fn share_tenancy(&mut self, now: Nanos, tenancy: Tenancy, list: Option<&MemberList>) {
        self.tenancy = tenancy;
        self.slots.iter_mut().flatten().for_each(|slot| slot.follow(now, tenancy, list));
    }
}

impl RoleSlot {
    fn follow(&mut self, now: Nanos, tenancy: Tenancy, list: Option<&MemberList>) {
        tenancy.tell(self.driver.host_mut());
        if let Some(list) = list {
            self.driver.out.follow_members(list);
        }
        let resumes = core::mem::replace(&mut self.awaits_seat, tenancy.must_wait) && !tenancy.must_wait;
        self.wants_turn |= resumes;
        if let HostedRole::Proposer(proposer) = &mut self.role {
            proposer.listing = tenancy.listing;
            if resumes {
                self.start(now); // it must listen for a leader before it campaigns
            }
        }
    }
}
