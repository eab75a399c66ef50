//! The file of `paxos learner --output`: each value once, across crashes and log rotation.
//!
//! `FILE.position` pairs a position in the order with an offset in the file. A crash may leave output
//! after that offset. The next run produces the same bytes again, compares them with the file, and
//! appends only the rest. So a reader that follows the file never sees a value twice.
//!
//! There are two such bookmarks. The latest is written in every turn without a sync, and holds as long
//! as the system stays up. The other follows a sync of the output, and serves after a power failure.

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
        let (record_file, record) = open_record(path)?;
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
        let bookmark = if boot != 0 && record.boot == boot { record.latest } else { record.synced };
        let may_have_more = record.is_writing != 0 || bookmark.offset != record.latest.offset;
        if record.inode != metadata.ino()
            && may_have_more
            && let Some(renamed) = find_renamed(path, record.inode.get())
        {
            file = open_output(&renamed)?;
        }
        let metadata = file.metadata()?;
        if metadata.len() >= bookmark.offset.get() {
            record.latest = bookmark;
        } else if metadata.len() > 0 && record.inode != metadata.ino() {
            return Err(invalid(
                "it was replaced by a shorter file; move that aside to continue in a new one".into(),
            ));
        } else {
            if may_have_more {
                log::warn!(target: "paxos", "{}: the file that a crash interrupted is gone, so its end cannot be checked", path.display());
            }
            record.latest.offset = 0.into();
        }
        (record.boot, record.inode) = (boot.into(), metadata.ino().into());
        let repeated = record.latest.offset.get()..metadata.len();
        let mut output = OutputFile {
            path: path.into(),
            file,
            record_file,
            record,
            repeated,
            column: 0,
            synced_at: Instant::now(),
        };
        sync_parent(path)?;
        output.sync()?;
        Ok(output)
    }

    /// Where the learner must start. `None`: this is its first run.
    pub fn position(&self) -> Option<Position> {
        (self.record.latest.has_position != 0).then(|| self.record.latest.position.into())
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
        self.file = open_output(&self.path)?;
        let metadata = self.file.metadata()?;
        (self.record.inode, self.record.latest.offset) = (metadata.ino().into(), metadata.len().into());
        sync_parent(&self.path)?;
        self.sync().map(|()| true)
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
            self.record.is_writing = u8::from(!self.repeated.is_empty());
            self.save()?;
        }
        let is_synced = self.record.synced.as_bytes() == self.record.latest.as_bytes();
        if is_synced || self.synced_at.elapsed() < SYNC_PERIOD { Ok(()) } else { self.sync() }
    }

    /// Makes the output durable, and then its bookmark.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        self.record.synced = self.record.latest;
        self.save()?;
        self.record_file.sync_data()?;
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
        self.record_file.write_all_at(self.record.as_bytes(), 0)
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
fn open_record(output: &Path) -> io::Result<(File, Option<Record>)> {
    let mut path = output.as_os_str().to_owned();
    path.push(".position");
    let mut file =
        File::options().read(true).write(true).create(true).truncate(false).mode(0o640).open(&path)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => io::Error::new(ErrorKind::ResourceBusy, "another learner writes this file"),
        _ => error.into(),
    })?;
    let mut bytes = Vec::new();
    (&mut file).take(size_of::<Record>() as u64 + 1).read_to_end(&mut bytes)?;
    match Record::read_from_bytes(&bytes).ok().filter(|record| record.checksum == record.checksum()) {
        None if !bytes.is_empty() => Err(invalid(format!(
            "{} is damaged; remove it, and say with --after where the output ends",
            path.display()
        ))),
        record => Ok((file, record)),
    }
}

/// The name that rotation gave the output. An inode can be reused, so the name must fit, too.
fn find_renamed(path: &Path, inode: u64) -> Option<PathBuf> {
    let stem = path.file_stem()?.as_encoded_bytes();
    let is_renamed = |entry: &fs::DirEntry| {
        entry.file_name().as_encoded_bytes().starts_with(stem)
            && entry.metadata().is_ok_and(|file| file.ino() == inode)
    };
    fs::read_dir(parent(path)).ok()?.flatten().find(is_renamed).map(|entry| entry.path())
}

/// Identifies this boot of the system; 0 if it does not tell.
fn boot() -> u64 {
    fs::read("/proc/sys/kernel/random/boot_id").map_or(0, |id| wire::checksum(0, &id))
}

fn invalid(sentence: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, sentence)
}

#[cfg(test)]
mod tests {
    use super::super::stdout::Stdout;
    use super::*;
    use paxos_core::protocol::safety::output::LineOutput;
    use std::io::Write;

    const VALUES: [&str; 4] = ["one\n", "two\n", "three\n", "four\n"];

    fn open(path: &Path) -> OutputFile {
        OutputFile::open(path, ValueFormat::Value, false).unwrap()
    }

    /// Prints one value per turn from where the file says.
    fn run(path: &Path, until: u64) -> io::Result<()> {
        let file = open(path);
        let from = file.position().unwrap_or_default().instance;
        let mut stdout = Stdout::to_file(file)?;
        for instance in from..until {
            let mut output = LineOutput::default();
            output.print(|bytes| bytes.extend_from_slice(VALUES[instance as usize].as_bytes()));
            output.position = Some(Position { log_id: 7, instance: instance + 1, index: 0 });
            stdout.print(&output, &[], |_| false)?;
        }
        Ok(())
    }

    /// Leaves the files as a learner does that dies while it writes these bytes.
    fn crash(path: &Path, bytes: &[u8]) {
        let mut file = open(path);
        file.begin([bytes].into_iter()).unwrap();
        file.file.write_all(bytes).unwrap();
    }

    #[test]
    fn a_crash_at_any_byte_is_continued_also_when_the_file_was_rotated_meanwhile() {
        for (cut, rotates) in (0..=10).flat_map(|cut| [(cut, false), (cut, true)]) {
            let directory = tempfile::tempdir().unwrap();
            let [path, rotated] = ["order", "order.1"].map(|name| directory.path().join(name));
            run(&path, 1).unwrap();
            crash(&path, &b"two\nthree\n"[..cut]);
            if rotates {
                fs::rename(&path, &rotated).unwrap();
            }
            run(&path, 4).unwrap();
            let [old, new] = [rotated, path].map(|path| fs::read_to_string(path).unwrap_or_default());
            assert!(old.ends_with('\n') == rotates && new.ends_with("four\n"), "{old:?} {new:?}");
            assert_eq!(old + &new, VALUES.concat(), "cut at {cut}");
        }
    }

    #[test]
    fn a_power_failure_costs_no_value_whatever_reached_the_disk() {
        for left in ["one\n", "one\ntw", "one\n\0\0\0\0three\n", "one\ntwo\nthree\n"] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("order");
            run(&path, 1).unwrap();
            let synced = open(&path).record.synced;
            run(&path, 3).unwrap();
            let mut file = open(&path);
            (file.record.boot, file.record.synced) = (1.into(), synced);
            file.save().unwrap();
            drop(file);
            fs::write(&path, left).unwrap();
            run(&path, 4).unwrap();
            assert_eq!(fs::read_to_string(path).unwrap(), VALUES.concat(), "{left:?}");
        }
    }

    #[test]
    fn an_existing_file_is_adopted_only_if_it_begins_the_order() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("order");
        fs::write(&path, "\0ther\n").unwrap();
        assert_eq!(run(&path, 4).unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(fs::read_to_string(&path).unwrap(), "\0ther\n");
        fs::write(&path, "one\nt").unwrap();
        run(&path, 4).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), VALUES.concat());
    }

    #[test]
    fn a_file_has_one_writer_and_one_format() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("order");
        run(&path, 1).unwrap();
        let refusal = |format| OutputFile::open(&path, format, false).err().map(|error| error.kind());
        assert_eq!(refusal(ValueFormat::Json), Some(ErrorKind::InvalidData));
        let _first = open(&path);
        assert_eq!(refusal(ValueFormat::Value), Some(ErrorKind::ResourceBusy));
    }
}
