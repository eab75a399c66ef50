//! An archive or a single backup on a real file system, only for reading.

use paxos_admin::procedures::archive::ArchiveSource;
use paxos_core::text;
use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

const PROGRESS_PERIOD: Duration = Duration::from_secs(2);

/// What an `Archive` reads.
pub struct ArchiveFiles {
    location: Location,
    progress: Option<Rc<RefCell<ReadProgress>>>,
}

enum Location {
    Directory(PathBuf),
    /// It stays open, so that every pass reads the same backup even if another one takes its name.
    Backup(Rc<File>),
}

/// Has an offset of its own, because several readers may share a file.
pub struct FileCursor {
    file: Rc<File>,
    offset: u64,
    progress: Option<Rc<RefCell<ReadProgress>>>,
}

struct ReadProgress {
    /// The sorted names of all files, and which one was opened last.
    names: Vec<String>,
    at: usize,
    bytes: u64,
    shown: Instant,
}

impl ArchiveFiles {
    /// A directory is an archive, and any other file is a backup.
    pub fn open(path: &Path) -> io::Result<ArchiveFiles> {
        match path.is_dir() {
            true => Ok(ArchiveFiles { location: Location::Directory(path.into()), progress: None }),
            false => File::open(path).map(ArchiveFiles::of_backup),
        }
    }

    /// The file must be seekable.
    pub fn of_backup(file: File) -> ArchiveFiles {
        ArchiveFiles { location: Location::Backup(file.into()), progress: None }
    }

    /// Shows how far reading has come, on the terminal or else in the log.
    #[must_use]
    pub fn with_progress(self) -> ArchiveFiles {
        let progress = ReadProgress { names: Vec::new(), at: 0, bytes: 0, shown: Instant::now() };
        ArchiveFiles { progress: Some(Rc::new(progress.into())), ..self }
    }
}

impl ArchiveSource for ArchiveFiles {
    type Reader = FileCursor;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        let (Location::Directory(path), mut files) = (&self.location, Vec::new()) else {
            return Ok(Vec::new());
        };
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            // The archiver may have renamed or deleted it meanwhile. Any other error shows when it is read.
            let length = entry.metadata().map_or(0, |metadata| metadata.len());
            files.push((entry.file_name().to_string_lossy().into_owned(), length));
        }
        if let Some(progress) = &self.progress {
            files.sort();
            progress.borrow_mut().names = files.iter().map(|(name, _)| name.clone()).collect();
        }
        Ok(files)
    }

    fn read(&mut self, name: &str) -> io::Result<FileCursor> {
        let file = match &self.location {
            Location::Directory(path) => File::open(path.join(name))?.into(),
            Location::Backup(file) => Rc::clone(file),
        };
        if let Some(mut progress) = self.progress.as_deref().map(RefCell::borrow_mut) {
            progress.at = progress.names.partition_point(|other| other.as_str() < name);
        }
        Ok(FileCursor { file, offset: 0, progress: self.progress.clone() })
    }

    fn is_single_backup(&self) -> bool {
        matches!(self.location, Location::Backup(_))
    }
}

impl Read for FileCursor {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(to, self.offset)?;
        self.offset += length as u64;
        if let Some(progress) = &self.progress {
            progress.borrow_mut().advance(length as u64);
        }
        Ok(length)
    }
}

impl Seek for FileCursor {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let offset = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(distance) => self.offset.checked_add_signed(distance),
            SeekFrom::End(distance) => self.file.metadata()?.len().checked_add_signed(distance),
        };
        self.offset = offset.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.offset)
    }
}

impl ReadProgress {
    fn advance(&mut self, bytes: u64) {
        self.bytes += bytes;
        if self.shown.elapsed() < PROGRESS_PERIOD {
            return;
        }
        self.shown = Instant::now();
        let (number, files, bytes) = (self.at + 1, self.names.len().max(1), text::bytes(self.bytes));
        let line = format!("reading file {number} of {files}, {bytes} so far");
        if io::stderr().is_terminal() {
            let _ = writeln!(io::stderr(), "paxos: {line}"); // reading goes on without it
        } else {
            log::info!(target: "paxos", "{line}");
        }
    }
}
