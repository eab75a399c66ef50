//! How things stand.

use super::World;
use super::migration::Migration;
use crate::chance::mix;
use crate::network::Who;
use crate::process::{Actor, Program, RoleView};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::ballots::Stage;
use paxos_core::protocol::safety::sessions::Sessions;
use wire::{Ballot, ProcessId, Role};

impl World {
    /// Whether everything came to its end: every client that still runs is done, and every learner printed
    /// all.
    pub(crate) fn complete(&self) -> bool {
        if self.migration.is_some() {
            return false;
        }
        let mut reachable =
            self.alive().filter(|node| node.program == Program::Plain && !self.network.cut_off(node.me));
        let can_save = |node: RoleView<'_>| matches!(node.actor, Actor::Learner(learner) if node.view.saves && learner.position().is_some());
        reachable.all(|node| match node.actor {
            Actor::Client(client) if node.feed.as_ref().is_some_and(|feed| feed.stays) => {
                let progress = client.progress();
                client.id().is_some() && progress.decided == progress.offered
            }
            // The log stays for replicas that have ended, so waiting is right.
            Actor::Client(client) => {
                self.conditions.view.saves && client.awaits_save() && !self.alive().any(can_save)
            }
            Actor::Learner(learner) => {
                node.printed == self.checker.current().delivery.output().len()
                    && learner.delivered_until() == self.frontier()
            }
            _ => true,
        })
    }

    /// Whether every acceptor and proposer that is not cut off has all of the log.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.alive().filter(|node| !self.network.cut_off(node.me)).all(|node| match node.actor {
            Actor::Acceptor(acceptor) => {
                acceptor.complete_until() == self.frontier()
                    && acceptor.state().lost().is_empty()
                    && acceptor.is_member()
                    && acceptor.blind_until() == 0
            }
            Actor::Proposer(proposer) => proposer.decided_until() == self.frontier(),
            _ => true,
        })
    }

    /// Whether an acceptor remembers all that it ever said, and nobody doubts that. It need not run.
    pub(crate) fn is_dependable(&self, id: u16) -> bool {
        let at = self.acceptors.iter().position(|other| *other == id);
        at.is_some_and(|at| !self.budget.is_lost(at)) && !self.is_in_doubt(id) && !self.was_damaged(id)
    }

    /// Whether a node comes or goes.
    pub(crate) fn is_reshuffling(&self) -> bool {
        self.members.subject.is_some() || self.is_changing_members()
    }

    /// Whether the order is on its way to another cluster.
    pub(crate) fn is_moving(&self) -> bool {
        self.migration.is_some()
    }

    /// Whether this cluster continues the order of another one.
    pub(crate) fn has_migrated(&self) -> bool {
        self.cluster > super::CLUSTER
    }

    /// Whether an acceptor of this cluster has accepted anything.
    pub(crate) fn has_begun(&self) -> bool {
        self.budget.has_begun()
    }

    /// Whether this process runs, or any of this role.
    pub(crate) fn is_running(&self, role: Role, id: Option<u16>) -> bool {
        let who = Who { role, id };
        self.alive().any(|node| who.is(node.me))
    }

    /// Whether the state of the log is like this at some proposer.
    pub(crate) fn has_log_state(&self, holds: impl Fn(&Sessions) -> bool) -> bool {
        self.alive()
            .any(|role| matches!(role.actor, Actor::Proposer(role) if holds(role.proposals().sessions())))
    }

    /// A proposer that is in phase 1.
    pub(crate) fn candidate(&self) -> Option<u16> {
        self.alive().find_map(|node| match node.actor {
            Actor::Proposer(proposer) if proposer.proposals().stage() == Stage::Preparing => Some(node.me.id),
            _ => None,
        })
    }

    /// Whether some proposer runs twice, or will when its node returns.
    pub(crate) fn has_twins(&self) -> bool {
        let ids = || self.alive().map(|node| node.me).filter(|me| me.role == Role::Proposer).map(|me| me.id);
        let is_stray = |id| self.is_node(id) && self.node_with(id).is_none();
        ids().any(|id| is_stray(id) || ids().filter(|other| *other == id).count() > 1)
    }

    /// Whether a majority of the acceptors remembers even when this one loses its memory. One that is to crash
    /// is lost already, and so is one whose disk is or was not mounted. While the acceptors are members of
    /// different new logs, some of them will have to begin again.
    pub(crate) fn may_lose(&self, acceptor: u16) -> bool {
        let mut logs = self.alive().filter_map(|node| match node.actor {
            Actor::Acceptor(acceptor) if acceptor.is_member() => Some(acceptor.log_id()),
            _ => None,
        });
        let log = logs.next();
        if let Some(subject) = self.members.subject {
            return self.survives_loss_in_change(acceptor, subject);
        }
        // A fault that is planned now may hit the next cluster, whose acceptors may have no memory yet.
        let will_move = self.migration.as_ref().is_some_and(Migration::is_ahead);
        if will_move || logs.any(|other| Some(other) != log) {
            return false;
        }
        let doomed = |id| {
            let me = ProcessId { role: Role::Acceptor, id, incarnation: 0 };
            !self.storage.durable && self.doomed.iter().any(|crash| crash.who.is(me))
        };
        // A start reads only the newest segments, so damage may still hide in older ones.
        let hides_damage = |id| {
            let is_verified = |role: RoleView<'_>| {
                role.me.id == id && matches!(role.actor, Actor::Acceptor(one) if one.has_verified_log())
            };
            self.was_damaged(id) && !self.alive().any(is_verified)
        };
        let lost = |(at, &id): (usize, &u16)| {
            id == acceptor
                || self.budget.is_lost(at)
                || self.is_in_doubt(id)
                || doomed(id)
                || hides_damage(id)
        };
        2 * self.acceptors.iter().enumerate().filter(|acceptor| lost(*acceptor)).count()
            < self.acceptors.len()
    }

    /// The acceptors that run, those first that know least of what was accepted.
    pub(crate) fn acceptors_by_knowledge(&self) -> Vec<u64> {
        let known = |node: RoleView<'_>| match node.actor {
            Actor::Acceptor(acceptor) => {
                let sees = acceptor.is_member() && acceptor.blind_until() == 0;
                Some((sees, acceptor.store().top(), u64::from(node.me.id)))
            }
            _ => None,
        };
        let mut acceptors: Vec<_> = self.alive().filter_map(known).collect();
        acceptors.sort_unstable();
        acceptors.into_iter().map(|(.., id)| id).collect()
    }

    /// Whether a majority of the acceptors and one proposer run, and are not cut off.
    pub fn is_viable(&self) -> bool {
        let count =
            |role| self.alive().filter(|node| node.me.role == role && !self.network.cut_off(node.me)).count();
        2 * count(Role::Acceptor) > self.acceptors.len() && count(Role::Proposer) > 0
    }

    /// How often an acceptor that had lost its memory became whole again.
    pub(crate) fn rejoined(&self) -> u64 {
        self.budget.regained
    }

    /// The state of the cluster as a number. It leaves out which process of a role stands how, and amounts are rough.
    pub(crate) fn state(&self) -> u64 {
        let lag = |known: u64| u64::from((1 + self.frontier().saturating_sub(known)).ilog2().min(6));
        let promised = |node: RoleView<'_>| match node.actor {
            Actor::Acceptor(acceptor) => acceptor.promised(),
            Actor::Proposer(proposer) => proposer.highest(),
            _ => Ballot::ZERO,
        };
        let highest = self.alive().map(promised).max().unwrap_or_default();
        let stands = |node: RoleView<'_>| {
            let newest = u64::from(promised(node) == highest);
            let (flags, known) = match node.actor {
                Actor::Client(_) => return None,
                Actor::Learner(learner) => (0, lag(learner.delivered_until())),
                Actor::Proposer(proposer) => {
                    ((proposer.proposals().stage() as u64) << 1 | newest, lag(proposer.decided_until()))
                }
                Actor::Acceptor(acceptor) => {
                    let (member, blind) = (acceptor.is_member(), acceptor.blind_until() > 0);
                    let top = lag(acceptor.store().top());
                    (
                        u64::from(member) << 5 | u64::from(blind) << 4 | top << 1 | newest,
                        lag(acceptor.complete_until()),
                    )
                }
            };
            Some((node.me.role as u64) << 16 | flags << 8 | known)
        };
        let mut parts: Vec<u64> = self.alive().filter_map(stands).collect();
        parts.sort_unstable();

        parts.into_iter().fold(self.acceptors.len() as u64, mix)
    }

    /// How every process stands, a line each.
    pub fn standing(&self) -> Vec<String> {
        let line = |node: RoleView<'_>| match node.actor {
            Actor::Client(client) => format!("{} has {:?}", node.me, client.progress()),
            Actor::Learner(learner) if node.program != Program::Plain => {
                format!("{} ({:?}) delivered {} instances", node.me, node.program, learner.delivered_until())
            }
            Actor::Learner(learner) => format!(
                "{} delivered {} of {} instances and {} of {} bytes",
                node.me,
                learner.delivered_until(),
                self.frontier(),
                node.printed,
                self.checker.current().delivery.output().len()
            ),
            Actor::Proposer(proposer) => format!(
                "{} {}, decided {}, highest ballot {}",
                node.me,
                if proposer.leads() { "leads" } else { "does not lead" },
                proposer.decided_until(),
                proposer.highest()
            ),
            Actor::Acceptor(acceptor) => {
                format!(
                    "{} promised {}, top {}, complete {}, {}",
                    node.me,
                    acceptor.promised(),
                    acceptor.store().top(),
                    acceptor.complete_until(),
                    match (acceptor.is_member(), acceptor.blind_until()) {
                        (false, _) => "blank".into(),
                        (true, 0) => "member".to_owned(),
                        (true, until) => format!("member, blind below {until}"),
                    }
                )
            }
        };
        let replicas = self.running().filter_map(|(_, process)| process.replica.as_ref());
        let replicas =
            replicas.map(|replica| format!("replica {} has {:?}", replica.id, replica.calls.status()));
        self.alive().map(line).chain(replicas).collect()
    }

    /// Whether every acceptor that runs is a member of one log, and knows what it accepted; what it has found on
    /// its disk counts from its first turn on.
    pub(crate) fn whole(&self) -> bool {
        let mut log = None;
        self.alive().all(|node| match node.actor {
            Actor::Acceptor(acceptor) => {
                let same = *log.get_or_insert(acceptor.log_id()) == acceptor.log_id();
                let lost = self.acceptor_at(node.me).is_none_or(|at| self.budget.is_lost(at));
                let counts = self.acceptor_at(node.me).is_some_and(|at| !self.is_life_over(at, acceptor));
                same && !lost && counts && acceptor.is_member() && acceptor.blind_until() == 0
            }
            _ => true,
        })
    }

    /// Whether another member of its log knows of a later life. The acceptor may not have heard that yet.
    fn is_life_over(&self, at: usize, acceptor: &Acceptor) -> bool {
        self.alive().any(|node| {
            matches!(node.actor, Actor::Acceptor(other) if other.log_id() == acceptor.log_id()
                && other.is_member() && other.promised().epoch() == acceptor.promised().epoch() && at < other.state().membership().lives().all().len()
                && other.state().membership().lives().over(at, acceptor.life()))
        })
    }
}
