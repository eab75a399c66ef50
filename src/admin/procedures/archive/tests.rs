//! Archives as files. The simulator tests the archiver in running clusters.

use super::retention::Expiry;
use super::*;
use crate::procedures::backup::contents::StoredService;
use crate::procedures::backup::file::{BackupWriter, Sighting};
use crate::protocol::safety::log_state::LogState;
use crate::protocol::safety::sessions::last_tail;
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
    Position::new(LOG, instance, index)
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

/// The archiver has not seen the values of its first backup being decided, so they have no time.
#[test]
fn a_later_full_backup_with_the_same_values_makes_no_time_unreachable() {
    let mut files = archive(&[1..2, 2..3]);
    for file in [file(FileKind::Full, 0..1), file(FileKind::Full, 0..3)] {
        let mut writer = BackupWriter::new(Vec::new()).unwrap();
        (0..file.until).for_each(|at| writer.batch(at, Batch::parse(&batch(at)).unwrap()).unwrap());
        let contents =
            Contents { log_id: LOG, is_whole: true, decided_until: file.until, ..writer.contents.clone() };
        writer.finish(&contents).unwrap();
        files.0.insert(file.to_string(), writer.into_sink());
    }
    assert_eq!(restored(&files, Point::Time(Timestamp(200))).unwrap().len(), 4);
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

/// Full backups that begin at checkpoints, each with the states of these services, and segments of
/// one instance up to `end`. Every tenth instance is a checkpoint.
fn with_fulls(fulls: &[(Range<u64>, &[&str])], end: u64) -> Files {
    let mut log = LogState::new(u64::MAX);
    let next = |instance: u64| {
        let bytes = if instance > 0 && instance.is_multiple_of(10) {
            checkpoint(instance, &log)
        } else {
            batch(instance / 10 * 9 + instance % 10)
        };
        let parsed = Batch::parse(&bytes).unwrap();
        log.instance(parsed, last_tail(parsed), |_, _| {});
        bytes
    };
    let batches = Vec::from_iter((0..end).map(next));
    let write = |kind, instances: Range<u64>, services: &[&str]| {
        let (mut writer, mut states) = (BackupWriter::new(Vec::new()).unwrap(), Vec::new());
        for instance in instances.clone() {
            writer.batch(instance, Batch::parse(&batches[instance as usize]).unwrap()).unwrap();
        }
        for name in services {
            let (stream, position) = (writer.open_stream(), at(instances.end - 1, 3));
            writer.state(stream, b"state").unwrap();
            states.push(StoredService { name: name.parse().unwrap(), position, bytes: 5, stream });
        }
        let (is_whole, decided_until) = (instances.start == 0, instances.end);
        writer
            .finish(&Contents { log_id: LOG, is_whole, decided_until, states, ..writer.contents.clone() })
            .unwrap();
        (file(kind, instances).to_string(), writer.into_sink())
    };
    let segments =
        (fulls[0].0.end..end).map(|instance| write(FileKind::Segment, instance..instance + 1, &[]));
    let fulls = fulls.iter().map(|(instances, services)| write(FileKind::Full, instances.clone(), services));
    Files(segments.chain(fulls).collect())
}

fn checkpoint(at: u64, log: &LogState) -> Vec<u8> {
    let mut piece = [&at.to_be_bytes()[..], &1u32.to_be_bytes(), &[0; 8]].concat();
    log.copy_to(&mut piece);
    [EntryHeader::new(0, wire::CHECKPOINT, 0, piece.len()).as_bytes(), &piece].concat()
}

const DAILY: [(Range<u64>, &[&str]); 5] =
    [(0..2, &["a"]), (10..12, &["a"]), (20..22, &["a"]), (30..32, &["a"]), (40..42, &["a"])];

fn keeping(files: Files, instances: u64) -> Archive<Files> {
    let mut archive = Archive::open(files).unwrap();
    archive.keep = instances * batch(10).len() as u64;
    archive
}

#[test]
fn a_restore_takes_the_newest_state_and_the_kept_log_from_older_files() {
    for (kept, first) in [(0, 40), (4, 40), (10, 30), (25, 20), (1000, 0)] {
        let mut archive = keeping(with_fulls(&DAILY, 45), kept);
        let plan = archive.plan(Departure::Newest, Point::End).unwrap();
        let backup = archive.extract(&plan, Vec::new()).unwrap();
        let contents = BackupReader::new(Cursor::new(backup)).unwrap().contents().unwrap();
        assert_eq!((contents.instances, contents.states[0].position), (first..45, at(41, 3)), "{kept}");
        assert_eq!(plan.shortfalls, []);
    }
    let plan = keeping(with_fulls(&DAILY[3..], 45), 25).plan(Departure::Newest, Point::End).unwrap();
    assert!(matches!(plan.shortfalls[..], [Shortfall::Log(_)]));
}

/// The first instances of the full backups that expire at this time, and of those to check first.
fn expiring(
    archive: &mut Archive<Files>,
    retention: Retention,
    now: u64,
    services: &[&str],
) -> [Vec<u64>; 2] {
    let services = Vec::from_iter(services.iter().map(|name| name.parse().unwrap()));
    let expiry = archive.expiry(retention, (Timestamp(now * STEP), STEP), Some((&services, archive.keep)));
    [expiry.files.iter().map(|(file, _)| *file).collect(), expiry.successors].map(
        |files: Vec<ArchiveFile>| {
            files.iter().filter(|file| file.kind == FileKind::Full).map(|file| file.first).collect()
        },
    )
}

#[test]
fn retention_keeps_what_a_restore_to_its_oldest_time_needs() {
    let retention = Retention { age: 10 * STEP, ..Retention::DEFAULT };
    let expiring = |files, kept, now, services| expiring(&mut keeping(files, kept), retention, now, services);
    let daily = || with_fulls(&DAILY, 45);
    assert_eq!(expiring(daily(), 0, 20, &["a"]), [vec![], vec![]]);
    assert_eq!(expiring(daily(), 0, 31, &["a"]), [vec![0, 10], vec![20]]);
    assert_eq!(expiring(daily(), 0, 999, &["a"]), [vec![0, 10, 20, 30], vec![40]]);
    assert_eq!(expiring(daily(), 10, 999, &["a"]), [vec![0, 10, 20], vec![30, 40]]);
    assert_eq!(expiring(daily(), 1000, 999, &["a"]), [vec![10, 20, 30], vec![0, 40]]);
    // The backup at 30 stays, so that the log can begin there once it has grown.
    assert_eq!(expiring(daily(), 38, 999, &["a"]), [vec![0, 20], vec![10, 40]]);
    let one_down =
        with_fulls(&[(0..2, &["a", "b"]), (10..12, &["a", "b"]), (20..22, &["a"]), (30..32, &["a"])], 35);
    assert_eq!(expiring(one_down, 0, 999, &["a", "b"]), [vec![0, 20], vec![10, 30]]);
}

#[test]
fn the_size_takes_old_points_first_and_then_the_kept_log() {
    let mut archive = keeping(with_fulls(&DAILY, 45), 1000);
    let mut cut = |share: u64| {
        let retention = Retention { age: u64::MAX, bytes: archive.bytes() * share / 100, log_from: 0 };
        let log_from = archive.expiry(retention, (Timestamp(0), STEP), Some((&[], archive.keep))).log_from;
        let [expired, _] = expiring(&mut archive, retention, 0, &["a"]);
        (expired, log_from)
    };
    assert_eq!(cut(100), (vec![], None));
    assert_eq!(cut(99), (vec![10], None));
    assert_eq!(cut(65), (vec![0, 10], Some(20)));
    assert_eq!(cut(0), (vec![0, 10, 20, 30], Some(40)));
}

#[test]
fn short_segments_outlast_the_long_one_by_a_grace_period() {
    let mut archive = Archive::open(archive(&[1..4, 1..2, 2..4])).unwrap();
    let mut expiry = |now| archive.expiry(Retention::DEFAULT, (Timestamp(now), STEP), None);
    assert!(expiry(4 * STEP - 1).files.is_empty());
    let Expiry { files, successors, .. } = expiry(4 * STEP);
    assert_eq!((files.len(), successors.len(), successors[0].until - successors[0].first), (2, 1, 3));
}

#[test]
fn an_archive_remembers_its_limits_or_shows_them() {
    const DAY: u64 = 86_400_000;
    let limits = Retention { age: 30 * DAY, bytes: 1 << 30, log_from: 9 };
    assert_eq!(Retention::parse(&limits.text()).unwrap().with(None, None), limits);
    assert_eq!(Retention::parse(limits.text().trim_end()), None);
    assert_eq!(Retention::parse(&limits.text().replace("-ms ", "-ms 1")), None);
    assert_eq!(limits.with(None, Some(2 << 30)).log_from, 0);
    let presumed = |days: Range<u64>| {
        let full = |day| ArchiveFile { time: Timestamp(day * DAY), ..file(FileKind::Full, day..day + 1) };
        Retention::presumed(&Catalog { files: days.map(full).collect() }).age / DAY
    };
    assert_eq!([0..0, 0..3, 0..9, 0..32].map(presumed), [7, 7, 7, 31]);
}

/// A directory in which one file cannot be opened, or vanishes together with the short segments.
struct Fickle(Files, String, ErrorKind);

impl ArchiveSource for Fickle {
    type Reader = Cursor<Vec<u8>>;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        self.0.list()
    }

    fn read(&mut self, name: &str) -> io::Result<Self::Reader> {
        if name == self.1 && self.2 == ErrorKind::NotFound {
            self.0 = archive(&[1..4, 4..5]);
        }
        if name == self.1 { Err(self.2.into()) } else { self.0.read(name) }
    }
}

#[test]
fn neither_retention_nor_a_missing_permission_is_taken_for_damage() {
    for error in [ErrorKind::NotFound, ErrorKind::PermissionDenied] {
        let name = file(FileKind::Segment, 2..3).to_string();
        let mut archive = Archive::open(Fickle(archive(&[1..2, 2..3, 3..4]), name, error)).unwrap();
        archive.verify();
        assert!(!archive.flaws().iter().any(Flaw::is_damage), "{:?}", archive.flaws());
        let end = archive.plan(Departure::Newest, Point::End).map(|plan| plan.stop.instance);
        match error {
            ErrorKind::NotFound => assert_eq!(end.unwrap(), 5),
            _ => assert!(matches!(end, Err(ArchiveError::Forbidden(_)))),
        }
    }
}
