//! Reads a file without keeping it open, so that a command can merge more files than it may open.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Bytes of the first read. Most files then wait long for their turn, and the part of a buffer that
/// was never written takes no memory.
const FIRST_READ: usize = 4096;

/// A regular file that is opened for each read.
pub struct ReopenedFile {
    path: PathBuf,
    identity: (u64, u64),
    offset: u64,
}

impl ReopenedFile {
    pub fn new(path: &Path, metadata: &Metadata) -> ReopenedFile {
        ReopenedFile { path: path.into(), identity: identity(metadata), offset: 0 }
    }
}

impl Read for ReopenedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let file = File::open(&self.path)?;
        if identity(&file.metadata()?) != self.identity {
            return Err(io::Error::other("another file has replaced it since the command started"));
        }
        let length = buffer.len().min(FIRST_READ.max(self.offset as usize));
        let count = file.read_at(&mut buffer[..length], self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

/// What distinguishes a file from another one of the same name.
pub fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
