//! Frames whose writes overlap. A power cut may leave any of their sectors.

use super::memory_disk::wear;
use super::sectors::all_records;
use super::torn::every_power_cut;
use super::*;

/// The frames of these tests have one, two, one and one sectors.
const FRAMES: [u64; 4] = [2, 4, 6, 10];
const LONG_SEGMENT: u64 = 4 * SEGMENT;

fn raise(level: u8) -> Frame {
    let (raise, mut frame) = (wire::Control::Raise { level }.to_batch(), Frame::with_capacity(0));
    frame.accepted(20, ballot(1), true, Batch::parse(&raise).unwrap());
    frame
}

/// A log of level 7 in a new segment without stamps, and one in a reused segment.
fn disks() -> [MemoryDisk; 2] {
    [false, true].map(|is_worn| {
        let mut disk = MemoryDisk::new(LONG_SEGMENT);
        let (mut journal, ..) = open(&mut disk, 0xe1);
        if is_worn {
            wear(&mut journal);
        }
        journal.commit(&mut raise(7)).unwrap();
        disk
    })
}

/// Seals a frame, and writes it without a sync.
fn begin(journal: &mut Journal<&mut MemoryDisk>, number: u64) -> Append {
    assert!(journal.is_routine(&frame(number)));
    let append = journal.seal(frame(number));
    journal.medium.write(append.place.segment, append.place.offset, append.bytes()).unwrap();
    append
}

fn sync(journal: &mut Journal<&mut MemoryDisk>, append: Append) {
    journal.medium.sync(append.place.segment).unwrap();
    journal.note_synced(append);
    assert!(journal.take_durable());
}

fn zero_sector(disk: &mut MemoryDisk, place: LogPosition, sector: usize) {
    let mut bytes = disk.bytes(place.segment).unwrap().to_vec();
    bytes[place.offset as usize + sector * SECTOR..][..SECTOR].fill(0);
    disk.put(place.segment, bytes);
}

fn is_torn(damage: &Damage) -> bool {
    matches!(damage.what, LogFault::TornTail { .. })
}

#[test]
fn a_power_cut_leaves_the_frames_before_the_first_torn_one_and_the_others_never_return() {
    for mut disk in disks() {
        let (_, before) = all_records(&mut disk);
        let (mut journal, ..) = open(&mut disk, 0);
        FRAMES.into_iter().for_each(|number| _ = begin(&mut journal, number));
        let mut lengths = std::collections::BTreeSet::new();
        every_power_cut(&disk, |mut disk, text| {
            let (report, records) = all_records(&mut disk);
            let log_of = |kept: usize| [before.clone(), lines_of(FRAMES[..kept].iter().copied())].concat();
            let kept = (0..=FRAMES.len()).find(|kept| records == log_of(*kept)).expect(text);
            assert!(report.damage.iter().all(is_torn), "{text}: {report:?}");
            lengths.insert(kept);
            // The power fails again while the first start erases the tail.
            disk.fails_after = Some(1);
            let _ = Journal::open(&mut disk, OWNER, 0, &mut Memory::default());
            every_power_cut(&disk, |mut disk, again| {
                // The same frame in the same place could make the old ones behind it fit again.
                let (mut journal, ..) = open(&mut disk, 0);
                let next = FRAMES.get(kept).map(|number| journal.commit(&mut frame(*number)).unwrap());
                let (report, records) = all_records(&mut disk);
                assert!(report.is_clean(), "{text}, then {again}: {report:?}");
                assert_eq!(records, log_of(kept + usize::from(next.is_some())), "{text}, then {again}");
            });
        });
        assert_eq!(lengths.len(), FRAMES.len() + 1);
    }
}

#[test]
fn a_frame_is_durable_only_with_all_earlier_ones() {
    let [mut disk, _] = disks();
    let (mut journal, ..) = open(&mut disk, 0);
    let [first, second, third, fourth] = FRAMES.map(|number| begin(&mut journal, number));
    let counts = [fourth, second, first, third].map(|append| {
        journal.note_synced(append);
        core::iter::from_fn(|| journal.take_durable().then_some(())).count()
    });
    assert_eq!((counts, journal.has_appends()), ([0, 0, 2, 2], false));
}

#[test]
fn a_lost_sector_is_damage_if_any_later_frame_or_segment_began_after_its_sync() {
    for (mut disk, is_in_next_segment) in
        disks().into_iter().flat_map(|disk| [(disk.clone(), false), (disk, true)])
    {
        let (mut journal, ..) = open(&mut disk, 0);
        let [first, second] = [4, 2].map(|number| begin(&mut journal, number));
        let place = first.place;
        sync(&mut journal, first);
        if is_in_next_segment {
            sync(&mut journal, second);
            journal.medium.create(place.segment + 1).unwrap();
            journal.begin(place.segment + 1).unwrap();
        } else {
            begin(&mut journal, 6);
        }
        for sector in 0..2 {
            let mut disk = disk.clone();
            zero_sector(&mut disk, place, sector);
            assert!(open(&mut disk, 0xe2).1.lost(), "sector {sector}");
        }
    }
}

#[test]
fn an_orderly_stop_proves_the_last_frames_unless_a_write_has_failed() {
    for (mut disk, has_failed) in disks().into_iter().flat_map(|disk| [(disk.clone(), false), (disk, true)]) {
        let (mut journal, ..) = open(&mut disk, 0);
        let appends = FRAMES.map(|number| begin(&mut journal, number));
        let (place, next) = (appends[0].place, journal.number);
        journal.medium.sync(place.segment).unwrap();
        appends.into_iter().skip(has_failed.into()).for_each(|append| _ = journal.note_synced(append));
        (0..2).for_each(|_| journal.prove_end().unwrap());
        assert_eq!(journal.number, next + u64::from(!has_failed));
        zero_sector(&mut disk, place, 0);
        assert_eq!(open(&mut disk, 0xe2).1.lost(), !has_failed);
    }
}

#[test]
fn no_flipped_byte_in_overlapping_frames_passes_for_a_power_cut() {
    for mut disk in disks() {
        let (mut journal, ..) = open(&mut disk, 0);
        let appends = FRAMES.map(|number| begin(&mut journal, number));
        let (LogPosition { segment, offset }, end) = (appends[0].place, journal.at);
        appends.into_iter().for_each(|append| sync(&mut journal, append));
        for at in offset..end {
            let mut disk = disk.clone();
            disk.flip(segment, at, 0xff);
            let (report, _) = all_records(&mut disk);
            assert!(!report.is_clean() && !report.damage.iter().any(is_torn), "{at}: {report:?}");
        }
    }
}

#[test]
fn a_damaged_body_stays_proved_when_its_proof_stands_behind_a_torn_frame() {
    for mut disk in disks() {
        let (mut journal, ..) = open(&mut disk, 0);
        let [damaged, torn] = [5, 4].map(|number| begin(&mut journal, number));
        let places = (damaged.place, torn.place);
        sync(&mut journal, damaged);
        begin(&mut journal, 6);
        zero_sector(&mut disk, places.0, 1);
        zero_sector(&mut disk, places.1, 1);
        for operations in 0.. {
            let mut disk = disk.clone();
            disk.fails_after = Some(operations);
            let has_opened = Journal::open(&mut disk, OWNER, 0, &mut Memory::default()).is_ok();
            every_power_cut(&disk, |mut disk, text| {
                for _ in 0..2 {
                    let (_, report, memory) = open(&mut disk, 0);
                    let last = memory.records.last().map(String::as_str);
                    assert_eq!(
                        last,
                        Some("accepted i5 of 5.P1: DAMAGED"),
                        "{operations}, {text}: {report:?}"
                    );
                    assert!(!has_opened || !report.damage.iter().any(is_torn), "{report:?}");
                }
            });
            if has_opened {
                break;
            }
        }
    }
}

#[test]
fn only_plain_frames_of_level_7_overlap() {
    let mut disk = MemoryDisk::new(LONG_SEGMENT);
    let (mut journal, ..) = open(&mut disk, 0xe1);
    journal.commit(&mut raise(6)).unwrap();
    assert!(!journal.is_routine(&frame(2)) && !journal.is_routine(&raise(7)));
    journal.commit(&mut raise(7)).unwrap();
    let mut trim = frame(2);
    trim.trimmed(1);
    assert!(journal.is_routine(&frame(2)) && !journal.is_routine(&trim) && !journal.is_routine(&frame(1)));
    while journal.is_routine(&frame(5)) {
        let append = begin(&mut journal, 5);
        sync(&mut journal, append);
    }
    assert!(journal.segment == 1 && all_records(&mut disk).0.is_clean());
}
