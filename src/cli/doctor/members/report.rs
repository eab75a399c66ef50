//! The report about listed processes, for a person and for programs.

use super::{Answerer, MemberRecord, MemberSurvey, Unreached};
use crate::doctor::facts::Facts;
use crate::doctor::{json, text};
use crate::finding::{self, Finding};
use paxos_engine::text::{align, micros};
use serde_json::{Value, json};
use std::fmt::{self, Write};

/// Writes the whole report. Findings break at `width`.
pub fn write(
    to: &mut impl Write,
    facts: &Facts,
    survey: &MemberSurvey,
    findings: &[Finding],
    width: Option<usize>,
) -> fmt::Result {
    text::host(to, facts)?;
    text::clock(to, facts, &[])?;
    writeln!(to)?;
    let head = ["process", "at", "answers", "round trip", "lost, %", "longest"].map(String::from).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(survey.members.iter().map(row)).collect();
    for (at, line) in align(&rows, 2, |column| column < 3).into_iter().enumerate() {
        if at == 0 { writeln!(to, "{}{line}{:#}", text::HEAD, text::HEAD)? } else { writeln!(to, "{line}")? }
    }
    writeln!(to)?;
    finding::write(to, findings, width)?;
    finding::write_count(to, findings)
}

fn row(member: &MemberRecord) -> Vec<String> {
    let answers = match (member.answers, &member.error) {
        (Some(Answerer::Process), _) => "it runs",
        (Some(Answerer::Doctor), _) => "a doctor there",
        (None, Some(Unreached::Refused)) => "the port is closed",
        (None, _) => "-",
    };
    let or_none = |cell: Option<String>| cell.unwrap_or("-".into());
    let returned = member.returned(None);
    let lost = (returned.asked > 0).then(|| {
        format!("{:.1}", 100.0 * (returned.asked - returned.answered) as f64 / returned.asked as f64)
    });
    vec![
        format!("{} {}", member.role, member.id),
        member.place.clone(),
        answers.into(),
        or_none(member.round_trip().map(|time| micros((time / 1000) as u32))),
        or_none(lost),
        or_none(member.longest().map(|length| length.to_string())),
    ]
}

/// The report for programs, as one JSON object.
pub fn json(facts: &Facts, survey: &MemberSurvey, findings: &[Finding]) -> Value {
    let mut report = json::host(facts);
    report["findings"] = finding::json(findings);
    report["problems"] = finding::problems(findings).into();
    let members = survey.members.iter().map(|member| {
        let returned = member.returned(None);
        json!({
            "role": member.role.name(),
            "id": member.id,
            "place": member.place,
            "at": member.address.map(|at| at.to_string()),
            "answers": member.answers.map(|by| match by {
                Answerer::Process => "process",
                Answerer::Doctor => "doctor",
            }),
            "cluster": member.cluster.map(|cluster| format!("{cluster:08x}")),
            "error": member.error.as_ref().map(|error| match error {
                Unreached::Refused => "the port is closed",
                Unreached::Other(error) => error,
            }),
            "asked": returned.asked,
            "answered": returned.answered,
            "round_trip_ns": member.round_trip(),
            "longest_bytes": member.longest(),
        })
    });
    report["members"] = members.collect();
    report
}
