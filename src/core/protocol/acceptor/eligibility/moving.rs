//! Tells a node that has moved from a copy of its disk (invariant 30).
//!
//! Both start at another address than the member list has, and a copy may even form a majority with
//! other copies. So such an acceptor begins on *probation*. It only announces what its disk holds,
//! and the other roles of its node wait. It ends if it meets its twin, or if another voter has
//! heard its seat announce more. Once it has heard a majority for twice the suspicion time, it
//! votes, and asks the leader to record the address.
//!
//! Without a list, or with multicast, an acceptor cannot know that it has moved. The objection of a
//! voter still ends it, but only after its first packets.

use super::objections::LACKS_VOTES;
use super::{AcceptorTimer, Eligibility, Nanos, has_vote};
use crate::limits::MS;
use crate::protocol::notice::{Notice, Stop};
use crate::protocol::outbox::Outbox;
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::rights::Hold;
use core::net::SocketAddr;
use wire::{Body, Packet, Role};

/// An acceptor on probation announces itself at least this often.
const REPEAT: Nanos = 100 * MS;

/// It matters only while [`Hold::Moved`] applies.
#[derive(Default)]
pub(super) struct Probation {
    /// Since when it has heard a majority.
    heard_since: Option<Nanos>,
    announces_at: Nanos,
    has_explained: bool,
}

impl Eligibility {
    /// At its start, before any name is resolved.
    pub(super) fn begin_probation(&mut self, state: &AcceptorState, out: &Outbox) {
        self.set_probation(self.may_have_moved(state, out));
    }

    fn set_probation(&mut self, applies: bool) {
        self.holds.set(Hold::Moved, applies);
        (self.probation, self.identity.defends_id) = (Probation::default(), !applies);
    }

    fn may_have_moved(&self, state: &AcceptorState, out: &Outbox) -> bool {
        let listing = out.host().whereabouts.as_ref().zip(self.staying_node(state));
        has_vote(state) && listing.is_some_and(|(host, node)| host.may_have_left(node))
    }

    /// Takes a turn on probation. Returns whether that goes on.
    #[cold]
    pub(crate) fn serve_probation(&mut self, now: Nanos, state: &AcceptorState, out: &mut Outbox) -> bool {
        let (voters, suspect) = (state.membership().voters(), self.setup.suspect);
        // No leader is among the contacts yet.
        let hears_majority =
            2 * self.contacts.heard_lately(now, &self.setup, voters).count_ones() as usize > voters.len();
        let (may_have_moved, has_moved) =
            (self.may_have_moved(state, out), self.new_site(state, out).is_some());
        let probation = &mut self.probation;
        probation.heard_since = hears_majority.then(|| probation.heard_since.unwrap_or(now));
        // The others ignore it until they have given up on the listed address, which takes longer
        // than `suspect`.
        if !may_have_moved || probation.heard_since.is_some_and(|since| now >= since + 2 * suspect) {
            self.set_probation(false);
            self.ask_for_move(now, state, out);
            return false;
        }
        if has_moved && !core::mem::replace(&mut probation.has_explained, true) {
            out.notice(Notice::Probation);
        }
        if now >= probation.announces_at {
            probation.announces_at = now + REPEAT.min(suspect / 10);
            state.announce(out);
        }
        out.arm(AcceptorTimer::Join, probation.announces_at);
        true
    }

    /// Looks at a packet of another acceptor, before the identity check.
    pub(super) fn watch_for_copies(
        &mut self,
        from: SocketAddr,
        packet: &Packet<'_>,
        state: &AcceptorState,
        out: &mut Outbox,
    ) {
        let (sender, membership) = (packet.sender, state.membership());
        let is_of_own_log = membership.is_member()
            && (packet.header.cluster.get(), packet.header.log.get())
                == (self.setup.layout.cluster, membership.log_id());
        match packet.body {
            _ if !is_of_own_log || sender == self.setup.me => {}
            Body::JoinAnswer(body, _) if body.joiner.get() == 0 && sender.id == self.setup.me.id => {
                // A host that had the seat earlier is no twin.
                let is_twin = body.ballot.get().epoch() >= membership.epoch();
                if is_twin && self.holds.has(Hold::Moved) && self.new_site(state, out).is_some() {
                    out.stop(Stop::Twin { at: from });
                }
            }
            Body::JoinAnswer(body, _)
                if body.joiner.get() == 0 && membership.voters().contains(&sender.id) =>
            {
                self.check_announcement(from, packet, body, state, out);
            }
            Body::Members(body, _) if (body.cause, body.culprit.get()) == (LACKS_VOTES, self.setup.me.id) => {
                // A disk that was only not mounted for a while has an earlier life, and rejoins as
                // usual.
                let has_moved = self.new_site(state, out).is_some();
                if has_moved || body.life.get() == membership.life() {
                    out.stop(Stop::StaleCopy { witness: sender.id });
                }
            }
            _ => {}
        }
    }

    /// On probation it only finds out whom it hears.
    pub(super) fn hears_on_probation(&mut self, now: Nanos, packet: &Packet<'_>, state: &AcceptorState) {
        if packet.sender.role == Role::Acceptor
            && [0, state.membership().log_id()].contains(&packet.header.log.get())
        {
            self.contacts.hears_acceptor(now, packet.sender.id, state.membership().voters());
        }
    }
}
