//! A backup to read.

use super::progress::ProgressFile;
use paxos_admin::procedures::backup::file::Sink;
use paxos_admin::procedures::restore::BackupSource;
use paxos_broadcast::internal::state::ArchiveFiles;
use std::fs::File;
use std::io::{self, IsTerminal, Seek, Write};
use std::os::fd::AsFd;
use std::path::Path;

/// Stays open, so that every pass reads the same backup even if another one takes its name.
pub struct BackupFile(File);

impl BackupFile {
    /// `-` is stdin. A backup is read several times, so a pipe is first copied to a nameless file in `spool`.
    pub fn open(path: &Path, spool: &Path) -> io::Result<BackupFile> {
        // Opening /dev/stdin would fail for a socket, and for a pipe or a file of another user.
        let mut file = if path == Path::new("-") {
            File::from(io::stdin().as_fd().try_clone_to_owned()?)
        } else {
            File::open(path)?
        };
        if file.is_terminal() {
            return Err(io::Error::other("this is a terminal; name a file, or redirect stdin"));
        }
        if file.rewind().is_ok() {
            return Ok(BackupFile(file));
        }
        let no_copy = |error| io::Error::other(format!("cannot keep a copy in {}: {error}", spool.display()));
        let mut copy = tempfile::tempfile_in(spool).map_err(no_copy)?;
        io::copy(&mut file, &mut copy).map_err(no_copy)?;
        Ok(BackupFile(copy))
    }

    /// An empty file in `spool` that goes with this process.
    pub fn nameless(spool: &Path) -> io::Result<BackupFile> {
        tempfile::tempfile_in(spool).map(BackupFile)
    }
}

impl From<BackupFile> for ArchiveFiles {
    fn from(file: BackupFile) -> ArchiveFiles {
        ArchiveFiles::of_backup(file.0)
    }
}

impl Write for BackupFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Sink for BackupFile {
    fn clear(&mut self) -> io::Result<bool> {
        Ok(false)
    }
}

impl BackupSource for BackupFile {
    type Reader = ProgressFile;

    fn open(&mut self, activity: &'static str) -> io::Result<ProgressFile> {
        self.0.rewind()?;
        ProgressFile::new(self.0.try_clone()?, activity)
    }
}
