//! Who answers when the states differ, and no majority tells which one is right.
//!
//! The replica that has run the longest answers, together with those that agree with it. The others *yield*.
//! Age is only a guess, and no replica ends because of a guess (invariant 33). So a replica that yields keeps
//! applying and reporting, and a majority that forms later still decides.

use super::Digests;
use crate::peers::{LISTENING_TIME, PeerDigests, Peers};
use crate::protocol::Nanos;
use wire::Agreement;

impl Digests {
    /// A replica that was cut off in a dispute listens for the older ones before it answers again, because their
    /// silence has meant nothing. The dispute still expires, so that a lone survivor offers its state.
    pub(crate) fn watch_connection(&mut self, now: Nanos, hears_majority: bool, peers: &Peers) {
        let has_rival = || {
            self.agreement == Agreement::Disputed && self.voters(peers).any(|peer| peer.older_start.is_some())
        };
        if !hears_majority && (self.listens_until.is_some() || has_rival()) {
            self.listens_until = Some(now + LISTENING_TIME);
        }
        self.listens_until.take_if(|until| now >= *until);
    }

    /// Whether the replica does not know yet whether it must yield.
    #[inline]
    pub(crate) fn is_listening(&self) -> bool {
        self.listens_until.is_some()
    }

    /// The newest digest decides that a majority shares, or that can be compared with the oldest replica's.
    /// [`Digests::agreement`] would not do, because it is `Agreed` whenever an equal peer happens to report first.
    pub(super) fn decide_whether_to_yield(&mut self, peers: &Peers) {
        let Some(oldest) = self.oldest_peer(peers) else {
            self.yields = false;
            return;
        };
        // A peer at rest keeps reporting old digests, which must not overrule a later verdict.
        let newer = self.own.iter().take_while(|(after, _)| *after != self.judged).count();
        let verdict = self.own.iter().take(newer + 1).find_map(|&(after, own)| {
            let votes = self.voters(peers).filter_map(|peer| peer.after(after)).chain([own]);
            Some((after, !self.is_majority(votes, own, peers) && oldest.after(after)? != own))
        });
        let presumption = (self.judged, self.yields || self.agreement == Agreement::Disputed);
        (self.judged, self.yields) = verdict.unwrap_or(presumption);
    }

    /// The running replica that has run the longest, unless that is this one.
    fn oldest_peer<'a>(&self, peers: &'a Peers) -> Option<&'a PeerDigests> {
        let running = self.voters(peers).filter(|peer| peers.silence(peer.heard) < LISTENING_TIME);
        running.filter(|peer| peer.older_start.is_some()).min_by_key(|peer| peer.older_start)
    }
}

#[cfg(test)]
mod tests {
    use super::super::field;
    use super::*;
    use crate::protocol::learner::PeerReplica;
    use crate::protocol::safety::value_list::Position;
    use wire::StateDigest;

    /// The id of the replica under test. Peers with lower ids are older.
    const ME: u16 = 3;

    fn at(instance: u64) -> Position {
        Position::new(7, instance, 0)
    }

    #[derive(Default)]
    struct Replica {
        digests: Digests,
        peers: Peers,
    }

    impl Replica {
        fn hear(&mut self, (id, instance, digest): (u16, u64, u64)) {
            let peer = PeerReplica { id, incarnation: id.into(), is_older: id < ME };
            let digest = StateDigest { after: field(at(instance)), digest: digest.into() };
            self.digests.hears_digests(peer, [digest].into_iter(), &mut self.peers);
        }

        fn take(&mut self, instance: u64, digest: u64) {
            self.digests.taken(at(instance), Some(digest), &self.peers);
        }

        fn turn(&mut self, now: Nanos) {
            self.peers.turn(now, true);
            self.digests.turn(now, Some(at(9)), &self.peers);
        }
    }

    /// A replica with the digest 1 after instance 9, which has heard these ids, instances and digests.
    fn beside(peers: &[(u16, u64, u64)]) -> Replica {
        let mut replica = Replica::default();
        peers.iter().for_each(|peer| replica.hear(*peer));
        replica.take(9, 1);
        replica
    }

    #[test]
    fn only_the_state_of_the_oldest_replica_or_of_a_majority_answers() {
        assert!(!beside(&[(4, 9, 2), (5, 9, 3)]).digests.yields, "it is the oldest");
        assert!(beside(&[(2, 9, 2), (4, 9, 3)]).digests.yields, "another one is");
        assert!(!beside(&[(1, 9, 1), (2, 9, 2), (4, 9, 2)]).digests.yields, "it agrees with the oldest");
        assert!(beside(&[(1, 9, 2), (2, 9, 1), (4, 9, 2)]).digests.yields, "it agrees with the second");
        assert!(!beside(&[(1, 9, 2), (4, 9, 1)]).digests.yields, "a majority is against the oldest");
        assert!(beside(&[(1, 8, 2), (4, 9, 3)]).digests.yields, "the state of the oldest is unknown");
        assert!(!beside(&[(1, 8, 2)]).digests.yields, "nothing is known to differ");
    }

    #[test]
    fn a_replica_keeps_yielding_when_an_equal_peer_reports_first() {
        let mut replica = beside(&[(1, 9, 2), (2, 9, 2), (4, 9, 1), (5, 9, 3)]);
        replica.take(10, 7);
        replica.hear((4, 10, 7));
        assert_eq!((replica.digests.agreement, replica.digests.yields), (Agreement::Agreed, true));
    }

    #[test]
    fn an_old_agreement_does_not_overrule_a_later_difference() {
        let mut replica = beside(&[(4, 9, 1)]);
        replica.take(10, 7);
        replica.hear((1, 10, 8));
        replica.hear((1, 11, 8));
        assert!(replica.digests.yields);
    }

    #[test]
    fn the_next_replica_takes_over_from_a_silent_one() {
        let mut replica = beside(&[(1, 9, 2), (4, 9, 3)]);
        replica.turn(LISTENING_TIME - 1);
        assert!(replica.digests.yields);
        replica.turn(LISTENING_TIME);
        assert!(!replica.digests.yields);
    }

    #[test]
    fn a_replica_that_was_cut_off_listens_before_it_answers_although_the_dispute_has_expired() {
        let (mut replica, back) = (beside(&[(1, 9, 2)]), 10 * LISTENING_TIME);
        for now in [2 * LISTENING_TIME, back] {
            replica.turn(now);
            replica.digests.watch_connection(now, false, &replica.peers);
        }
        assert_eq!((replica.digests.agreement, replica.digests.yields), (Agreement::Unchecked, false));
        for (now, holds_answers) in [(back + LISTENING_TIME - 1, true), (back + LISTENING_TIME, false)] {
            replica.digests.watch_connection(now, true, &replica.peers);
            assert_eq!(replica.digests.is_listening(), holds_answers);
        }
    }
}
