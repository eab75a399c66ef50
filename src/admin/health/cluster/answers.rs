//! A view of the reports that a watcher has asked for. It can be complete long before its warm-up ends.
//!
//! Answers follow each other too closely to tell a passing moment from a fault. So such a view only ever
//! confirms that all is well, and every other view ignores answers.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::protocol::Nanos;
use wire::{Role, RollDigest};

/// What a view does with answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answers {
    Ignored,
    /// It takes them, and has not heard exactly those on the rolls of all proposers.
    Awaited,
    /// It has heard them all since this time.
    CompleteSince(Nanos),
}

impl ClusterView {
    /// An empty view of the same cluster that takes answers.
    pub fn for_answers(&self, now: Nanos) -> ClusterView {
        let (hosts, local) = (self.hosts.clone(), self.local.clone());
        ClusterView { hosts, local, answers: Answers::Awaited, ..ClusterView::new(self.conf.clone(), now) }
    }

    /// Whether a proposer has sent its roll. Only then can answers complete the view.
    pub fn has_roll(&self, now: Nanos) -> bool {
        self.live(Role::Proposer, now).any(|proposer| proposer.last.roll.is_some())
    }

    /// Whether the answers show all that the periodic reports of a whole warm-up would.
    pub fn is_answered(&self, now: Nanos) -> bool {
        let Answers::CompleteSince(since) = self.answers else { return false };
        // A lag is measured against earlier reports of others, so both reports must follow those.
        let has_answered = |process: &ObservedProcess| process.before.is_some_and(|before| before.at > since);
        let mut running = self.processes().filter(|process| !process.has_ended());
        running.all(|process| has_answered(process) && self.is_steady(process, now))
            && self.pulses().all(|pulse| self.running(Role::Learner, pulse.sender.id, now).is_some())
    }

    /// Whether a longer look at this process would find nothing new.
    fn is_steady(&self, process: &ObservedProcess, now: Nanos) -> bool {
        let status = &process.last.status;
        match process.sender.role {
            // The other roles of a new node may not have started yet.
            Role::Acceptor => {
                u128::from(status.up_ms.get()) >= self.warm_up().as_millis()
                    && process.keeps_up()
                    && status.running_write_us().is_none()
                    && !self.may_hear_former_leader(process, now)
            }
            Role::Client => true,
            _ => process.keeps_up(),
        }
    }

    /// Compares the processes that were heard with the rolls of the proposers.
    pub(super) fn check_rolls(&mut self, now: Nanos) {
        if self.answers == Answers::Ignored {
            return;
        }
        let running = self.processes().filter(|process| !process.has_ended());
        let heard = RollDigest::of(running.map(|process| process.sender)).digest.get();
        let is_complete = self.has_roll(now)
            && self.live(Role::Proposer, now).all(|proposer| proposer.last.roll == Some(heard));
        self.answers = match self.answers {
            _ if !is_complete => Answers::Awaited,
            Answers::CompleteSince(since) => Answers::CompleteSince(since),
            _ => Answers::CompleteSince(now),
        };
    }
}

#[cfg(test)]
mod tests {
    use crate::health::readiness::{Demand, readiness};
    use crate::health::scene::Scene;
    use wire::{ReplicaCondition, Role};

    /// Three healthy nodes, of which a new view has heard nothing yet.
    fn asked() -> Scene {
        let mut scene = Scene::nodes(3);
        scene.cluster = scene.cluster.for_answers(scene.now);
        scene
    }

    fn is_answered_after(scene: &mut Scene, rounds: usize, answers: impl Fn(Role, u16) -> bool) -> bool {
        (0..rounds).for_each(|_| scene.answer(&answers));
        scene.cluster.is_answered(scene.now)
    }

    #[test]
    fn three_answers_of_everybody_make_a_view_warm_and_a_node_ready() {
        let mut scene = asked();
        assert!(!is_answered_after(&mut scene, 2, |_, _| true));
        assert!(readiness(&scene.cluster, 1, Demand::Quorum, scene.now).is_err());
        assert!(is_answered_after(&mut scene, 1, |_, _| true) && scene.cluster.is_warm(scene.now));
        assert_eq!(readiness(&scene.cluster, 1, Demand::Spare, scene.now), Ok(()));
        assert_eq!(scene.findings(), []);
    }

    #[test]
    fn a_process_that_reports_but_misses_the_question_is_awaited() {
        for deaf in [Role::Learner, Role::Proposer, Role::Acceptor] {
            assert!(!is_answered_after(&mut asked(), 6, |role, id| (role, id) != (deaf, 3)));
        }
    }

    #[test]
    fn a_learner_that_is_stuck_is_noticed_although_it_answers_first() {
        let mut scene = asked();
        let behind = |status: &mut wire::ProcessStatus| {
            (status.decided_until, status.known_until) = (999.into(), 999.into())
        };
        scene.change(scene.key(Role::Learner, 2), behind);
        scene.answer(|role, _| role == Role::Learner);
        assert!((0..6).all(|_| !is_answered_after(&mut scene, 1, |_, _| true)));
    }

    #[test]
    fn a_replica_that_only_its_node_speaks_of_is_awaited() {
        let mut scene = asked();
        scene.silence(scene.key(Role::Learner, 2));
        assert!(is_answered_after(&mut scene, 3, |_, _| true));
        scene.pulse(2, ReplicaCondition::Running, "");
        assert!(!is_answered_after(&mut scene, 3, |_, _| true));
    }

    #[test]
    fn another_watcher_ignores_the_answers_and_what_follows_them() {
        let mut scene = Scene::nodes(3);
        let reported = scene.now;
        for _ in 0..3 {
            scene.answer(|_, _| true);
            scene.replica(1, |report| report.is_ready = 0);
        }
        assert!(scene.cluster.processes().all(|process| process.last.at == reported));
        assert_eq!(scene.problems(), [""; 0]);
        assert!(!scene.cluster.is_answered(scene.now));
    }
}
