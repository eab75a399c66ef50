//! Logs whose checks are right and whose contents are absurd. None may cause a panic.

use super::*;
use crate::journal::index::IndexBlock;
use crate::journal::record::RecordHeader;
use crate::journal::segment::SegmentHeader;
use crate::protocol::safety::memory::Memory as AcceptorMemory;
use zerocopy::FromBytes;

const LENGTH: u64 = 32 << 10;
const EXTREMES: [u64; 9] = [0, 1, 513, LENGTH - 1, LENGTH, 1 << 32, 1 << 62, u64::MAX - 1, u64::MAX];

/// Opens the log, reads it and writes to it. Returns whether its records are lost.
fn exercise(mut disk: MemoryDisk) -> bool {
    scan(&mut disk, None, &mut |_, _| Ok(())).expect("the disk works");
    let opened = Journal::open(&mut disk, OWNER, 7, &mut AcceptorMemory::default());
    let (mut journal, report) = opened.expect("the disk works");
    journal.missing(wire::Range::new(0, 60));
    assert!(journal.room() > 0);
    journal.commit(&mut frame(2)).expect("the disk works");
    report.lost()
}

/// Two segments, the second with a summary.
fn sound() -> MemoryDisk {
    written(MemoryDisk::new(LENGTH), 45)
}

#[test]
fn any_number_in_the_header_of_a_segment_is_survived() {
    let sound = sound();
    for segment in [1, 2] {
        for (field, number) in (16..64).step_by(8).flat_map(|field| EXTREMES.map(|number| (field, number))) {
            let mut disk = sound.clone();
            let mut bytes = disk.read(segment).unwrap();
            bytes[field..][..8].copy_from_slice(&number.to_be_bytes());
            let (header, _) = SegmentHeader::mut_from_prefix(&mut bytes).unwrap();
            *header = header.in_format(FORMAT);
            disk.put(segment, bytes);
            exercise(disk);
        }
    }
}

#[test]
fn any_number_in_a_summary_is_survived() {
    let sound = sound();
    for (one, other) in EXTREMES.into_iter().flat_map(|one| EXTREMES.map(|other| (one, other))) {
        let mut summary = Frame::with_capacity(0);
        summary.trimmed(one);
        summary.needs(other);
        summary.settled(other, LogPosition { segment: one, offset: other });
        let block = [one, 0, other, one, other].map(u64::to_be_bytes);
        summary.index(1, &[IndexBlock::read_from_bytes(block.as_bytes()).unwrap()]);
        let mut disk = sound.clone();
        disk.write(2, SECTOR as u64, summary.finish(0xe1, 0, 0).0).unwrap();
        exercise(disk);
    }
}

#[test]
fn a_vote_beyond_the_last_instance_counts_as_a_lost_record() {
    let mut disk = written(MemoryDisk::new(LENGTH), 2);
    let mut bytes = disk.read(1).unwrap();
    let (header, records) = FrameHeader::mut_from_prefix(&mut bytes[2 * SECTOR..]).unwrap();
    let (record, _) = RecordHeader::mut_from_prefix(records).unwrap();
    record.instance = u64::MAX.into();
    record.check = record.expected(header.check.get()).into();
    disk.put(1, bytes);
    assert!(exercise(disk));
}

#[test]
fn a_segment_that_was_cut_short_is_damage_and_no_failure_of_the_disk() {
    let sound = sound();
    for segment in [1, 2] {
        for length in (SECTOR..LENGTH as usize).step_by(1500) {
            let mut disk = sound.clone();
            disk.put(segment, sound.bytes(segment).unwrap()[..length].to_vec());
            assert!(exercise(disk), "segment {segment} cut at {length}");
        }
    }
}
