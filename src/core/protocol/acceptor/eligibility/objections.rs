//! What a voter tells a peer that has announced less than its [mark](crate::protocol::safety::marks), and
//! what that peer does.
//!
//! The peer [withholds its log](super::matching) at its start until others have answered its questions. A voter
//! answers only a start that it has cleared, so a lost objection cannot pass for consent.

use super::{Eligibility, Nanos};
use crate::journal::PeerMark;
use crate::protocol::notice::Notice;
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::marks::MarkVerdict;
use crate::protocol::safety::membership::MembershipChange;
use core::net::SocketAddr;
use wire::{JoinAnswer, Members, Objection, Packet};
use zerocopy::FromZeros;

/// See [`Members::cause`].
pub(super) const LACKS_VOTES: u8 = 9;

impl Eligibility {
    /// Another voter of the same log has announced how far it has come.
    pub(super) fn check_announcement(
        &mut self,
        from: SocketAddr,
        packet: &Packet<'_>,
        body: &JoinAnswer,
        state: &AcceptorState,
        out: &mut Outbox,
    ) {
        let sender = packet.sender;
        let new = PeerMark {
            id: sender.id,
            log: packet.header.log.get(),
            start: sender.incarnation,
            site: SocketAddr::new(from.ip(), if out.host().is_unicast { from.port() } else { 0 }),
            life: body.life.get(),
            promised: body.ballot.get(),
            top: body.top.get(),
        };
        match self.marks.note(new, state.membership().voters()) {
            MarkVerdict::Sound => {}
            MarkVerdict::Copy(known) => {
                let (life, culprit, declined) = (known.life.into(), sender.id.into(), 1.into());
                let objection =
                    Members { life, declined, culprit, cause: LACKS_VOTES, ..Members::new_zeroed() };
                out.send(To::Peer(from), &objection, &[]);
            }
            MarkVerdict::WentBack(known) => {
                let (start, ballot, top) = (new.start.into(), known.promised.into(), known.top.into());
                out.send(To::Peer(from), &Objection { start, ballot, top }, &[]);
            }
        }
    }

    /// A peer says that this disk has gone back. Once a majority has decided more together with this start,
    /// its new order stands, and only the comparison of logs can settle the rest.
    pub(super) fn on_objection(
        &mut self,
        now: Nanos,
        witness: u16,
        objection: &Objection,
        state: &mut AcceptorState,
        out: &mut Outbox,
    ) -> MembershipChange {
        let is_heeded = objection.start == self.setup.me.incarnation
            && (state.membership().remembered().map(|(_, life)| life), state.complete_until())
                == self.at_start;
        if !is_heeded {
            return MembershipChange::None;
        }
        out.notice(Notice::WentBack { witness });
        // The witness may be away at the next start, so the acceptor stores the mark of its own life.
        let own = PeerMark {
            id: self.setup.me.id,
            log: state.membership().log_id(),
            start: self.setup.me.incarnation,
            site: self.setup.address,
            life: state.membership().life(),
            promised: objection.ballot.get(),
            top: objection.top.get(),
        };
        self.marks.note(own, state.membership().voters());
        state.distrust_memory(now, out)
    }
}
