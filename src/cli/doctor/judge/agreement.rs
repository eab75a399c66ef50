//! Where hosts and processes disagree: configuration, version, ids, clocks.

use crate::doctor::facts::Facts;
use crate::doctor::survey::{Survey, SurveyedHost};
use crate::finding::Findings;
use paxos_admin::health::strangers::{Stranger, StrangerReason};
use paxos_engine::conf::duration_text;
use paxos_engine::text::list;
use std::time::Duration;
use wire::{Refusal, Tally};

/// Difference of clocks at which a client that moves to another host may look older than its
/// previous start.
const CLOCKS_APART: i64 = 1_000_000_000;

pub(super) fn judge(facts: &Facts, survey: &Survey, findings: &mut Findings) {
    let own = survey.hosts[0].tally.expect("this host always has a tally");
    let cluster = survey.hosts[0].cluster;
    for host in &survey.hosts[1..] {
        let Some(tally) = host.tally else { continue };
        if host.cluster != cluster {
            let mut differences = differing_keys(&own, &tally);
            if differences.is_empty() {
                differences.push("it does not say where it differs".into());
            }
            findings.problem(
                "other-configuration",
                format!("{} has another configuration: {}", host.label, differences.join("; ")),
                format!(
                    "give both hosts the same {}: processes refuse packets of others with different groups, \
                     acceptors or mtu",
                    facts.conf.path.display()
                ),
            );
        }
        times(host, &own, &tally, findings);
        clocks(host, findings);
    }
    processes(survey, cluster, findings);
    refused(survey, findings);
    if survey.crowded {
        findings.warning(
            "crowded",
            "some doctors or processes were not examined, because there are too many",
            format!("run the doctor on at most {} hosts at once", wire::HEARD_MAX),
        );
    }
}

/// The keys of the configuration that must agree and do not, with both values.
fn differing_keys(own: &Tally, other: &Tally) -> Vec<String> {
    let mut differ = Vec::new();
    let groups = [
        ("clients", own.clients, other.clients),
        ("proposers", own.proposers, other.proposers),
        ("acceptors", own.acceptors, other.acceptors),
        ("learners", own.learners, other.learners),
    ];
    for (key, ours, theirs) in groups {
        let (ours, theirs) = (ours.get(), theirs.get());
        if ours != theirs {
            differ.push(format!(
                "`{key}` is {} {} there, {} {} here",
                theirs.ip(),
                theirs.port(),
                ours.ip(),
                ours.port()
            ));
        }
    }
    if own.acceptor_ids != other.acceptor_ids {
        differ.push("the ids in `acceptors` differ".into());
    }
    if own.mtu != other.mtu {
        differ.push(format!("`mtu` is {} there, {} here", other.mtu, own.mtu));
    }
    differ
}

/// Keys that may differ, but seldom should.
fn times(host: &SurveyedHost, own: &Tally, tally: &Tally, findings: &mut Findings) {
    let time = |microseconds: u64| duration_text(Duration::from_micros(microseconds));
    let mut differ = Vec::new();
    for (key, ours, theirs) in
        [("heartbeat", own.heartbeat, tally.heartbeat), ("suspect", own.suspect, tally.suspect)]
    {
        if ours != theirs {
            differ.push(format!("`{key}` is {} there, {} here", time(theirs.get()), time(ours.get())));
        }
    }
    if own.ttl != tally.ttl {
        differ.push(format!("`ttl` is {} there, {} here", tally.ttl, own.ttl));
    }
    if !differ.is_empty() {
        findings.warning(
            "other-times",
            format!("{}: {}", host.label, differ.join("; ")),
            "write the same in the configuration of every host: a process whose `suspect` is shorter than the \
             `heartbeat` of others changes leaders needlessly",
        );
    }
}

fn clocks(host: &SurveyedHost, findings: &mut Findings) {
    let Some(offset) = host.clock.filter(|offset| offset.ahead.abs() > CLOCKS_APART) else { return };
    findings.warning(
        "clocks-differ",
        format!(
            "the clock of {} is {:.1} s {} that of this host. A client that restarts on the host that is behind \
             looks older than its previous start, and its values are refused",
            host.label,
            offset.ahead.unsigned_abs() as f64 / 1e9,
            if offset.ahead > 0 { "ahead of" } else { "behind" }
        ),
        "synchronise the clocks of all hosts: see `chronyc tracking` and `timedatectl status`",
    );
}

fn processes(survey: &Survey, cluster: Option<u32>, findings: &mut Findings) {
    let others: Vec<String> = survey
        .processes
        .iter()
        .filter(|process| Some(process.cluster) != cluster)
        .map(|process| format!("{} {} at {}", process.sender.role, process.sender.id, process.at))
        .collect();
    if !others.is_empty() {
        let have = if others.len() == 1 { "has" } else { "have" };
        findings.problem(
            "other-configuration",
            format!("{} {have} another configuration: groups, acceptors or mtu differ", list(&others)),
            "compare `paxos check CONF` on both hosts; another cluster on the same network needs its own groups",
        );
    }
    for pair in survey.processes.windows(2).filter(|pair| pair[0].shares_id(&pair[1])) {
        let (one, other) = (&pair[0], &pair[1]);
        findings.problem(
            "same-id",
            format!(
                "two processes are {} {}: at {} and at {}",
                one.sender.role, one.sender.id, one.at, other.at
            ),
            "give each process of a role its own id",
        );
    }
}

fn refused(survey: &Survey, findings: &mut Findings) {
    for Stranger { reason, from, packets, .. } in &survey.refused {
        let (StrangerReason::Refused(refusal), from) = (reason, from.ip()) else { continue };
        match refusal {
            Refusal::Version(version) => findings.problem(
                "other-version",
                format!("{from} sends packets of version {version}, but this program uses version {}", wire::VERSION),
                "install the same release on all hosts",
            ),
            Refusal::Magic | Refusal::Short { .. } => findings.problem(
                "foreign-packets",
                format!("another program at {from} sends to the groups: {packets} packets"),
                "find that program (`ss -unap`), or choose other groups or ports",
            ),
            refusal => findings.problem(
                "damaged-packets",
                format!("{packets} packets from {from} are damaged or forged; the first one: {refusal}"),
                "look for errors of network cards and cables (`ethtool -S`), and for programs that imitate paxos",
            ),
        }
    }
}
