//! Archives as files. The simulator tests the archiver in running clusters.

use super::*;
use crate::procedures::backup::file::{BackupWriter, Sighting};
use crate::protocol::safety::value_list::Position;
use core::ops::Range;
use std::collections::BTreeMap;
use std::io::Cursor;
use wire::{Batch, EntryHeader, LISTED};
use zerocopy::IntoBytes;

const LOG: u32 = 7;
/// The archiver sees instance N at N times this, and was up to date 100 ms after the one before.
const STEP: u64 = 10_000;

#[derive(Clone, Default)]
struct Files(BTreeMap<String, Vec<u8>>);

impl ArchiveSource for Files {
    type Reader = Cursor<Vec<u8>>;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.0.iter().map(|(name, bytes)| (name.clone(), bytes.len() as u64)).collect())
    }

    fn read(&mut self, name: &str) -> io::Result<Self::Reader> {
        Ok(Cursor::new(self.0.get("").unwrap_or_else(|| &self.0[name]).clone()))
    }

    fn is_single_backup(&self) -> bool {
        self.0.contains_key("")
    }
}

/// Four values: lines that straddle instances, a repeated entry, and listed values with newlines.
fn batch(instance: u64) -> Vec<u8> {
    let entry = |client, ends: u16, piece: &[u8]| {
        let header = EntryHeader { ends: ends.into(), ..EntryHeader::new(client, 1, instance, piece.len()) };
        [header.as_bytes(), piece].concat()
    };
    let lines = entry(1, 2, format!("a{instance}\nb\nbegun").as_bytes());
    [&lines[..], &lines, &entry(2, LISTED | 2, b"c\nc\nd\n\0\x04\0\x06")].concat()
}

fn file(kind: FileKind, Range { start: first, end: until }: Range<u64>) -> ArchiveFile {
    ArchiveFile { kind, log_id: LOG, first, until, time: Timestamp((until - 1) * STEP), bytes: 10 }
}

/// A full backup of instance 0, and these segments.
fn archive(segments: &[Range<u64>]) -> Files {
    let segments = segments.iter().map(|instances| file(FileKind::Segment, instances.clone()));
    let write = |file: ArchiveFile| {
        let mut writer = BackupWriter::new(Vec::new()).unwrap();
        for instance in file.first..file.until {
            let seen = instance * STEP;
            let sighting = Sighting { current: (seen + 100).saturating_sub(STEP), seen };
            writer.timed_batch(instance, Batch::parse(&batch(instance)).unwrap(), sighting).unwrap();
        }
        let contents =
            Contents { log_id: LOG, is_whole: true, decided_until: file.until, ..writer.contents.clone() };
        writer.finish(&contents).unwrap();
        (file.to_string(), writer.into_sink())
    };
    Files(segments.chain([file(FileKind::Full, 0..1)]).map(write).collect())
}

fn at(instance: u64, index: u32) -> Position {
    Position { log_id: LOG, instance, index }
}

/// The values of the backup that ends at this point.
fn restored(files: &Files, point: Point) -> Result<Vec<(Position, Vec<u8>)>, ArchiveError> {
    let mut archive = Archive::open(files.clone())?;
    let plan = archive.plan(Departure::Newest, point)?;
    let mut backup = Archive::open(Files([(String::new(), archive.extract(&plan, Vec::new())?)].into()))?;
    let plan = backup.plan(Departure::Newest, Point::End)?;
    let (mut walk, mut values) = (backup.walk(&plan), Vec::new());
    while backup.advance(&mut walk) {
        values.extend(walk.values().map(|value| (value.origin.position, value.bytes.to_vec())));
    }
    Ok(values)
}

#[test]
fn a_restore_stops_at_any_value_also_within_an_entry() {
    let files = archive(&[1..2, 1..3, 3..4]);
    let all = restored(&files, Point::End).unwrap();
    assert_eq!((all.len(), &all[4].1[..], &all[6].1[..]), (16, &b"beguna1"[..], &b"c\nc"[..]));
    for (count, (position, _)) in all.iter().enumerate() {
        assert_eq!(restored(&files, Point::Before(*position)).unwrap(), all[..count]);
        assert_eq!(restored(&files, Point::After(*position)).unwrap(), all[..=count]);
    }
}

#[test]
fn a_point_that_the_archive_cannot_vouch_for_is_refused_with_the_nearest_ones() {
    let files = archive(&[1..3, 3..4]);
    let (time, refusal) =
        (|time| Point::Time(Timestamp(time)), |point| restored(&files, point).unwrap_err().to_string());
    assert_eq!(restored(&files, time(STEP)).unwrap().len(), 8);
    assert_eq!(restored(&files, time(STEP + 5_100)).unwrap().len(), 8);
    let nearest = "00000007.1.3 (1970-01-01T00:00:10.000Z) and 00000007.2.0 (1970-01-01T00:00:20.000Z)";
    assert!(refusal(time(STEP + 5_101)).ends_with(nearest));
    assert!(refusal(Point::After(at(1, 4))).ends_with(nearest));
    for point in [time(3 * STEP + 1), Point::Before(at(4, 0))] {
        assert!(refusal(point).contains("to 00000007.3.3"));
    }
    assert!(refusal(Point::After(Position { log_id: 9, ..at(1, 0) })).contains("another log"));
}

#[test]
fn a_bad_file_is_named_and_costs_only_what_needs_it() {
    let name = file(FileKind::Segment, 2..4).to_string();
    let harms: [fn(&mut Files, &str); 4] = [
        |files, name| drop(files.0.remove(name)),
        |files, name| files.0.get_mut(name).unwrap().truncate(100),
        |files, name| files.0.get_mut(name).unwrap()[100] ^= 1,
        |files, name| drop(files.0.insert(name.into(), files.0.values().last().unwrap().clone())),
    ];
    for harm in harms {
        let (mut files, mut redundant) = (archive(&[1..2, 2..4, 4..5]), archive(&[1..3, 2..4, 3..4, 4..5]));
        harm(&mut files, &name);
        harm(&mut redundant, &name);
        assert_eq!(restored(&redundant, Point::End).unwrap().len(), 20);
        assert_eq!(restored(&files, Point::After(at(1, 3))).unwrap().len(), 8);
        assert!(restored(&files, Point::End).unwrap_err().to_string().contains(&name[..26]));
        let mut archive = Archive::open(files).unwrap();
        archive.verify();
        assert!(archive.flaws()[0].is_damage() && archive.flaws()[0].to_string().starts_with(&name[..26]));
        assert_eq!(archive.spans()[0].last.unwrap().position, at(1, 3));
    }
}

#[test]
fn retention_never_takes_the_last_intact_full_backup_or_the_log_after_it() {
    let [old, new] = [0..1, 3..5].map(|instances| file(FileKind::Full, instances));
    let [early, long, short] = [1..4, 4..8, 4..6].map(|instances| file(FileKind::Segment, instances));
    let expired = |age, bytes, now, damaged| {
        let mut catalog =
            Catalog::new([old, new, early, long, short].map(|file| (file.to_string(), 10)).into());
        Retention { age, bytes }.expire(&mut catalog, (Timestamp(now), STEP), |file| Some(file) != damaged)
    };
    assert_eq!(expired(5 * STEP, 50, 7 * STEP, None), []);
    assert_eq!(expired(5 * STEP, 50, 8 * STEP, None), [short]);
    assert_eq!(expired(5 * STEP, 50, 9 * STEP, None), [short, old, early]);
    assert_eq!(expired(u64::MAX, 40, 0, None), [short]);
    assert_eq!(expired(0, 0, u64::MAX, None), [short, old, early]);
    assert_eq!(expired(0, 0, u64::MAX, Some(new)), [short]);
    assert_eq!(expired(0, 0, u64::MAX, Some(long)), [old, early]);
}
