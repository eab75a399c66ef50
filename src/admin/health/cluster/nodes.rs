//! The cluster as operators think of it: nodes, each with an address, a vote and perhaps a replica.

use super::ClusterView;
use crate::health::process::{LAG_MAX, ObservedProcess};
use crate::protocol::Nanos;
use crate::protocol::kinship::are_siblings;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::status::state;
use wire::syntax::shell::quoted;
use wire::{Agreement, ListedNode, ReplicaCondition, Role};

/// What the listener's own files say about the nodes.
#[derive(Clone, Debug, Default)]
pub struct LocalFacts {
    /// They count until a member list is heard.
    pub nodes: Vec<ListedNode>,
    pub founders: Vec<u16>,
    /// The id and the data directory of the node whose configuration the listener has read.
    pub home: Option<(u16, String)>,
    /// A program has built the configuration, so no command can name it.
    pub lacks_file: bool,
}

/// The servers with one id. Each role is the start that was heard last, and may be silent by now.
#[derive(Clone, Debug)]
pub struct ObservedNode<'a> {
    pub id: u16,
    /// With multicast it is unknown until the node is heard.
    pub address: Option<String>,
    /// `voter`, `joining`, or `none` for a separate proposer.
    pub vote: &'static str,
    /// What it does, or why it cannot. `paxos status --help` explains the words.
    pub state: &'static str,
    /// The same for its replica.
    pub replica: Option<&'static str>,
    pub acceptor: Option<&'a ObservedProcess>,
    pub proposer: Option<&'a ObservedProcess>,
    pub learner: Option<&'a ObservedProcess>,
}

impl ObservedNode<'_> {
    pub fn is_healthy(&self) -> bool {
        matches!(self.state, "leads" | "follows") && matches!(self.replica, None | Some("ready"))
    }
}

impl ClusterView {
    /// The first line of `paxos status`.
    pub fn summary(&self, now: Nanos) -> String {
        let tolerance = self.tolerance(now);
        let (one, many) = if self.has_only_nodes() { ("node", "nodes") } else { ("server", "servers") };
        let mut text = match tolerance.voters {
            _ if self.has_moved(now) => return "moved to another cluster".into(),
            _ if self.live_logs(now).len() > 1 => return "split: more than one log takes writes".into(),
            None => return "down".into(),
            Some(_) if self.leader(now).is_none() => return "down until a leader is elected".into(),
            Some(0) => "working, no spare".into(),
            Some(1) => format!("working, 1 more {one} may fail"),
            Some(count) => format!("working, {count} more {many} may fail"),
        };
        for (name, spare) in tolerance.services.iter().filter(|(_, spare)| *spare < tolerance.voters) {
            let service = if name.is_named() { format!("the service {name}") } else { "the service".into() };
            text += &match spare {
                None => format!("; {service} is down"),
                Some(0) => format!("; {service} has no spare replica"),
                Some(count) => format!("; {service} has only {} replicas", count + 1),
            };
        }
        if tolerance.services.is_empty() && self.retention(now).is_some_and(|saves| saves.replicas > 0) {
            text += "; no replica answers";
        }
        text
    }

    /// All members and all other proposers, by id.
    pub fn nodes(&self, now: Nanos) -> Vec<ObservedNode<'_>> {
        let proposers = self.of_role(Role::Proposer).map(|proposer| proposer.sender.id);
        let ids: BTreeSet<u16> = self.member_ids().into_iter().chain(proposers).collect();
        ids.into_iter().map(|id| self.node(id, now)).collect()
    }

    pub fn node(&self, id: u16, now: Nanos) -> ObservedNode<'_> {
        let latest = |role| self.starts(role, id).max_by_key(|start| (!start.is_silent(now), start.last.at));
        let (acceptor, proposer) = (latest(Role::Acceptor), latest(Role::Proposer));
        let is_own = |other| acceptor.or(proposer).is_some_and(|server| are_siblings(server.sender, other));
        let learner = latest(Role::Learner).filter(|learner| is_own(learner.sender));
        let has_replica = learner.is_some_and(|learner| learner.replica.is_some())
            || self.pulse(id).is_some_and(|pulse| is_own(pulse.sender));
        // With multicast a process has a new port at each start.
        let heard = |process: &ObservedProcess| match self.conf.is_unicast {
            true => self.place(process),
            false => self.host(process.address.ip()),
        };
        let listed = self.listed(id).filter(|node| !node.host.is_empty());
        let listed = listed.map(|node| address_text(&node.host, node.ports[0]));
        let vote = match () {
            () if self.conf.acceptors.contains(&id) => "voter",
            () if self.is_joining(id) => "joining",
            () => "none",
        };
        ObservedNode {
            id,
            address: acceptor.map(heard).or(listed).or(proposer.map(heard)),
            vote,
            state: self.node_state(if vote == "none" { proposer } else { acceptor }, id, now),
            replica: has_replica.then(|| self.replica_state(id, learner, now)),
            acceptor,
            proposer,
            learner,
        }
    }

    /// The voters and the nodes that are joining.
    pub fn member_ids(&self) -> Vec<u16> {
        let listed = |list: &wire::MemberList| list.nodes.iter().map(|node| node.id).collect();
        self.members.as_ref().map_or_else(|| self.conf.acceptors.clone(), listed)
    }

    pub fn listed(&self, id: u16) -> Option<&ListedNode> {
        self.members.as_ref().map_or(&self.local.nodes, |list| &list.nodes).iter().find(|node| node.id == id)
    }

    /// Whether this member runs its acceptor and its proposer in one process. If one of the two is not
    /// heard, the member is taken to be like the others.
    pub fn is_node(&self, id: u16) -> bool {
        let ids = self.member_ids();
        let any_is = |answer| ids.iter().any(|id| self.shares_process(*id) == Some(answer));
        ids.contains(&id)
            && self
                .shares_process(id)
                .unwrap_or_else(|| (self.members.is_some() || any_is(true)) && !any_is(false))
    }

    pub fn has_only_nodes(&self) -> bool {
        let proposers = self.of_role(Role::Proposer).map(|proposer| proposer.sender.id);
        self.conf.acceptors.iter().copied().chain(proposers).all(|id| self.is_node(id))
    }

    /// `node` or `acceptor`
    pub fn member_noun(&self) -> &'static str {
        if self.has_only_nodes() { "node" } else { "acceptor" }
    }

    /// Whether a process is one of the roles of a node.
    pub fn is_part_of_node(&self, process: &ObservedProcess) -> bool {
        let id = process.sender.id;
        let mut servers = self.starts(Role::Acceptor, id).chain(self.starts(Role::Proposer, id));
        servers.any(|server| are_siblings(server.sender, process.sender)) && self.is_node(id)
    }

    /// How a command on a node's own host names that node. `None`: only its data directory is sure to
    /// work, and this listener does not know that. The file here may be outdated, or another node's.
    pub fn node_words(&self, id: u16) -> Option<String> {
        match &self.local.home {
            Some((own, directory)) => (*own == id).then(|| quoted(directory)),
            None if self.members.is_some() || self.local.lacks_file => None,
            None => Some(format!("{id} {}", self.conf_word())),
        }
    }

    /// Whether the listener's files are where the package's systemd units keep them.
    pub fn is_packaged(&self) -> bool {
        ["/etc/paxos/", "/var/lib/paxos/"].iter().any(|place| self.conf.path.starts_with(place))
    }

    /// What the replica with this id does, or why it cannot.
    pub fn replica_state(&self, id: u16, learner: Option<&ObservedProcess>, now: Nanos) -> &'static str {
        let replica = learner.and_then(|learner| learner.replica.as_ref());
        match (self.halted(id), replica) {
            (_, Some(replica)) if replica.agreement() == Agreement::Diverged => "diverged",
            (Some(ReplicaCondition::Failed), _) => "failed",
            (Some(ReplicaCondition::Stuck), _) => "stuck",
            (Some(_), _) => "starting",
            _ if learner.is_none_or(|learner| learner.is_silent(now)) => "not heard",
            _ if self.pulse(id).is_some_and(|pulse| pulse.health.refuses_transfers == 1) => "no transfers",
            (_, Some(replica)) if replica.differs() => "disputed",
            (_, Some(replica)) if replica.snapshot_error.is_some() => "unsaved",
            (_, Some(replica)) if replica.report.is_ready == 1 => "ready",
            _ => "not ready",
        }
    }

    /// `None` unless both its acceptor and its proposer were heard.
    fn shares_process(&self, id: u16) -> Option<bool> {
        let acceptor = self.starts(Role::Acceptor, id).last()?;
        self.starts(Role::Proposer, id).next()?;
        Some(self.starts(Role::Proposer, id).any(|proposer| are_siblings(acceptor.sender, proposer.sender)))
    }

    fn node_state(&self, server: Option<&ObservedProcess>, id: u16, now: Nanos) -> &'static str {
        let has_proposer = self.running(Role::Proposer, id, now).is_some();
        let Some(server) = server.filter(|server| !server.is_silent(now)) else {
            return match server {
                Some(server) if server.has_ended() => "stopped",
                _ if has_proposer => "partly heard",
                _ => "not heard",
            };
        };
        match () {
            () if self.deafness(server, now).is_some() => "deaf",
            () if server.is(state::DISPUTED) => "disputed",
            () if server.is(state::FULL) => "disk full",
            () if self.is_joining(id) || server.is(state::BLIND) => "catches up",
            () if server.sender.role == Role::Acceptor && !server.is(state::MEMBER) => "no log",
            () if !has_proposer && self.is_node(id) => "partly heard",
            () if self.leader(now).is_some_and(|leader| leader.sender.id == id) => "leads",
            () if self.leader(now).is_none() || server.misses_leader() => "no leader",
            () if server.lag() > LAG_MAX => "catches up",
            () => "follows",
        }
    }
}

/// `db1:7000`. With multicast the port is 0, and is left out.
pub fn address_text(host: &str, port: u16) -> String {
    match port {
        0 => host.into(),
        _ if host.contains(':') => format!("[{host}]:{port}"),
        _ => format!("{host}:{port}"),
    }
}
