//! Hosts that are missing, or that hear nothing at all of another one.

use super::SETTLED;
use crate::doctor::facts::Facts;
use crate::doctor::survey::Survey;
use crate::finding::Findings;
use paxos_engine::text::list;

pub(super) fn judge(facts: &Facts, survey: &Survey, findings: &mut Findings) {
    let heard = survey.hosts.iter().filter(|host| host.at.is_some()).count();
    match facts.expected {
        Some(expected) if heard < expected => findings.problem(
            "hosts-missing",
            format!("{heard} of {expected} hosts run the doctor and are heard here"),
            format!(
                "start it on the others at the same time. If it runs there, see what it reports: that host may be on \
                 another network than {}, its firewall may drop UDP, or its ports may differ",
                facts.link.name
            ),
        ),
        None if heard == 1 && !facts.link.loopback => findings.warning(
            "alone",
            "no other host was heard, so only this one was examined",
            "run `paxos doctor` on the other hosts at the same time; with `--hosts N` it waits for N hosts",
        ),
        _ => {}
    }
    for host in survey.hosts.iter().filter(|host| host.at.is_none()) {
        findings.problem(
            "unheard",
            format!("others hear the doctor of {}, but nothing from it arrives here, not even a broadcast", host.label),
            "compare addresses and networks of both hosts (`ip address`), and look for VLANs or client isolation in \
             the switch or wireless network between them",
        );
    }
    for (to, host) in survey.hosts.iter().enumerate() {
        // A host that has just started may still hear the others.
        if host.tally.is_none_or(|tally| tally.rounds.get() < SETTLED) && to > 0 {
            continue;
        }
        let unheard = (0..survey.hosts.len()).filter(|from| is_deaf_to(survey, to, *from));
        let unheard: Vec<&str> = unheard.map(|from| survey.label(from)).collect();
        if !unheard.is_empty() {
            findings.problem(
                "unheard",
                format!("{} hears nothing at all from {}, not even a broadcast", host.label, list(&unheard)),
                format!(
                    "look on {} for a firewall, for `rp_filter` and for a missing route to the others; the doctor \
                     there says more about its own host",
                    host.label
                ),
            );
        }
    }
}

/// Whether a host has heard nothing of another one that this host hears well.
fn is_deaf_to(survey: &Survey, to: usize, from: usize) -> bool {
    let has = |to: usize, rounds: u32| {
        let mut pairs = survey.pairs.iter();
        pairs.any(|pair| (pair.from, pair.to) == (from, to) && pair.heard.rounds.get() >= rounds)
    };
    to > 0 && from != to && has(0, SETTLED) && !has(to, 0)
}
