//! `paxos log`: shows what an acceptor remembers on disk.
//!
//! It reads the log as recovery does, but never writes and takes no lock, so the acceptor may be
//! running.

use super::error::CommandError;
use super::{complain, terminal_width};
use crate::finding::{self, Finding, Findings, Severity};
use anstream::AutoStream;
use clap::Subcommand;
use paxos_core::journal::{self, LogFault, LogRecord, OpenError, ScanReport, SegmentSource, scan};
use paxos_engine::conf::description;
use paxos_engine::disk::conversion::is_half_installed;
use paxos_engine::disk::files::Segments;
use paxos_engine::disk::storage::counts;
use paxos_engine::disk::{history, recoveries};
use serde_json::{Value, json};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

#[derive(Subcommand, Debug)]
pub enum LogCommand {
    /// Check the whole log for damage
    ///
    /// The command lists each damaged place with advice, and prints a summary. The exit status is 1 if there
    /// is any damage, or the log is superseded. After a migration a node's directory holds several logs, and all are checked.
    Verify {
        /// Data directory of one acceptor
        dir: PathBuf,
        /// Print one JSON object instead of text
        #[arg(long)]
        json: bool,
    },
    /// Print one line for each record: segment, byte, content
    Dump {
        /// Data directory of one acceptor
        dir: PathBuf,
        /// Skip records that concern only instances before this one
        #[arg(long, value_name = "INSTANCE", default_value_t = 0)]
        from: u64,
    },
}

/// Time in which a running acceptor finishes writing a frame.
const WRITE_TIME: Duration = Duration::from_millis(300);

pub fn run(command: &LogCommand) -> Result<ExitCode, CommandError> {
    let mut out = BufWriter::new(AutoStream::auto(io::stdout().lock()));
    let (dir, result) = match command {
        LogCommand::Verify { dir, json } => (dir, verify(dir, *json, &mut out)),
        LogCommand::Dump { dir, from } => (dir, dump(&log_to_dump(dir), *from, &mut out)),
    };
    match result.and_then(|code| Ok(out.flush().map(|()| code)?)) {
        // Whoever closed stdout has seen enough.
        Err(OpenError::Io(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(ExitCode::SUCCESS),
        Err(OpenError::Io(error)) if error.kind() == ErrorKind::NotFound => {
            Err(format!("{}: there is no log here ({error})", dir.display()).into())
        }
        Err(error) => Err(format!("{}: {error}", dir.display()).into()),
        Ok(code) => Ok(code),
    }
}

fn open_log(dir: &Path) -> Result<Segments, OpenError> {
    let mut segments = Segments::of(dir);
    if segments.segments()?.is_empty() && !segments.has_held_log() {
        return Err(io::Error::new(ErrorKind::NotFound, "no file of it").into());
    }
    segments.check_format()?;
    if is_half_installed(dir)? {
        let advice =
            "the conversion from release 0.1.0 is not finished; start the acceptor, which finishes it";
        return Err(io::Error::other(advice).into());
    }
    Ok(segments)
}

/// The log in the directory itself, unless that is freed.
fn log_to_dump(dir: &Path) -> PathBuf {
    let mut logs = history::logs(dir).into_iter();
    let first = logs.next().unwrap_or_else(|| dir.into());
    for later in logs {
        complain(&format!("{} holds a later log; name that folder to see it", later.display()));
    }
    first
}

/// In JSON the newest log stands for the directory, with the findings of all.
fn verify(dir: &Path, as_json: bool, out: &mut impl Write) -> Result<ExitCode, OpenError> {
    let mut logs = history::logs(dir);
    if logs.is_empty() {
        logs.push(dir.into());
    }
    let (mut objects, mut all_findings, mut is_clean) = (Vec::new(), Vec::new(), true);
    for log in &logs {
        let report = scan_twice(log)?;
        let (findings, mut text) = (findings(&report), String::new());
        finding::write(&mut text, &findings, terminal_width()).expect("writing to a String cannot fail");
        if !as_json {
            let place = if logs.len() > 1 { format!("{}: ", log.display()) } else { String::new() };
            writeln!(out, "{text}{place}{}", summary(&report))?;
        }
        objects.push(json(&report, &findings));
        all_findings.extend(findings);
        is_clean &= report.is_clean();
    }
    if let Some(mut newest) = objects.pop().filter(|_| as_json) {
        if !objects.is_empty() {
            newest["findings"] = json!(finding::json(&all_findings));
            newest["problems"] = json!(finding::problems(&all_findings));
            newest["earlier"] = objects.into();
        }
        writeln!(out, "{newest}")?;
    }
    out.flush()?;
    let refusals =
        Vec::from_iter(logs.iter().filter_map(|log| supersession(log)).chain(description::damage(dir)));
    refusals.iter().for_each(|sentence| complain(sentence));
    Ok(if is_clean && refusals.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Why no acceptor starts with this log, if a recovery has superseded it.
fn supersession(dir: &Path) -> Option<String> {
    let (mut segments, mut log) = (open_log(dir).ok().filter(|_| recoveries::has_superseded(dir))?, 0);
    let _ = scan(&mut segments, None, &mut |_, record| {
        if let LogRecord::Membership(membership) = record {
            log = membership.log;
        }
        Ok(())
    }); // its damage is reported already
    recoveries::check_current(dir, log).err()
}

fn scan_twice(dir: &Path) -> Result<ScanReport, OpenError> {
    let mut report = journal::verify(&mut open_log(dir)?)?;
    if !report.is_clean() {
        // A running acceptor may be writing. A frame in the making looks torn, and a later segment
        // may already be fuller than an earlier one was. Real damage is still there after a moment.
        std::thread::sleep(WRITE_TIME);
        let before = std::mem::replace(&mut report, journal::verify(&mut open_log(dir)?)?).damage;
        report.damage.retain(|damage| {
            let same = |what: &LogFault| discriminant(what) == discriminant(&damage.what);
            before.iter().any(|earlier| earlier.place == damage.place && same(&earlier.what))
        });
    }
    Ok(report)
}

fn findings(report: &ScanReport) -> Vec<Finding> {
    let mut findings = Findings::default();
    for damage in &report.damage {
        let (severity, kind, advice) = match &damage.what {
            LogFault::TornTail { .. } => (
                Severity::Warning,
                "torn-tail",
                "nothing to do: a crash leaves this, and the acceptor truncates it",
            ),
            LogFault::Body { repaired, .. } => {
                let advice = match repaired {
                    true => "check the disk; the value itself is safe",
                    false => {
                        "check the disk; the acceptor gets the value from the others. If no other has it, use \
                         `paxos recover` or `paxos restore`"
                    }
                };
                (Severity::Warning, "damaged-value", advice)
            }
            LogFault::OldValues(_) => (
                Severity::Problem,
                "lost-records",
                "check the disk. The acceptor keeps its vote, and gets these values from the others",
            ),
            LogFault::Padding | LogFault::Summary | LogFault::Unused { .. } => {
                (Severity::Warning, "damaged-padding", "check the disk")
            }
            LogFault::Lost(_) => (
                Severity::Problem,
                "lost-records",
                "check the disk. The acceptor starts with an empty log, and votes again once it has \
                 rejoined through the others. If no other has the log, use `paxos recover` or `paxos restore`",
            ),
        };
        findings.add(severity, kind, damage.to_string(), advice);
    }
    findings.into_sorted()
}

fn json(report: &ScanReport, findings: &[Finding]) -> Value {
    json!({
        "acceptor": report.owner.map(|owner| owner.acceptor),
        "cluster": report.owner.map(|owner| format!("{:08x}", owner.cluster)),
        "format": report.format,
        "segments": report.segments,
        "frames": report.frames,
        "records": report.records,
        "bytes": report.bytes,
        "findings": finding::json(findings),
        "problems": finding::problems(findings),
    })
}

/// `acceptor 1 of cluster 0a1b2c3d: 9 records in 1 segment, 0.1 MiB, 4 frames; clean`
fn summary(report: &ScanReport) -> String {
    let nobody = if report.is_clean() { "nobody yet" } else { "unknown acceptor" };
    let owner = report.owner.map_or(nobody.to_string(), |owner| owner.to_string());
    let verdict = match report {
        report if report.is_clean() => "clean",
        report if report.lost() => "records are lost, so the acceptor would start with an empty log",
        _ => "damaged, but the acceptor can start with its promises and votes intact",
    };
    format!("{owner}: {}, {} frames; {verdict}", counts(report), report.frames)
}

fn dump(dir: &Path, from: u64, out: &mut impl Write) -> Result<ExitCode, OpenError> {
    let (report, _) = scan(&mut open_log(dir)?, None, &mut |place, record| {
        let wanted = match &record {
            LogRecord::Accepted { instance, .. } | LogRecord::Damaged { instance, .. } => *instance >= from,
            LogRecord::Decided { until } | LogRecord::Trimmed { until, .. } => *until > from,
            LogRecord::Checkpoint(checkpoint) => checkpoint.until > from,
            LogRecord::Promised { .. }
            | LogRecord::Membership(_)
            | LogRecord::Peer(_)
            | LogRecord::Settled { .. }
            | LogRecord::Index { .. } => true,
        };
        if wanted { writeln!(out, "{}:{:<8} {record}", place.segment, place.offset) } else { Ok(()) }
    })?;
    out.flush()?;
    // A running acceptor may still be writing a torn tail.
    for damage in report.damage.iter().filter(|damage| !matches!(damage.what, LogFault::TornTail { .. })) {
        complain(&format!("{}: {damage}", dir.display()));
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests;
