//! Notices when an open file is no longer the one at its path (invariant 34).
//!
//! Writes and syncs still succeed after a file was deleted, replaced, or covered by a mount. But the next
//! start would not find what they have stored.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

/// Where a file was opened, and how to recognize it.
#[derive(Clone, Debug)]
pub(super) struct FileIdentity {
    path: PathBuf,
    inode: (u64, u64),
    length: u64,
}

impl FileIdentity {
    pub fn of(file: &File, path: PathBuf) -> io::Result<FileIdentity> {
        let found = file.metadata()?;
        Ok(FileIdentity { path, inode: (found.dev(), found.ino()), length: found.len() })
    }

    /// Fails with [`ErrorKind::NotFound`] if the path no longer leads to all of this file.
    pub fn check(&self) -> io::Result<()> {
        let fate = match fs::metadata(&self.path) {
            Ok(found) if (found.dev(), found.ino()) != self.inode => "replaced, or covered by a mount",
            Ok(found) if found.len() < self.length => "truncated",
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                "deleted, moved, or hidden by a change of mounts"
            }
            // Any other error says nothing about the file. A program may have dropped its privileges.
            _ => return Ok(()),
        };
        let name = self.path.file_name().unwrap_or_default().display();
        Err(io::Error::new(ErrorKind::NotFound, format!("the file {name} in the data directory was {fate}")))
    }
}

/// The files on which a running journal depends. Its thread has a clone, to check them while it is idle.
#[derive(Clone, Debug)]
pub(crate) struct PathWatch {
    /// Without this file a second acceptor could open the log.
    lock: FileIdentity,
    segment: Arc<Mutex<Option<FileIdentity>>>,
    /// A program that deletes old files takes this segment first.
    oldest: Arc<Mutex<Option<PathBuf>>>,
}

impl PathWatch {
    pub(super) fn new(lock: FileIdentity) -> PathWatch {
        PathWatch { lock, segment: Arc::default(), oldest: Arc::default() }
    }

    /// The journal appends to this segment from now on.
    pub(super) fn follow(&self, segment: FileIdentity) {
        *self.segment.lock().unwrap_or_else(PoisonError::into_inner) = Some(segment);
    }

    /// The log begins with this segment from now on.
    pub(super) fn keep_from(&self, oldest: Option<PathBuf>) {
        *self.oldest.lock().unwrap_or_else(PoisonError::into_inner) = oldest;
    }

    /// Returns the oldest segment once, if it is gone. The acceptor can go on without it.
    pub fn take_missing(&self) -> Option<PathBuf> {
        let mut oldest = self.oldest.lock().unwrap_or_else(PoisonError::into_inner);
        oldest.take_if(|path| path.try_exists().is_ok_and(|exists| !exists))
    }

    /// See [`FileIdentity::check`].
    pub fn check(&self) -> io::Result<()> {
        let segment = self.segment.lock().unwrap_or_else(PoisonError::into_inner);
        segment.iter().chain([&self.lock]).try_for_each(FileIdentity::check)
    }
}
