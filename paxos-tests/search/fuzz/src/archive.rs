//! Edits to the names and the frames of a small archive. The checksums are corrected, so the parsers see them.

use paxos_admin::procedures::archive::{
    Archive, ArchiveFile, ArchiveSource, Departure, FileKind, Point, Timestamp,
};
use paxos_admin::procedures::backup::contents::Contents;
use paxos_admin::procedures::backup::file::{BackupWriter, MAGIC, Sighting};
use std::io::{self, Cursor};
use std::ops::Range;
use wire::{Batch, EntryHeader};
use zerocopy::IntoBytes;

/// More edits would leave no file that gets past its first check.
const EDITS_MAX: usize = 4;

struct Files(Vec<(Vec<u8>, Vec<u8>)>);

impl ArchiveSource for Files {
    type Reader = Cursor<Vec<u8>>;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        Ok(self
            .0
            .iter()
            .map(|(name, bytes)| (String::from_utf8_lossy(name).into(), bytes.len() as u64))
            .collect())
    }

    fn read(&mut self, wanted: &str) -> io::Result<Self::Reader> {
        Ok(Cursor::new(
            self.0.iter().find(|(name, _)| name == wanted.as_bytes()).expect("it was listed").1.clone(),
        ))
    }
}

/// Each edit has four bytes: the file or its name, the place, and the new byte.
pub fn archive(script: &[u8]) {
    let mut files =
        vec![file(FileKind::Full, 0..2), file(FileKind::Segment, 1..4), file(FileKind::Segment, 4..6)];
    for &[which, high, low, byte] in script.as_chunks().0.iter().take(EDITS_MAX) {
        let (name, bytes) = &mut files[usize::from(which) % 3];
        let edited = if which < 32 { name } else { bytes };
        let at = usize::from(u16::from_be_bytes([high, low])) % edited.len();
        edited[at] = byte;
    }
    files.iter_mut().for_each(|(_, bytes)| correct_checksums(&mut bytes[MAGIC.len()..]));
    let Ok(mut archive) = Archive::open(Files(files)) else { return };
    for point in [Point::End, Point::Time(Timestamp(3))] {
        if let Err(error) = archive.plan(Departure::Oldest, point) {
            assert!(!error.to_string().is_empty());
        }
    }
    archive.verify();
    for end in archive.spans().into_iter().flat_map(|span| [span.first, span.last]).flatten() {
        let plan = archive.plan(Departure::Newest, Point::After(end.position)).expect("it is in a span");
        archive.extract(&plan, Vec::new()).expect("it has a plan");
    }
}

fn file(kind: FileKind, instances: Range<u64>) -> (Vec<u8>, Vec<u8>) {
    let mut writer = BackupWriter::new(Vec::new()).expect("memory has room");
    for instance in instances.clone() {
        let header = EntryHeader { ends: 2.into(), ..EntryHeader::new(1, 1, instance, 5) };
        let (bytes, sighting) =
            ([header.as_bytes(), b"a\nb\nc"].concat(), Sighting { current: 0, seen: instance });
        writer.timed_batch(instance, Batch::again(&bytes), sighting).expect("memory has room");
    }
    let mut contents: Contents = writer.contents.clone();
    (contents.log_id, contents.is_whole, contents.decided_until) = (7, true, instances.end);
    writer.finish(&contents).expect("memory has room");
    (ArchiveFile::of(kind, &contents, Timestamp(instances.end)).to_string().into(), writer.into_sink())
}

fn correct_checksums(mut frames: &mut [u8]) {
    let mut checksum = 0;
    while let Some([kind, a, b, c, d, field @ ..]) = frames.split_off_mut(..13)
        && let Some(body) = frames.split_off_mut(..u32::from_be_bytes([*a, *b, *c, *d]) as usize)
    {
        checksum = wire::checksum(checksum ^ u64::from(*kind), body);
        field.copy_from_slice(&checksum.to_be_bytes());
    }
}
