//! Finds the hosts that a new member list names.
//!
//! A newcomer knows only the other nodes, so clients and learners must come to it before it leads. A replaced host
//! gets its copies for as long as it is heard, because it may lead until its epoch ends. It must not hide its
//! successor meanwhile.

use super::{Roster, RosterEntry, place};
use crate::driver::ListedMember;
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::{Outbox, To};
use core::net::SocketAddr;
use wire::{ProcessId, Role};

#[derive(Default)]
pub(super) struct Replacements {
    /// The latest addresses that a member list has dropped.
    retired: heapless::HistoryBuf<SocketAddr, { 4 * ACCEPTORS_MAX }>,
    follows_list: bool,
    /// The members that are not heard get a greeting in the next turn.
    owes_greetings: bool,
}

impl Replacements {
    /// A member list has come.
    pub(super) fn note(&mut self, before: &[ListedMember], after: &[ListedMember]) {
        // A second entry of a member comes from the file, which may still have the replaced host.
        let first = |like: &ListedMember| after.iter().find(|one| (one.role, one.id) == (like.role, like.id));
        let is_kept = |address: &SocketAddr| {
            after.iter().filter_map(first).any(|member| member.addresses.contains(address))
        };
        for address in before.iter().flat_map(|member| &member.addresses) {
            if !is_kept(address) && !self.retired.contains(address) {
                self.retired.write(*address);
            }
        }
        (self.follows_list, self.owes_greetings) = (true, true);
    }

    /// A name has other addresses now.
    pub(super) fn note_resolved(&mut self) {
        self.owes_greetings |= self.follows_list;
    }

    /// Whether this member is silent, or only its replaced host is heard. It is false for `me`.
    pub(super) fn is_unheard(&self, member: &ListedMember, me: ProcessId, heard: &[RosterEntry]) -> bool {
        let is_replaced = |address| self.retired.contains(address) && !member.addresses.contains(address);
        (member.role, member.id) != (me.role, me.id)
            && place(heard, member.role, member.id).ok().is_none_or(|at| is_replaced(&heard[at].address))
    }
}

impl Roster {
    /// Greets the unheard members after each new list. A newcomer surely runs when a list gives it its vote.
    pub(super) fn greet_new_members(&mut self, out: &mut Outbox) {
        if !core::mem::take(&mut self.replacements.owes_greetings) {
            return;
        }
        let is_wanted = |member: &&ListedMember| {
            (self.me.role, member.role) != (Role::Client, Role::Acceptor)
                && self.replacements.is_unheard(member, self.me, &self.heard)
        };
        for address in self.listed.iter().filter(is_wanted).flat_map(|member| &member.addresses) {
            out.send(To::Peer(*address), &out.greeting(), &[]);
        }
    }
}
