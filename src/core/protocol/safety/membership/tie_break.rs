//! Acceptors without disks that have founded two logs at once agree on the one with the higher id.
//!
//! Neither log has a majority, and neither may be given up: the acceptors that are not heard could belong
//! to it. But an acceptor that has accepted nothing, and is a founder of both logs in its present life,
//! can change sides. It keeps its promise and has no vote to forget. To the other log it is a founder
//! that has heard of the founding late.

use super::{Membership, REMEMBERED};
use crate::protocol::Nanos;
use crate::protocol::outbox::Outbox;
use wire::{FoundingMember, NewLog, Packet};

impl Membership {
    /// Repeats who has founded this log, if one of them is heard in a log with a lower id.
    pub(super) fn invite_rivals(&self, now: Nanos, out: &mut Outbox) {
        let is_rival = |(id, _): &(u16, u64)| {
            let elsewhere = self.acceptors.index(*id).and_then(|at| self.elsewhere[at]);
            elsewhere.is_some_and(|(log_id, heard)| log_id < self.log_id && now < heard + REMEMBERED)
        };
        if self.founders.iter().any(is_rival) {
            self.tell_founders(out);
        }
    }

    /// Returns whether this member goes over to the log of this packet. It must have accepted nothing.
    pub(super) fn changes_sides(
        &mut self,
        packet: &Packet<'_>,
        body: &NewLog,
        members: &[FoundingMember],
    ) -> bool {
        let (own, other) = (self.log_id, packet.header.log.get());
        let is_fellow = |at: &usize| *at == self.at || self.members[*at] > 0 && self.elsewhere[*at].is_none();
        let has_majority = (0..self.acceptors.len()).filter(is_fellow).count() >= self.acceptors.majority();
        // An acceptor with another life there may have voted here, and forgotten it.
        let is_unchanged = |member: &FoundingMember| {
            let known = self.acceptors.index(member.id.get()).map(|at| self.lives.of(at));
            known.is_some_and(|life| life == 0 || life == member.life.get())
        };
        let is_empty = body.recovered_until.get() == 0 && self.blind_until == 0;
        if own == 0 || other <= own || has_majority || !is_empty || !members.iter().all(is_unchanged) {
            return false;
        }
        self.log_id = 0;
        if !self.founded(packet, body, members) {
            self.log_id = own;
            return false;
        }
        self.elsewhere.iter_mut().for_each(|heard| _ = heard.take_if(|(log_id, _)| *log_id == other));
        self.stranded_since = None;
        true
    }
}
