//! The end of a log is known, with closing marks and as far as possible without them.

use super::memory_disk::wear;
use super::*;

const LONG: u64 = 1 << 20;

/// Three used segments and these spares. Release 0.5.0 made files without a sector for the mark.
fn log(spares: u64, has_marks: bool) -> MemoryDisk {
    let mut disk = written(MemoryDisk::new(SEGMENT), 10);
    assert_eq!(disk.segments().unwrap(), [1, 2, 3]);
    for segment in (1..=3).filter(|_| !has_marks) {
        let bytes = disk.remove(segment).unwrap();
        disk.put(segment, bytes[..bytes.len() - SECTOR].to_vec());
    }
    (4..4 + spares).for_each(|spare| assert!(disk.create(spare).unwrap()));
    disk
}

/// Whether a start loses the log after this segment got these bytes. A verification must agree.
fn is_lost(mut disk: MemoryDisk, segment: u64, bytes: Option<Vec<u8>>) -> bool {
    disk.remove(segment);
    bytes.into_iter().for_each(|bytes| disk.put(segment, bytes));
    let verdict = verify(&mut disk).unwrap().lost();
    assert_eq!(open(&mut disk, 0xe2).1.lost(), verdict);
    verdict
}

#[test]
fn a_newest_segment_that_is_missing_empty_or_zeroed_is_a_loss_and_such_a_spare_is_none() {
    for bytes in [None, Some(Vec::new()), Some(vec![0; SEGMENT as usize]), Some(vec![7; SEGMENT as usize])] {
        for spares in 0..3 {
            assert!(is_lost(log(spares, true), 3, bytes.clone()), "{spares} spares");
            assert!(!is_lost(log(spares, true), 4, bytes.clone()), "{spares} spares");
        }
    }
}

#[test]
fn without_marks_a_gap_an_empty_file_or_later_frames_show_the_loss() {
    assert!(open(&mut log(1, false), 0).1.is_clean());
    assert!(is_lost(log(1, false), 3, None) && is_lost(log(0, false), 3, Some(Vec::new())));

    let mut disk = MemoryDisk::new(LONG);
    let (mut journal, ..) = open(&mut disk, 0xe1);
    journal.commit(&mut frame(1)).unwrap();
    while journal.volume() < 3 * LONG + (100 << 10) {
        let mut long = Frame::with_capacity(0);
        long.accepted(journal.number, ballot(1), true, Batch::parse(&batch(1, 9000)).unwrap());
        long.decided(journal.number);
        journal.commit(&mut long).unwrap();
    }
    let [mut previous, mut newest] = [2, 3].map(|segment| disk.remove(segment).unwrap());
    previous.truncate(LONG as usize - SECTOR);
    disk.put(2, previous);
    newest[..64 << 10].fill(0);
    assert!(is_lost(disk, 3, Some(newest)));
}

#[test]
fn a_start_writes_the_mark_that_a_crash_or_an_older_release_has_left_out() {
    let mut disk = log(0, true);
    let mut previous = disk.remove(2).unwrap();
    previous[SEGMENT as usize - SECTOR..].fill(0);
    disk.put(2, previous);
    assert!(open(&mut disk, 0).1.is_clean());
    assert!(is_lost(disk, 3, None));
}

#[test]
fn a_directory_without_any_header_is_new_only_as_its_first_start_leaves_it() {
    let zeros = || Some(vec![0; SEGMENT as usize]);
    let with_spare = || {
        let mut disk = written(MemoryDisk::new(SEGMENT), 2);
        assert!(disk.create(2).unwrap());
        disk
    };
    assert!(is_lost(with_spare(), 1, None) && is_lost(with_spare(), 1, zeros()));
    assert!(is_lost(MemoryDisk::new(SEGMENT), 1, Some(Vec::new())));
    assert!(!is_lost(MemoryDisk::new(SEGMENT), 1, zeros()) && !is_lost(MemoryDisk::new(SEGMENT), 1, None));
}

#[test]
fn a_directory_remembers_through_restarts_that_it_has_had_a_log() {
    let has_past = |disk: &mut MemoryDisk| {
        let mut memory = crate::protocol::safety::memory::Memory::default();
        Journal::open(disk, OWNER, 0xe2, &mut memory).unwrap();
        memory.has_past
    };
    let mut disk = MemoryDisk::new(SEGMENT);
    assert!(!has_past(&mut disk) && !has_past(&mut disk));
    disk.flip(1, 20, 1);
    assert!(has_past(&mut disk) && has_past(&mut disk));
}

#[test]
fn zeros_at_the_start_of_a_reused_spare_do_no_harm_when_the_log_gets_there() {
    let mut disk = MemoryDisk::new(256 << 10);
    wear(&mut open(&mut disk, 0xe1).0);
    let mut damaged = disk.clone();
    let (mut journal, ..) = open(&mut damaged, 0);
    let spare = journal.segment + 1;
    let mut bytes = journal.medium.remove(spare).unwrap();
    bytes[..64 << 10].fill(0);
    journal.medium.put(spare, bytes);
    while journal.segment < spare || journal.at < 70 << 10 {
        journal.commit(&mut frame(5)).unwrap();
    }
    let report = open(&mut damaged, 0).1;
    assert!(report.is_clean(), "{report:?}");
}

#[test]
fn a_look_at_a_lost_log_of_level_4_needs_no_spare() {
    let mut disk = MemoryDisk::new(SEGMENT);
    wear(&mut open(&mut disk, 0xe1).0);
    disk.flip(11, SECTOR as u64 + 9, 1);
    let (_, report) = Journal::open(ReadOnly::new(Reader(disk)), OWNER, 0, &mut Memory::default()).unwrap();
    assert!(report.lost());
}
