//! What is wrong with the way to the listed processes.

use super::{Answerer, MemberRecord, MemberSurvey, Unreached};
use crate::doctor::facts::Facts;
use crate::doctor::judge::host;
use crate::doctor::judge::percent;
use crate::finding::{Finding, Findings, Severity};
use paxos_engine::conf::Conf;
use paxos_engine::text::list;
use std::collections::BTreeMap;
use std::net::IpAddr;
use wire::syntax::shell::quoted;

/// Questions after which loss can be judged.
const ASKED_MIN: usize = 20;
/// The part of the questions without an answer that is a problem.
const LOSS: f64 = 0.01;
/// Packets of a length that got no answer, after which such packets do not arrive.
const TRIES_MIN: usize = 4;

/// What a firewall needs that lets in only the ports of listed processes.
const LET_ANSWERS_IN: &str = "`iptables -I INPUT -p udp -m conntrack --ctstate ESTABLISHED -j ACCEPT`";

/// All findings, problems first.
pub fn findings(facts: &Facts, survey: &MemberSurvey) -> Vec<Finding> {
    let mut findings = Findings::default();
    host::judge(facts, &mut findings);
    unknown(&facts.conf, survey, &mut findings);
    missing(facts, survey, &mut findings);
    unheard(&facts.conf, survey, &mut findings);
    lengths(facts, survey, &mut findings);
    for member in survey.members.iter().filter(|member| member.answers.is_some()) {
        configuration(&facts.conf, member, &mut findings);
        loss(member, &mut findings);
    }
    findings.into_sorted()
}

/// `acceptor 3 (10.0.0.3:7003)`
fn name(member: &MemberRecord) -> String {
    format!("{} {} ({})", member.role, member.id, member.place)
}

fn unknown(conf: &Conf, survey: &MemberSurvey, findings: &mut Findings) {
    let unknown = survey.members.iter().filter(|member| member.address.is_none());
    let names: Vec<String> = unknown.map(name).collect();
    if !names.is_empty() {
        findings.problem(
            "unknown-host",
            format!("this host finds no address for {}", list(&names)),
            format!(
                "correct the name in {}, or make it known: in DNS, or in /etc/hosts of every host",
                conf.path.display()
            ),
        );
    }
}

fn missing(facts: &Facts, survey: &MemberSurvey, findings: &mut Findings) {
    let expected = facts.expected.map_or(0, |hosts| hosts.min(survey.listed_hosts()));
    if survey.hosts() < expected {
        findings.problem(
            "hosts-missing",
            format!("{} of {expected} hosts with listed processes answer, this one included", survey.hosts()),
            "see the other findings; start the processes or the doctor on the hosts that are missing",
        );
    }
}

/// Processes that do not answer, by host.
fn unheard(conf: &Conf, survey: &MemberSurvey, findings: &mut Findings) {
    let mut hosts: BTreeMap<IpAddr, Vec<&MemberRecord>> = BTreeMap::new();
    for member in survey.members.iter().filter(|member| member.answers.is_none()) {
        if let Some(address) = member.address {
            hosts.entry(address.ip()).or_default().push(member);
        }
    }
    let is_refused = |member: &&MemberRecord| member.error == Some(Unreached::Refused);
    let is_silent = hosts.values().flatten().any(|member| !is_refused(member) && !member.is_here);
    // One cause explains it all: what comes back does not get in here.
    if is_silent && survey.hosts() == 1 && hosts.len() > 1 && !hosts.values().flatten().any(&is_refused) {
        return findings.problem(
            "deaf",
            "no listed process on another host answers",
            format!(
                "check the cable and the addresses of this host, and whether its firewall lets answers in: {LET_ANSWERS_IN}. If \
                 the others do not run yet, run `paxos doctor {}` on them at the same time",
                quoted(conf.path.display())
            ),
        );
    }
    let own_firewall = if survey.hosts() == 1 {
        format!(". As nobody else answers either, this host may keep the answers out: {LET_ANSWERS_IN}")
    } else {
        String::new()
    };
    for (host, members) in hosts {
        let (refused, silent): (Vec<_>, Vec<_>) = members.into_iter().partition(is_refused);
        if !refused.is_empty() {
            let names: Vec<String> = refused.iter().copied().map(name).collect();
            findings.warning(
                "not-running",
                format!("host {host} is up, but nothing listens on the port of {}", list(&names)),
                format!(
                    "start what is missing, or run `paxos doctor {}` there at the same time, which answers for it. A firewall \
                     that rejects packets looks the same{own_firewall}",
                    quoted(conf.path.display())
                ),
            );
        }
        if !silent.is_empty() {
            let names: Vec<String> = silent.iter().copied().map(name).collect();
            let ports: Vec<String> =
                silent.iter().filter_map(|one| Some(one.address?.port().to_string())).collect();
            let why = silent.iter().find_map(|member| match &member.error {
                Some(Unreached::Other(error)) => Some(format!(": {error}")),
                _ => None,
            });
            let is_up = survey
                .members
                .iter()
                .any(|one| one.answers.is_some() && one.address.is_some_and(|at| at.ip() == host));
            let first = if is_up {
                format!("check on {host} that the process runs")
            } else {
                format!("check that {host} is up and the process runs")
            };
            findings.problem(
                "unheard",
                format!("no answer from {}{}", list(&names), why.unwrap_or_default()),
                format!(
                    "{first}, and that the firewall there lets these ports in: `iptables -I INPUT -p udp -m multiport \
                     --dports {} -j ACCEPT`. A process with another `key` does not answer either{own_firewall}",
                    ports.join(",")
                ),
            );
        }
    }
}

fn configuration(conf: &Conf, member: &MemberRecord, findings: &mut Findings) {
    let own = conf.layout().cluster;
    if let Some(other) = member.cluster.filter(|cluster| *cluster != own) {
        findings.problem(
            "other-configuration",
            format!(
                "{} has another configuration (cluster {other:08x}, here {own:08x}): its groups, acceptors or mtu differ",
                name(member)
            ),
            format!(
                "compare its file with {} (`paxos check CONF` prints both), and use the same one everywhere",
                conf.path.display()
            ),
        );
    }
}

/// Longer packets that do not arrive. What has the same limit is one finding.
fn lengths(facts: &Facts, survey: &MemberSurvey, findings: &mut Findings) {
    let mut limits: BTreeMap<(u16, u16), Vec<String>> = BTreeMap::new();
    for member in &survey.members {
        let longest = member.longest().unwrap_or(0);
        let lost = member.lengths().into_iter().find(|(length, returned)| {
            *length > longest && returned.asked >= TRIES_MIN && returned.answered == 0
        });
        if let Some((shortest_lost, _)) = lost {
            limits.entry((longest, shortest_lost)).or_default().push(name(member));
        }
    }
    for ((longest, shortest_lost), names) in limits {
        if facts.link.mtu.is_some_and(|mtu| mtu < u32::from(shortest_lost)) {
            continue; // the finding about the interface explains it
        }
        findings.problem(
            "path-mtu",
            format!(
                "packets of {shortest_lost} bytes do not arrive at {}, while those of {longest} bytes do; `mtu` is {}",
                list(&names),
                facts.conf.mtu
            ),
            format!(
                "raise the limit of what is between the hosts (tunnels and virtual networks have less than 1500). In a new \
                 cluster you can instead write `mtu {}` in the configuration of every process",
                longest.max(1280)
            ),
        );
    }
}

fn loss(member: &MemberRecord, findings: &mut Findings) {
    let returned = member.returned(None);
    let lost = 1.0 - returned.answered as f64 / returned.asked.max(1) as f64;
    if returned.asked < ASKED_MIN || returned.asked == returned.answered {
        return;
    }
    let restarted = match member.answers {
        Some(Answerer::Process) => ". A process that was restarted meanwhile also leaves probes unanswered",
        _ => "",
    };
    findings.add(
        if lost >= LOSS { Severity::Problem } else { Severity::Warning },
        "loss",
        format!(
            "{} of the probes to {} or of its answers are lost ({} of {})",
            percent(lost),
            name(member),
            returned.asked - returned.answered,
            returned.asked
        ),
        format!(
            "check what is between the hosts: the counters of both cards and of the switch's ports (`ip -s link`){restarted}"
        ),
    );
}
