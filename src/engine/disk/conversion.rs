//! Replaces a log of release 0.1.0 by its converted copy, so that a crash at any point loses nothing.
//!
//! 1. The copy is written to `DIR/converting` and verified. Its first segment has the number of the
//!    original's first. A start that finds this directory deletes it and begins again.
//! 2. The directory is renamed to `DIR/converted`.
//! 3. The copy's first segment replaces the original's. This one rename is the commit. Before it,
//!    release 0.1.0 may still write to the original, so the next start discards the copy. After it,
//!    that release refuses the directory, and the next start continues with step 4.
//! 4. Segments of the original beyond the copy's last are deleted, and the others are replaced.
//!
//! A damaged batch stays a damaged vote, which the other acceptors repair. A log with lost records is set
//! aside, and the acceptor rejoins without memory.

use super::files::{Files, Segments, sync_directory};
use super::markers;
use super::segment_names::path;
use crate::clock::random;
use crate::logging as log;
use paxos_core::journal::format2::{self, ConversionPass};
use paxos_core::journal::{Features, LogPosition, Medium, OpenError, Owner, SegmentSource};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{Duration, Instant};

const DRAFT: &str = "converting";
const COPY: &str = "converted";
/// The time between two lines about the progress, at least.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// Converts the log in `files` if it has format 2, or finishes an interrupted conversion.
pub(super) fn convert(files: &mut Files, owner: Owner) -> Result<(), OpenError> {
    let directory = &files.directory().to_path_buf();
    if !is_half_installed(directory)? {
        discard(directory)?;
        let formats = Segments::of(directory).formats()?;
        if formats.is_empty() || formats.iter().any(|format| *format != format2::FORMAT) {
            return Ok(());
        }
        let staged = stage(files, owner, formats.len() as u64);
        if !matches!(staged, Ok(true)) {
            let _ = discard(directory); // the first error matters, and the next start tries again
            return staged
                .map(drop)
                .map_err(|error| explain(error, formats.len() as u64, files.segment_len()));
        }
    }
    install(directory)?;
    log::info!(target: "paxos", "data: converted {} to the current format", directory.display());
    Ok(files.list_again()?)
}

/// Returns whether a conversion was interrupted after its commit. The directory then holds segments
/// of both logs.
pub fn is_half_installed(directory: &Path) -> io::Result<bool> {
    let copy = directory.join(COPY);
    if !copy.is_dir() {
        return Ok(false);
    }
    let mut log = Segments::of(directory);
    let Some(&first) = log.segments()?.first() else { return Ok(false) };
    Ok(!path(&copy, first).try_exists()? && log.format(first)? != Some(format2::FORMAT))
}

/// Deletes a copy that was not committed.
fn discard(directory: &Path) -> io::Result<()> {
    let (draft, copy) = (directory.join(DRAFT), directory.join(COPY));
    if draft.is_dir() {
        fs::remove_dir_all(&draft)?;
    }
    if copy.is_dir() {
        // Under its own name a half-deleted copy would look half installed.
        fs::rename(copy, &draft)?;
        sync_directory(directory)?;
        fs::remove_dir_all(&draft)?;
    }
    Ok(())
}

/// Steps 1 and 2, for a log with `used` segments. Returns `false` if it has lost records: opening
/// it will then set it aside, as release 0.1.0 would.
fn stage(files: &mut Files, owner: Owner, used: u64) -> Result<bool, OpenError> {
    let (directory, segment_len) = (files.directory().to_path_buf(), files.segment_len());
    let size = (used * segment_len) >> 20;
    log::info!(target: "paxos", "data: converting {} from release 0.1.0, up to {size} MiB", directory.display());
    let first = files.segments()?.first().copied().unwrap_or(1);
    let draft = directory.join(DRAFT);
    let mut target = Files::open(&draft, segment_len, "a conversion").map_err(io::Error::other)?;
    target.set_physical_sector(files.physical_sector());
    // With two segments, the first is committed before anything of the original is deleted.
    if !target.create(first)? || !target.create(first + 1)? {
        return Err(OpenError::NoSpace);
    }
    let report = format2::convert(files, target, owner, random(), progress(first, used))?;
    markers::mark_converted(&directory)?;
    if report.lost() {
        return Ok(false);
    }
    fs::rename(draft, directory.join(COPY))?;
    sync_directory(&directory)?;
    Ok(true)
}

/// Steps 3 and 4. The copy's last segment moves last, so a repetition still knows where it ends.
fn install(directory: &Path) -> io::Result<()> {
    let copy = directory.join(COPY);
    let move_in = |segment: u64| {
        fs::rename(path(&copy, segment), path(directory, segment))?;
        sync_directory(directory)?;
        sync_directory(&copy)
    };
    if let Some((last, others)) = Segments::of(&copy).segments()?.split_last() {
        others.iter().copied().try_for_each(move_in)?;
        for surplus in Segments::of(directory).segments()?.into_iter().filter(|segment| segment > last) {
            fs::remove_file(path(directory, surplus))?;
        }
        sync_directory(directory)?;
        move_in(*last)?;
    }
    markers::require(directory, Features { converted: true, ..Features::default() })?;
    fs::remove_dir_all(copy)?;
    sync_directory(directory)
}

fn progress(first: u64, used: u64) -> impl FnMut(ConversionPass, LogPosition) {
    let (mut segment, mut logged) = (first, Instant::now());
    move |pass, place| {
        if std::mem::replace(&mut segment, place.segment) != place.segment
            && logged.elapsed() >= PROGRESS_EVERY
        {
            logged = Instant::now();
            let done = if pass == ConversionPass::Copy { "converted" } else { "verified" };
            log::info!(
                target: "paxos",
                "data: {done} {} % of the log",
                ((segment - first) * 100 / used).min(99)
            );
        }
    }
}

/// Adds to the error of a conversion what it means for the operator.
fn explain(error: OpenError, used: u64, segment_len: u64) -> OpenError {
    let needed = ((used + 2) * segment_len) >> 20;
    let cause = match error {
        OpenError::Io(error) if error.kind() != ErrorKind::StorageFull => error.to_string(),
        OpenError::Io(_) | OpenError::NoSpace => {
            format!(
                "there is no space for the converted copy, which needs up to {needed} MiB; free some space \
                 and start again"
            )
        }
        other => return other,
    };
    io::Error::other(format!("cannot convert this log of release 0.1.0: {cause}. The log is unchanged"))
        .into()
}

#[cfg(test)]
mod tests;
