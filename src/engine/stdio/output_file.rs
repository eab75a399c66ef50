//! The file of `paxos learner --output`: each value once, across crashes and log rotation.
//!
//! `FILE.position` pairs a position in the order with an offset in the file. A crash may leave output
//! after that offset. The next run produces the same bytes again, compares them with the file, and
//! appends only the rest. So a reader that follows the file never sees a value twice.
//!
//! There are two such bookmarks. The latest is written in every turn without a sync, and holds as long
//! as the system stays up. The other follows a sync of the output, and serves after a power failure.
//!
//! From level 7 on, the digests of their positions follow.

use super::checksum_file::ChecksumFile;
use paxos_core::protocol::json_line::JSON_LOG_ID;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::succession::PositionRecord;
use paxos_core::protocol::safety::value_list::Position;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes};

const SYNC_PERIOD: Duration = Duration::from_secs(1);
/// The version of [`Record`] seeds its checksum.
const VERSION: u64 = 1;
/// Bytes of the longest `FILE.position`.
const RECORDS_LEN: usize = size_of::<Record>() + size_of::<Digests>();

/// The values from `position` on belong at `offset`.
#[derive(Clone, Copy, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Bookmark {
    /// 0: the command line says where to start.
    has_position: u8,
    position: PositionRecord,
    offset: U64,
}

/// The content of `FILE.position`. It lies within one sector, so it is replaced whole or not at all.
#[derive(Clone, Copy, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Record {
    checksum: U64,
    /// Identifies the boot of the system in which `latest` was written.
    boot: U64,
    inode: U64,
    is_json: u8,
    /// 1 while output after `latest` may exist.
    is_writing: u8,
    latest: Bookmark,
    synced: Bookmark,
}

/// Follows the [`Record`] in the same sector. Release 0.10 refuses such a file, so it is written only once a
/// position has a digest. A power failure may keep the record and lose this, so it has its own checksum.
#[derive(Clone, Copy, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Digests {
    /// The record's checksum seeds it.
    checksum: U64,
    latest: U64,
    synced: U64,
}

impl Digests {
    fn checksum(&self, record: &Record) -> u64 {
        wire::checksum(record.checksum.get(), &self.as_bytes()[size_of::<U64>()..])
    }
}

impl Bookmark {
    fn position(&self) -> Option<Position> {
        (self.has_position != 0).then(|| self.position.into())
    }
}

impl Record {
    fn checksum(&self) -> u64 {
        wire::checksum(VERSION, &self.as_bytes()[size_of::<U64>()..])
    }
}

pub struct OutputFile {
    path: PathBuf,
    file: File,
    record_file: File,
    record: Record,
    digests: Option<Digests>,
    checksums: ChecksumFile,
    /// The bytes of the file that this run has yet to produce again.
    repeated: std::ops::Range<u64>,
    /// The place of the first of them in its line.
    column: usize,
    synced_at: Instant,
}

impl OutputFile {
    /// Opens or creates the file. Without a `FILE.position`, its content must be the beginning of
    /// this run's output, unless the run `appends`.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] when the file cannot be continued.
    pub fn open(path: &Path, format: ValueFormat, appends: bool) -> io::Result<OutputFile> {
        let mut file = open_output(path)?;
        let (record_file, record, mut digests) = open_record(path)?;
        let (metadata, boot, is_json) = (file.metadata()?, boot(), u8::from(format == ValueFormat::Json));
        let first =
            Bookmark { offset: if appends { metadata.len() } else { 0 }.into(), ..Bookmark::default() };
        let fresh = Record {
            inode: metadata.ino().into(),
            is_json,
            latest: first,
            synced: first,
            ..Record::default()
        };
        let mut record = record
            .filter(|record| record.latest.has_position != 0 || record.is_writing != 0)
            .unwrap_or(fresh);
        if record.is_json != is_json {
            return Err(invalid("it was written with another --format".into()));
        }
        let is_same_boot = boot != 0 && record.boot == boot;
        let bookmark = if is_same_boot { record.latest } else { record.synced };
        let may_have_more = record.is_writing != 0 || bookmark.offset != record.latest.offset;
        let target = fs::canonicalize(path)?;
        let renamed = (record.inode != metadata.ino())
            .then(|| find_renamed(&target, record.inode.get(), bookmark.offset.get()))
            .flatten();
        if may_have_more && let Some(renamed) = &renamed {
            file = open_output(renamed)?;
        }
        let metadata = file.metadata()?;
        if metadata.len() >= bookmark.offset.get() {
            record.latest = bookmark;
            if let Some(digests) = digests.as_mut().filter(|_| !is_same_boot) {
                digests.latest = digests.synced;
            }
        } else if metadata.len() > 0 {
            return Err(shortened(path, metadata.len(), bookmark.offset.get()));
        } else {
            if may_have_more {
                log::warn!(target: "paxos", "{}: the file that a crash interrupted is gone, so its end cannot be checked", path.display());
            }
            if renamed.is_none() {
                warn_of_empty_file(path);
            }
            record.latest.offset = 0.into();
        }
        (record.boot, record.inode) = (boot.into(), metadata.ino().into());
        let repeated = record.latest.offset.get()..metadata.len();
        let digest = digests.map_or(0, |digests| digests.latest.get());
        let position = record.latest.position().map(|position| Position { digest, ..position });
        let mut output = OutputFile {
            path: path.into(),
            file,
            record_file,
            record,
            digests,
            checksums: ChecksumFile::open(path, position),
            repeated,
            column: 0,
            synced_at: Instant::now(),
        };
        sync_parent(&target)?;
        sync_parent(path)?;
        output.sync()?;
        Ok(output)
    }

    /// Where the learner must start. `None`: this is its first run.
    pub fn position(&self) -> Option<Position> {
        let digest = self.digests.map_or(0, |digests| digests.latest.get());
        self.record.latest.position().map(|position| Position { digest, ..position })
    }

    /// At level 6, that position with the checksum of its batch, unless an earlier release has stored it.
    pub fn checksum(&self) -> Option<(Position, u64)> {
        self.checksums.latest()
    }

    /// Call it before the [commit](OutputFile::commit) of this position.
    pub(super) fn note_checksum(&mut self, position: Position, checksum: u64) {
        self.checksums.note(position, checksum);
    }

    /// How many bytes the file has after the last value that the learner has delivered.
    pub(super) fn surplus(&self) -> u64 {
        self.repeated.end - self.repeated.start
    }

    /// Another handle of the file that is being written.
    pub(super) fn handle(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Notices that the file was renamed, deleted or emptied, and continues under its name. Returns
    /// whether there is a new [handle](OutputFile::handle).
    pub(super) fn follow_rotation(&mut self) -> io::Result<bool> {
        let expected = (self.record.inode.get(), self.record.latest.offset.get());
        let is_unchanged =
            || fs::metadata(&self.path).is_ok_and(|named| (named.ino(), named.len()) == expected);
        if !self.repeated.is_empty() || self.record.is_writing != 0 || is_unchanged() {
            return Ok(false);
        }
        self.file.sync_data()?;
        let file = open_output(&self.path)?;
        let (former, metadata, written) = (self.file.metadata()?, file.metadata()?, expected.1);
        let is_renamed = former.ino() != metadata.ino() && former.nlink() > 0;
        match metadata.len() {
            0 if is_renamed => {}
            length if length == written => {}
            0 => warn_of_empty_file(&self.path),
            length if length < written && !is_renamed => return Err(shortened(&self.path, length, written)),
            _ => log::warn!(
                target: "paxos",
                "another program has written to {}, so the file may differ from the order",
                self.path.display()
            ),
        }
        self.file = file;
        (self.record.inode, self.record.latest.offset) = (metadata.ino().into(), metadata.len().into());
        sync_parent(&fs::canonicalize(&self.path)?)?;
        self.sync().map(|()| true)
    }

    /// Notices that the file was removed while a write waited for space, as by a move to another disk. The
    /// rest of the turn then goes to the file that has its name. Returns whether there is a new handle.
    pub(super) fn follow_removal(&mut self) -> io::Result<bool> {
        if self.file.metadata()?.nlink() > 0 {
            return Ok(false);
        }
        self.file = open_output(&self.path)?;
        self.record.inode = self.file.metadata()?.ino().into();
        sync_parent(&fs::canonicalize(&self.path)?).map(|()| true)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Announces the output of a turn. Returns how many of its first bytes the file has already.
    pub(super) fn begin<'a>(&mut self, pieces: impl Iterator<Item = &'a [u8]>) -> io::Result<usize> {
        let before = self.repeated.start;
        for piece in pieces {
            if self.repeated.is_empty() {
                break;
            }
            self.compare(piece)?;
        }
        self.record.is_writing = 1;
        self.save().map(|()| (self.repeated.start - before) as usize)
    }

    /// The turn's output of this `length` is written, and the values from `position` on come next.
    pub(super) fn commit(&mut self, length: usize, position: Option<Position>) -> io::Result<()> {
        if let Some(position) = position.filter(|position| length > 0 || self.position() != Some(*position)) {
            let offset = self.record.latest.offset + length as u64;
            self.record.latest = Bookmark { has_position: 1, position: position.into(), offset };
            if position.digest != 0 || self.digests.is_some() {
                self.digests.get_or_insert_default().latest = position.digest.into();
            }
            self.record.is_writing = u8::from(!self.repeated.is_empty());
            // `copytruncate` may have emptied the file during this turn. Later, the part that was written
            // since would look like an older copy.
            let end = self.file.metadata()?.len();
            if end < offset.get() && end <= length as u64 {
                warn_of_empty_file(&self.path);
                self.record.latest.offset = end.into();
                return self.sync();
            }
            self.save()?;
        }
        let is_synced = self.record.synced.as_bytes() == self.record.latest.as_bytes();
        if is_synced || self.synced_at.elapsed() < SYNC_PERIOD { Ok(()) } else { self.sync() }
    }

    /// Makes the output durable, and then its bookmark.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        self.checksums.sync();
        self.record.synced = self.record.latest;
        self.digests.iter_mut().for_each(|digests| digests.synced = digests.latest);
        self.save()?;
        self.record_file.sync_data()?;
        if self.position().is_some_and(|position| position.digest != 0) {
            self.checksums.remove();
        }
        self.synced_at = Instant::now();
        Ok(())
    }

    fn compare(&mut self, piece: &[u8]) -> io::Result<()> {
        let mut found = vec![0; (piece.len() as u64).min(self.repeated.end - self.repeated.start) as usize];
        self.file.read_exact_at(&mut found, self.repeated.start)?;
        for (&found, &byte) in found.iter().zip(piece) {
            if found != byte && found == 0 && self.position().is_some() {
                // After a power failure a file can be longer than the data that reached the disk.
                self.repeated.end = self.repeated.start;
                return self.file.set_len(self.repeated.end);
            }
            // A recovery gives the same values another log id.
            if found != byte && !(self.record.is_json != 0 && JSON_LOG_ID.contains(&self.column)) {
                return Err(invalid(format!(
                    "{} differs from the order at byte {}; keep that file, and name another one",
                    self.path.display(),
                    self.repeated.start
                )));
            }
            self.column = if byte == b'\n' { 0 } else { self.column + 1 };
            self.repeated.start += 1;
        }
        Ok(())
    }

    fn save(&mut self) -> io::Result<()> {
        self.record.checksum = self.record.checksum().into();
        let mut bytes = heapless::Vec::<u8, RECORDS_LEN>::from_iter(self.record.as_bytes().iter().copied());
        if let Some(digests) = self.digests {
            let digests = Digests { checksum: digests.checksum(&self.record).into(), ..digests };
            bytes.extend(digests.as_bytes().iter().copied());
        }
        self.record_file.write_all_at(&bytes, 0)
    }
}

/// The directory that holds this file.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Makes it durable that this file was created, renamed or deleted.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

fn open_output(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).append(true).create(true).mode(0o640).open(path)?;
    if file.metadata()?.is_file() { Ok(file) } else { Err(invalid("it is not a regular file".into())) }
}

/// Locks and reads the `FILE.position` of this output.
fn open_record(output: &Path) -> io::Result<(File, Option<Record>, Option<Digests>)> {
    let mut path = output.as_os_str().to_owned();
    path.push(".position");
    let mut file =
        File::options().read(true).write(true).create(true).truncate(false).mode(0o640).open(&path)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => io::Error::new(ErrorKind::ResourceBusy, "another learner writes this file"),
        _ => error.into(),
    })?;
    let mut bytes = Vec::new();
    (&mut file).take(RECORDS_LEN as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.is_empty() {
        return Ok((file, None, None));
    }
    match Record::read_from_prefix(&bytes).ok().filter(|(record, _)| record.checksum == record.checksum()) {
        Some((record, [])) => Ok((file, Some(record), None)),
        Some((record, rest)) if let Ok(digests) = Digests::read_from_bytes(rest) => {
            let is_intact = digests.checksum == digests.checksum(&record);
            Ok((file, Some(record), Some(if is_intact { digests } else { Digests::default() })))
        }
        _ => Err(invalid(format!(
            "{} is damaged; remove it, and say with --after where the output ends",
            path.display()
        ))),
    }
}

/// The name that rotation gave the output. An inode can be reused, so the name and the length
/// must fit, too.
fn find_renamed(path: &Path, inode: u64, length_min: u64) -> Option<PathBuf> {
    let stem = path.file_stem()?.as_encoded_bytes();
    let is_renamed = |entry: &fs::DirEntry| {
        entry.file_name().as_encoded_bytes().starts_with(stem)
            && entry.metadata().is_ok_and(|file| file.ino() == inode && file.len() >= length_min)
    };
    fs::read_dir(parent(path)).ok()?.flatten().find(is_renamed).map(|entry| entry.path())
}

/// Identifies this boot of the system; 0 if it does not tell.
fn boot() -> u64 {
    fs::read("/proc/sys/kernel/random/boot_id").map_or(0, |id| wire::checksum(0, &id))
}

/// A rotation may be the cause, so this is no error.
fn warn_of_empty_file(path: &Path) {
    log::warn!(
        target: "paxos",
        "{0} was emptied or removed, so it gets only the values after those that {0}.position records",
        path.display()
    );
}

fn shortened(path: &Path, length: u64, written: u64) -> io::Error {
    invalid(format!(
        "the file has only {length} of the {written} bytes that the learner wrote, so values are missing. \
         Put the right file back. If this one begins with the first value, you can instead remove \
         {0}.position and start without --after, which completes it. To accept the gap, move {0} aside",
        path.display()
    ))
}

fn invalid(sentence: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, sentence)
}

#[cfg(test)]
mod tests;
