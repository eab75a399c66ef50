//! When a proposer shares work with the learner of its node. [`crate::node`] connects the two.

use super::super::learner::Learner;
use super::super::outbox::Outbox;
use super::super::safety::shared_run::SharedRun;
use super::{Nanos, Proposer};
use crate::limits::MS;
use wire::{Body, Packet};

/// The learner still gets a vote of each acceptor this often, because it also tells who is alive.
const VOTE_SAMPLE: Nanos = 10 * MS;

impl Proposer {
    /// See [`InstanceWindow::point_into`](super::super::safety::window::InstanceWindow::point_into).
    pub fn point_into(&mut self, run: Option<&SharedRun>) {
        self.proposals.point_into(run);
    }

    /// This proposer has counted a vote. If it leads, it tells the learner the result. Returns whether the
    /// learner can do without the vote itself.
    #[inline]
    pub fn count_for(&mut self, now: Nanos, vote: &Packet<'_>, learner: &mut Learner) -> bool {
        let Body::Phase2b(body, ..) = vote.body else { return false };
        let log_id = self.log.log_id();
        let Some(count) = self.proposals.vote_count().filter(|_| learner.log_id() == log_id) else {
            return false;
        };
        learner.hears_count(count);
        let is_counted = vote.header.log.get() == log_id && self.leads_ballot(body.ballot.get());
        let Some(acceptor) = self.acceptors.set.index(vote.sender.id).filter(|_| is_counted) else {
            return false;
        };
        let next_sample = &mut self.traffic.next_samples[acceptor];
        if now < *next_sample {
            return true;
        }
        *next_sample = now + VOTE_SAMPLE;
        false
    }

    /// Takes the learner's result for the instances that it has applied first.
    #[inline]
    pub fn copy_applied(&mut self, now: Nanos, learner: &Learner, out: &mut Outbox) {
        if learner.log_id() == self.log.log_id()
            && let Some(clients) = self.proposals.copy_applied(learner.learned())
        {
            if self.stage.is_leading() {
                clients.iter().for_each(|client| self.traffic.queue.decided(*client));
            }
            self.note_progress(now, out);
        }
    }
}
