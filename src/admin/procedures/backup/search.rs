//! Which learner a backup asks for a state, and when it gives up.

use crate::limits::MS;
use crate::protocol::Nanos;
use alloc::vec::Vec;
use core::net::SocketAddr;

/// After this much silence the next peer is asked as well. A snapshot may stop its replica for as long,
/// so all are asked only if the first seems stuck.
pub(super) const PATIENCE: Nanos = 10_000 * MS;
/// The pause before a peer is asked again. A replica offers nothing while it starts, and may be busy.
const PAUSE_AFTER_NOTHING: Nanos = 1_000 * MS;
const PAUSE_AFTER_FAILURE: Nanos = 4_000 * MS;
/// How often a peer may fail. Each failure can leave a part of a state in the file.
const FAILURES_MAX: u32 = 3;

/// How a request to a peer stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Running,
    /// The peer offers no state at present.
    Nothing,
    /// The backup has a state of that peer's service.
    Done,
    Failed,
}

struct Peer {
    address: SocketAddr,
    attempt: Attempt,
    /// When the last attempt began, brought something, or ended.
    heard: Nanos,
    failures: u32,
}

pub(super) struct StateSearch {
    /// The log names replicas, or is of no use without a state.
    is_expected: bool,
    /// Learners that have not been heard by then are not waited for.
    deadline: Nanos,
    asked: Vec<Peer>,
}

impl StateSearch {
    pub(super) fn new(is_expected: bool, deadline: Nanos) -> StateSearch {
        StateSearch { is_expected, deadline, asked: Vec::new() }
    }

    /// The peer to ask now.
    pub(super) fn next(&mut self, now: Nanos, peers: &[SocketAddr]) -> Option<SocketAddr> {
        if self.asked.iter().any(|peer| peer.attempt == Attempt::Running && now < peer.heard + PATIENCE) {
            return None;
        }
        let is_new = |address: &SocketAddr| self.asked.iter().all(|peer| peer.address != *address);
        let is_due = |peer: &&Peer| self.retry_at(peer).is_some_and(|at| at <= now);
        let again =
            || self.asked.iter().filter(is_due).min_by_key(|peer| peer.heard).map(|peer| peer.address);
        let address = peers.iter().copied().find(is_new).or_else(again)?;
        self.note(now, address, Attempt::Running);
        Some(address)
    }

    /// Takes note of an attempt's progress or end.
    pub(super) fn note(&mut self, now: Nanos, address: SocketAddr, attempt: Attempt) {
        let at = self.asked.iter().position(|peer| peer.address == address).unwrap_or_else(|| {
            self.asked.push(Peer { address, attempt, heard: now, failures: 0 });
            self.asked.len() - 1
        });
        let peer = &mut self.asked[at];
        (peer.attempt, peer.heard) = (attempt, now);
        peer.failures += u32::from(attempt == Attempt::Failed);
    }

    /// Whether a request to this peer has brought nothing for [`PATIENCE`].
    pub(super) fn is_overdue(&self, now: Nanos, address: SocketAddr) -> bool {
        let is_silent = |peer: &Peer| peer.attempt == Attempt::Running && now >= peer.heard + PATIENCE;
        self.asked.iter().any(|peer| peer.address == address && is_silent(peer))
    }

    /// Whether nothing more can come. Ask after [`StateSearch::next`].
    pub(super) fn is_exhausted(&self, now: Nanos) -> bool {
        let is_over = |peer: &Peer| peer.attempt != Attempt::Running && self.retry_at(peer).is_none();
        now >= self.deadline && self.asked.iter().all(is_over)
    }

    /// Whether a peer that may have a state did not give it.
    pub(super) fn has_failure(&self) -> bool {
        self.asked.iter().any(|peer| peer.attempt == Attempt::Failed)
    }

    fn retry_at(&self, peer: &Peer) -> Option<Nanos> {
        match peer.attempt {
            Attempt::Running | Attempt::Done => None,
            Attempt::Nothing if !self.is_expected => None,
            Attempt::Nothing => Some(peer.heard + PAUSE_AFTER_NOTHING).filter(|at| *at < self.deadline),
            Attempt::Failed => (peer.failures < FAILURES_MAX).then_some(peer.heard + PAUSE_AFTER_FAILURE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_only_peer_is_overdue_although_no_other_can_be_asked() {
        let (mut search, peer) = (StateSearch::new(true, 0), SocketAddr::from(([127, 0, 0, 1], 1)));
        assert_eq!(search.next(0, &[peer]), Some(peer));
        assert!(!search.is_overdue(PATIENCE - 1, peer));
        assert_eq!(search.next(PATIENCE, &[peer]), None);
        assert!(search.is_overdue(PATIENCE, peer));
    }

    #[test]
    fn a_peer_whose_transfer_broke_is_asked_again_although_the_log_names_no_replica() {
        let (mut search, peer) = (StateSearch::new(false, 0), SocketAddr::from(([127, 0, 0, 1], 1)));
        assert_eq!(search.next(0, &[peer]), Some(peer));
        search.note(0, peer, Attempt::Failed);
        assert_eq!(search.next(PAUSE_AFTER_FAILURE, &[peer]), Some(peer));
    }
}
