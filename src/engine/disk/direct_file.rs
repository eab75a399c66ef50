//! A file whose writes bypass the kernel's page cache (`O_DIRECT`), where the file system allows
//! that.
//!
//! An acceptor reads its journal only after a restart, so caching it is useless. The cache would
//! cost a page of memory and a copy for every 4 KiB, twice with the zeros of a new segment. And
//! when a frame ends within a page, the cache would write the whole page again with the next frame.
//! Without the cache no durable byte is written twice.

use crate::system::disk::set_direct;
use paxos_core::journal::aligned::{ALIGNMENT, Aligned};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

/// A file that is written in whole sectors.
#[derive(Debug)]
pub struct DirectFile {
    file: File,
    /// Whether writes bypass the cache.
    direct: bool,
}

impl DirectFile {
    /// Takes a file that is open for writing.
    pub fn new(file: File) -> DirectFile {
        let direct = set_direct(&file, true).is_ok(); // otherwise writes go through the cache
        DirectFile { file, direct }
    }

    /// Writes whole sectors. If they are not aligned in memory as the disk needs it, they are
    /// copied first.
    pub fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if !self.direct {
            return self.file.write_all_at(bytes, offset);
        }
        let mut copy = Aligned::default();
        let aligned = if bytes.as_ptr().addr().is_multiple_of(ALIGNMENT) {
            bytes
        } else {
            copy.extend_from_slice(bytes);
            &copy
        };
        match self.file.write_all_at(aligned, offset) {
            // The disk needs larger sectors. It says so before it writes anything.
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                set_direct(&self.file, false)?;
                self.file.write_all_at(bytes, offset)?;
                set_direct(&self.file, true)
            }
            result => result,
        }
    }

    /// Makes the written data durable.
    ///
    /// # Errors
    /// When the disk fails. Then the data may be lost.
    pub fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Makes the written data and the file's metadata durable.
    pub fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use tempfile::tempdir;

    #[test]
    fn sectors_from_anywhere_in_memory_come_to_where_they_belong() {
        let directory = tempdir().unwrap();
        let path = directory.path().join("file");
        let mut uncached = DirectFile::new(File::create(&path).unwrap());
        let frame: Vec<u8> = (0..5 * 512).map(|at| (at % 251) as u8).collect();
        let mut aligned = Aligned::default();
        aligned.extend_from_slice(&[3; 8192]);
        let pieces = [&[1; 1024][..], &frame, &[2; 512], &aligned];
        let mut offset = 0;
        for piece in pieces {
            uncached.write_all_at(piece, offset).unwrap();
            offset += piece.len() as u64;
        }
        uncached.sync_data().unwrap();
        assert_eq!(fs::read(&path).unwrap(), pieces.concat());
    }

    #[test]
    fn what_is_no_whole_sector_for_the_disk_goes_by_way_of_the_cache() {
        let directory = tempdir().unwrap();
        let path = directory.path().join("file");
        let mut uncached = DirectFile::new(File::create(&path).unwrap());
        uncached.write_all_at(b"odd", 0).unwrap();
        uncached.write_all_at(b" and even", 3).unwrap();
        uncached.sync_data().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"odd and even");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_disk_that_is_full_says_so() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let error = DirectFile::new(full).write_all_at(&[0; 512], 0).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::StorageFull);
    }
}
