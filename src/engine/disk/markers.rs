//! Small files that say something about a whole data directory, and outlast trimming.
//!
//! Release 0.2.0 takes batches that it does not know for damage. It refuses a log, without changing
//! it, only for a segment header of an unknown format. Rewriting a durable header is unsafe, and a
//! new segment needs space and time. But that release reads the header of every segment after the
//! end of the log. So one header under a number that no log reaches keeps it out.

use super::files::{Segments, create_private, sync_directory};
use super::segment_names::path;
use paxos_core::journal::{FORMAT_EXTENDED, Features, format_marker};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The number of the file that looks like a segment, and only names a format.
pub const FORMAT_SEGMENT: u64 = 999_999_999_999;
/// The number of a broken link that releases up to 0.9.0 put beside the marker on a full disk. It is no segment.
pub const GUARD_SEGMENT: u64 = FORMAT_SEGMENT - 1;
/// An empty file: the log has values of release 0.1.0, which never trimmed.
const CONVERTED: &str = "from-0.1.0";

/// An empty file: the directory has held a log. It outlasts a cleaner that deletes `*.log`, unlike the format marker.
pub(super) const USED: &str = "used";

/// An empty file that `paxos restore` removes when it has finished.
pub const UNFINISHED_RESTORE: &str = "unfinished-restore";
/// The same for a recovery from a [damaged log](super::salvage). It names the folder with that log.
pub(super) const UNFINISHED_RECOVERY: &str = "unfinished-recovery";

/// The configuration of the cluster that a node has joined from this one.
const SUCCESSOR: &str = "successor";

/// The configuration with which this host has served the log.
const CONFIGURATION: &str = "configuration";
/// An empty file: the log is deleted, because a later one has made it useless.
const FREED: &str = "freed";

/// What [`note_successor`] has written.
pub fn successor(directory: &Path) -> Option<String> {
    fs::read_to_string(directory.join(SUCCESSOR)).ok()
}

/// Notes, durably, the configuration of the cluster that shall continue this log.
pub fn note_successor(directory: &Path, text: &str) -> io::Result<()> {
    note(directory, SUCCESSOR, text)
}

/// What [`note_configuration`] has written.
pub fn configuration(directory: &Path) -> Option<String> {
    fs::read_to_string(directory.join(CONFIGURATION)).ok()
}

/// Notes, durably, the configuration of a log that an order leaves or has entered.
pub fn note_configuration(directory: &Path, text: &str) -> io::Result<()> {
    note(directory, CONFIGURATION, text)
}

/// See [`super::history::free`].
pub fn is_freed(directory: &Path) -> bool {
    directory.join(FREED).exists()
}

pub(super) fn mark_freed(directory: &Path) -> io::Result<()> {
    File::create(directory.join(FREED))?;
    sync_directory(directory)
}

pub(super) fn note(directory: &Path, name: &str, text: &str) -> io::Result<()> {
    let marker = directory.join(name);
    if fs::read_to_string(&marker).is_ok_and(|noted| noted == text) {
        return Ok(()); // so that a node with a full disk can restart
    }
    let draft = marker.with_extension("new");
    let _ = fs::remove_file(&draft); // only a crash leaves one
    let mut file = create_private(&draft)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, marker)?;
    sync_directory(directory)
}

/// A command has written only a part of this directory's log.
#[derive(Debug, thiserror::Error)]
#[error("{0}: `paxos {1}` has not finished here; run it again")]
pub struct UnfinishedCommand(PathBuf, &'static str);

/// Refuses a directory in which a restore or a recovery was interrupted.
pub fn check_finished(directory: &Path) -> Result<(), UnfinishedCommand> {
    for (marker, command) in [(UNFINISHED_RESTORE, "restore"), (UNFINISHED_RECOVERY, "recover --from log")] {
        if directory.join(marker).exists() {
            return Err(UnfinishedCommand(directory.into(), command));
        }
    }
    Ok(())
}

/// Returns whether the log in this directory began with release 0.1.0.
pub fn is_converted(directory: &Path) -> bool {
    directory.join(CONVERTED).exists()
}

/// Notes, durably, that the log began with release 0.1.0.
pub(super) fn mark_converted(directory: &Path) -> io::Result<()> {
    File::create(directory.join(CONVERTED))?;
    sync_directory(directory)
}

/// Only a stored batch, a member list or a log that was set aside brings one of these markers.
pub(crate) fn has_held_log(directory: &Path) -> bool {
    [path(directory, FORMAT_SEGMENT), directory.join(USED)]
        .iter()
        .any(|marker| marker.symlink_metadata().is_ok())
}

/// Adds the second of them to a directory that has the first.
pub(super) fn mark_used(directory: &Path) {
    if has_held_log(directory) && !directory.join(USED).exists() {
        let _ = create_private(&directory.join(USED)); // The next start tries again.
    }
}

/// See [`paxos_core::journal::Medium::require`].
pub(super) fn require(directory: &Path, features: Features) -> io::Result<()> {
    if features.converted {
        mark_converted(directory)?;
    }
    let (draft, marker) = (directory.join("format.new"), path(directory, FORMAT_SEGMENT));
    let needed = features.format();
    if format(directory)? < Some(needed) {
        let _ = fs::remove_file(&draft); // only a crash leaves one
        match write_format(&draft, needed) {
            // A short link takes no block. Older releases cannot open it, and so refuse the log too.
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
                fs::remove_file(&draft).map_err(|_| error)?;
                // A dangling link would count as a missing file, so the link for a later format leads through itself.
                let target = match needed {
                    FORMAT_EXTENDED => "needs-a-newer-release".into(),
                    _ => path(Path::new(""), FORMAT_SEGMENT).join(needed.to_string()),
                };
                symlink(target, &draft)?;
            }
            result => result?,
        }
        fs::rename(draft, marker)?;
    }
    mark_used(directory);
    sync_directory(directory)
}

/// The format that [`require`] has noted, if any.
pub(super) fn format(directory: &Path) -> io::Result<Option<u32>> {
    match fs::read_link(path(directory, FORMAT_SEGMENT)) {
        Ok(target) => Ok(target.file_name().and_then(|name| name.to_str()?.parse().ok())),
        Err(_) => Segments::of(directory).format(FORMAT_SEGMENT),
    }
}

fn write_format(path: &Path, format: u32) -> io::Result<()> {
    let mut file = create_private(path)?;
    file.write_all(&format_marker(format))?;
    file.sync_all()
}
