//! An archive: full backups of one log, and *segments* with the log between them.
//!
//! All files have the [format of a backup](super::backup::file), and never change once they have their
//! names. The names are the only index, so any subset of the files is an archive, too.
//!
//! The [`Archiver`] writes an archive. [`Archive`] reads one, or a single backup: it plans the way to a
//! [`Point`], and then either walks over the values or extracts an ordinary backup that ends there.

mod archiver;
mod catalog;
mod checklist;
mod error;
mod extract;
mod limits;
mod plan;
mod point;
mod retention;
mod selection;
mod spans;
mod store;
#[cfg(test)]
mod tests;
mod walk;

pub use archiver::{Archiver, ArchiverAction, ArchiverHealth, ArchiverOptions, Intervals, Now};
pub use catalog::{ArchiveFile, Catalog, FileKind};
pub use error::{ArchiveError, ArchiverEnd, ArchiverWarning, Flaw};
pub use limits::Retention;
pub use plan::{Departure, Plan};
pub use point::{Moment, Point, Span, Timestamp};
pub use retention::DeletionCause;
pub use selection::Shortfall;
pub use walk::{ArchivedValue, Walk};

use super::backup::contents::{Contents, Origin};
use super::backup::file::{BackupReader, invalid};
use super::restore::{BackupSource, read_contents};
use crate::pure_std::io::{self, ErrorKind, Read, Seek};
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use selection::Outline;

/// The files of an archive.
pub trait ArchiveSource {
    type Reader: Read + Seek;

    /// The name and the length of each file.
    fn list(&mut self) -> io::Result<Vec<(String, u64)>>;
    fn read(&mut self, name: &str) -> io::Result<Self::Reader>;

    /// Whether this is one backup instead, which [`ArchiveSource::read`] returns for any name.
    fn is_single_backup(&self) -> bool {
        false
    }
}

/// Reads an archive. It sets aside each file that turns out to be damaged, and does without it.
pub struct Archive<S> {
    source: S,
    catalog: Catalog,
    log_id: u32,
    /// One past the last instance, also if its file is damaged.
    end: u64,
    /// Plans take this many bytes of the log before their point, if the archive has them.
    pub keep: u64,
    /// They take all of it while it is the only copy of a value, as acceptors without a `keep` line do.
    pub keeps_only_copy: bool,
    /// The files that are listed and cannot be used. One without a flaw could not be found.
    set_aside: Vec<(ArchiveFile, Option<Flaw>)>,
    /// The files that have left or joined the catalog, other than by the archiver's own doing.
    changes: Vec<ArchiveFile>,
    /// What is known of files, which never change.
    outlines: BTreeMap<ArchiveFile, Rc<Outline>>,
    log_bytes: BTreeMap<ArchiveFile, u64>,
}

impl<S: ArchiveSource> Archive<S> {
    pub fn open(source: S) -> Result<Archive<S>, ArchiveError> {
        let mut archive = Archive::unlisted(source);
        if archive.source.is_single_backup() {
            let contents = BackupReader::new(archive.source.read("")?)?.contents()?;
            let seconds = contents.origin.as_ref().map_or(0, |origin| origin.unix_seconds);
            archive.add(ArchiveFile::of(FileKind::Full, &contents, Timestamp(seconds.saturating_mul(1000))));
            return Ok(archive);
        }
        archive.relist()?;
        // A listing takes time. It may miss both a new file and those that the archiver deletes for it.
        if !archive.catalog.holes().is_empty() {
            archive.relist()?;
        }
        archive.log_id = archive.catalog.log_id()?.ok_or(ArchiveError::Empty)?;
        Ok(archive)
    }

    /// The files that are not known to be damaged.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    pub fn log_id(&self) -> u32 {
        self.log_id
    }

    /// The settings of the cluster in the newest file that can be read.
    pub fn origin(&mut self) -> Option<Origin> {
        let mut files =
            Vec::from_iter(self.catalog.files.iter().copied().filter(|file| file.kind != FileKind::Gap));
        files.sort_by_key(|file| (file.until, file.time));
        files.into_iter().rev().find_map(|file| self.try_file(file, |source| source.contents()))?.origin
    }

    /// The damage that reading has met so far, and the holes in the log.
    pub fn flaws(&self) -> Vec<Flaw> {
        let mut flaws = Vec::from_iter(self.set_aside.iter().filter_map(|(_, flaw)| flaw.clone()));
        // A file that this user may not read leaves no hole for others.
        let mut catalog = self.catalog.clone();
        let forbidden = self.set_aside.iter().filter(|(_, flaw)| matches!(flaw, Some(Flaw::Forbidden(_))));
        forbidden.for_each(|(file, _)| catalog.insert(*file));
        flaws.append(&mut catalog.holes());
        flaws
    }

    /// Fails if reading has met a file that this user may not read. Nothing is known of such an archive.
    pub fn check_access(&self) -> Result<(), ArchiveError> {
        let forbidden = self.set_aside.iter().find(|(_, flaw)| matches!(flaw, Some(Flaw::Forbidden(_))));
        forbidden.map_or(Ok(()), |(file, _)| Err(ArchiveError::Forbidden(*file)))
    }

    fn unlisted(source: S) -> Archive<S> {
        Archive {
            source,
            catalog: Catalog::default(),
            log_id: 0,
            end: 0,
            keep: 0,
            keeps_only_copy: false,
            set_aside: Vec::new(),
            changes: Vec::new(),
            outlines: BTreeMap::new(),
            log_bytes: BTreeMap::new(),
        }
    }

    /// Looks at the directory again. Once the log is known, the files of other logs do not count.
    fn relist(&mut self) -> io::Result<()> {
        let mut listed = Catalog::new(self.source.list()?);
        listed.files.retain(|file| [0, file.log_id].contains(&self.log_id));
        self.end = self.end.max(listed.end().unwrap_or(0));
        self.set_aside.retain(|(file, _)| listed.contains(*file));
        listed.files.retain(|file| self.set_aside.iter().all(|(unusable, _)| unusable != file));
        let gone = self.catalog.files.iter().filter(|file| !listed.contains(**file));
        let new = listed.files.iter().filter(|file| !self.catalog.contains(**file));
        self.changes.extend(gone.chain(new).filter(|file| file.kind != FileKind::Gap));
        self.outlines.retain(|file, _| listed.contains(*file));
        self.log_bytes.retain(|file, _| listed.contains(*file));
        self.catalog = listed;
        Ok(())
    }

    fn add(&mut self, file: ArchiveFile) {
        (self.log_id, self.end) = (file.log_id, self.end.max(file.until));
        self.catalog.insert(file);
    }

    fn forget(&mut self, mut deleted: Vec<ArchiveFile>) {
        deleted.sort();
        self.catalog.files.retain(|file| deleted.binary_search(file).is_err());
        self.set_aside.retain(|(file, _)| deleted.binary_search(file).is_err());
    }

    fn unusable(&self) -> impl Iterator<Item = ArchiveFile> {
        self.set_aside.iter().map(|(file, _)| *file)
    }

    /// Whether this file is there, be it usable or not.
    fn has(&self, file: ArchiveFile) -> bool {
        self.catalog.contains(file) || self.unusable().any(|other| other == file)
    }

    fn flaw_of(&self, file: ArchiveFile) -> Option<Flaw> {
        self.set_aside.iter().find(|(other, _)| *other == file)?.1.clone()
    }

    /// The size of all files, including the damaged ones.
    fn bytes(&self) -> u64 {
        self.catalog.bytes() + self.unusable().map(|file| file.bytes).sum::<u64>()
    }

    fn outline(&mut self, full: ArchiveFile) -> Option<Rc<Outline>> {
        if !self.outlines.contains_key(&full) {
            let outline = self.base(full)?.outline;
            self.outlines.insert(full, outline);
        }
        self.outlines.get(&full).cloned()
    }

    /// The length of the batches in a file.
    fn log_bytes(&mut self, file: ArchiveFile) -> Option<u64> {
        if !self.log_bytes.contains_key(&file) {
            let bytes = self.try_file(file, |source| source.reader()?.log_bytes(file.until - file.first))?;
            self.log_bytes.insert(file, bytes);
        }
        self.log_bytes.get(&file).copied()
    }

    /// Returns what `read` makes of a file, or sets the file aside.
    fn try_file<T>(
        &mut self,
        file: ArchiveFile,
        read: impl FnOnce(&mut FileSource<'_, S>) -> io::Result<T>,
    ) -> Option<T> {
        read(&mut FileSource(&mut self.source, file)).map_err(|error| self.set_aside(file, &error)).ok()
    }

    fn set_aside(&mut self, file: ArchiveFile, error: &io::Error) {
        if !self.catalog.contains(file) {
            return;
        }
        let name = (!self.source.is_single_backup()).then_some(file);
        let flaw = match error.kind() {
            ErrorKind::NotFound => None,
            ErrorKind::PermissionDenied => Some(Flaw::Forbidden(file)),
            _ => Some(Flaw::Damaged { file: name, reason: error.to_string() }),
        };
        // A running archiver may have deleted it since the listing, and written one that replaces it.
        let has_vanished = flaw.is_none() && name.is_some();
        self.catalog.files.retain(|other| *other != file);
        self.set_aside.push((file, flaw));
        self.changes.push(file);
        if has_vanished {
            let _ = self.relist(); // the old listing must do otherwise
        }
    }

    /// Every byte of this file is intact. It may have been replaced from a copy.
    fn take_back(&mut self, file: ArchiveFile) {
        if self.set_aside.extract_if(.., |(other, _)| *other == file).count() > 0 {
            self.catalog.insert(file);
            self.changes.push(file);
        }
    }

    /// Repeats `work` until it meets no new damage, so that its result rests only on intact files.
    fn until_stable<T>(&mut self, mut work: impl FnMut(&mut Self) -> T) -> T {
        loop {
            let changes = self.changes.len();
            let result = work(self);
            if self.changes.len() == changes {
                return result;
            }
        }
    }
}

/// One file of an archive.
struct FileSource<'a, S>(&'a mut S, ArchiveFile);

impl<S: ArchiveSource> FileSource<'_, S> {
    fn reader(&mut self) -> io::Result<BackupReader<S::Reader>> {
        BackupReader::new(self.open("reading")?)
    }

    fn contents(&mut self) -> io::Result<Contents> {
        let (contents, file) = (read_contents(self)?, self.1);
        if (contents.log_id, &contents.instances) != (file.log_id, &(file.first..file.until)) {
            return Err(invalid("the file holds another part of the log than its name says"));
        }
        Ok(contents)
    }
}

impl<S: ArchiveSource> BackupSource for FileSource<'_, S> {
    type Reader = S::Reader;

    fn open(&mut self, _: &'static str) -> io::Result<S::Reader> {
        self.0.read(&self.1.to_string())
    }
}
