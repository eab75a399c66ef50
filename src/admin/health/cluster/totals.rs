//! What has gone wrong since a listener started.
//!
//! A scraper sees one moment a minute, so it misses an outage that comes and goes. A listener hears every
//! report, and counts.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::limits::MS;
use crate::protocol::Nanos;
use core::net::SocketAddr;
use wire::status::LearnerTask;
use wire::{Ballot, ProcessId};

/// The time between two samples of the cluster's state.
const SAMPLE_PERIOD: Nanos = 100 * MS;
/// The most time that one sample stands for. A listener that was paused knows nothing about the rest.
const SAMPLE_MAX: Nanos = 1_000 * MS;
/// A wait for one decision, or for one save, counts after this time. Shorter waits are normal under load.
const WAIT_MAX: Nanos = 5_000 * MS;

#[derive(Debug, Default)]
pub struct Totals {
    /// The time in which the cluster was down, or held its clients back.
    pub unavailable: Nanos,
    /// How often a leader with a higher ballot has taken over.
    pub elections: u64,
    pub learners: FailureCount,
    pub archivers: FailureCount,
    pub replicas: FailureCount,
    sampled: Nanos,
    /// The term with the highest ballot in the leader's log.
    term: Option<LeaderTerm>,
    /// What the leader waits for, and when it first reported that.
    wait: Option<(LeaderWait, Nanos)>,
}

/// How often processes of one kind have ended with an error.
#[derive(Debug, Default)]
pub struct FailureCount {
    pub count: u64,
    pub latest: Option<ProcessFailure>,
}

#[derive(Clone, Copy, Debug)]
pub struct ProcessFailure {
    pub at: Nanos,
    pub id: u16,
    pub address: SocketAddr,
}

#[derive(Clone, Copy, Debug)]
struct LeaderTerm {
    log: u32,
    ballot: Ballot,
    /// The epoch of the member list when the term began.
    epoch: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderWait {
    /// The log is at its limit until a replica saves past this instance.
    Save(u64),
    /// This instance is proposed and undecided.
    Decision(u64),
}

impl Totals {
    fn note_term(&mut self, new: LeaderTerm) {
        let old = self.term.filter(|old| old.log == new.log);
        if old.is_none_or(|old| old.ballot < new.ballot) {
            // A leader takes a new ballot for each change of the members.
            let is_election =
                |old: LeaderTerm| old.ballot.proposer() != new.ballot.proposer() || old.epoch == new.epoch;
            self.elections += u64::from(old.is_some_and(is_election));
            self.term = Some(new);
        }
    }
}

impl FailureCount {
    fn add(&mut self, failure: ProcessFailure) {
        (self.count, self.latest) = (self.count + 1, Some(failure));
    }
}

impl ClusterView {
    /// Counts the elections and the time without service. Call it several times a second.
    pub fn update_totals(&mut self, now: Nanos) {
        if now < self.totals.sampled + SAMPLE_PERIOD {
            return;
        }
        // A leader counts as gone once one report is overdue, or short outages would never show.
        let leader = self.leader(now).filter(|one| now.saturating_sub(one.last.at) <= one.patience() / 2);
        let reported = leader.map_or(now, |leader| leader.last.at);
        let epoch = self.members.as_ref().map_or(0, |list| list.epoch);
        let term =
            leader.map(|one| LeaderTerm { log: one.last.log, ballot: one.last.status.ballot.get(), epoch });
        let wait = leader.and_then(|leader| self.leader_wait(leader, now));
        let (is_up, is_warm) = (leader.is_some() && self.has_working_leader(now), self.is_warm(now));

        let totals = &mut self.totals;
        if let Some(term) = term {
            totals.note_term(term);
        }
        totals.wait =
            wait.map(|wait| totals.wait.filter(|(old, _)| *old == wait).unwrap_or((wait, reported)));
        let is_stalled = totals.wait.is_some_and(|(_, since)| reported > since + WAIT_MAX);
        if is_warm && (is_stalled || !is_up) {
            totals.unavailable += (now - totals.sampled).min(SAMPLE_MAX);
        }
        totals.sampled = now;
    }

    /// Counts the failure that a learner's last status reports.
    pub(super) fn count_failed_learner(&mut self, task: LearnerTask, failure: ProcessFailure) {
        match task {
            LearnerTask::Printing => self.totals.learners.add(failure),
            LearnerTask::Archiving => self.totals.archivers.add(failure),
        }
    }

    /// Counts a replica's failure, unless an older process with its id still runs. The replica that has failed was
    /// then started by mistake.
    pub(super) fn count_failed_replica(&mut self, sender: ProcessId, failure: ProcessFailure) {
        let starts = self.starts(sender.role, sender.id);
        let running = starts.filter(|start| start.sender == sender || !start.is_silent(failure.at));
        if running.max_by_key(|start| start.last.status.up_ms.get()).is_some_and(|old| old.sender == sender) {
            self.totals.replicas.add(failure);
        }
    }

    fn leader_wait(&self, leader: &ObservedProcess, now: Nanos) -> Option<LeaderWait> {
        let status = &leader.last.status;
        match self.retention(now).filter(|retention| retention.holds_clients == 1) {
            Some(retention) => Some(LeaderWait::Save(retention.newest.get())),
            None => (status.in_flight > 0).then_some(LeaderWait::Decision(status.decided_until.get())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::scene::{ID, LOG, S, Scene};
    use wire::status::state;
    use wire::{ReplicaCondition, Retention, Role};
    use zerocopy::FromZeros;

    /// Lets these seconds pass, and returns how many of them were counted as unavailable.
    fn unavailable(scene: &mut Scene, seconds: u64, mut each_second: impl FnMut(&mut Scene)) -> u64 {
        let before = scene.cluster.totals.unavailable;
        for _ in 0..seconds {
            each_second(scene);
            scene.pass(S);
            scene.cluster.update_totals(scene.now);
        }
        (scene.cluster.totals.unavailable - before) / S
    }

    fn hold_clients(scene: &mut Scene, saved: u64) {
        let (as_of, newest) = (scene.now.into(), saved.into());
        let retention = Retention { as_of, newest, level: 6, holds_clients: 1, ..Retention::new_zeroed() };
        let (role, id, incarnation) = scene.key(Role::Proposer, 1);
        scene.packet(ProcessId { role, id, incarnation }, ID, LOG, &retention);
    }

    fn elect(scene: &mut Scene, id: u16, round: u64) {
        scene.change(scene.key(Role::Proposer, id), |status| {
            status.mark(state::LEADING, true);
            status.ballot = Ballot::new(round, id, 11).into();
        });
    }

    #[test]
    fn the_time_without_a_leader_or_a_majority_is_counted_but_not_the_first_moments() {
        let mut scene = Scene::empty();
        assert_eq!(unavailable(&mut scene, 2, |_| ()), 0);
        let mut scene = Scene::nodes(3);
        assert_eq!(unavailable(&mut scene, 10, |_| ()), 0);
        scene.kill(1);
        assert_eq!(unavailable(&mut scene, 4, |_| ()), 4);
        elect(&mut scene, 2, 2);
        assert_eq!(unavailable(&mut scene, 10, |_| ()), 0);
        scene.kill(3);
        assert_eq!(unavailable(&mut scene, 10, |_| ()), 10);
    }

    #[test]
    fn clients_that_outrun_the_saves_are_served_but_not_those_that_wait_for_one_save() {
        let mut scene = Scene::nodes(3);
        assert_eq!(unavailable(&mut scene, 60, |scene| hold_clients(scene, scene.now / (4 * S))), 0);
        assert_eq!(unavailable(&mut scene, 60, |scene| hold_clients(scene, 1000)), 54);
    }

    #[test]
    fn a_busy_leader_serves_only_while_its_proposals_are_decided() {
        let mut scene = Scene::nodes(3);
        let leader = scene.key(Role::Proposer, 1);
        let decide = |scene: &mut Scene| {
            scene.change(leader, |status| {
                status.decided_until += 1;
                (status.known_until, status.in_flight) = (status.decided_until, 9.into());
            })
        };
        assert_eq!(unavailable(&mut scene, 20, decide), 0);
        assert_eq!(unavailable(&mut scene, 20, |_| ()), 15);
    }

    #[test]
    fn the_time_between_rare_reports_is_no_outage() {
        let mut scene = Scene::nodes(1);
        for role in [Role::Acceptor, Role::Proposer] {
            scene.say(scene.key(role, 1), |status| {
                (status.period_ms, status.in_flight) = (20_000.into(), 9.into())
            });
        }
        for second in 1..=20 {
            scene.cluster.update_totals(scene.now + second * S);
        }
        assert_eq!(scene.cluster.totals.unavailable, 0);
    }

    #[test]
    fn only_a_higher_ballot_counts_as_an_election() {
        let mut scene = Scene::nodes(3);
        unavailable(&mut scene, 3, |_| ());
        elect(&mut scene, 2, 7);
        unavailable(&mut scene, 3, |_| ());
        scene.kill(2); // Node 1 still claims to lead in its old ballot.
        unavailable(&mut scene, 3, |_| ());
        assert_eq!(scene.cluster.totals.elections, 1);
    }

    #[test]
    fn a_leader_that_changes_the_members_wins_no_election() {
        let mut totals = Totals::default();
        for (round, epoch, elections) in [(1, 0, 0), (2, 1, 0), (3, 2, 0), (4, 2, 1)] {
            totals.note_term(LeaderTerm { log: 1, ballot: Ballot::new(round, 1, 11), epoch });
            assert_eq!(totals.elections, elections);
        }
    }

    #[test]
    fn a_learner_counts_only_if_its_last_status_says_that_it_failed() {
        let mut scene = Scene::healthy();
        for (id, task) in
            [(7, None), (8, Some(LearnerTask::Printing)), (65_000, Some(LearnerTask::Archiving))]
        {
            let mut last = <wire::ProcessStatus as zerocopy::FromZeros>::new_zeroed();
            scene.join((Role::Learner, id, 1), |status| last = *status);
            last.mark(state::ENDING, true);
            last.up_ms += 1;
            let failed_task = task.map(|task| wire::FailedTask { task: task as u8 });
            scene.extended(
                (Role::Learner, id, 1),
                &last,
                wire::Extensions { failed_task, ..Default::default() },
            );
        }
        let Totals { learners, archivers, .. } = &scene.cluster.totals;
        assert_eq!((learners.count, archivers.count, learners.latest.unwrap().id), (1, 1, 8));
    }

    #[test]
    fn a_failed_replica_counts_once_and_a_duplicate_not_at_all() {
        let mut scene = Scene::nodes(3);
        for _ in 0..3 {
            scene.pulse(2, ReplicaCondition::Failed, "no number");
            scene.pass(S);
        }
        assert_eq!(scene.cluster.totals.replicas.count, 1);
        scene.join((Role::Proposer, 3, 0), |_| ());
        scene.pulse(3, ReplicaCondition::Failed, "the id is in use");
        assert_eq!(scene.cluster.totals.replicas.count, 1);
    }
}
