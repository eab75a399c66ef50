//! The findings about a cluster: a function of what its processes report. [`super::kinds`] explains each
//! kind.
//!
//! A problem needs attention now: values are not decided, are late, or may soon not be decided.

mod acceptors;
mod black_holes;
mod failures;
mod keys;
mod leaders;
mod levels;
mod members;
mod moves;
mod network;
mod order;
mod ports;
mod pulses;
mod redundancy;
mod replicas;
mod restarts;
mod settings;
#[cfg(test)]
mod tests;

use super::cluster::{ClusterView, Deafness};
use super::process::{ObservedProcess, ProcessKey};
use crate::health::finding::{Finding, Findings, Remedy};
use crate::limits::WATCH_PROCESSES;
use crate::protocol::Nanos;
use crate::text::{abridged, grouped, list};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use wire::Role;

/// All findings, problems first.
pub fn judge(cluster: &ClusterView, now: Nanos) -> Vec<Finding> {
    let deaf = cluster
        .processes()
        .filter(|process| !process.is_silent(now))
        .filter_map(|process| Some((process.key(), cluster.deafness(process, now)?)))
        .collect();
    let mut judge = ClusterJudge { cluster, now, deaf, findings: Findings::default() };
    if cluster.processes().next().is_none() {
        judge.nobody();
    } else {
        judge.black_holes();
        judge.majority();
        judge.members();
        judge.recovery();
        judge.leaders();
        judge.deaf();
        judge.acceptors();
        judge.crash_loops();
        judge.unheard();
        judge.order();
        judge.lag();
        judge.silent();
        judge.drops();
        judge.settings();
        judge.same_ids();
        judge.clients();
        judge.disks();
        judge.filling();
        judge.tolerance();
        judge.ports();
        judge.spares();
        judge.moved();
        judge.level();
        judge.saves();
        judge.replicas();
        judge.failures();
        judge.deploys();
        judge.pulses();
        judge.service();
    }
    judge.keys();
    judge.strangers();
    judge.unwatched();
    judge.findings.into_sorted()
}

struct ClusterJudge<'a> {
    cluster: &'a ClusterView,
    now: Nanos,
    /// Processes that hear nobody. Other findings leave out what follows from that.
    deaf: BTreeMap<ProcessKey, Deafness>,
    findings: Findings,
}

impl ClusterJudge<'_> {
    /// The configuration file, as a word of a command.
    fn conf(&self) -> String {
        self.cluster.conf_word()
    }

    /// `` `paxos acceptor 3 paxos.conf` ``
    fn command(&self, role: Role, id: u16) -> String {
        format!("`paxos {role} {id} {}`", self.conf())
    }

    /// How to start these members, each on its own host.
    fn start_commands(&self, ids: &[u16]) -> String {
        let command = |id: &u16| match self.cluster.node_words(*id) {
            _ if !self.cluster.is_node(*id) => self.command(Role::Acceptor, *id),
            Some(words) => format!("`paxos node {words}`"),
            None => "`paxos node DIR` with the node's data directory".into(),
        };
        let mut commands: Vec<String> = ids.iter().map(command).collect();
        commands.dedup();
        let commands = list(&commands);
        let nodes: Vec<u16> = ids.iter().copied().filter(|id| self.cluster.is_node(*id)).collect();
        let units = nodes.iter().map(|id| format!("`systemctl restart paxos-node@{id}`"));
        let commands = match list(&units.collect::<Vec<_>>()) {
            _ if nodes.is_empty() => return commands,
            units if self.cluster.is_packaged() => format!("{units}, or without systemd {commands}"),
            _ => commands,
        };
        // `paxos node` would run without the replica.
        match self.has_service() {
            true => format!("your program, or for a node without a replica {commands}"),
            false => format!("{commands} (or your program, if it embeds the node)"),
        }
    }

    /// `node 1 at 10.0.0.1:7000`
    fn node_name(&self, id: u16) -> String {
        let address = self.cluster.node(id, self.now).address;
        format!("node {id}{}", address.map(|address| format!(" at {address}")).unwrap_or_default())
    }

    /// Whether this node is not heard. One finding says so, and the others leave out its roles.
    fn is_absent_node(&self, id: u16) -> bool {
        self.cluster.running(Role::Acceptor, id, self.now).is_none() && self.cluster.is_node(id)
    }

    /// Whether this is the acceptor or the proposer of a node. Operators know neither as a thing of its own.
    fn is_server_of_node(&self, process: &ObservedProcess) -> bool {
        !process.sender.role.is_guest() && self.cluster.is_part_of_node(process)
    }

    /// `node 1`, or `A1` for a separate role.
    fn label(&self, process: &ObservedProcess) -> String {
        let id = process.sender.id;
        match process.sender.role {
            _ if !self.cluster.is_part_of_node(process) => process.sender.to_string(),
            Role::Learner if process.replica.is_some() => format!("replica {id}"),
            _ => format!("node {id}"),
        }
    }

    /// `node 1, A2 and L2`. It names each node once.
    fn labels<'p>(&self, processes: impl IntoIterator<Item = &'p ObservedProcess>) -> String {
        let mut seen = BTreeSet::new();
        let labels = processes.into_iter().map(|process| self.label(process));
        abridged(&labels.filter(|label| seen.insert(label.clone())).collect::<Vec<_>>())
    }

    /// `A1 at 10.0.0.1:4000`
    fn name(&self, process: &ObservedProcess) -> String {
        if process.sender.role != Role::Learner && self.cluster.is_part_of_node(process) {
            return self.node_name(process.sender.id);
        }
        format!("{} at {}", process.sender, self.cluster.place(process))
    }

    /// `acceptor 1 at 10.0.0.1:4000`
    fn full_name(&self, process: &ObservedProcess) -> String {
        if self.is_server_of_node(process) {
            return self.node_name(process.sender.id);
        }
        format!("{} {} at {}", process.sender.role, process.sender.id, self.cluster.place(process))
    }

    fn is_deaf(&self, process: &ObservedProcess) -> bool {
        self.deaf.contains_key(&process.key())
    }

    fn nobody(&mut self) {
        let conf = self.conf();
        if self.cluster.packets > 0 {
            let advice = format!(
                "their configuration has `status off`: write `status 1s` in {conf} everywhere, and restart them"
            );
            self.findings.problem("no-status", "processes run, but none reports its status", advice);
        } else {
            let advice = format!(
                "start the processes. If they run, {}",
                if self.cluster.conf.is_unicast {
                    format!(
                        "check that they are where {conf} says, and that the firewall of this host lets their answers in: \
                         docs/operate/networks.md has a rule for that"
                    )
                } else {
                    format!(
                        "check that `interface` in {conf} names their network, and that their groups are those of {conf}"
                    )
                }
            );
            let keys = if self.cluster.conf.keys.is_empty() {
                ""
            } else {
                ". The key file here must also equal theirs"
            };
            self.findings.problem("nobody", "no process of this cluster is responding", advice + keys);
            let acceptors = self.cluster.conf.acceptors.iter().map(|id| Remedy::Start(Role::Acceptor, *id));
            self.findings.suggest(acceptors.chain([Remedy::RepairNetwork]));
        }
    }

    fn unwatched(&mut self) {
        if self.cluster.left_out > 0 {
            self.findings.warning(
                "unwatched",
                format!(
                    "this tool has ignored reports, because it keeps only {} processes",
                    grouped(WATCH_PROCESSES as u64)
                ),
                "it still watches all proposers and acceptors, but may overlook a client or learner",
            );
        }
    }
}
