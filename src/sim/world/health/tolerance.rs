//! Invariant 25: the failure tolerance that `paxos status` shows is true, and member changes keep the cluster serving.

use super::World;
use super::listening::Vantage;
use crate::check::Checked;
use crate::failure::hold;
use crate::network::Who;
use crate::process::{Actor, Process, RoleView};
use crate::script::MemberStep;
use paxos_core::limits::MS;
use paxos_core::protocol::Process as _;
use wire::status::state;
use wire::{ProcessId, ProcessStatus, Role};
use zerocopy::FromZeros;

impl World {
    /// Stops as many servers as `paxos status` says may fail. In a settled cluster no more may.
    pub(super) fn judge_tolerance(&mut self) -> Checked {
        self.keep_lasting_faults()?;
        let (serves, frontier) = (self.is_value_decided()?, self.frontier());
        self.until(self.now + self.conditions.suspect, |_| false)?;
        let (was_settled, before) = (self.is_settled(), self.true_tolerance(|_| frontier));
        let shown = self.listen(Vantage::Outside)?.tolerance(self.now).voters;
        if serves
            && was_settled
            && self.is_settled()
            && (frontier, before) == (self.frontier(), self.true_tolerance(|_| frontier))
        {
            self.count("tolerance exact");
            hold!(shown == before, Tolerance, "status shows a tolerance of {shown:?}, and it is {before:?}");
        }
        let Some(shown) = shown.filter(|_| self.serves_outsiders()) else { return Ok(()) };
        let first = |server: &Process| {
            server.roles().next().map(|role| Who { role: role.me.role, id: Some(role.me.id) })
        };
        let mut stopped: Vec<Who> = self.servers().filter_map(first).collect();
        self.chance.shuffle(&mut stopped);
        stopped.truncate(shown);
        self.note("tolerance used up", &stopped);
        stopped.iter().for_each(|who| self.pause(*who, 2 * self.call_time()));
        let goes_on = self.is_value_decided()? || self.has_latent_problem()?;
        hold!(
            goes_on,
            Tolerance,
            "status says that {shown} may fail, and nothing is decided without {stopped:?}"
        );
        stopped.iter().for_each(|who| self.pause(*who, 0));
        self.until(self.now + 2 * self.conditions.suspect, |_| false).map(drop)
    }

    /// Notes how the cluster stands with its present faults, which must last until the change is judged.
    pub(super) fn probe(&mut self) -> Checked {
        let (serves, frontier) = (self.is_value_decided()?, self.frontier());
        self.until(self.now + self.conditions.suspect, World::has_caught_up)?;
        self.health.probed = self.true_tolerance(|_| frontier).filter(|_| serves);
        self.health.probed_frontier = frontier;
        // An acceptor with a full disk has room for a moment after each trim, and still counts as failed.
        if self.processes.iter_mut().flatten().any(|host| host.disk().is_some_and(|disk| disk.full)) {
            let spare = (self.voter_count().saturating_sub(1) / 2).saturating_sub(1);
            self.health.probed = self.health.probed.min(Some(spare));
        }
        if self.has_hidden_deafness() || self.has_parted_acceptors() {
            self.health.probed = self.health.probed.min(Some(0));
        }
        Ok(())
    }

    /// The acceptor beside the leader gets no proposal over the network, so nobody can know that it would miss them.
    fn has_hidden_deafness(&self) -> bool {
        let cuts = self.network.cuts.iter();
        let cuts =
            cuts.filter(|cut| cut.kind == Some(wire::Kind::Phase2a) || cut.group == Some(Role::Acceptor));
        let mut leaders =
            self.servers().filter(|server| server.node.proposer().is_some_and(|one| one.leads()));
        leaders.any(|leader| cuts.clone().any(|cut| cut.to.is_some_and(|deaf| leader.hosts(deaf))))
    }

    /// An acceptor that hears no other one keeps up only until it misses an instance that the leader no longer holds.
    fn has_parted_acceptors(&self) -> bool {
        let is_acceptor = |who: Option<Who>| who.is_some_and(|who| who.role == Role::Acceptor);
        self.network.cuts.iter().any(|cut| is_acceptor(cut.from) && is_acceptor(cut.to))
    }

    /// A cluster that served at the probe still does. Only a removal may have lowered its tolerance.
    pub(super) fn judge_change(&mut self) -> Checked {
        let Some(before) = self.health.probed else { return Ok(()) };
        self.count("change judged");
        let awaits_save =
            |role: RoleView<'_>| matches!(role.actor, Actor::Client(client) if client.awaits_save());
        let serves = self.is_value_decided()? || self.alive().any(awaits_save);
        hold!(serves, Tolerance, "the change has stopped the cluster:\n  {}", self.standing().join("\n  "));
        let frontier = self.frontier();
        let may_fall = matches!(self.members.step, Some(MemberStep::Remove(_)));
        // The lead may have moved out of an acceptor's reach. That acceptor then lags, and still votes for the
        // proposers that it does reach.
        let after = |world: &World| {
            let needed = |acceptor| {
                if world.misses_leader(acceptor) { world.health.probed_frontier } else { frontier }
            };
            world.true_tolerance(needed)
        };
        let is_kept =
            may_fall || self.until(self.now + self.call_time(), |world| after(world) >= Some(before))?;
        hold!(is_kept, Tolerance, "the change has lowered the tolerance from {before} to {:?}", after(self));
        Ok(())
    }

    /// Whether somebody leads, and this acceptor is linked to no leader.
    fn misses_leader(&self, acceptor: ProcessId) -> bool {
        let leaders = self.servers().filter(|server| server.node.proposer().is_some_and(|one| one.leads()));
        let mut leaders = leaders.filter_map(|server| server.role(Role::Proposer)).peekable();
        leaders.peek().is_some() && leaders.all(|leader| !self.are_linked(acceptor, leader.me))
    }

    /// Whether every packet arrives, no disk hangs, and all servers that run have the whole log.
    fn is_settled(&self) -> bool {
        self.acceptors.iter().all(|id| self.sync_time(Who { role: Role::Acceptor, id: Some(*id) }) < 500 * MS)
            && self.network.cuts.is_empty()
            && self.network.islands.is_empty()
            && self.has_caught_up()
            && !self.is_reshuffling()
    }

    /// The processes with an acceptor or a proposer that are awake.
    fn servers(&self) -> impl Iterator<Item = &Process> {
        let awake =
            self.running().map(|(_, process)| process).filter(|process| process.paused_until <= self.now);
        awake.filter(|process| process.roles().any(|role| !role.me.role.is_guest()))
    }

    fn voter_count(&self) -> usize {
        self.member_list().map_or(self.founders().len(), |list| list.voters().count())
    }

    /// Tries every set of failures on the network as it is. It shares no code with the product's function.
    /// An acceptor counts if it has the log up to the instance that `needed` gives for it.
    fn true_tolerance(&self, needed: impl Fn(ProcessId) -> u64) -> Option<usize> {
        let (servers, list) = (self.servers().collect::<Vec<_>>(), self.member_list());
        let voters = self.voter_count();
        let decides = |failed: &u32| {
            let left = servers.iter().enumerate().filter(|(at, _)| failed & 1 << at == 0);
            let roles = |role| {
                let all = left.clone().filter_map(move |(_, server)| server.role(role));
                all.filter(|one| list.is_none_or(|list| list.votes(one.me.id)))
            };
            roles(Role::Proposer).any(|leader| {
                let votes = roles(Role::Acceptor)
                    .filter(|one| self.are_linked(one.me, leader.me) && can_vote(*one, needed(one.me)));
                2 * votes.count() > voters
            })
        };
        let fatal = (0..1 << servers.len()).filter(|failed| !decides(failed));
        (fatal.map(u32::count_ones).min()? as usize).checked_sub(1)
    }
}

fn can_vote(role: RoleView<'_>, frontier: u64) -> bool {
    let mut status = ProcessStatus::new_zeroed();
    role.member().is_some_and(|acceptor| {
        acceptor.status(u64::MAX, &mut status);
        acceptor.complete_until() >= frontier && acceptor.blind_until() == 0 && !status.is(state::FULL)
    })
}
