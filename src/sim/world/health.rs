//! Invariant 15: judges the verdicts and the advice of `paxos status` and `paxos ready`.
//!
//! The tools get the reports that would reach them, and their verdicts are compared with what the cluster
//! then does.

mod listening;
mod remedies;
mod tolerance;

use super::World;
use super::lives::Farewell;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, RoleView};
use crate::script::{DiskTrouble, Examination, Input};
use crate::service::callers::Ask;
use crate::stream::Shape;
pub(super) use listening::host_of;
use listening::{OUTSIDE, Vantage};
use paxos_admin::health::readiness::{Demand, readiness};
use paxos_core::finding::{Finding, Remedy, Severity};
use paxos_core::limits::MS;
use paxos_core::protocol::{Nanos, Stop};
use paxos_core::pulse::STUCK_AFTER;
use std::collections::BTreeSet;
use wire::{ProcessId, Role};

/// The clients that test a verdict have ids from this one on.
const PROBES: u16 = 900;
/// An idle cluster cannot show that its next write will find no room. Nor can it show that the write will hang.
const LATENT: [&str; 2] = ["disk-full", "replicas-unsaved"];

#[derive(Default)]
pub(super) struct HealthState {
    probes: u16,
    /// The nodes whose replicas have failed, by start.
    failed: BTreeSet<usize>,
    /// How many nodes could fail when the cluster was last probed. `None`: it did not serve.
    probed: Option<usize>,
    /// How far the log was decided then.
    probed_frontier: u64,
    /// Whether any path has ever dropped packets by their length.
    had_tunnel: bool,
}

impl World {
    pub(crate) fn examine(&mut self, examination: &Examination) -> Checked {
        let (expectation, is_met, said) = match examination {
            Examination::Verdicts => return self.judge_verdicts(),
            Examination::Tolerance => return self.judge_tolerance(),
            Examination::Probe => return self.probe(),
            Examination::Change => return self.judge_change(),
            Examination::Advice => return self.follow_advice(),
            Examination::ReplicaFails(id) => return self.fail_replica(*id),
            Examination::Finds(kind) => {
                let findings = self.status()?;
                let is_met = match kind {
                    Some(kind) => findings.iter().any(|finding| finding.kind == kind),
                    None => problems(&findings).next().is_none(),
                };
                (format!("status finds {}", kind.as_deref().unwrap_or("no problem")), is_met, text(&findings))
            }
            Examination::Ready { id, is_ready } => {
                let view = self.listen(Vantage::Host(*id))?;
                let verdict = readiness(&view, *id, Demand::Quorum, self.now);
                ("another verdict of ready".into(), verdict.is_ok() == *is_ready, format!("{verdict:?}"))
            }
        };
        if is_met { Ok(()) } else { Err(Failure::Unmet { expectation, text: format!("it says: {said}") }) }
    }

    pub(crate) fn add_tunnel(&mut self, host: u16, longest: usize) {
        (self.network.tunnel, self.health.had_tunnel) = (Some((host, longest)), true);
    }

    /// "Healthy" promises a call, and "ready" a quorum.
    fn judge_verdicts(&mut self) -> Checked {
        self.keep_lasting_faults()?;
        let vantage = match self.chance.percent(30) {
            true => Vantage::Outside,
            false => Vantage::Host(self.chance.pick(&self.acceptors)),
        };
        let id = if let Vantage::Host(id) = vantage { id } else { self.chance.pick(&self.acceptors) };
        let view = self.listen(vantage)?;
        let [is_ready, has_spare] =
            [Demand::Quorum, Demand::Spare].map(|demand| readiness(&view, id, demand, self.now).is_ok());
        self.count(if is_ready { "ready" } else { "not ready" });
        hold!(
            !is_ready || self.has_quorum_with(id),
            Health,
            "acceptor {id} is called ready, and is in no quorum"
        );
        hold!(
            !is_ready || self.is_replica_alive(id),
            Health,
            "node {id} is called ready without its replica"
        );
        // Where no proposer is heard, `ready` speaks only of the acceptors, as before the first one starts.
        let has_proposer =
            self.alive().any(|role| role.me.role == Role::Proposer && self.is_heard_at(role.me, vantage));
        if has_spare && has_proposer && self.serves_outsiders() {
            let others: Vec<u16> = self.acceptors.iter().copied().filter(|other| *other != id).collect();
            let other = self.chance.pick(&others);
            let stopped = Who { role: Role::Acceptor, id: Some(other) };
            self.note("node stopped after ready", other);
            self.pause(stopped, 2 * self.call_time());
            let goes_on =
                self.is_value_decided()? || self.has_latent_problem()? || self.has_partial_link(other);
            hold!(goes_on, Health, "acceptor {other} may not stop, although `ready {id} --spare` says so");
            self.pause(stopped, 0);
            self.until(self.now + 2 * self.conditions.suspect, |_| false)?;
        }
        let findings = self.status()?;
        if problems(&findings).next().is_some() {
            self.note("unhealthy", text(&findings));
            return Ok(());
        }
        self.judge_healthy()
    }

    /// `paxos status` has just found no problem.
    fn judge_healthy(&mut self) -> Checked {
        self.count("healthy");
        if !self.is_value_decided()? {
            hold!(
                self.has_latent_problem()?,
                Health,
                "a healthy cluster decides nothing:\n  {}",
                self.standing().join("\n  ")
            );
            return Ok(());
        }
        // The proposer of a node reports the failure. Where that is not heard, `status` can only miss the replica.
        let is_heard = |id| self.are_linked(ProcessId { role: Role::Proposer, id, incarnation: 0 }, OUTSIDE);
        for id in (1..=self.service.replicas).filter(|id| self.is_node(*id) && is_heard(*id)) {
            hold!(self.is_replica_alive(id), Health, "replica {id} has failed in a healthy cluster");
        }
        let (since, end) = (self.now, self.now + self.call_time());
        let mut replicas = self.replica_hosts(Who { role: Role::Learner, id: None });
        // The replica of a node gets all that it needs from that node.
        let is_served =
            |role: RoleView<'_>| role.me.role == Role::Proposer && self.are_linked(role.me, OUTSIDE);
        let is_hosted = |start: &usize| self.processes[*start].iter().any(|host| host.roles().any(is_served));
        let has_hosted = replicas.iter().any(is_hosted);
        replicas.retain(|start| self.is_heard_outside(*start));
        let has_service = self.service.replicas > 0 && self.has_log_state(|log| log.saved.iter().len() > 0);
        hold!(!has_service || has_hosted || !replicas.is_empty(), Health, "a healthy service has no replica");
        for start in replicas {
            while let Some(replica) = self.replica_mut(start).filter(|replica| replica.read_at < Some(since))
            {
                let (id, is_idle) = (replica.id, replica.is_idle());
                hold!(self.now < end, Health, "replica {id} does not answer in a healthy cluster");
                if is_idle {
                    self.ask(start, Ask::Read)?;
                }
                self.until(self.now + 10 * MS, |_| false)?;
            }
        }
        Ok(())
    }

    /// Ends the faults that come and go, those that hit only some kinds of packets, and those of clients.
    /// No report can foretell them. Then the processes get the time to notice the others.
    fn keep_lasting_faults(&mut self) -> Checked {
        let is_client = |who: Option<Who>| who.is_some_and(|who| who.role == Role::Client);
        self.network.weather = Default::default();
        self.network.cuts.retain(|cut| {
            cut.kind.is_none() && cut.group.is_none() && !is_client(cut.from) && !is_client(cut.to)
        });
        self.network
            .islands
            .iter_mut()
            .for_each(|island| island.retain(|who| *who != Who { role: Role::Client, id: None }));
        self.release();
        self.doomed.clear();
        self.habits.clear();
        self.slow_turns.clear();
        self.slow_programs.clear(); // one that hangs already keeps hanging
        for disk in self.processes.iter_mut().flatten().filter_map(|process| process.disk()) {
            disk.fails_after = None;
        }
        // A probe has no time for syncs that take seconds, so such a disk is mended or hangs for good.
        for id in self.acceptors.clone() {
            let who = Who { role: Role::Acceptor, id: Some(id) };
            if self.sync_time(who) >= 500 * MS {
                let trouble = self.chance.pick(&[DiskTrouble::HANGS, DiskTrouble::Slow(0)]);
                // A write that hangs already goes on hanging, so that `status` still sees it.
                if DiskTrouble::Slow(self.sync_time(who)) != DiskTrouble::HANGS {
                    self.trouble(who, DiskTrouble::Slow(0));
                }
                self.trouble(who, trouble);
            }
        }
        let hangs = |role: RoleView<'_>| role.consumes_at > Some(self.now + STUCK_AFTER);
        let time = (2 * self.conditions.suspect).max(if self.alive().any(hangs) { STUCK_AFTER } else { 0 });
        self.until(self.now + time, |_| false).map(drop)
    }

    /// Later episodes need all replicas, also one that hangs where no tool can hear it.
    fn end_hangs(&mut self) {
        for start in self.replica_hosts(Who { role: Role::Learner, id: None }) {
            if let Some(process) = &mut self.processes[start] {
                process.io.state(Role::Learner).consumes_at = None;
            }
            self.wake(start, self.now);
        }
    }

    fn call_time(&self) -> Nanos {
        20_000 * MS + 5 * self.conditions.suspect
    }

    /// Whether a new client gets a value decided.
    fn is_value_decided(&mut self) -> Result<bool, Failure> {
        let id = PROBES + self.health.probes;
        self.health.probes += 1;
        self.submit(id, Input { values: 1, shape: Shape::Named { bytes: 0 }, per_second: None })?;
        let has_ended =
            self.until(self.now + self.call_time(), |world| !world.is_running(Role::Client, Some(id)))?;
        let mut ends = self.ended.iter().filter(|ended| (ended.who.role, ended.who.id) == (Role::Client, id));
        Ok(has_ended && ends.all(|ended| ended.stop == Stop::Done))
    }

    fn has_latent_problem(&mut self) -> Result<bool, Failure> {
        let hangs = |remedy: &Remedy| matches!(remedy, Remedy::RepairDisk(_));
        let is_latent =
            |finding: &Finding| LATENT.contains(&finding.kind) || finding.remedies.iter().any(hangs);
        Ok(problems(&self.status()?).any(is_latent))
    }

    /// Whether a new client can reach every proposer that runs.
    fn serves_outsiders(&self) -> bool {
        self.alive()
            .filter(|role| role.me.role == Role::Proposer)
            .all(|proposer| self.are_linked(proposer.me, OUTSIDE))
    }

    /// Whether this acceptor and enough others for a majority remember everything, and talk to one process.
    fn has_quorum_with(&self, id: u16) -> bool {
        let awake = || {
            self.running()
                .filter(|(_, process)| process.paused_until <= self.now)
                .flat_map(|(_, process)| process.roles())
        };
        awake().any(|hub| {
            let voters = awake().filter(|role| matches!(role.actor, Actor::Acceptor(acceptor) if acceptor.is_member() && acceptor.blind_until() == 0));
            let voters: BTreeSet<u16> = voters.filter(|voter| self.are_linked(voter.me, hub.me)).map(|voter| voter.me.id).collect();
            matches!(hub.me.role, Role::Proposer | Role::Acceptor) && voters.contains(&id) && 2 * voters.len() > self.acceptors.len()
        })
    }

    /// False if the node with this id runs, and its replica has failed.
    fn is_replica_alive(&self, id: u16) -> bool {
        self.node_with(id)
            .is_none_or(|(start, node)| node.replica.is_some() || !self.health.failed.contains(&start))
    }

    /// The state machine raises an error. A node runs on without its replica.
    pub(super) fn fail_replica(&mut self, id: u16) -> Checked {
        for start in self.replica_hosts(Who { role: Role::Learner, id: Some(id) }) {
            if self.node_with(id).is_none_or(|(node, _)| node != start) {
                self.bury(start, false)?;
                continue;
            }
            self.health.failed.insert(start);
            self.with_process(start, |world, process| {
                world.crash_replica(*process.replica.take().expect("it hosts a replica"), false);
                for role in [Role::Client, Role::Learner] {
                    world.remove_role(start, process, role, Farewell::Sent);
                }
                Ok(())
            })?;
            self.wake(start, self.now);
        }
        Ok(())
    }
}

fn problems(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.severity == Severity::Problem)
}

fn text(findings: &[Finding]) -> String {
    let line = |finding: &Finding| format!("\n  {}: {} → {}", finding.kind, finding.message, finding.advice);
    findings.iter().map(line).collect()
}
