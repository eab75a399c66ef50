//! What `paxos doctor`, `paxos status` and `paxos log verify` find, in one form for people and one
//! for programs.

use anstyle::{AnsiColor, Style};
pub use paxos_core::finding::{Finding, Findings, Severity, problems};
use paxos_core::text::{grouped, wrap};
pub use paxos_watch::json::finding_objects as json;
use std::collections::BTreeMap;
use std::fmt::{self, Write};

pub const fn style(severity: Severity) -> Style {
    let colour = match severity {
        Severity::Problem => AnsiColor::Red,
        Severity::Warning => AnsiColor::Yellow,
    };
    colour.on_default().bold()
}

/// The first few findings of each kind. The last of them says how many more there are.
pub fn abridge(findings: &[Finding]) -> Vec<Finding> {
    const SHOWN: usize = 5;
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    findings.iter().for_each(|finding| counts.entry(finding.kind).or_default().1 += 1);
    let shorten = |finding: &Finding| {
        let (seen, all) = counts.get_mut(finding.kind)?;
        *seen += 1;
        let more = if *seen == SHOWN && *all > SHOWN {
            format!(" (and {} more of this kind)", grouped((*all - SHOWN) as u64))
        } else {
            String::new()
        };
        (*seen <= SHOWN).then(|| Finding { message: format!("{}{more}", finding.message), ..finding.clone() })
    };
    findings.iter().filter_map(shorten).collect()
}

/// Each finding with its advice, unless the next finding has the same advice.
pub fn with_advice(findings: &[Finding]) -> impl Iterator<Item = (&Finding, Option<&str>)> {
    findings.iter().enumerate().map(|(at, finding)| {
        let is_repeated = findings.get(at + 1).is_some_and(|next| next.advice == finding.advice);
        (finding, (!is_repeated).then_some(finding.advice.as_str()))
    })
}

/// Writes a paragraph for each finding, and its advice below. Lines break at `width`.
pub fn write(to: &mut impl Write, findings: &[Finding], width: Option<usize>) -> fmt::Result {
    for (finding, advice) in with_advice(findings) {
        let (severity, style) = (finding.severity.name(), style(finding.severity));
        let text = wrap(&format!("{severity} {}: {}", finding.kind, finding.message), width, 4);
        writeln!(to, "{style}{severity}{style:#}{}", &text[severity.len()..])?;
        if let Some(advice) = advice {
            writeln!(to, "{}", wrap(&format!("    → {advice}"), width, 6))?;
        }
    }
    Ok(())
}

/// Writes how many problems and warnings there are.
pub fn write_count(to: &mut impl Write, findings: &[Finding]) -> fmt::Result {
    let problems = problems(findings);
    let (style, text) = match problems {
        0 => (AnsiColor::Green.on_default().bold(), "no problem found".into()),
        1 => (style(Severity::Problem), "1 problem".into()),
        _ => (style(Severity::Problem), format!("{problems} problems")),
    };
    let warnings = match findings.len() - problems {
        0 => String::new(),
        1 => ", 1 warning".into(),
        many => format!(", {many} warnings"),
    };
    writeln!(to, "{style}{text}{style:#}{warnings}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn text(findings: Vec<Finding>, width: Option<usize>) -> String {
        let mut text = String::new();
        write(&mut text, &findings, width)
            .and_then(|()| write_count(&mut text, &findings))
            .expect("writing to a String cannot fail");
        anstream::adapter::strip_str(&text).to_string()
    }

    #[test]
    fn findings_are_paragraphs_with_problems_first_and_equal_advice_once() {
        let mut findings = Findings::default();
        findings.warning("slow", "the disk is slow", "see what else uses it");
        findings.problem("silent", "L1 is silent", "restart it");
        findings.problem("silent", "L2 is silent", "restart it");
        let findings = findings.into_sorted();
        let expected = "problem silent: L1 is silent\nproblem silent: L2 is silent\n    → restart it\n\
                        warning slow: the disk is slow\n    → see what else uses it\n2 problems, 1 warning\n";
        assert_eq!(text(findings.clone(), None), expected);
        assert_eq!(
            json(&findings[2..]),
            json!([{"severity": "warning", "kind": "slow", "message": "the disk is slow",
                    "advice": "see what else uses it"}])
        );
    }

    #[test]
    fn long_findings_break_into_indented_lines() {
        let mut findings = Findings::default();
        findings.warning("long", "one two three four five", "six seven eight nine ten");
        let expected = "warning long: one two\n    three four five\n    → six seven eight nine\n      ten\n\
                        no problem found, 1 warning\n";
        assert_eq!(text(findings.into_sorted(), Some(24)), expected);
    }
}
