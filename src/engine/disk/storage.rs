//! Opens an acceptor's journal and logs what it found.

use super::files::{Files, Segments};
use super::{contradicted, conversion, markers};
use crate::clock::{Clock, random};
use crate::logging as log;
use crate::system::disk;
use crate::text::grouped;
use paxos_core::journal::{Journal, LogFault, OpenError, Owner, ScanReport};
use paxos_core::limits::SEGMENT;
use paxos_core::protocol::safety::memory::Memory;
use std::path::Path;

/// How many damaged places are logged one by one. The rest is only counted.
const LOGGED_MAX: usize = 20;

/// Why a journal was not opened.
#[derive(Debug, thiserror::Error)]
#[error("{sentence}")]
pub struct Unopened {
    /// A sentence that begins with the directory.
    pub sentence: String,
    /// It belongs to another acceptor or another program, so trying again does not help.
    pub for_good: bool,
}

/// Opens the journal in `directory` and restores `memory` from it. Converts a log of release 0.1.0
/// first.
///
/// # Errors
/// When another process uses the directory, the disk fails, or the journal does not belong to this
/// acceptor.
pub fn open(directory: &Path, owner: Owner, memory: &mut Memory) -> Result<Journal<Files>, Unopened> {
    let begun = Clock::start();
    let place = directory.display();
    let who = format!("acceptor {}", owner.acceptor);
    let unopened = |error: OpenError| Unopened {
        sentence: format!("{place}: {error}"),
        for_good: matches!(error, OpenError::Foreign { .. } | OpenError::Version { .. }),
    };
    // Before the lock file is written. Opening the directory explains other errors better.
    if let Err(error @ OpenError::Version { .. }) = Segments::of(directory).check_format() {
        return Err(unopened(error));
    }
    let mut files = Files::open(directory, SEGMENT, &who)
        .map_err(|error| Unopened { sentence: format!("{place}: {error}"), for_good: false })?;
    files.set_physical_sector(disk::physical_sector(directory));
    if let Some(warning) = disk::reservation_warning(directory) {
        log::warn!(target: "paxos", "data: {place}: {warning}");
    }
    contradicted::unmark(directory).map_err(|error| unopened(error.into()))?;
    conversion::convert(&mut files, owner).map_err(unopened)?;
    // The epoch is random, so that nobody can submit a value that looks like a frame.
    let (journal, report) = Journal::open(files, owner, random(), memory).map_err(unopened)?;
    markers::mark_used(directory);
    let ms = begun.now() / 1_000_000;
    if report.is_new() {
        log::info!(target: "paxos", "data: created an empty journal in {place} ({ms} ms)");
    } else {
        let older = match memory.only_on_disk() {
            older if older.is_empty() => String::new(),
            older => format!("; {} older instances are read from disk on demand", grouped(older.len())),
        };
        log::info!(target: "paxos", "data: {}, recovered in {ms} ms{older}", counts(&report));
    }
    log_report(&report, &journal);
    Ok(journal)
}

fn log_report(report: &ScanReport, journal: &Journal<Files>) {
    let place = journal.medium.directory().display();
    for finding in report.damage.iter().take(LOGGED_MAX) {
        match finding.what {
            LogFault::TornTail { .. } => {
                log::info!(target: "paxos", "data: {place}: {finding}; the acceptor truncated it")
            }
            _ => log::warn!(target: "paxos", "data: {place}: {finding}"),
        }
    }
    if let Some(more) = report.damage.len().checked_sub(LOGGED_MAX + 1) {
        log::warn!(
            target: "paxos",
            "data: {place}: {} more places are damaged; `paxos log verify {}` lists them all",
            more + 1, wire::syntax::shell::quoted(&place)
        );
    }
    if report.lost() {
        let aside = journal.medium.aside().unwrap_or(journal.medium.directory()).display();
        log::warn!(
            target: "paxos",
            "data: this acceptor has lost its promises and votes, so it starts with an empty log, and \
             votes again once it has rejoined through the other acceptors. The damaged log is kept in \
             {aside}; check the disk"
        );
    }
}

/// `12,345 records in 3 segments, 7.1 MiB`
pub fn counts(report: &ScanReport) -> String {
    let plural = |count| if count == 1 { "" } else { "s" };
    format!(
        "{} record{} in {} segment{}, {:.1} MiB",
        grouped(report.records),
        plural(report.records),
        report.segments,
        plural(report.segments),
        report.bytes as f64 / f64::from(1 << 20)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::tempdir;

    #[test]
    fn counts_are_told_with_their_units() {
        let report =
            ScanReport { segments: 1, records: 1_234_567, bytes: 7_444_890, ..ScanReport::default() };
        assert_eq!(counts(&report), "1,234,567 records in 1 segment, 7.1 MiB");
        assert_eq!([grouped(0), grouped(999), grouped(1000)], ["0", "999", "1,000"]);
    }

    #[test]
    fn a_directory_whose_log_files_are_all_deleted_still_has_a_past() {
        let (directory, owner) = (tempdir().unwrap(), Owner { cluster: 7, acceptor: 1 });
        let features = paxos_core::journal::Features { level_2: true, ..Default::default() };
        markers::require(directory.path(), features).unwrap();
        std::fs::remove_file(directory.path().join("999999999999.log")).unwrap();
        let mut memory = Memory::default();
        open(directory.path(), owner, &mut memory).unwrap();
        assert!(memory.has_past);
    }

    #[test]
    fn a_log_of_a_newer_release_is_refused_before_anything_is_written() {
        for name in ["00000007.log", "999999999999.log"] {
            let directory = tempdir().unwrap();
            std::fs::write(directory.path().join(name), paxos_core::journal::format_marker(99)).unwrap();
            let error = open(directory.path(), Owner { cluster: 7, acceptor: 1 }, &mut Memory::default())
                .unwrap_err();
            assert!(error.sentence.contains("a newer release wrote this log") && error.for_good, "{error:?}");
            assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 1);
        }
    }

    #[test]
    fn a_directory_of_another_acceptor_is_named_with_whose_it_is() {
        let directory = tempdir().unwrap();
        let owner = Owner { cluster: 7, acceptor: 1 };
        drop(open(directory.path(), owner, &mut Memory::default()).unwrap());
        let error =
            open(directory.path(), Owner { acceptor: 2, ..owner }, &mut Memory::default()).unwrap_err();
        let expected = format!(
            "{}: this directory holds the log of acceptor 1, not of acceptor 2",
            directory.path().display()
        );
        assert!(error.sentence.starts_with(&expected) && error.for_good, "{error:?}");
    }
}
