//! An archive: full backups of one log, and *segments* with the log between them.
//!
//! All files have the [format of a backup](super::backup::file), and never change once they have their
//! names. The names are the only index, so any subset of the files is an archive, too.
//!
//! The [`Archiver`] writes an archive. [`Archive`] reads one, or a single backup: it plans the way to a
//! [`Point`], and then either walks over the values or extracts an ordinary backup that ends there.

mod archiver;
mod catalog;
mod error;
mod extract;
mod plan;
mod point;
mod retention;
mod spans;
mod store;
#[cfg(test)]
mod tests;
mod walk;

pub use archiver::{Archiver, ArchiverAction, ArchiverHealth, ArchiverOptions, Intervals, Now};
pub use catalog::{ArchiveFile, Catalog, FileKind};
pub use error::{ArchiveError, ArchiverEnd, ArchiverWarning, Flaw};
pub use plan::{Departure, Plan};
pub use point::{Moment, Point, Span, Timestamp};
pub use retention::Retention;
pub use walk::{ArchivedValue, Walk};

use super::backup::contents::Contents;
use super::backup::file::{BackupReader, invalid};
use super::restore::{BackupSource, read_contents};
use crate::pure_std::io::{self, ErrorKind, Read, Seek};
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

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
    damage: Vec<Flaw>,
}

impl<S: ArchiveSource> Archive<S> {
    pub fn open(mut source: S) -> Result<Archive<S>, ArchiveError> {
        let catalog = if source.is_single_backup() {
            let contents = BackupReader::new(source.read("")?)?.contents()?;
            let seconds = contents.origin.as_ref().map_or(0, |origin| origin.unix_seconds);
            let time = Timestamp(seconds.saturating_mul(1000));
            Catalog { files: vec![ArchiveFile::of(FileKind::Full, &contents, time)] }
        } else {
            Catalog::new(source.list()?)
        };
        let log_id = catalog.log_id()?.ok_or(ArchiveError::Empty)?;
        Ok(Archive { source, log_id, end: catalog.end().unwrap_or(0), catalog, damage: Vec::new() })
    }

    /// The files that are not known to be damaged.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    pub fn log_id(&self) -> u32 {
        self.log_id
    }

    /// The damage that reading has met so far, and the holes in the log.
    pub fn flaws(&self) -> Vec<Flaw> {
        self.damage.iter().cloned().chain(self.catalog.holes()).collect()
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
        self.catalog.files.retain(|other| *other != file);
        // A running archiver may have deleted it since the listing.
        if error.kind() != ErrorKind::NotFound {
            let file = (!self.source.is_single_backup()).then_some(file);
            self.damage.push(Flaw::Damaged { file, reason: error.to_string() });
        }
    }

    /// Repeats `work` until it meets no new damage, so that its result rests only on intact files.
    fn until_stable<T>(&mut self, mut work: impl FnMut(&mut Self) -> T) -> T {
        loop {
            let files = self.catalog.files.len();
            let result = work(self);
            if self.catalog.files.len() == files {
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
