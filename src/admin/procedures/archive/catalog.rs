//! What the names of an archive's files say.

use super::{ArchiveError, Flaw, Timestamp};
use crate::procedures::backup::contents::Contents;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;
use core::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    /// An ordinary backup.
    Full,
    /// Batches with their times.
    Segment,
    /// An empty file. It records that trimming took these instances before the archiver had them.
    Gap,
}

/// Its name is `KIND-LOG-FIRST-UNTIL-TIME`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArchiveFile {
    pub kind: FileKind,
    pub log_id: u32,
    pub first: u64,
    pub until: u64,
    /// When it was finished.
    pub time: Timestamp,
    pub bytes: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// By their first instances. A file comes before those that it contains.
    pub files: Vec<ArchiveFile>,
}

impl FileKind {
    fn word(self) -> &'static str {
        match self {
            FileKind::Full => "full",
            FileKind::Segment => "log",
            FileKind::Gap => "gap",
        }
    }
}

impl ArchiveFile {
    pub fn of(kind: FileKind, contents: &Contents, time: Timestamp) -> ArchiveFile {
        let Range { start: first, end: until } = contents.instances;
        ArchiveFile { kind, log_id: contents.log_id, first, until, time, bytes: 0 }
    }

    /// Its place in a [`Catalog`].
    fn rank(&self) -> (u64, Reverse<u64>, Timestamp, FileKind) {
        (self.first, Reverse(self.until), self.time, self.kind)
    }

    /// `None` for any other name, such as that of a draft or of a copy in progress.
    pub fn parse(name: &str, bytes: u64) -> Option<ArchiveFile> {
        let mut words = name.split('-');
        let (word, log_id) = (words.next()?, u32::from_str_radix(words.next()?, 16).ok()?);
        let kinds = [FileKind::Full, FileKind::Segment, FileKind::Gap];
        let kind = kinds.into_iter().find(|kind| kind.word() == word)?;
        let mut number = || words.next()?.parse::<u64>().ok();
        let (first, until, time) = (number()?, number()?, Timestamp(number()?));
        let file = ArchiveFile { kind, log_id, first, until, time, bytes };
        (first <= until && file.to_string() == name).then_some(file)
    }
}

impl fmt::Display for ArchiveFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ArchiveFile { kind, log_id, first, until, time, .. } = self;
        write!(f, "{}-{log_id:08x}-{first:012}-{until:012}-{}", kind.word(), time.0)
    }
}

impl Catalog {
    pub fn new(listing: Vec<(String, u64)>) -> Catalog {
        let mut files =
            Vec::from_iter(listing.iter().filter_map(|(name, bytes)| ArchiveFile::parse(name, *bytes)));
        files.sort_by_key(ArchiveFile::rank);
        Catalog { files }
    }

    pub fn of_kind(&self, kind: FileKind) -> impl Iterator<Item = ArchiveFile> {
        self.files.iter().copied().filter(move |file| file.kind == kind)
    }

    /// The full backups, the oldest first. Their instances decide that, because a clock may step.
    pub fn fulls(&self) -> Vec<ArchiveFile> {
        let mut fulls = Vec::from_iter(self.of_kind(FileKind::Full));
        fulls.sort_by_key(|file| (file.until, file.time));
        fulls
    }

    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// One past the last instance.
    pub fn end(&self) -> Option<u64> {
        self.with_batches().map(|file| file.until).max()
    }

    /// The stretches of the log that have no hole.
    pub fn stretches(&self) -> Vec<Range<u64>> {
        let mut stretches: Vec<Range<u64>> = Vec::new();
        for file in self.with_batches() {
            match stretches.last_mut() {
                Some(last) if file.first <= last.end => last.end = last.end.max(file.until),
                _ => stretches.push(file.first..file.until),
            }
        }
        stretches
    }

    pub(super) fn contains(&self, file: ArchiveFile) -> bool {
        self.files
            .binary_search_by_key(&file.rank(), ArchiveFile::rank)
            .is_ok_and(|at| self.files[at] == file)
    }

    pub(super) fn insert(&mut self, file: ArchiveFile) {
        match self.files.binary_search_by_key(&file.rank(), ArchiveFile::rank) {
            Ok(at) => self.files[at] = file,
            Err(at) => self.files.insert(at, file),
        }
    }

    /// How many segments the log needs from this instance on, and their size.
    pub(super) fn weigh(&self, mut from: u64) -> (u64, u64) {
        let (mut files, mut bytes) = (0, 0);
        for file in self.with_batches() {
            if file.until > from && (file.kind == FileKind::Segment || file.first == from) {
                from = file.until;
                if file.kind == FileKind::Segment {
                    (files, bytes) = (files + 1, bytes + file.bytes);
                }
            }
        }
        (files, bytes)
    }

    /// The best file for the last instance.
    pub(super) fn last_holder(&self) -> Option<(ArchiveFile, u64)> {
        self.holder(self.end()?.checked_sub(1)?)
    }

    pub(super) fn log_id(&self) -> Result<Option<u32>, ArchiveError> {
        let Some(first) = self.files.first() else { return Ok(None) };
        match self.files.iter().find(|file| file.log_id != first.log_id) {
            Some(other) => Err(ArchiveError::Mixed([first.log_id, other.log_id])),
            None => Ok(Some(first.log_id)),
        }
    }

    /// How far the log goes from this instance on without a hole.
    pub(super) fn reach(&self, from: u64) -> u64 {
        self.stretches().iter().find(|stretch| stretch.contains(&from)).map_or(from, |stretch| stretch.end)
    }

    /// The best file for an instance, and up to where it stays the best. Only segments have times.
    pub(super) fn holder(&self, instance: u64) -> Option<(ArchiveFile, u64)> {
        let holders = self.with_batches().filter(|file| (file.first..file.until).contains(&instance));
        let file = holders.max_by_key(|file| (file.kind == FileKind::Segment, file.until))?;
        let better = self.of_kind(FileKind::Segment).find(|next| next.first > instance);
        let better = better.filter(|_| file.kind == FileKind::Full);
        Some((file, better.map_or(file.until, |next| next.first.min(file.until))))
    }

    pub(super) fn holes(&self) -> Vec<Flaw> {
        let (stretches, mut flaws) = (self.stretches(), Vec::new());
        for (at, stretch) in stretches.iter().enumerate() {
            let log_id = self.files[0].log_id;
            if let Some(before) = stretches[..at].last() {
                let instances = before.end..stretch.start;
                let explains = |gap: ArchiveFile| gap.first <= before.end && stretch.start <= gap.until;
                flaws.push(match self.of_kind(FileKind::Gap).any(explains) {
                    true => Flaw::Trimmed(instances),
                    false => Flaw::Missing { log_id, instances },
                });
            }
            let base = self.of_kind(FileKind::Full).find(|full| full.first >= stretch.start);
            let instances = stretch.start..base.map_or(stretch.end, |full| full.first.min(stretch.end));
            // Retention keeps the segment in which the oldest full backup ends, which may begin earlier.
            let is_orphan = |file: ArchiveFile| file.first >= instances.start && file.until <= instances.end;
            if self.of_kind(FileKind::Segment).any(is_orphan) {
                flaws.push(Flaw::NoBase { log_id, instances });
            }
        }
        flaws
    }

    fn with_batches(&self) -> impl Iterator<Item = ArchiveFile> {
        self.files.iter().copied().filter(|file| file.kind != FileKind::Gap)
    }
}
