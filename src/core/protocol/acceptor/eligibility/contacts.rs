//! Whom an acceptor hears. Its status and its probation use this.

use crate::limits::ACCEPTORS_MAX;
use crate::protocol::{Nanos, Setup};
use crate::tolerance::mask;
use wire::Ballot;
use wire::status::HEARS_LEADER;

#[derive(Default)]
pub(crate) struct Contacts {
    /// Each voter's id and when it was last heard, at its place among the voters.
    acceptors: [Option<(u16, Nanos)>; ACCEPTORS_MAX],
    /// When a leader was whose proposals the acceptor would take.
    leader: Option<Nanos>,
}

impl Contacts {
    pub(crate) fn hears_acceptor(&mut self, now: Nanos, id: u16, voters: &[u16]) {
        if let Some(at) = voters.iter().position(|known| *known == id) {
            self.acceptors[at] = Some((id, now));
        }
    }

    pub(crate) fn hears_leader(&mut self, now: Nanos, ballot: Ballot, promised: Ballot) {
        if ballot >= promised {
            self.leader = Some(now);
        }
    }

    /// See [`wire::ProcessStatus::heard`].
    pub(crate) fn heard_lately(&self, now: Nanos, setup: &Setup, voters: &[u16]) -> u16 {
        let is_recent = |heard: Option<Nanos>| heard.is_some_and(|at| now.saturating_sub(at) < setup.suspect);
        let hears =
            |id| self.acceptors.iter().flatten().any(|(known, at)| *known == id && is_recent(Some(*at)));
        mask(voters.iter().map(|id| *id == setup.me.id || hears(*id)))
            | if is_recent(self.leader) { HEARS_LEADER } else { 0 }
    }
}
