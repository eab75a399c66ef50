//! The intact beginning of a log has every frame before the damage, and none after it.

use super::*;

const FRAMES: u64 = 10;

/// `damage` gets the bytes of a segment, and the offset of a frame in it.
fn keeps_the_frames_before(damage: impl Fn(&mut Vec<u8>, usize)) {
    let mut whole = MemoryDisk::new(SEGMENT);
    let (mut journal, ..) = open(&mut whole, 0xe1);
    let mut places = Vec::new();
    for number in 1..=FRAMES {
        let length = frame(number).length();
        journal.commit(&mut frame(number)).unwrap();
        places.push((journal.segment, journal.at as usize - length));
    }
    for (number, (segment, offset)) in (1..).zip(places) {
        let mut disk = whole.clone();
        let mut bytes = disk.remove(segment).unwrap();
        damage(&mut bytes, offset);
        disk.put(segment, bytes);
        assert_eq!(beginning(disk), Some(lines_of(1..number)), "frame {number}");
    }
}

fn beginning(disk: MemoryDisk) -> Option<Vec<String>> {
    let mut memory = Memory::default();
    LogPrefix::open(Reader(disk), OWNER, &mut memory).unwrap().map(|_| memory.records)
}

#[test]
fn it_ends_at_a_frame_that_is_overwritten_zeroed_or_cut_off() {
    keeps_the_frames_before(|bytes, at| bytes[at..at + SECTOR].fill(0x77));
    keeps_the_frames_before(|bytes, at| bytes[at..at + SECTOR].fill(0));
    keeps_the_frames_before(|bytes, at| bytes.truncate(at + 9));
}

#[test]
fn it_ends_before_a_segment_that_is_missing_or_has_no_header() {
    let whole = written(MemoryDisk::new(SEGMENT), FRAMES);
    for segment in 1..=3 {
        let mut before = Vec::new();
        let mut note = |place: LogPosition, record: LogRecord<'_>| {
            before.extend((place.segment < segment).then(|| line(&record)));
            Ok(())
        };
        scan(&mut whole.clone(), None, &mut note).unwrap();
        let [mut missing, mut headless] = [whole.clone(), whole.clone()];
        missing.remove(segment);
        headless.flip(segment, 20, 1);
        for disk in [missing, headless] {
            assert_eq!(beginning(disk), (segment > 1).then(|| before.clone()), "segment {segment}");
        }
    }
}
