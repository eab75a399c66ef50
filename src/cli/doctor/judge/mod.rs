//! The findings of `paxos doctor`: a function of what is known about the host and of what the hosts
//! heard. [`super::kinds`] explains each kind.

mod agreement;
pub mod host;
mod network;
#[cfg(test)]
mod tests;

use super::facts::Facts;
use super::survey::Survey;
use crate::finding::{Finding, Findings};

/// All findings, problems first.
pub fn findings(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let mut findings = Findings::default();
    host::judge(facts, &mut findings);
    host::other_network(facts, survey, &mut findings);
    network::judge(facts, survey, &mut findings);
    host::snooping(facts, survey, &mut findings);
    agreement::judge(facts, survey, &mut findings);
    findings.into_sorted()
}

/// `1.5 %`
pub fn percent(part: f64) -> String {
    format!("{:.1} %", part * 100.0)
}

/// The only finding when the interface cannot be used. `error` ends with what to do.
pub fn unusable(error: &str) -> Vec<Finding> {
    let (message, advice) = error.split_once("; ").unwrap_or((error, "fix what the system reports"));
    let mut findings = Findings::default();
    findings.problem("interface-unusable", message, advice);
    findings.into_sorted()
}
