//! `paxos member`: the production command runs in a learner, and starts again whenever it dies or is refused.

use super::World;
use crate::address;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, Process, Program, READ_ORDER};
use crate::script::{DiskFate, MemberStep};
use paxos_core::driver::ListedMember;
use paxos_core::limits::MS;
use paxos_core::members::{ChangeRefusal, MemberChange, MemberCommand, Site, founder};
use paxos_core::node::HostedRole;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::HEAD;
use wire::{ListedNode, MemberList, ProcessId, Role};

/// The learner that carries the command.
const OPERATOR: Who = Who { role: Role::Learner, id: Some(61) };

#[derive(Default)]
pub(crate) struct Reshuffle {
    /// The first acceptors of the cluster with this id, once a command has run in it.
    founders: Option<(u32, Vec<u16>)>,
    /// The change that is wanted.
    change: Option<MemberChange>,
    pub refusal: Option<ChangeRefusal>,
    /// The operator pauses after a refusal.
    retries_at: Nanos,
    /// How many new hosts there were.
    hosts: u16,
    /// The node that comes or goes, until a script expects all voters. Until then the budget rests.
    pub subject: Option<u16>,
    /// An acceptor has lost its memory since that began.
    pub has_lost: bool,
}

impl World {
    pub(crate) fn change_members(&mut self, step: MemberStep) -> Checked {
        let mut new_site = || {
            self.members.hosts += 1;
            Site { host: format!("new{}", self.members.hosts), ports: None }
        };
        let (change, subject) = match step {
            MemberStep::Add(id) => (MemberChange::Add { id: Some(id), site: new_site() }, Some(id)),
            MemberStep::Replace(id) => (MemberChange::Replace { id, site: new_site() }, Some(id)),
            MemberStep::Remove(id) => (MemberChange::Remove { id }, Some(id)),
            MemberStep::Lead(id) => (MemberChange::Lead { id }, None),
            MemberStep::Join(id) => return self.join(id),
            MemberStep::Interrupt => return self.crash(OPERATOR, false),
            MemberStep::GiveUp => {
                self.members.change = None;
                return self.crash(OPERATOR, false);
            }
        };
        if self.members.change.is_some()
            || !self.storage.durable
            || self.acceptors.iter().any(|id| !self.is_node(*id))
        {
            return Err(Failure::Script(
                "members change one at a time, in a cluster of durable nodes".into(),
            ));
        }
        self.members.founders = Some((self.cluster, self.founders().to_vec()));
        (self.members.change, self.members.refusal) = (Some(change), None);
        if subject.is_some() {
            (self.members.subject, self.budget.is_paused) = (subject, true);
        }
        Ok(())
    }

    /// The acceptors of the first epoch.
    pub(super) fn founders(&self) -> &[u16] {
        self.members
            .founders
            .as_ref()
            .filter(|(cluster, _)| *cluster == self.cluster)
            .map_or(&self.acceptors, |(_, ids)| ids)
    }

    /// Whether this id belonged to a node that was added and removed again.
    pub(super) fn has_left(&self, id: u16) -> bool {
        self.members.founders.is_some() && !self.acceptors.contains(&id)
    }

    /// Whether a command has yet to succeed.
    pub(crate) fn is_changing_members(&self) -> bool {
        self.members.change.is_some()
    }

    /// A new host starts with this id, and empty disks.
    fn join(&mut self, id: u16) -> Checked {
        let me = ProcessId { role: Role::Acceptor, id, incarnation: 0 };
        self.crash(Who { role: me.role, id: Some(id) }, false)?;
        if !self.acceptors.contains(&id) {
            if self.acceptors.last() > Some(&id) {
                return Err(Failure::Script(format!("{id} is below the id of another node")));
            }
            self.acceptors.push(id);
            self.conditions.nodes.push(id);
            self.budget.resize(self.acceptors.len());
        }
        self.storage.forget(id);
        if self.is_replica(id) {
            // The replica of the former host may still be saving its state.
            self.crash(Who { role: Role::Learner, id: Some(id) }, false)?;
            self.spoil_replica_disk(id, DiskFate::Empty)?;
        }
        self.start(me.role, id, None)
    }

    /// Starts the command if it does not run, and takes its result.
    pub(super) fn advance_member_change(&mut self) -> Checked {
        let Some(change) = self.members.change.clone() else { return Ok(()) };
        let result = self.alive().find(|role| OPERATOR.is(role.me)).map(|role| match role.actor {
            Actor::Learner(learner) => learner.command().and_then(MemberCommand::result).cloned(),
            _ => None,
        });
        match result {
            None if self.now < self.members.retries_at => return Ok(()),
            None => return self.start_operator(change),
            Some(None) => return Ok(()),
            Some(Some(Err(refusal))) => {
                (self.members.refusal, self.members.retries_at) = (Some(refusal), self.now + 100 * MS);
                self.note("member change refused", refusal);
            }
            Some(Some(Ok(outcome))) => {
                let chosen = self.checker.current().epochs.last().map_or(0, |list| list.version);
                let is_true = outcome.list.version <= chosen || self.checker.is_suspended();
                hold!(is_true, Epochs, "the command ends with {}, which is not chosen", outcome.list);
                self.members.change = None;
                self.note("members changed", format_args!("{}", outcome.list));
            }
        }
        self.end(OPERATOR)
    }

    fn start_operator(&mut self, change: MemberChange) -> Checked {
        let id = OPERATOR.id.expect("it is one process");
        let (start, command) =
            (self.spawn(id, &[Role::Learner])?, MemberCommand::new(change, nodes(self.founders())));
        self.with_process(start, |world, process| {
            let learner = |setup| {
                let mut learner = Box::new(Learner::new(setup, ValueFormat::Value, Some(HEAD)));
                learner.begin_command(command);
                HostedRole::Learner(Some(learner))
            };
            world.add_role(start, process, (Role::Learner, id), learner).program = Program::Operator;
            Ok(())
        })?;
        self.wake(start, self.now);
        Ok(())
    }

    /// Waits until so many nodes vote in one epoch with their whole memory, and all others have ended.
    /// The world then forgets the highest ids if they have come and left.
    pub(crate) fn await_voters(&mut self, count: usize, end: Nanos) -> Result<bool, Failure> {
        let is_settled = |world: &World| {
            let list = world.member_list()?;
            let is_seated = |actor: Actor<'_>| matches!(actor, Actor::Acceptor(one) if one.is_member() && one.blind_until() == 0 && one.promised().epoch() == list.epoch);
            let acceptors = || world.alive().filter(|role| role.me.role == Role::Acceptor);
            let is_complete =
                list.nodes.len() == count && list.voters().count() == count && list.ends.is_none();
            // The budget hears of a newcomer only once its write is done.
            let is_counted = |me| world.acceptor_at(me).is_some_and(|at| !world.budget.is_lost(at));
            (is_complete
                && acceptors().count() == count
                && acceptors().all(|role| is_seated(role.actor) && is_counted(role.me)))
            .then(|| list.clone())
        };
        self.until(end, |world| is_settled(world).is_some())?;
        let Some(list) = is_settled(self) else { return Ok(false) };
        let founders = self.founders().to_vec();
        while let Some(id) = self.acceptors.pop_if(|id| !list.votes(*id) && !founders.contains(id)) {
            self.conditions.nodes.retain(|node| *node != id);
            self.storage.forget(id);
        }
        self.budget.resize(self.acceptors.len());
        if self.acceptors.len() == count {
            (self.members.subject, self.members.has_lost, self.budget.is_paused) = (None, false, false);
        }
        Ok(true)
    }

    /// The newest list that an acceptor has.
    fn member_list(&self) -> Option<&MemberList> {
        let lists = self.alive().filter_map(|role| role.member()?.state().membership().list());
        lists.max_by_key(|list| list.version)
    }

    /// An acceptor may end as removed only if its node has left, or another one has its id.
    pub(super) fn judge_removal(&self, who: ProcessId) -> Checked {
        let role = self.alive().find(|role| role.me == who);
        let Some(Actor::Acceptor(acceptor)) = role.map(|role| role.actor) else { return Ok(()) };
        let since = |list: &MemberList| list.node(who.id).map(|node| node.since);
        let own = acceptor.state().membership().list().map_or(Some(0), since);
        let has_left = self.checker.current().epochs.last().is_some_and(|list| since(list) != own);
        hold!(has_left || self.checker.is_suspended(), Epochs, "{who} ends as removed, and is a member");
        Ok(())
    }

    /// Without multicast, each role finds the others by the newest list that it knows.
    pub(super) fn follow_members(&self, process: &mut Process) {
        for role in READ_ORDER.into_iter().filter(|_| self.conditions.unicast) {
            let Some(driver) = process.node.driver_mut(role) else { continue };
            let Some(list) = driver.out.take_new_members() else { continue };
            let listed = |role| {
                list.nodes.iter().map(move |node| {
                    ListedMember::new(role, node.id, address::listed(role, node.id).map(address::numbered))
                })
            };
            let members = listed(Role::Proposer).chain(listed(Role::Acceptor)).collect();
            driver.roster_mut().relist(members);
        }
    }
}

/// These nodes, as a configuration lists them.
pub(super) fn nodes(ids: &[u16]) -> Vec<ListedNode> {
    ids.iter().map(|id| founder(*id, format!("host{id}"), [7000, 7001])).collect()
}
