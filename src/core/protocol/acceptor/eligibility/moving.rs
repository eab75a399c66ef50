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

use super::{AcceptorTimer, Eligibility, Nanos, has_vote};
use crate::limits::{ACCEPTORS_MAX, MS};
use crate::protocol::notice::{Notice, Stop};
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::rights::Hold;
use core::net::{IpAddr, SocketAddr};
use wire::{Ballot, Body, JoinAnswer, Members, Packet, ProcessId, Role};
use zerocopy::FromZeros;

/// An acceptor on probation announces itself at least this often.
const REPEAT: Nanos = 100 * MS;
/// See [`Members::cause`].
const LACKS_VOTES: u8 = 9;

#[derive(Default)]
pub(super) struct MoveWatch {
    /// It matters only while [`Hold::Moved`] applies.
    probation: Probation,
    /// The most that each other voter has announced.
    seats: heapless::Vec<SeatProgress, ACCEPTORS_MAX>,
}

#[derive(Default)]
struct Probation {
    /// Since when it has heard a majority.
    heard_since: Option<Nanos>,
    announces_at: Nanos,
    has_explained: bool,
}

struct SeatProgress {
    sender: ProcessId,
    site: (IpAddr, u16),
    progress: Progress,
}

/// What a disk holds. It never falls as long as a seat keeps its disk, and a new disk has a later
/// epoch or life.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Progress {
    epoch: u16,
    life: u64,
    promised: Ballot,
    top: u64,
}

impl Progress {
    fn of(announcement: &JoinAnswer) -> Progress {
        let (promised, life) = (announcement.ballot.get(), announcement.life.get());
        Progress { epoch: promised.epoch(), life, promised, top: announcement.top.get() }
    }
}

impl Eligibility {
    /// At its start, before any name is resolved.
    pub(super) fn begin_probation(&mut self, state: &AcceptorState, out: &Outbox) {
        self.set_probation(self.may_have_moved(state, out));
    }

    fn set_probation(&mut self, applies: bool) {
        self.holds.set(Hold::Moved, applies);
        (self.moves.probation, self.identity.defends_id) = (Probation::default(), !applies);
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
        let probation = &mut self.moves.probation;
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
                let is_twin = Progress::of(body).epoch >= membership.epoch();
                if is_twin && self.holds.has(Hold::Moved) && self.new_site(state, out).is_some() {
                    out.stop(Stop::Twin { at: from });
                }
            }
            Body::JoinAnswer(body, _)
                if body.joiner.get() == 0 && membership.voters().contains(&sender.id) =>
            {
                // With multicast each start has another port.
                let site = (from.ip(), if out.host().is_unicast { from.port() } else { 0 });
                self.moves.seats.retain(|seat| membership.voters().contains(&seat.sender.id));
                let ahead = self.moves.note(SeatProgress { sender, site, progress: Progress::of(body) });
                if let Some(Progress { life, .. }) = ahead {
                    let (life, culprit) = (life.into(), sender.id.into());
                    let objection = Members {
                        life,
                        declined: 1.into(),
                        culprit,
                        cause: LACKS_VOTES,
                        ..Members::new_zeroed()
                    };
                    out.send(To::Peer(from), &objection, &[]);
                }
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

impl MoveWatch {
    /// Notes an announcement. Returns what its seat has announced in another start at another site,
    /// if that is more.
    fn note(&mut self, new: SeatProgress) -> Option<Progress> {
        match self.seats.iter_mut().find(|seat| seat.sender.id == new.sender.id) {
            Some(known) if new.progress < known.progress => {
                return (new.site != known.site && new.sender != known.sender).then_some(known.progress);
            }
            Some(known) => *known = new,
            None => _ = self.seats.push(new), // there is room for all voters
        }
        None
    }
}
