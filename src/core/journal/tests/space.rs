//! Trimming on a full disk, and disks that are only slow.

use super::*;

/// The shortest segment with a reserve for trimming.
const LONG: u64 = 512 << 10;

fn accept(journal: &mut Journal<&mut MemoryDisk>, instance: u64) {
    let mut frame = Frame::with_capacity(0);
    frame.accepted(instance, ballot(1), true, Batch::parse(&batch(instance, 9000)).unwrap());
    journal.commit(&mut frame).unwrap();
}

fn trim(disk: &mut MemoryDisk, until: u64) {
    let mut frame = frame(1);
    frame.trimmed(until);
    open(disk, 0).0.commit(&mut frame).expect("there is space for a trim");
}

fn two_segments() -> MemoryDisk {
    let mut disk = MemoryDisk::new(LONG);
    let (mut journal, ..) = open(&mut disk, 1);
    (0..100).for_each(|instance| accept(&mut journal, instance));
    disk
}

#[test]
fn a_full_disk_can_trim_after_promises_have_used_up_their_reserve() {
    let mut disk = two_segments();
    disk.full = true;
    let (mut journal, ..) = open(&mut disk, 0);
    let error = (0..LONG).find_map(|_| journal.commit(&mut frame(6)).err()).unwrap();
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    trim(&mut disk, 90);
    assert_eq!(disk.segments().unwrap(), [2]);
}

#[test]
fn a_start_finishes_an_interrupted_deletion() {
    let mut disk = two_segments();
    let first = disk.read(1).unwrap();
    trim(&mut disk, 90);
    disk.put(1, first);
    assert!(open(&mut disk, 0).1.is_clean());
    assert_eq!(disk.segments().unwrap(), [2]);
}

#[test]
fn a_disk_that_is_slow_to_make_segments_never_looks_full() {
    let mut disk = MemoryDisk::new(LONG);
    disk.slow = true;
    let (mut journal, ..) = open(&mut disk, 1);
    for instance in 0..120 {
        assert!(journal.room() >= LONG / 8, "at instance {instance}");
        accept(&mut journal, instance);
    }
}
