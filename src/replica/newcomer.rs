//! An empty replica prefers a peer's state to replaying the log.
//!
//! The old commands may have been applied by older code. So when the first command that it gets was decided
//! before it came, the replica looks at the end of the log. If a peer has saved a state with that command, the
//! replica asks for that. Otherwise it replays the log after all. It also does if the leader knows of no peer
//! that runs, or if none answers for a few seconds.

use super::calls::Calls;
use super::search::{PeerSearch, UNUSABLE_LOG};
use super::service::Unsupported;
use super::{Action, Phase, Replica};
use crate::protocol::Nanos;
use crate::protocol::client::Client;
use crate::protocol::learner::Learner;
use crate::protocol::safety::sessions::Session;
use crate::protocol::safety::value_list::{HEAD, Position, ValueCursor};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Newcomer {
    /// The state is empty, and the learner has reached neither the end of the log nor the replica's session.
    Undecided,
    /// It looks for a peer's state instead of applying the order from this command on.
    Searching(Position),
    /// The log records the state of a peer, which has not answered. So the replica replays the log.
    Replaying,
    Settled,
}

impl Replica {
    /// Whether the host should apply the values that the learner has delivered. Otherwise it drops them.
    #[inline]
    pub fn takes_values(&mut self, learner: &Learner) -> bool {
        if self.newcomer == Newcomer::Undecided && self.is_following() {
            self.look_at_first_value(learner);
        }
        if self.needs.contract.is_some() && self.is_following() {
            self.failures.look_ahead(learner);
        }
        self.is_following()
    }

    /// Lets the calls advance. `latest` is the learner's session for the replica's client id. Call it only
    /// while [`Replica::is_current`], or in the second half of a [turn](Replica::end_turn).
    #[inline]
    pub fn advance(&mut self, calls: &mut Calls, latest: &Session, client: &Client) {
        if client.certain_session() == Some(latest.incarnation) {
            // Further commands were decided after this replica started. It applies them itself,
            // because a peer's state lacks the replies to its calls.
            (self.newcomer, self.failures.is_live) = (Newcomer::Settled, true);
            calls.advance(&self.failures.applied_session(latest), client);
        }
    }

    /// A value has failed for this reason, so the state is of no more use. Returns whether the replica looks for a
    /// peer's state again, because its release has dropped a version that the replay needs. That peer may still
    /// have been loading. [`Action::Fail`] follows if none answers now either.
    #[cold]
    pub fn searches_again(&mut self, reason: &Unsupported) -> bool {
        let searches = self.newcomer == Newcomer::Replaying && reason.is_dropped_version();
        if searches {
            self.search = Some(PeerSearch::new(Some(UNUSABLE_LOG)));
            (self.phase, self.newcomer) = (Phase::Searching, Newcomer::Settled);
            (self.reopen, self.prefix.until) = (Some(HEAD), None);
        }
        searches
    }

    #[cold]
    fn look_at_first_value(&mut self, learner: &Learner) {
        let (values, held) = learner.values();
        let Some((first, _)) = values.next(&mut ValueCursor::default(), held) else { return };
        self.newcomer = Newcomer::Searching(first.position);
        (self.phase, self.search) = (Phase::Searching, Some(PeerSearch::new(None)));
        (self.reopen, self.prefix.until) = (Some(HEAD), None);
    }

    /// Takes the next step of a search that has a choice. `first` is the first command of the order.
    pub(super) fn prefer_peer(&mut self, now: Nanos, learner: &Learner, first: Position) -> Option<Action> {
        // A new service finds nothing for itself in a long log. Only below level 7 may one have left no record.
        if self.may_begin_late(now, learner) && first.digest != 0 && learner.last_checkpoint() > 0 {
            return self.begin_late(now, learner).inspect(|_| self.newcomer = Newcomer::Settled);
        }
        // The time for the search begins at the end of the log. Otherwise a busy host would always replay the log.
        if !learner.has_read_to_end() {
            return None;
        }
        let sessions = learner.sessions();
        // A recovery or a restore may have lowered the saved positions, so any counts in a log that continues another.
        let is_successor = !sessions.lineage.is_empty();
        let has_first = |until| is_successor || until > first.instance;
        let mut saved = sessions.saved.of(self.needs.identity.name);
        let has_record = saved.any(|(id, until)| id != learner.id() && has_first(until));
        let is_hopeless = learner.is_only_replica() && learner.peers().is_empty() || !has_record;
        let search = self.search.as_mut().expect("the phase began with a search");
        if let Some(peer) = search.next(now, if is_hopeless { &[] } else { learner.peers() }) {
            self.phase = Phase::Fetching;
            return Some(Action::Fetch { peer, timeout: search.timeout });
        }
        (is_hopeless || search.is_exhausted()).then(|| {
            (self.phase, self.search) = (Phase::Following, None);
            self.newcomer = if has_record { Newcomer::Replaying } else { Newcomer::Settled };
            self.reopen = Some(Position::START);
            self.history.interrupt();
            if self.needs.contract.is_some() {
                self.begin_scan();
            }
            Action::Turn
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::saving::Persistence;
    use super::super::service::Needs;
    use super::super::store::StoredState;
    use super::*;

    /// A replica that replays the log after a search may have a record from before, and no confirmed position.
    #[test]
    fn no_caller_is_answered_while_a_close_would_not_save_its_command() {
        let mut replica = Replica::new(StoredState::default(), Needs::default(), 1 << 30);
        (replica.saves.persistence, replica.is_registered) = (Persistence::Snapshots, true);
        let first = Position::new(7, 1, 0);
        replica.applied(first, 1);
        assert!(!replica.may_answer());
        replica.prefix.until = Some(Position { instance: 2, ..first });
        assert!(replica.may_answer());
    }

    #[test]
    fn only_a_replay_in_place_of_a_recorded_state_goes_back_to_the_search_and_only_once() {
        let own = crate::service::Identity { lowest: 2, highest: 2, ..Default::default() };
        for (newcomer, version, searches) in
            [(Newcomer::Replaying, 1, true), (Newcomer::Replaying, 3, false), (Newcomer::Settled, 1, false)]
        {
            let mut replica =
                Replica { newcomer, ..Replica::new(StoredState::default(), Needs::default(), 1 << 30) };
            let reason = Unsupported::Version { version, own };
            assert_eq!([(); 2].map(|()| replica.searches_again(&reason)), [searches, false]);
            assert_eq!(replica.is_following(), !searches);
        }
    }
}
