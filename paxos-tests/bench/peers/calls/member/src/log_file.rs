//! The disk of the peers: one write and one `fdatasync` for each batch.
//!
//! It has the advantages of our journal: the file is zeroed beforehand, and writes bypass the page
//! cache. Unlike our journal it has no checksums, and wraps around instead of allocating segments.
//! Nothing ever reads it.

use rustix::fs::{OFlags, fcntl_setfl};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

const BLOCK: usize = 4096;
const LENGTH: usize = 32 << 20;

pub struct LogFile {
    file: File,
    offset: usize,
    /// `O_DIRECT` needs aligned memory, which begins somewhere in the first block of this.
    staging: Vec<u8>,
}

impl LogFile {
    pub fn create(path: &Path) -> io::Result<LogFile> {
        let mut file = File::create(path)?;
        let zeros = vec![0; 1 << 20];
        (0..LENGTH / zeros.len()).try_for_each(|_| file.write_all(&zeros))?;
        file.sync_all()?;
        // Where the file system refuses, our journal goes through the page cache as well.
        let _ = fcntl_setfl(&file, OFlags::DIRECT);
        Ok(LogFile { file, offset: 0, staging: Vec::new() })
    }

    /// Returns when the bytes are durable.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = bytes.len().next_multiple_of(BLOCK);
        if self.staging.len() < length + BLOCK {
            self.staging.resize(length + BLOCK, 0);
        }
        let start = self.staging.as_ptr().align_offset(BLOCK);
        let blocks = &mut self.staging[start..start + length];
        blocks[..bytes.len()].copy_from_slice(bytes);
        if self.offset + length > LENGTH {
            self.offset = 0;
        }
        self.file.write_all_at(blocks, self.offset as u64)?;
        self.offset += length;
        self.file.sync_data()
    }
}
