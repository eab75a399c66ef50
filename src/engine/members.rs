//! Lists and changes the members of a running cluster. [`paxos_core::protocol::members`] decides, and this supplies
//! the sockets and the time.

mod join;

pub use join::{JoinRequest, join};
pub use paxos_core::protocol::members::{ChangeRefusal, MemberChange, MemberOutcome};

use crate::clock::random;
use crate::conf::{Conf, duration_text};
use crate::poller::Events;
use crate::reactor::{End, NextTurn, Reactor, ReactorOwner};
use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::members::MemberCommand;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_core::protocol::{Process, Setup};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use wire::{ListedNode, MIGRATION, MemberList, Role};

/// The longest wait of one turn.
const TURN: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The members are as before.
    #[error(transparent)]
    Refused(#[from] ChangeRefusal),
    #[error("{0}")]
    Configuration(String),
    /// The change may still happen.
    #[error("{0}")]
    Timeout(String),
    #[error("{0}")]
    System(String),
    #[error(transparent)]
    Unmounted(#[from] crate::disk::volume::AbsentVolume),
}

/// Carries out a change. With `awaits_vote` it only waits until the node of an earlier change votes.
///
/// # Errors
/// See [`MemberError`]. It is always safe to try again.
pub fn change(
    conf: &Conf,
    change: MemberChange,
    awaits_vote: bool,
    timeout: Duration,
) -> Result<MemberOutcome, MemberError> {
    if let Some(problem) = conf.member_problem().filter(|_| change != MemberChange::None) {
        return Err(MemberError::Configuration(problem.into()));
    }
    let mut command = MemberCommand::new(change.clone(), conf.nodes());
    command.awaits_vote = awaits_vote;
    let learner = |setup: Setup| {
        let mut learner = Box::new(Learner::new(setup, ValueFormat::Value, Some(HEAD)));
        learner.begin_command(command);
        HostedRole::Learner(Some(learner))
    };
    // An id that is unlikely to be in use, so that several commands can run at once.
    let id = MIGRATION - 1 - (random() % (1 << 14)) as u16;
    let mut reactor = Reactor::open(id, ReactorOwner::Embedder).map_err(MemberError::system)?;
    reactor.add(conf, Role::Learner, learner).map_err(MemberError::system)?;
    let result = follow(&mut reactor, &change, conf.suspect, timeout);
    reactor.finish();
    result
}

fn follow(
    reactor: &mut Reactor,
    change: &MemberChange,
    suspect: Duration,
    timeout: Duration,
) -> Result<MemberOutcome, MemberError> {
    let (begun, mut events) = (Instant::now(), Events::new());
    loop {
        let end = reactor.step(&mut events, TURN, |_, _| NextTurn::Whenever).map_err(MemberError::system)?;
        let learner = match (end, reactor.learner()) {
            (None, Some(learner)) => learner,
            (Some(End::Role(stop)), _) => return Err(MemberError::system(stop)),
            _ => return Err(MemberError::system("the command was interrupted")),
        };
        if learner.successor().is_some() {
            return Err(ChangeRefusal::Moved.into());
        }
        if let Some(result) = learner.command().and_then(MemberCommand::result) {
            return Ok(result.clone()?);
        }
        // Operators need the list most when nobody leads. After a leader's answer, reading the log may take longer.
        let wait = if learner.told_end().is_some() { timeout } else { timeout.min(2 * suspect) };
        let is_leaderless = *change == MemberChange::None && begun.elapsed() >= wait;
        if let Some(list) = learner.members().filter(|_| is_leaderless) {
            return Ok(MemberOutcome::of(list));
        }
        if begun.elapsed() >= timeout {
            let cause = match learner.members() {
                _ if learner.log_id() == 0 => "no node answers; check that the file lists one that runs",
                _ if learner.told_end().is_none() => {
                    "no leader answers; `paxos status` says why. Members change only while a majority runs. If that \
                     is lost for good, stop a surviving node, and run `paxos recover DIR --alone` on its data directory"
                }
                _ if !learner.has_read_to_end() => {
                    "the command is still reading the log; give it a longer timeout"
                }
                Some(list) if list.leader.is_some_and(|id| *change == MemberChange::Lead { id }) => {
                    "the node is preferred, but does not lead yet; `paxos status` shows whether it is healthy"
                }
                Some(list)
                    if list.planned().nodes.iter().any(|node| !node.seat.votes()) && list.ends.is_none() =>
                {
                    "a new node has not caught up; check that it runs and reaches every node, and run this again"
                }
                _ => {
                    "the change is not complete, and may still happen; see `paxos status`, and run this again"
                }
            };
            return Err(MemberError::Timeout(format!("after {}, {cause}", duration_text(timeout))));
        }
    }
}

/// Where a new node asks for the configuration, as a single address.
pub fn seed(conf: &Conf, outcome: &MemberOutcome) -> String {
    let voters = outcome.list.voters().chain(&outcome.predecessors);
    let node = voters.clone().find(|node| Some(node.id) == outcome.leader).or(voters.clone().next());
    match (conf.group(Role::Acceptor).multicast(), node) {
        (Some(group), _) => format!("{group}@{}", conf.interface),
        (None, node) => node.map(address).unwrap_or_default(),
    }
}

/// The same with the other voters, so that the new node depends on none of them.
pub fn seeds(conf: &Conf, outcome: &MemberOutcome) -> String {
    let others = outcome.list.voters().filter(|node| Some(node.id) != outcome.id);
    match Vec::from_iter(others.map(address)) {
        others if others.is_empty() || conf.group(Role::Acceptor).multicast().is_some() => {
            seed(conf, outcome)
        }
        others => others.join(","),
    }
}

/// `HOST:PORT` of a node's acceptor. With multicast, the label of its host.
pub fn address(node: &ListedNode) -> String {
    match node.ports[0] {
        0 => node.host.clone(),
        port if node.host.contains(':') => format!("[{}]:{port}", node.host),
        port => format!("{}:{port}", node.host),
    }
}

/// What the command and the bindings tell of an outcome.
pub fn to_json(conf: &Conf, outcome: &MemberOutcome) -> Value {
    let MemberList { version, epoch, leader: preferred, nodes, .. } = &outcome.list;
    let member = |node: &ListedNode| json!({ "id": node.id, "address": address(node), "state": node.seat.name(), "votes": node.seat.votes() });
    json!({
        "version": version,
        "epoch": epoch,
        "leader": outcome.leader,
        "preferred_leader": preferred,
        "members": nodes.iter().map(member).collect::<Value>(),
        "predecessors": outcome.predecessors.iter().map(member).collect::<Value>(),
        "id": outcome.id,
        "changed": outcome.has_changed,
        "join": seed(conf, outcome),
        "seeds": seeds(conf, outcome),
    })
}

impl MemberError {
    fn system(error: impl ToString) -> MemberError {
        MemberError::System(error.to_string())
    }
}
