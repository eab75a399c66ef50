//! The change from one segment to the next, and segments of other owners, epochs and versions.

use super::*;
use crate::journal::segment::FORMAT;

fn refused(disk: &mut MemoryDisk, owner: Owner) -> String {
    let before = disk.clone();
    let mut memory = Memory::default();
    let error = Journal::open(&mut *disk, owner, 0xe9, &mut memory).map(|_| ()).expect_err("not ours");
    assert_eq!((disk.operations, disk.aside.len()), (before.operations, 0), "it was not touched");
    for segment in 1..9 {
        assert_eq!(disk.bytes(segment), before.bytes(segment));
    }
    error.to_string()
}

#[test]
fn records_come_back_in_order_over_many_segments_and_openings() {
    let mut disk = MemoryDisk::new(SEGMENT);
    for number in 1..=40 {
        let (mut journal, report, memory) = open(&mut disk, 0xe0 + number);
        assert_eq!(memory.records, lines_of(1..number));
        assert!(report.is_clean() && !memory.forgot, "{report:?}");
        assert_eq!((journal.epoch, report.frames), (0xe1, number - 1));
        journal.commit(&mut frame(number)).expect("room");
        disk.lose_power(|_| false);
    }
    let (_, report, memory) = open(&mut disk, 0xff);
    assert_eq!(report.records, memory.records.len() as u64);
    assert!(report.segments >= 8 && report.owner == Some(OWNER));
}

#[test]
fn a_frame_that_fills_a_segment_to_its_last_byte_fits() {
    let mut disk = MemoryDisk::new(SEGMENT);
    let (mut journal, _, _) = open(&mut disk, 0xe1);
    let mut whole = Frame::with_capacity(0);
    let body = 2 * SECTOR - frame::FRAME_LEN - 2 * record::RECORD_LEN - 16;
    for number in 0..2 {
        whole.accepted(number, ballot(1), false, Batch::parse(&batch(number, (body - 36) / 2)).unwrap());
    }
    while whole.length() < SEGMENT as usize - 2 * SECTOR {
        whole.accepted(9, ballot(1), false, Batch::parse(&batch(9, 446)).unwrap());
    }
    assert_eq!(whole.length(), SEGMENT as usize - 2 * SECTOR);
    journal.commit(&mut whole.clone()).expect("it fits");
    journal.commit(&mut whole.clone()).expect("it fits the next one");
    let (_, report, memory) = open(&mut disk, 0xe2);
    assert_eq!((report.frames, report.segments), (2, 2));
    assert_eq!(memory.records, [lines(&whole), lines(&whole)].concat());
    assert!(report.is_clean(), "{report:?}");
}

#[test]
fn a_log_of_another_acceptor_or_cluster_is_refused_and_not_touched() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 9);
    assert_eq!(
        refused(&mut disk, Owner { acceptor: 3, ..OWNER }),
        "this directory holds the log of acceptor 2, not of acceptor 3; give each acceptor a directory of its own (`%i` \
         in its name stands for the id)"
    );
    assert_eq!(
        refused(&mut disk, Owner { cluster: 1, ..OWNER }),
        "this directory holds the log of acceptor 2 of cluster c1a57e50, but this process is acceptor 2 of cluster 00000001; \
         name another directory, or go back to the groups, acceptors and mtu that it was written with"
    );
}

#[test]
fn a_log_of_another_format_is_refused_and_not_touched() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 2);
    let mut bytes = disk.remove(1).expect("it is there");
    let other = FORMAT - 1;
    bytes[4..8].copy_from_slice(&other.to_be_bytes());
    let check = twox_hash::XxHash3_64::oneshot(&bytes[..SECTOR - 8]);
    bytes[SECTOR - 8..SECTOR].copy_from_slice(&check.to_be_bytes());
    disk.put(1, bytes);
    let text = refused(&mut disk, OWNER);
    let expected = format!("this is a log of format {other}, and this program knows format {FORMAT}");
    assert!(text.starts_with(&expected), "{text}");
}

#[test]
fn a_missing_segment_is_a_loss_and_what_is_left_is_set_aside() {
    let whole = written(MemoryDisk::new(SEGMENT), 20);
    let count = whole.clone().segments().unwrap().len() as u64;
    assert!(count >= 4);
    for missing in 1..count {
        let mut disk = whole.clone();
        disk.remove(missing);
        let (mut journal, report, memory) = open(&mut disk, 0xe2);
        let place = LogPosition { segment: missing + 1, offset: 0 };
        assert_eq!(report.damage, [Damage { place, what: LogFault::Lost(Loss::Missing) }]);
        assert!(memory.forgot && memory.records.is_empty());
        journal.commit(&mut frame(1)).expect("a new life");
        assert_eq!(disk.aside[0].len() as u64, count - 1);
        let (journal, report, memory) = open(&mut disk, 0xe3);
        assert!(report.is_clean() && journal.epoch == 0xe2);
        assert_eq!(memory.records, lines_of([1]));
        assert_eq!(disk.segments().unwrap(), [count + 1], "no number is used twice");
    }
}

#[test]
fn a_segment_that_lost_its_end_is_a_loss() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 4);
    let mut bytes = disk.remove(1).expect("it is there");
    bytes.truncate(1000);
    disk.put(1, bytes);
    let (_, report, memory) = open(&mut disk, 0xe2);
    let place = LogPosition { segment: 1, offset: 1000 };
    assert_eq!(
        report.damage[0],
        Damage { place, what: LogFault::Lost(Loss::Shorter { length: SEGMENT - SECTOR as u64 }) }
    );
    assert!(memory.forgot);
}

#[test]
fn a_segment_of_another_life_is_a_loss() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 9);
    let mut other = MemoryDisk::new(SEGMENT);
    let (mut journal, _, _) = open(&mut other, 0xd0);
    for number in 1..=9 {
        journal.commit(&mut frame(number)).expect("room");
    }
    disk.put(2, other.remove(2).expect("it is there"));
    disk.remove(3);
    let (_, report, memory) = open(&mut disk, 0xe2);
    let place = LogPosition { segment: 2, offset: 0 };
    assert!(memory.forgot);
    assert!(report.damage.contains(&Damage { place, what: LogFault::Lost(Loss::OtherEpoch) }), "{report:?}");
}

#[test]
fn a_new_life_has_no_record_of_the_old_one() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 20);
    disk.remove(1);
    let (journal, _, _) = open(&mut disk, 0xe2);
    drop(journal);
    for number in 1..=20 {
        let (mut journal, report, memory) = open(&mut disk, 0xe3);
        assert!(!report.lost() && journal.epoch == 0xe2, "{report:?}");
        assert_eq!(memory.records, lines_of(1..number));
        journal.commit(&mut frame(number)).expect("room");
    }
}

#[test]
fn a_segment_that_was_made_and_never_used_is_used() {
    let mut disk = MemoryDisk::new(SEGMENT);
    assert!(disk.create(1).unwrap());
    let (_, report, _) = open(&mut disk, 0xe1);
    assert!(report.is_new() && report.is_clean(), "{report:?}");
    assert!(disk.create(2).unwrap());
    let (mut journal, report, _) = open(&mut disk, 0xe2);
    assert!(!report.is_new() && report.is_clean() && journal.epoch == 0xe1);
    for number in 1..=6 {
        journal.commit(&mut frame(number)).expect("room");
    }
    assert_eq!(disk.segments().unwrap(), [1, 2]);
    assert_eq!(open(&mut disk, 0xe2).2.records, lines_of(1..=6));
}

#[test]
fn a_log_has_format_8_until_its_first_batch_of_level_2_and_remembers_that_after_trimming() {
    let mut disk = written(MemoryDisk::new(SEGMENT), 12);
    let (mut journal, report, _) = open(&mut disk, 0);
    assert_eq!((report.format, report.level_2), (FORMAT, false));
    let header = EntryHeader { ends: wire::DIGESTED.into(), ..EntryHeader::new(7, 99, 0, 9) };
    let mut raised = Frame::with_capacity(0);
    raised.accepted(13, ballot(13), true, Batch::parse(&[header.as_bytes(), &[1; 9]].concat()).unwrap());
    journal.commit(&mut raised).unwrap();
    let (mut journal, report, _) = open(&mut disk, 0);
    assert!(report.level_2);
    (14..30).for_each(|number| journal.commit(&mut frame(number)).unwrap());
    let mut trim = frame(1);
    trim.trimmed(1000);
    journal.commit(&mut trim).unwrap();
    let (_, report, _) = open(&mut disk, 0);
    assert_eq!((report.segments, report.format, report.level_2), (1, FORMAT_EXTENDED, true));
}

#[test]
fn a_log_keeps_the_format_of_its_level_after_the_raise_is_trimmed() {
    for (level, format) in [(3, 10), (4, 11), (5, 12), (6, 13)] {
        let mut disk = written(MemoryDisk::new(SEGMENT), 12);
        let (mut journal, ..) = open(&mut disk, 0);
        let (raise, mut raised) = (wire::Control::Raise { level }.to_batch(), Frame::with_capacity(0));
        raised.accepted(13, ballot(13), true, Batch::parse(&raise).unwrap());
        journal.commit(&mut raised).unwrap();
        let (mut journal, ..) = open(&mut disk, 0);
        (14..30).for_each(|number| journal.commit(&mut frame(number)).unwrap());
        let mut trim = frame(1);
        trim.trimmed(1000);
        journal.commit(&mut trim).unwrap();
        let (_, report, _) = open(&mut disk, 0);
        assert_eq!((report.segments, report.format, report.level), (1, format, level));
    }
}
