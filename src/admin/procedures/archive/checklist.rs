//! Checks every byte of some files in small steps, between which the archiver takes new values.

use super::{Archive, ArchiveFile, ArchiveSource, FileSource};
use crate::procedures::backup::file::BackupReader;
use crate::pure_std::io;
use alloc::vec::Vec;

/// Opening a file counts as much as reading this many bytes.
const OPENING: u64 = 4 << 10;

pub(super) struct Checklist<R> {
    /// The next one is last.
    files: Vec<ArchiveFile>,
    reader: Option<BackupReader<R>>,
}

impl<R: io::Read> Checklist<R> {
    pub(super) fn new(files: Vec<ArchiveFile>) -> Checklist<R> {
        Checklist { files, reader: None }
    }

    pub(super) fn is_done(&self) -> bool {
        self.files.is_empty()
    }

    /// Reads about `budget` bytes, and returns how many. The archive sets aside each file that is
    /// damaged, and takes back one that is intact again.
    pub(super) fn advance<S: ArchiveSource<Reader = R>>(
        &mut self,
        archive: &mut Archive<S>,
        budget: u64,
    ) -> u64 {
        let mut bytes = 0;
        while let Some(&file) = self.files.last().filter(|_| bytes < budget) {
            let step = archive.has(file).then(|| self.step(&mut FileSource(&mut archive.source, file)));
            match step {
                Some(Ok(Some(length))) => {
                    bytes += length;
                    continue;
                }
                Some(Ok(None)) => archive.take_back(file),
                Some(Err(error)) => archive.set_aside(file, &error),
                None => {}
            }
            self.files.pop();
            self.reader = None;
        }
        bytes
    }

    /// Returns `None` at the end of the file.
    fn step<S: ArchiveSource<Reader = R>>(
        &mut self,
        file: &mut FileSource<'_, S>,
    ) -> io::Result<Option<u64>> {
        if let Some(reader) = &mut self.reader {
            return reader.check_frame();
        }
        file.contents()?;
        self.reader = Some(file.reader()?);
        Ok(Some(OPENING))
    }
}
