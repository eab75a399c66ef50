//! Feeds the [failure tolerance](crate::tolerance) with the reports that a watcher has heard.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::kinship::are_siblings;
use crate::tolerance::{self, Quorums, Tolerance};
use alloc::vec::Vec;
use wire::status::{HEARS_LEADER, state};
use wire::{Ballot, ProcessId, Role, ServiceName};

impl ClusterView {
    /// How many more nodes may fail, and how many replicas of each service that was heard or is recorded.
    pub fn tolerance(&self, now: Nanos) -> Tolerance {
        let mut services: Vec<(ServiceName, Option<usize>)> = Vec::new();
        let heard = self.of_role(Role::Learner).filter_map(|learner| self.service_of(learner));
        for name in heard.chain(self.services.replicas.values().copied()) {
            if services.iter().all(|(known, _)| *known != name) {
                services.push((name, self.service_tolerance(name, now)));
            }
        }
        // A proposer may hear a majority that does not hear it, and then finds that it cannot lead.
        let can_lead = self.live(Role::Proposer, now).any(|proposer| !proposer.is(state::UNFIT));
        let voters = self.quorums(now).tolerance().filter(|_| can_lead);
        Tolerance { voters: voters.or(self.has_working_leader(now).then_some(0)), services }
    }

    /// Who could lead with whom. Separate acceptors may start before any proposer, and then only have to hear
    /// each other.
    pub fn quorums(&self, now: Nanos) -> Quorums {
        let voters = &self.conf.acceptors;
        let has_proposers = self.live(Role::Proposer, now).next().is_some()
            || self.recent(Role::Acceptor, now).any(|one| one.last.status.heard.get() & HEARS_LEADER != 0);
        let is_sound = |id| {
            self.recent(Role::Acceptor, now).any(|one| one.sender.id == id && self.is_sound_voter(one, now))
        };
        let mut quorums = Quorums::new(voters.iter().map(|id| (*id, is_sound(*id))));
        for hub in self.recent(if has_proposers { Role::Proposer } else { Role::Acceptor }, now) {
            let ProcessId { role, id, .. } = hub.sender;
            let is_node = role == Role::Acceptor
                || self.starts(Role::Acceptor, id).any(|acceptor| are_siblings(acceptor.sender, hub.sender));
            let heard = hub.last.status.heard.get();
            if self.members.as_ref().is_none_or(|list| list.votes(id)) {
                let place = |voter| voters.iter().position(|id| *id == voter);
                let is_narrow = |voter| {
                    self.running(Role::Acceptor, voter, now).is_some_and(|voter| {
                        hub.loses_long_packets_to(voter) || voter.loses_long_packets_to(hub)
                    })
                };
                quorums.add_candidate(is_node.then_some(id), |voter| {
                    place(voter).is_some_and(|at| heard & 1 << at != 0) && !is_narrow(voter)
                });
            }
        }
        quorums
    }

    /// A voter that lags is no spare, but its votes count. So a cluster that depends on it is not down.
    pub(super) fn has_working_leader(&self, now: Nanos) -> bool {
        self.leader(now).is_some_and(|leader| {
            let votes = self.conf.acceptors.iter().enumerate().filter(|(at, id)| {
                leader.last.status.heard.get() & 1 << at != 0
                    && self.running(Role::Acceptor, **id, now).is_some_and(|voter| {
                        voter.is(state::MEMBER)
                            && !voter.is(state::FULL)
                            && !voter.misses_leader()
                            && voter.stall().is_none()
                    })
            });
            2 * votes.count() > self.conf.acceptors.len()
        })
    }

    fn service_tolerance(&self, name: ServiceName, now: Nanos) -> Option<usize> {
        let running = self.recent(Role::Learner, now).filter(|one| self.halted(one.sender.id).is_none());
        let replicas = running.filter_map(|learner| learner.replica.as_ref());
        tolerance::of_service(replicas.filter(|one| one.service_facts().0 == name).map(|one| &one.report))
    }

    /// The latest start of each process, unless its report is overdue. In doubt the tolerance is too low.
    fn recent(&self, role: Role, now: Nanos) -> impl Iterator<Item = &ObservedProcess> {
        self.live(role, now).filter(move |process| {
            now.saturating_sub(process.last.at) <= self.period() * 3 / 2 + 250 * MS
                && self.running(role, process.sender.id, now).is_some_and(|last| last.key() == process.key())
        })
    }

    fn is_sound_voter(&self, acceptor: &ObservedProcess, now: Nanos) -> bool {
        // One that misses the leader's proposals may miss those of the next leader, too.
        let follows = self.leader(now).is_none_or(|leader| {
            leader.last.log == acceptor.last.log
                && !acceptor.misses_leader()
                && !self.may_hear_former_leader(acceptor, now)
        });
        acceptor.is_full_member() && acceptor.keeps_up() && follows
    }

    /// An acceptor reports a leader for `suspect` after that one's last packet, even if it was deposed meanwhile.
    /// Other outdated promises raise no doubt, because an idle cluster may keep them for ever.
    pub(super) fn may_hear_former_leader(&self, acceptor: &ObservedProcess, now: Nanos) -> bool {
        let is_recent = now < self.leader_since + self.conf.suspect.as_nanos() as Nanos;
        let promised = acceptor.last.status.ballot.get();
        let is_deposed = |proposer: &ObservedProcess| {
            let ProcessId { id, incarnation, .. } = proposer.sender;
            !proposer.is(state::LEADING) && promised == Ballot::new(promised.round(), id, incarnation)
        };
        is_recent && self.recent(Role::Proposer, now).any(is_deposed)
    }
}
