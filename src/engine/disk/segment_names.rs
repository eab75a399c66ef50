//! What the file of a segment is called.
//!
//! Jobs that clean up `*.log` files would delete the values on every host. So from format 14 on, a segment ends in
//! `.seg`. Release 0.10 knows only `.log`, so the files keep that name while a rollback is possible. A crash may
//! interrupt their renaming, and a directory then has both kinds.

use super::markers::{self, GUARD_SEGMENT};
use paxos_core::journal::FORMAT_LEVEL_7;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

const FORMER: &str = "log";
const PRESENT: &str = "seg";

/// The path of a segment, or that at which it must be created.
pub(crate) fn path(directory: &Path, segment: u64) -> PathBuf {
    let former = directory.join(format!("{segment:08}.{FORMER}"));
    let present = renamed(&former);
    // The format marker must stay where every release looks for it.
    let is_renamed =
        segment < GUARD_SEGMENT && (exists(&present) || !exists(&former) && has_present_names(directory));
    if is_renamed { present } else { former }
}

/// The segment that has a file of this name, if any.
pub fn number(name: &OsStr) -> Option<u64> {
    let (digits, suffix) = name.to_str()?.split_once('.')?;
    digits
        .parse()
        .ok()
        .filter(|segment| [FORMER, PRESENT].contains(&suffix) && format!("{segment:08}") == digits)
}

/// Where a segment is after [`rename`].
pub(super) fn renamed(path: &Path) -> PathBuf {
    path.with_extension(PRESENT)
}

/// Gives these segments the name that the directory's format demands. Returns whether any had another one.
pub(super) fn rename(directory: &Path, segments: &[u64]) -> io::Result<bool> {
    let paths = segments.iter().map(|segment| path(directory, *segment));
    let outdated = Vec::from_iter(paths.filter(|path| *path != renamed(path)));
    if outdated.is_empty() || !has_present_names(directory) {
        return Ok(false);
    }
    outdated.iter().try_for_each(|path| fs::rename(path, renamed(path))).map(|()| true)
}

/// Moves a segment into a folder, under its present name.
pub(super) fn move_into(directory: &Path, segment: u64, folder: &Path) -> io::Result<()> {
    let old = path(directory, segment);
    fs::rename(&old, folder.join(old.file_name().expect("a segment has a name")))
}

fn has_present_names(directory: &Path) -> bool {
    markers::format(directory).is_ok_and(|format| format >= Some(FORMAT_LEVEL_7))
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}
