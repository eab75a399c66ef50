//! The metrics of an archiver, as a file for the textfile collector of Prometheus's node exporter.
//!
//! They are times and not ages, so an alert fires also when the archiver is dead or cannot write this file.

use paxos_admin::procedures::archive::ArchiverHealth;
use std::path::Path;
use std::time::UNIX_EPOCH;
use std::{fs, io};

/// When the count of gaps and failures last rose. The counts alone hide a gap right after a restart, because
/// Prometheus may see 1 before the restart and 1 after it.
#[derive(Default)]
pub struct LastError {
    count: u64,
    seconds: u64,
}

pub fn write(
    path: &Path,
    archive: &Path,
    health: ArchiverHealth,
    last_error: &mut LastError,
) -> io::Result<()> {
    let ArchiverHealth { current, oldest, last_full, bytes, gaps, failures } = health;
    if gaps + failures > last_error.count {
        *last_error =
            LastError { count: gaps + failures, seconds: UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() };
    }
    let label = archive.display().to_string().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let metrics = [
        (
            "current_timestamp_seconds",
            current.0 / 1000,
            "The archive can restore all that was decided before this time.",
        ),
        ("oldest_timestamp_seconds", oldest.0 / 1000, "The archive can restore the times from this one on."),
        ("last_full_timestamp_seconds", last_full.0 / 1000, "When the newest full backup was finished."),
        ("size_bytes", bytes, "The size of the finished files."),
        ("gaps_total", gaps, "How often trimming has overtaken the archiver."),
        ("failures_total", failures, "Failed writes, failed full backups and damaged files."),
        (
            "last_error_timestamp_seconds",
            last_error.seconds,
            "When this run last had a gap or a failure, or 0.",
        ),
    ];
    let text = metrics.map(|(name, value, help)| {
        let (name, kind) =
            (format!("paxos_archive_{name}"), if name.ends_with("_total") { "counter" } else { "gauge" });
        format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name}{{archive=\"{label}\"}} {value}\n")
    });
    let mut draft = path.as_os_str().to_owned();
    draft.push(".new");
    fs::write(&draft, text.concat()).and_then(|()| fs::rename(&draft, path))
}
