//! Makes the [intact beginning](paxos_core::journal::LogPrefix) of a damaged log the log of its directory.
//!
//! The damaged log stays whole in a folder `damaged-…`. Until the recovery is committed, the beginning would
//! pass for a log that has lost nothing. So a marker keeps the acceptor from starting meanwhile.

use super::files::{ASIDE_PREFIX, Files, Segments, create_private, make_aside, sync_directory};
use super::markers::{self, UNFINISHED_RECOVERY};
use super::segment_names::path;
use paxos_core::journal::{LogPosition, SegmentSource};
use paxos_core::limits::SEGMENT;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The folder from which an interrupted recovery was taking the log.
pub fn interrupted(directory: &Path) -> Option<PathBuf> {
    Some(directory.join(fs::read_to_string(directory.join(UNFINISHED_RECOVERY)).ok()?))
}

/// The folder with the log that was set aside last.
pub fn last_aside(directory: &Path) -> Option<PathBuf> {
    let names = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.file_name());
    let folders = names.filter(|name| name.as_encoded_bytes().starts_with(ASIDE_PREFIX.as_bytes()));
    folders.max().map(|name| directory.join(name))
}

/// Replaces the segments of `directory` with those of `source` up to `end`. The two may be the same.
pub fn install(directory: &Path, source: &Path, end: LogPosition) -> io::Result<()> {
    let present = Files::open(directory, SEGMENT, "a recovery").map_err(io::Error::other)?;
    let aside = if source == directory { make_aside(directory)? } else { source.into() };
    if source == directory {
        link_segments(directory, &aside, u64::MAX)?;
    }
    markers::note(directory, UNFINISHED_RECOVERY, &aside.file_name().unwrap_or_default().to_string_lossy())?;
    for segment in Segments::of(present.directory()).segments()? {
        fs::remove_file(path(directory, segment))?;
    }
    // The journal will write to the last segment, so that one is always a copy.
    let last = Segments::of(&aside).segments()?.into_iter().rfind(|segment| *segment <= end.segment);
    let last = last.ok_or(io::ErrorKind::NotFound)?;
    let original = File::open(path(&aside, last))?;
    let length = original.metadata()?.len().max(SEGMENT);
    let intact = original.take(if last == end.segment { end.offset } else { length });
    write_file(&path(directory, last), intact.chain(io::repeat(0)).take(length))?;
    link_segments(&aside, directory, last)
}

/// Lets the acceptor start again. The recovery must be durable.
pub fn finish(directory: &Path) -> io::Result<()> {
    fs::remove_file(directory.join(UNFINISHED_RECOVERY))?;
    sync_directory(directory)
}

/// Gives the segments below this number a second name, durably. It copies them where links are not possible.
fn link_segments(from: &Path, to: &Path, below: u64) -> io::Result<()> {
    for segment in Segments::of(from).segments()?.into_iter().filter(|segment| *segment < below) {
        let (old, new) = (path(from, segment), path(to, segment));
        fs::hard_link(&old, &new).or_else(|_| write_file(&new, File::open(&old)?))?;
    }
    sync_directory(to)
}

fn write_file(path: &Path, mut bytes: impl Read) -> io::Result<()> {
    let mut file = create_private(path)?;
    crate::system::disk::overwrite_in_place(&file);
    io::copy(&mut bytes, &mut file)?;
    file.sync_all()
}
