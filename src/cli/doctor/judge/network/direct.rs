//! Packets to single hosts, which carry votes, acknowledgements and repairs.
//!
//! A process receives answers at the port of its role's group. A firewall that tracks connections
//! lets in everything that looks like an answer, so packets between two doctors prove little.
//! Doctors therefore also probe the ports of the groups: no doctor sends from there, so these
//! probes cannot pass as answers.

use super::{LOSS, NetworkJudge, ROUNDS_MIN, SETTLED, dead, lost, missing, percent};
use crate::doctor::survey::Pair;
use crate::finding::Findings;
use paxos_engine::text::list;

impl NetworkJudge<'_> {
    /// Ports of processes that a host's firewall keeps closed.
    pub(super) fn ports(&self, findings: &mut Findings) {
        for host in self.hosts() {
            let mut pairs = self.of_others(host);
            // Without root a doctor does not see the probes, so a missing one means nothing.
            pairs.retain(|pair| pair.heard.looked > 0 && pair.heard.direct_rounds.get() >= SETTLED);
            while let Some(first) = pairs.first() {
                let ports = self.closed(first);
                let (same, others): (Vec<&Pair>, _) =
                    pairs.into_iter().partition(|pair| self.closed(pair) == ports);
                pairs = others;
                if ports.is_empty() {
                    continue;
                }
                let senders: Vec<usize> = same.iter().map(|pair| pair.from).collect();
                let send = if senders.len() == 1 { "sends" } else { "send" };
                let label = self.survey.label(host);
                findings.problem(
                    "direct-blocked",
                    format!(
                        "{label} blocks the unicast packets that {} {send} to its port {}, where its \
                         processes receive answers",
                        self.labels(&senders),
                        list(&ports)
                    ),
                    open_ports(label, &ports),
                );
            }
        }
        self.ports_unseen(findings);
    }

    /// The ports of the groups where nothing arrives that is sent to the host alone, though
    /// multicast does.
    fn closed(&self, pair: &Pair) -> Vec<u16> {
        let missing = |group: &usize| pair.heard.ports & 1 << group == 0 && !dead(pair, *group);
        self.ports_of(&(0..4).filter(missing).collect::<Vec<_>>())
    }

    /// The ports of these groups, each once.
    pub(super) fn ports_of(&self, groups: &[usize]) -> Vec<u16> {
        let mut ports: Vec<u16> = groups.iter().map(|group| self.facts.conf.groups[*group].port()).collect();
        ports.sort_unstable();
        ports.dedup();
        ports
    }

    fn ports_unseen(&self, findings: &mut Findings) {
        let is_blind = |host: &usize| self.of_others(*host).iter().any(|pair| pair.heard.looked == 0);
        let hosts: Vec<usize> = self.hosts().filter(is_blind).collect();
        if !hosts.is_empty() {
            findings.warning(
                "ports-unseen",
                format!(
                    "the doctor of {} cannot see whether the firewall lets in unicast packets",
                    self.labels(&hosts)
                ),
                "run it as root there (or with CAP_NET_RAW)",
            );
        }
    }

    /// Packets between two ports that the kernel chose, as the second process of a role on a host
    /// has one.
    pub(super) fn direct(&self, findings: &mut Findings) {
        for pair in self.pairs().filter(|pair| pair.from != pair.to) {
            let heard = &pair.heard;
            let part = missing(heard.direct.get(), heard.direct_rounds.get());
            if heard.direct_rounds.get() < ROUNDS_MIN || part < LOSS {
                continue;
            }
            // If multicast is lost too, `loss` says so.
            if heard.direct.get() > 0 && part <= 2.0 * lost(pair) {
                continue;
            }
            let (from, to) = (self.survey.label(pair.from), self.survey.label(pair.to));
            let message = format!("{to} misses {} of what {from} sends to it by unicast", percent(part));
            if heard.looked == 0 || heard.direct.get() > 0 {
                findings.problem(
                    "direct-blocked",
                    message,
                    format!(
                        "let UDP pass between the two hosts, for votes, acknowledgements and repairs; check the firewall \
                         of {to} (`nft list ruleset`, `iptables -S INPUT`) and the routes (`ip route get`)"
                    ),
                );
            } else if self.closed(pair).is_empty() {
                findings.warning(
                    "direct-blocked",
                    format!("{message}; the ports of the groups are open, which is enough for one process of each role"),
                    format!("to run several processes of a role on {to}, let in all UDP of the cluster's hosts there"),
                );
            }
        }
    }
}

/// The commands that let these ports in on a host.
pub(super) fn open_ports(host: &str, ports: &[u16]) -> String {
    let words: Vec<String> = ports.iter().map(u16::to_string).collect();
    let options: String = ports.iter().map(|port| format!(" --add-port={port}/udp")).collect();
    format!(
        "as root on {host}: `iptables -I INPUT -p udp -m multiport --dports {} -j ACCEPT`; where firewalld runs \
         `firewall-cmd --permanent{options} && firewall-cmd --reload`",
        words.join(",")
    )
}
