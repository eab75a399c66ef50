//! Notices when an open file is no longer the one at its path (invariant 34).
//!
//! Writes and syncs still succeed after a file was deleted, replaced, or covered by a mount. But the next
//! start would not find what they have stored.

use super::files::{create_private, writable};
use super::segment_names::renamed;
use crate::logging as log;
use crate::stdio::output_file::sync_parent;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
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

    pub fn follow_renaming(&mut self) {
        self.path = renamed(&self.path);
    }

    /// Opens the file once more for writing. Fails if its path leads to another file by now.
    pub fn reopen(&self) -> io::Result<File> {
        let file = writable(&self.path)?;
        let found = file.metadata()?;
        if (found.dev(), found.ino()) == self.inode { Ok(file) } else { Err(ErrorKind::NotFound.into()) }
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
    /// A start reads the end of the previous segment too, and loses the whole log without it. The
    /// descriptor keeps its contents if another program deletes it.
    previous: Arc<Mutex<Option<(PathBuf, File)>>>,
    /// A program that deletes old files takes this segment first.
    oldest: Arc<Mutex<Option<PathBuf>>>,
}

impl PathWatch {
    pub(super) fn new(lock: FileIdentity) -> PathWatch {
        PathWatch { lock, segment: Arc::default(), previous: Arc::default(), oldest: Arc::default() }
    }

    /// The journal appends to this segment from now on.
    pub(super) fn follow(&self, segment: FileIdentity) {
        *self.segment.lock().unwrap_or_else(PoisonError::into_inner) = Some(segment);
    }

    /// All segments have got [their present names](super::segment_names).
    pub(super) fn follow_renaming(&self) {
        self.segment
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter_mut()
            .for_each(FileIdentity::follow_renaming);
        let mut previous = self.previous.lock().unwrap_or_else(PoisonError::into_inner);
        let mut oldest = self.oldest.lock().unwrap_or_else(PoisonError::into_inner);
        let paths = previous.iter_mut().map(|(path, _)| path).chain(oldest.iter_mut());
        paths.for_each(|path| *path = renamed(path));
    }

    /// This segment comes before the current one from now on.
    pub(super) fn hold_previous(&self, path: Option<PathBuf>) {
        let held = path.and_then(|path| File::open(&path).ok().map(|file| (path, file)));
        *self.previous.lock().unwrap_or_else(PoisonError::into_inner) = held;
    }

    /// Writes the previous segment again if it is gone. To end instead would lose the log, and a job that
    /// deletes old files usually runs on all hosts.
    pub fn rewrite_previous(&self) -> io::Result<()> {
        let mut previous = self.previous.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((path, file)) = previous.as_mut().filter(|(path, _)| is_gone(path)) else { return Ok(()) };
        log::warn!(
            target: "paxos",
            "another program has deleted {}, so the acceptor writes it again. Keep that program out of the directory",
            path.display()
        );
        let unfinished = path.with_file_name("previous");
        let mut copy = create_private(&unfinished)?;
        io::copy(file, &mut copy)?;
        copy.sync_all()?;
        fs::rename(unfinished, &path)?;
        *file = File::open(&path)?;
        sync_parent(path)
    }

    /// The log begins with this segment from now on.
    pub(super) fn keep_from(&self, oldest: Option<PathBuf>) {
        *self.oldest.lock().unwrap_or_else(PoisonError::into_inner) = oldest;
    }

    /// Returns the oldest segment once, if it is gone. The acceptor can go on without it.
    pub fn take_missing(&self) -> Option<PathBuf> {
        let mut oldest = self.oldest.lock().unwrap_or_else(PoisonError::into_inner);
        oldest.take_if(|path| is_gone(path))
    }

    /// See [`FileIdentity::check`].
    pub fn check(&self) -> io::Result<()> {
        let segment = self.segment.lock().unwrap_or_else(PoisonError::into_inner);
        segment.iter().chain([&self.lock]).try_for_each(FileIdentity::check)
    }
}

fn is_gone(path: &Path) -> bool {
    path.try_exists().is_ok_and(|exists| !exists)
}
