//! Whom an acceptor hears. Only its status uses this.

use super::super::{Nanos, Setup};
use crate::limits::ACCEPTORS_MAX;
use wire::Ballot;
use wire::status::HEARS_LEADER;

#[derive(Default)]
pub struct Contacts {
    /// When each acceptor was last heard, in the order of the configuration.
    acceptors: [Option<Nanos>; ACCEPTORS_MAX],
    /// When a leader was whose proposals the acceptor would take.
    leader: Option<Nanos>,
}

impl Contacts {
    pub fn hears_acceptor(&mut self, now: Nanos, id: u16, setup: &Setup) {
        if let Some(at) = setup.acceptors.iter().position(|known| *known == id) {
            self.acceptors[at] = Some(now);
        }
    }

    pub fn hears_leader(&mut self, now: Nanos, ballot: Ballot, promised: Ballot) {
        if ballot >= promised {
            self.leader = Some(now);
        }
    }

    /// See [`wire::ProcessStatus::heard`].
    pub fn heard_lately(&self, now: Nanos, setup: &Setup) -> u16 {
        let is_recent = |heard: Option<Nanos>| heard.is_some_and(|at| now.saturating_sub(at) < setup.suspect);
        let each = setup.acceptors.iter().zip(self.acceptors).enumerate();
        let bits = each.map(|(at, (id, heard))| u16::from(*id == setup.me.id || is_recent(heard)) << at);
        bits.sum::<u16>() | if is_recent(self.leader) { HEARS_LEADER } else { 0 }
    }
}
