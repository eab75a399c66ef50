//! `paxos member`: the production command runs in a learner, and starts again whenever it dies or is refused.

use super::World;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, Program};
use crate::script::MemberStep;
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::members::{ChangeRefusal, MemberChange, MemberCommand, Site};
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::HEAD;
use wire::{MemberList, Role};

/// The learner that carries the command.
const OPERATOR: Who = Who { role: Role::Learner, id: Some(61) };

#[derive(Default)]
pub(crate) struct Reshuffle {
    /// The first acceptors of the cluster with this id, once a command has run in it.
    pub founders: Option<(u32, Vec<u16>)>,
    /// The change that is wanted.
    change: Option<MemberChange>,
    pub refusal: Option<ChangeRefusal>,
    /// The operator pauses after a refusal.
    retries_at: Nanos,
    /// The last step of the operator that had a subject.
    pub step: Option<MemberStep>,
    /// The node that comes or goes, until a script expects all voters. Until then the budget rests.
    pub subject: Option<u16>,
    /// An acceptor has lost its memory since that began.
    pub has_lost: bool,
}

impl World {
    pub(crate) fn change_members(&mut self, step: MemberStep) -> Checked {
        let subject = match step {
            MemberStep::Add(id)
            | MemberStep::Replace(id)
            | MemberStep::Remove(id)
            | MemberStep::Renumber(id) => Some(id),
            MemberStep::Lead(_) => None,
            MemberStep::OtherHost(id, step) => return self.act_on_other_host(id, step),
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
        if !self.have_members_changed() {
            self.hand_out_files();
            self.leave_markers();
            self.members.founders = Some((self.cluster, self.acceptors.clone()));
        }
        if subject.is_some() {
            self.members.has_lost |=
                !self.is_reshuffling() && self.acceptors.iter().any(|id| !self.is_dependable(*id));
            (self.members.subject, self.members.step, self.budget.is_paused) = (subject, Some(step), true);
        }
        let mut site = |id| Site { host: self.plan_host(id), ports: None };
        let change = match step {
            MemberStep::Add(id) => MemberChange::Add { id: Some(id), site: site(id) },
            MemberStep::Replace(id) => MemberChange::Replace { id, site: site(id) },
            MemberStep::Remove(id) => MemberChange::Remove { id },
            MemberStep::Lead(id) => id.map_or(MemberChange::LeadAny, |id| MemberChange::Lead { id }),
            _ => return subject.map_or(Ok(()), |id| self.renumber(id)),
        };
        (self.members.change, self.members.refusal) = (Some(change), None);
        Ok(())
    }

    /// Whether a command has run in this cluster.
    pub(crate) fn have_members_changed(&self) -> bool {
        self.members.founders.as_ref().is_some_and(|(cluster, _)| *cluster == self.cluster)
    }

    /// Whether each set of voters that this change may lead through survives the loss of this memory. Whoever loses it
    /// during a seal counts as lost until it has joined the next epoch.
    pub(super) fn survives_loss_in_change(&self, acceptor: u16, subject: u16) -> bool {
        let keeps_seat = match self.members.step {
            // An empty node cannot tell the cluster its new address.
            Some(MemberStep::Renumber(_)) if acceptor == subject => return false,
            Some(MemberStep::Renumber(_)) => true,
            Some(MemberStep::Replace(_)) => {
                !self.is_changing_members()
                    && self.member_list().is_some_and(|list| list.voters().count() == list.nodes.len())
                    && self.checker.current().epochs.last() == self.member_list()
            }
            _ => false,
        };
        let others = self.acceptors.iter().filter(|id| **id != subject).count();
        !self.members.has_lost && others + usize::from(keeps_seat || acceptor == subject) > 2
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
    pub(crate) fn has_left(&self, id: u16) -> bool {
        self.members.founders.is_some() && !self.acceptors.contains(&id)
    }

    /// Whether a command has yet to succeed.
    pub(crate) fn is_changing_members(&self) -> bool {
        self.members.change.is_some()
    }

    /// A new host starts with this id, and empty disks.
    fn join(&mut self, id: u16) -> Checked {
        if !self.acceptors.contains(&id) {
            if self.acceptors.last() > Some(&id) {
                return Err(Failure::Script(format!("{id} is below the id of another node")));
            }
            self.acceptors.push(id);
            self.conditions.nodes.push(id);
            self.budget.resize(self.acceptors.len());
        }
        self.start_new_host(id)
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
            (self.spawn(id, &[Role::Learner])?, MemberCommand::new(change, self.current_file()));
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
            let is_complete = list.nodes.len() == count
                && list.voters().count() == count
                && list.ends.is_none()
                && list
                    .nodes
                    .iter()
                    .all(|node| node.successor.is_none() && node.host == world.host_name(node.id));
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
            self.discard_hosts(id)?;
        }
        self.budget.resize(self.acceptors.len());
        if self.acceptors.len() == count {
            (self.members.subject, self.members.has_lost, self.budget.is_paused) = (None, false, false);
        }
        Ok(true)
    }

    /// The newest list that an acceptor has.
    pub(super) fn member_list(&self) -> Option<&MemberList> {
        let roles = self.running_anywhere().filter_map(|(_, process)| process.role(Role::Acceptor));
        let lists = roles.filter_map(|role| role.member()?.state().membership().list());
        lists.max_by_key(|list| list.version)
    }
}
