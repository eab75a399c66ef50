//! Acceptors without disks that have founded two logs at once agree on the one with the higher id.
//!
//! Neither log has a majority, and neither may be given up: the acceptors that are not heard could belong
//! to it. But an acceptor that has accepted nothing, and is a founder of both logs in its present life,
//! can change sides. It keeps its promise and has no vote to forget. To the other log it is a founder
//! that has heard of the founding late.

use super::{CommonState, Member, REMEMBERED};
use crate::protocol::Nanos;
use crate::protocol::outbox::Outbox;
use wire::{Body, FoundingMember, Packet};

impl Member {
    /// Repeats who has founded this log, if one of them is heard in a log with a lower id.
    pub(super) fn invite_rivals(&self, common: &CommonState, now: Nanos, out: &mut Outbox) {
        let is_rival = |(id, _): &(u16, u64)| {
            let elsewhere = common.acceptors.index(*id).and_then(|at| common.sightings[at].elsewhere);
            elsewhere.is_some_and(|(log_id, heard)| log_id < self.log_id && now < heard + REMEMBERED)
        };
        if self.founders.iter().any(is_rival) {
            self.tell_founders(common, out);
        }
    }

    /// The member that this one becomes if it goes over to the log of this packet. It must have accepted nothing.
    pub(super) fn change_sides(&self, common: &mut CommonState, packet: &Packet<'_>) -> Option<Member> {
        let Body::NewLog(body, members) = packet.body else { return None };
        let other = packet.header.log.get();
        let is_fellow =
            |at: &usize| common.peers[*at].member_life > 0 && common.sightings[*at].elsewhere.is_none();
        let has_majority = common.others().filter(is_fellow).count() + 1 >= common.acceptors.majority();
        // An acceptor with another life there may have voted here, and forgotten it.
        let is_unchanged = |member: &FoundingMember| {
            let known = common.acceptors.index(member.id.get()).map(|at| common.lives.of(at));
            known.is_some_and(|life| life == 0 || life == member.life.get())
        };
        let is_empty = body.recovered_until.get() == 0 && common.blind_until == 0;
        if other <= self.log_id || has_majority || !is_empty || !members.iter().all(is_unchanged) {
            return None;
        }
        let member = Member::founder(common, packet)?;
        for sighting in &mut common.sightings {
            sighting.elsewhere.take_if(|(log_id, _)| *log_id == other);
        }
        Some(member)
    }
}
