//! The part of a host's turn that serves the calls.
//!
//! It has two halves, because the library holds other locks for the learner than for the client. The
//! replica's thread and the simulator take both. A turn of the library's hub takes only the single
//! steps that a plain call or read needs, and leaves all else to that thread.

use super::calls::Calls;
use super::{Briefing, Replica};
use crate::protocol::Nanos;
use crate::protocol::client::Client;
use crate::protocol::learner::Learner;
use crate::protocol::safety::sessions::Session;

/// What the first half of a turn leaves for the host, and for the second half.
#[derive(Clone, Copy, Debug)]
pub struct CallTurn {
    /// When the host should come back for a tick.
    pub tick: Option<Nanos>,
    /// The learner should take a turn, to ask for new reads.
    pub wakes_learner: bool,
    /// See [`Replica::keeps_up`].
    pub keeps_up: bool,
}

impl Replica {
    /// Passes the result of [`Replica::brief`] to the calls, completes the confirmed reads, and requests the
    /// others. The host must have applied all delivered values.
    #[inline]
    pub fn begin_turn(
        &self,
        now: Nanos,
        briefing: Briefing,
        calls: &mut Calls,
        learner: &mut Learner,
    ) -> CallTurn {
        let tick = calls.brief(now, briefing, learner.session(learner.id()));
        if self.is_current(learner) {
            calls.complete_reads(now, learner);
        } else if self.is_following() && self.failures.is_behind() {
            let session = self.failures.applied_session(learner.session(learner.id()));
            calls.complete_reads_below(self.failures.readable_until(), now, &session);
        }
        CallTurn { tick, wakes_learner: calls.request_reads(learner), keeps_up: self.keeps_up(learner) }
    }

    /// Lets the calls advance, and submits the queued ones. Returns whether the client should take a turn.
    /// `latest` is as for [`Replica::advance`]. A host may skip this unless [`Calls::needs_client`] or
    /// [`Replica::has_notes`].
    #[inline]
    pub fn end_turn(
        &mut self,
        turn: CallTurn,
        calls: &mut Calls,
        latest: &Session,
        client: &mut Client,
        now: &dyn Fn() -> Nanos,
    ) -> bool {
        if turn.keeps_up {
            self.advance(calls, latest, client);
        }
        if self.failures.set_session(client.certain_session()) {
            self.digests.announce();
        }
        self.failures.submit(latest, client) | calls.submit(client, now)
    }
}
