//! The verdict of `paxos ready`.
//!
//! It rests on what processes have heard from each other lately. A process accepts packets only from
//! senders that answer its challenges, so hearing one proves a link in both directions.

use super::cluster::ClusterView;
use super::process::ObservedProcess;
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::kinship::are_siblings;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::status::{HEARS_LEADER, state};
use wire::{Agreement, ReplicaCondition, Role};

/// What the asker needs to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Like `Quorum`, but a node that is being replaced counts, because it still serves. A gateway asks this.
    Service,
    /// The node works in a quorum. A probe asks this, because it must not fail for another node's outage.
    Quorum,
    /// A quorum also remains if any one other node stops.
    Spare,
}

/// Whether the acceptor with this id is ready, and so is the replica of its node.
///
/// # Errors
/// Why it is not.
pub fn readiness(cluster: &ClusterView, id: u16, demand: Demand, now: Nanos) -> Result<(), String> {
    if let Some(survivor) = cluster.sole_survivor(now) {
        let (noun, advice) = (cluster.member_noun(), cluster.recovery_advice(survivor));
        return Err(format!("a majority of the {noun}s has lost its data; {advice}"));
    }
    if cluster.has_moved(now) {
        return Err("the order has migrated; use the configuration file of the new cluster".into());
    } else if cluster.leader(now).is_some_and(|leader| leader.is(state::RESERVED)) {
        return Err("its cluster serves nobody until `paxos migrate` has moved the order into it".into());
    } else if cluster.is_joining(id) {
        return Err("it is joining, and votes once it has caught up".into());
    } else if demand != Demand::Service && cluster.listed(id).is_some_and(|node| node.successor.is_some()) {
        return Err("its successor has no vote yet, and gets it once it has caught up".into());
    } else if cluster.members.is_some() && !cluster.conf.acceptors.contains(&id) {
        return Err("it is not a member of the cluster; see `paxos member list`".into());
    } else if !cluster.conf.acceptors.contains(&id) {
        return Err("the order has moved to a cluster that does not list it".into());
    }
    let probe = Probe { cluster, now };
    let acceptor = probe
        .acceptor(id)
        .ok_or("it sends no status; check that it runs, with this configuration and key")?;
    if acceptor.is(state::DISPUTED) {
        return Err("its peers do not hold the same order; `paxos status` says what to do".into());
    } else if !acceptor.is(state::MEMBER) {
        return Err("it is not a member yet, and waits for the others; its log says how many it needs".into());
    } else if acceptor.is(state::FULL) {
        return Err("it has no space for new values".into());
    } else if let Some(lasted) = acceptor.stall() {
        return Err(format!("it has waited {} for its disk; check that disk", crate::text::span(lasted)));
    } else if acceptor.is(state::BLIND) {
        return Err("it has lost data and is still fetching it, which takes a leader".into());
    } else if now < acceptor.since + cluster.period() * 5 / 4 && !cluster.is_answered(now) {
        return Err(
            "the other roles of its node may not have reported yet; wait for two periods of `status`".into(),
        );
    }
    probe.check_quorum(acceptor)?;
    probe.check_replica(acceptor)?;
    if demand == Demand::Spare { probe.check_spare(acceptor) } else { Ok(()) }
}

struct Probe<'a> {
    cluster: &'a ClusterView,
    now: Nanos,
}

impl Probe<'_> {
    /// `paxos status` allows for lost reports. Here a doubt only delays the answer.
    fn is_fresh(&self, process: &ObservedProcess) -> bool {
        self.now.saturating_sub(process.last.at) <= self.cluster.period() * 3 / 2 + 250 * MS
    }

    fn fresh(&self, role: Role) -> impl Iterator<Item = &ObservedProcess> {
        self.cluster.live(role, self.now).filter(|process| self.is_fresh(process))
    }

    fn acceptor(&self, id: u16) -> Option<&ObservedProcess> {
        self.cluster.running(Role::Acceptor, id, self.now).filter(|acceptor| self.is_fresh(acceptor))
    }

    fn majority(&self) -> usize {
        self.cluster.conf.acceptors.len() / 2 + 1
    }

    /// The full members that this proposer or acceptor hears. They may lag: that delays no vote.
    fn voters(&self, hub: &ObservedProcess) -> Vec<&ObservedProcess> {
        let heard = hub.last.status.heard.get();
        // One that misses the leader's proposals would miss those of the next leader, too.
        let counts = |voter: &&ObservedProcess| {
            voter.is_full_member() && !(hub.sender.role == Role::Proposer && voter.misses_leader())
        };
        let ids = self.cluster.conf.acceptors.iter().enumerate().filter(|(at, _)| heard & 1 << at != 0);
        ids.filter_map(|(_, id)| self.acceptor(*id)).filter(counts).collect()
    }

    /// Separate acceptors may start before any proposer, and then only have to hear each other.
    fn has_proposers(&self) -> bool {
        self.cluster.live(Role::Proposer, self.now).next().is_some()
            || self.fresh(Role::Acceptor).any(|acceptor| acceptor.last.status.heard.get() & HEARS_LEADER != 0)
    }

    fn check_quorum(&self, acceptor: &ObservedProcess) -> Result<(), String> {
        let mut voters = self.voters(acceptor);
        if self.has_proposers() {
            let leader = self
                .cluster
                .leader(self.now)
                .filter(|leader| self.is_fresh(leader) && !acceptor.misses_leader());
            let leader = leader
                .ok_or("it hears no leader; check that the other nodes run, and the firewall of its host")?;
            voters = self.voters(leader);
            if voters.iter().all(|voter| voter.key() != acceptor.key()) {
                return Err(format!(
                    "the leader, {} {}, does not hear it; check the network between them",
                    if self.cluster.is_part_of_node(leader) { "node" } else { "proposer" },
                    leader.sender.id
                ));
            }
        }
        if voters.len() < self.majority() {
            return Err(format!(
                "only {} of {} {}s answer and can vote; start the others, or check the network",
                voters.len(),
                self.cluster.conf.acceptors.len(),
                self.cluster.member_noun()
            ));
        }
        Ok(())
    }

    fn check_replica(&self, acceptor: &ObservedProcess) -> Result<(), String> {
        let (id, is_sibling) = (acceptor.sender.id, |other| are_siblings(acceptor.sender, other));
        let learner =
            self.cluster.running(Role::Learner, id, self.now).filter(|learner| is_sibling(learner.sender));
        let pulse = self.cluster.pulse(id).filter(|pulse| is_sibling(pulse.sender));
        let replica = learner.and_then(|learner| learner.replica.as_ref());
        match pulse.map(|pulse| (pulse.health.condition(), &pulse.reason)) {
            Some((ReplicaCondition::Failed, reason)) => Err(format!("its replica has failed: {reason}")),
            Some((ReplicaCondition::Stuck, _)) => Err("its replica is stuck in the state machine".into()),
            Some((ReplicaCondition::Starting, _)) => {
                Err("its replica is still loading its stored state".into())
            }
            None if replica.is_none() => Ok(()),
            _ if replica
                .is_some_and(|one| one.report.is_ready == 1 && one.agreement() != Agreement::Diverged) =>
            {
                Ok(())
            }
            _ => Err(match replica.and_then(|replica| replica.hold) {
                Some(hold) => format!("its replica does not answer calls yet, because {hold}"),
                None => "its replica does not answer calls yet; it may be catching up, and its log says more"
                    .into(),
            }),
        }
    }

    fn check_spare(&self, acceptor: &ObservedProcess) -> Result<(), String> {
        let (acceptors, noun) = (&self.cluster.conf.acceptors, self.cluster.member_noun());
        if acceptors.len() == self.majority() {
            return Err(format!("this cluster needs all of its {noun}s for a majority"));
        } else if self.cluster.live_logs(self.now).len() > 1 {
            return Err("more than one log takes writes; `paxos status` says what to do".into());
        }
        let quorums = self.cluster.quorums(self.now);
        for &other in acceptors.iter().filter(|other| **other != acceptor.sender.id) {
            if !quorums.survives(&[other]) {
                return Err(format!(
                    "no quorum would remain without {noun} {other}; `paxos status` says who is missing"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::scene::{S, Scene};
    use wire::Ballot;

    fn verdict(scene: &Scene, demand: Demand) -> String {
        readiness(&scene.cluster, 1, demand, scene.now).err().unwrap_or_default()
    }

    #[test]
    fn a_member_is_ready_unless_it_is_blind_or_full() {
        let mut scene = Scene::healthy();
        let mut of = |bits: u32| {
            scene.say(scene.key(Role::Acceptor, 1), |status| status.state = bits.into());
            verdict(&scene, Demand::Quorum)
        };
        assert_eq!(of(state::MEMBER), "");
        assert!(of(state::MEMBER | state::BLIND).contains("lost data"));
        assert!(of(state::MEMBER | state::FULL).contains("no space"));
    }

    #[test]
    fn two_nodes_that_cannot_exchange_long_packets_are_no_quorum() {
        let mut scene = Scene::nodes(3);
        let without_node_1 = |scene: &Scene| readiness(&scene.cluster, 2, Demand::Spare, scene.now);
        assert_eq!(without_node_1(&scene), Ok(()));
        let peer = wire::ProcessId { role: Role::Acceptor, id: 3, incarnation: 0 };
        let behind = wire::Listener::new(peer, "10.0.0.3:4000".parse().unwrap());
        for role in [Role::Proposer, Role::Acceptor] {
            let report = wire::BlackHoles { probe_bytes: 1472.into() };
            scene.detail(scene.key(role, 2), &report, zerocopy::IntoBytes::as_bytes(&behind));
        }
        assert!(without_node_1(&scene).is_err());
        assert_eq!(scene.cluster.tolerance(scene.now).voters, Some(0));
    }

    #[test]
    fn nobody_is_ready_in_a_cluster_that_waits_for_a_migration() {
        let mut scene = Scene::healthy();
        scene.say(scene.key(Role::Proposer, 1), |status| status.mark(state::RESERVED, true));
        for demand in [Demand::Service, Demand::Quorum, Demand::Spare] {
            assert!(verdict(&scene, demand).contains("paxos migrate"));
        }
    }

    #[test]
    fn an_acceptor_that_has_missed_the_election_is_no_spare_until_it_would_miss_the_leader() {
        let mut scene = Scene::healthy();
        scene.say(scene.key(Role::Acceptor, 3), |status| status.ballot = Ballot::ZERO.into());
        assert_eq!(verdict(&scene, Demand::Spare), "", "it has followed no other leader");
        scene.say(scene.key(Role::Acceptor, 3), |status| status.ballot = Ballot::new(0, 2, 12).into());
        assert_eq!(verdict(&scene, Demand::Quorum), "");
        assert!(verdict(&scene, Demand::Spare).contains("without acceptor 2"));
        scene.pass(3 * S);
        assert_eq!(verdict(&scene, Demand::Spare), "");
    }

    #[test]
    fn the_outage_of_another_acceptor_costs_only_the_spare_and_old_reports_do_not_count() {
        let mut scene = Scene::healthy();
        assert_eq!(verdict(&scene, Demand::Spare), "");
        scene.silence(scene.key(Role::Acceptor, 3));
        scene.pass(2 * S);
        assert_eq!(verdict(&scene, Demand::Quorum), "");
        assert!(verdict(&scene, Demand::Spare).contains("without acceptor 2"));
        scene.silence(scene.key(Role::Acceptor, 2));
        scene.pass(2 * S);
        assert!(verdict(&scene, Demand::Quorum).contains("only 1 of 3"));
    }
}
