//! Where a backup is written: to stdout, or to a draft that gets its name once it is complete and durable.

use paxos_admin::procedures::backup::contents::Contents;
use paxos_admin::procedures::backup::file::{BackupReader, MAGIC, Sink, is_of_later_release};
use paxos_engine::stdio::output_file::{parent, sync_parent};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

const DRAFT: &str = "unfinished-backup-";

pub enum Output {
    Stdout(File),
    Draft { draft: NamedTempFile, path: PathBuf },
}

impl Output {
    /// Also returns the backup that will be replaced, unless that is `forced`.
    pub fn open(path: &Path, forced: bool) -> io::Result<(Output, Option<Contents>)> {
        if path == Path::new("-") {
            if io::stdout().is_terminal() {
                return Err(io::Error::other("stdout is a terminal; redirect it to a file or a pipe"));
            }
            return Ok((Output::Stdout(io::stdout().as_fd().try_clone_to_owned()?.into()), None));
        }
        let replaces = match path.symlink_metadata() {
            Ok(existing) if !existing.is_file() => {
                return Err(io::Error::other("this is not a regular file"));
            }
            Ok(existing) if existing.len() > 0 && !forced => existing_backup(path)?,
            _ => None,
        };
        remove_abandoned_drafts(parent(path));
        let draft = tempfile::Builder::new().prefix(DRAFT).tempfile_in(parent(path))?;
        let _ = flock(&draft, FlockOperation::LockExclusive); // where this fails, nobody removes drafts
        Ok((Output::Draft { draft, path: path.into() }, replaces))
    }

    pub fn is_stdout(&self) -> bool {
        matches!(self, Output::Stdout(_))
    }

    pub fn finish(self) -> io::Result<()> {
        match self {
            Output::Stdout(file) if file.metadata()?.is_file() => file.sync_all(),
            Output::Stdout(_) => Ok(()),
            Output::Draft { draft, path } => {
                draft.as_file().sync_all()?;
                draft.persist(&path)?;
                sync_parent(&path)
            }
        }
    }

    fn file(&mut self) -> &mut File {
        match self {
            Output::Stdout(file) => file,
            Output::Draft { draft, .. } => draft.as_file_mut(),
        }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file().flush()
    }
}

impl Sink for &mut Output {
    fn clear(&mut self) -> io::Result<bool> {
        if self.is_stdout() {
            return Ok(false);
        }
        self.file().set_len(0)?;
        self.file().rewind().map(|()| true)
    }
}

/// What a file holds. `None`: a backup that is cut short or damaged, and so is worth nothing.
fn existing_backup(path: &Path) -> io::Result<Option<Contents>> {
    let refuse = |what: &str| {
        let sentence = format!("this file is {what}. Choose another name, or add --force to replace it");
        io::Error::new(ErrorKind::InvalidData, sentence)
    };
    let reader = BackupReader::new(File::open(path)?).map_err(|_| refuse("no backup"))?;
    match reader.contents() {
        Err(error) if is_of_later_release(&error) => Err(refuse("a backup of a later release")),
        Err(error) if error.kind() == ErrorKind::InvalidData => Ok(None),
        contents => contents.map(Some),
    }
}

/// Removes the drafts of commands that were killed. A running one locks its draft before it writes.
fn remove_abandoned_drafts(directory: &Path) {
    let is_abandoned = |path: &Path| -> io::Result<bool> {
        let (mut file, mut magic) = (File::open(path)?, [0; MAGIC.len()]);
        file.read_exact(&mut magic)?;
        Ok(magic == MAGIC && flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok())
    };
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_draft = entry.file_name().to_string_lossy().starts_with(DRAFT);
        if is_draft
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && is_abandoned(&entry.path()).unwrap_or(false)
        {
            let _ = fs::remove_file(entry.path()); // it only costs space
        }
    }
}
