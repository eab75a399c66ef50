//! Processes that hear nobody, are not heard, or lose packets; and packets of others.

use super::ClusterJudge;
use crate::health::cluster::Deafness;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::health::strangers::{Stranger, StrangerReason};
use crate::text::{abridged, counted, span};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use wire::status::state;
use wire::{Refusal, Role, VERSION};

/// Drops are a problem for this long after the last one, s.
const DROPS_RECENT_S: u32 = 60;
/// A process that heard somebody within this time hears, ms.
const HEARD_LATELY_MS: u32 = 3_000;

impl ClusterJudge<'_> {
    /// Hosts, or single processes, that can send but hear nobody.
    pub(super) fn deaf(&mut self) {
        let cluster = self.cluster;
        let mut hosts: BTreeMap<IpAddr, Vec<&ObservedProcess>> = BTreeMap::new();
        for process in cluster.processes().filter(|process| self.is_deaf(process)) {
            hosts.entry(process.address.ip()).or_default().push(process);
        }
        for (address, deaf) in hosts {
            let is_total = deaf.iter().any(|process| self.deaf[&process.key()] == Deafness::Total);
            let others_hear = cluster.processes().any(|process| {
                let status = &process.last.status;
                let unheard_ms = if is_total { status.unheard_ms } else { status.unheard_hosts_ms };
                process.address.ip() == address
                    && !process.is_silent(self.now)
                    && !self.is_deaf(process)
                    && unheard_ms.get() < HEARD_LATELY_MS
            });
            let (host, names) = (cluster.host(address), self.labels(deaf.iter().copied()));
            let whom = if is_total { "nobody" } else { "no other host" };
            let is_one = deaf.iter().all(|process| self.label(process) == names);
            let message = match (others_hear, is_one) {
                (false, _) => {
                    format!(
                        "host {host} hears {whom}: {names} can send, but packets to the groups do not arrive"
                    )
                }
                (true, true) => format!("{names} on host {host} hears {whom}, though others there do"),
                (true, false) => format!("{names} on host {host} hear {whom}, though others there do"),
            };
            let advice = if deaf.iter().any(|process| process.refuses_all()) {
                "it refuses all packets that arrive, and its log says why. If answers come too late, give the host \
                 more processor time. Otherwise compare `key` and the release with the others"
                    .into()
            } else {
                format!(
                    "check its firewall, its cable and its switch (IGMP snooping): run `paxos doctor {}` there and on \
                     another host at once to find what is lost. Processes renew their multicast groups by themselves, \
                     so a restart does not help. If a stopped process or another program there holds the same groups, \
                     end it, or wait for the next IGMP query",
                    self.conf()
                )
            };
            self.findings.problem("deaf", message, advice);
            self.findings.suggest([Remedy::RepairNetwork]);
        }
    }

    /// Processes that disappeared. Acceptors have findings of their own, and clients end when they
    /// are done.
    pub(super) fn silent(&mut self) {
        let cluster = self.cluster;
        let is_missed = |process: &&ObservedProcess| {
            matches!(process.sender.role, Role::Proposer | Role::Learner)
                && process.is_silent(self.now)
                && !process.has_ended()
                && !process.is_transient()
                && !(self.is_absent_node(process.sender.id) && cluster.is_part_of_node(process))
                && (process.sender.role != Role::Learner || cluster.halted(process.sender.id).is_none())
                && !cluster.other_starts(process).any(|other| !other.is_silent(self.now))
        };
        for process in cluster.processes().filter(is_missed).collect::<Vec<_>>() {
            let silence = span(process.silence(self.now));
            let part = if self.is_server_of_node(process) { "the proposers' port of " } else { "" };
            self.findings.problem(
                "silent",
                format!("{part}{} has been silent for {silence}", self.full_name(process)),
                "restart it if it has ended. If it runs, it is stopped, starved of processor time, or blocked by the \
                 reader of its output. It is forgotten after 10 minutes",
            );
            self.findings.suggest([Remedy::Start(process.sender.role, process.sender.id)]);
        }
    }

    /// Receive buffers that overflowed lately. One finding for all, because the advice is the same.
    pub(super) fn drops(&mut self) {
        let is_recent = |process: &&ObservedProcess| {
            !process.is_silent(self.now) && process.last.status.dropped_s.get() <= DROPS_RECENT_S
        };
        let describe = |process: &ObservedProcess| {
            let status = &process.last.status;
            format!(
                "{} dropped {} from a full buffer of {} bytes, the last {} ago",
                self.name(process),
                counted(status.drops.get().into(), "packet", "packets"),
                status.space,
                span(Duration::from_secs(status.dropped_s.get().into()))
            )
        };
        let is_past = |process: &&ObservedProcess| {
            !process.is_silent(self.now)
                && !is_recent(process)
                && process.last.status.dropped_s != wire::status::NEVER
        };
        let past: Vec<String> = self.cluster.processes().filter(is_past).map(describe).collect();
        let drops: Vec<String> = self.cluster.processes().filter(is_recent).map(describe).collect();
        if !past.is_empty() {
            let message = format!("receive buffers overflowed earlier: {}", abridged(&past));
            self.findings.warning(
                "drops-past",
                message,
                "nothing is lost; allow larger buffers if it happens again",
            );
        }
        if !drops.is_empty() {
            self.findings.problem(
                "drops",
                format!("receive buffers overflowed: {}", abridged(&drops)),
                "the packets are sent again, which costs time. If this continues, allow larger buffers on these hosts \
                 (`sysctl -w net.core.rmem_max=8388608`) and restart the processes, or give them more processor time",
            );
        }
    }

    pub(super) fn clients(&mut self) {
        let clients: Vec<&ObservedProcess> = self.cluster.live(Role::Client, self.now).collect();
        let waiting: Vec<&ObservedProcess> =
            clients.iter().copied().filter(|client| client.is_stuck()).collect();
        if !waiting.is_empty() {
            let (wait, their) = if waiting.len() == 1 { ("waits", "its") } else { ("wait", "their") };
            self.findings.problem(
                "client-waits",
                format!("{} {wait}: none of {their} values was decided lately", self.labels(waiting)),
                "fix the other problems first, if there are any; a waiting client says why on its stderr. Otherwise check the network",
            );
            self.findings.suggest([Remedy::RepairNetwork]);
        }
        let detours = clients.into_iter().filter(|client| client.is(state::DETOUR));
        let detours: Vec<String> = detours.map(|client| self.name(client)).collect();
        let leader_hears = self.cluster.leader(self.now).is_some_and(|leader| !self.is_deaf(leader));
        if leader_hears && !detours.is_empty() {
            self.findings.warning(
                "direct-path",
                format!("packets of {} to the leader's own address do not arrive", abridged(&detours)),
                format!(
                    "the values go through the proposers' group instead, which costs every proposer time. After a loss \
                     of a link this ends within 20 s. Otherwise a firewall at the leader's host may be the reason: run `paxos doctor {}` on both hosts at once",
                    self.conf()
                ),
            );
        }
    }

    /// A busy process misses a challenge now and then. That is over once it reports again, or has ended.
    fn was_only_late(&self, stranger: &Stranger) -> bool {
        let is_sender =
            |process: &ObservedProcess| process.address == stranger.from && !process.is_silent(self.now);
        self.now > stranger.last + 3 * self.cluster.period() || self.cluster.processes().any(is_sender)
    }

    pub(super) fn strangers(&mut self) {
        for stranger in &self.cluster.strangers {
            let (from, packets) = (stranger.from, counted(stranger.packets, "packet", "packets"));
            match stranger.reason {
                StrangerReason::Configuration { sender, cluster } => self.findings.problem(
                    "other-configuration",
                    format!(
                        "{sender} at {from} has another configuration (cluster {cluster:08x}, here {:08x}): its groups, \
                         acceptors or mtu differ",
                        self.cluster.conf.id
                    ),
                    format!(
                        "compare its file with {} (`paxos check CONF` prints both), and restart it with the same one. A \
                         second cluster needs groups of its own",
                        self.conf()
                    ),
                ),
                StrangerReason::Refused(Refusal::Version(version)) => self.findings.problem(
                    "other-version",
                    format!(
                        "{from} uses version {version} of the packet format, but this program uses \
                         {VERSION}: {packets}"
                    ),
                    "run the same release on all hosts: different packet formats are incompatible",
                ),
                StrangerReason::Refused(Refusal::Unanswered { .. } | Refusal::Replayed { .. })
                    if self.was_only_late(stranger) => {}
                StrangerReason::Refused(Refusal::Unanswered { .. } | Refusal::Replayed { .. }) => self.findings.warning(
                    "unanswered",
                    format!(
                        "this tool has ignored {packets} from {from}: the sender does not answer a liveness \
                         check in time"
                    ),
                    "if a process of the cluster runs there, it is starved of processor time, or does not hear \
                     this host: run `paxos doctor` on both. Otherwise the packets may be a replay",
                ),
                StrangerReason::Refused(refusal @ (Refusal::Sealed { .. } | Refusal::Forged { .. } | Refusal::Unsealed)) => self.findings.warning(
                    "unreadable",
                    format!("{packets} from {from} cannot be read: {refusal}"),
                    "if a process of this cluster runs there, compare `key` and the key file with those here",
                ),
                StrangerReason::Refused(refusal @ Refusal::Misdirected { .. }) => self.findings.warning(
                    "unreadable",
                    format!("{packets} from {from} cannot be read: {refusal}"),
                    "hosts must reach each other without address translation. Give a container the host's network, or \
                     use a gateway from there",
                ),
                StrangerReason::Refused(refusal) => self.findings.warning(
                    "unreadable",
                    format!("{packets} from {from} cannot be read: {refusal}"),
                    "another program sends to the proposers' group: give one of the two another group",
                ),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::scene::Scene;
    use wire::Refusal;
    use wire::sealing::Destination;

    #[test]
    fn a_packet_that_was_sealed_for_another_address_names_address_translation() {
        let mut scene = Scene::healthy();
        scene.refuse(9, Refusal::Misdirected { to: Destination::process(([10, 0, 0, 4], 4000).into()) });
        let (message, advice) = scene.told("unreadable");
        assert!(message.contains("(NAT)") && advice.contains("without address translation"));
    }
}
