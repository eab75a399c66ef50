//! Long logs: a restart reads only their end, and old batches are read when they are needed.

use super::*;
use std::ops::Range;

/// Has room for summaries of 8 KiB.
const LONG: u64 = 256 << 10;
const INSTANCES: u64 = 2500;

/// The batch that this instance decided.
fn chosen(instance: u64) -> Vec<u8> {
    batch(instance, 20 + (instance * 97 % 1300) as usize)
}

fn accept(frame: &mut Frame, instance: u64, round: u64, decided: bool, bytes: &[u8]) {
    frame.accepted(instance, ballot(round), decided, Batch::parse(bytes).unwrap());
}

/// A log of many segments. Every tenth instance was first proposed with another batch, by a leader
/// that was outvoted. Every seventh was missed, and came later as a repair.
fn long() -> MemoryDisk {
    let mut disk = MemoryDisk::new(LONG);
    let (mut journal, _, _) = open(&mut disk, 0xe1);
    let mut frame = Frame::with_capacity(0);
    frame.standing(&standing());
    journal.commit(&mut frame).expect("room");
    for first in (0..INSTANCES).step_by(5) {
        let mut frame = Frame::with_capacity(0);
        for instance in first..first + 5 {
            if instance % 10 == 3 {
                accept(&mut frame, instance, 1, false, &batch(instance, 50));
                journal.commit(&mut frame).expect("room");
                frame.clear();
            }
            if instance % 7 != 0 {
                accept(&mut frame, instance, 2, false, &chosen(instance));
            }
            if let Some(missed) = instance.checked_sub(200).filter(|missed| missed % 7 == 0) {
                accept(&mut frame, missed, 2, true, &chosen(missed));
            }
        }
        frame.decided(first.saturating_sub(210));
        journal.commit(&mut frame).expect("room");
    }
    let mut frame = Frame::with_capacity(0);
    frame.promised(ballot(9));
    journal.commit(&mut frame).expect("room");
    disk
}

/// All instances below are decided.
const DECIDED: u64 = INSTANCES - 5 - 210;
const ALL: wire::Range = wire::Range::new(0, DECIDED);

fn expect_all(journal: &mut Journal<&mut MemoryDisk>, instances: Range<u64>) {
    for first in instances.clone().step_by(100) {
        let range = wire::Range::new(first, instances.end.min(first + 100));
        let old = journal.read(range);
        for instance in range.first..range.until {
            let found = old.get(instance).map(|(at, bytes)| (at, bytes.to_vec()));
            assert_eq!(found, Some((ballot(2), chosen(instance))), "instance {instance}");
        }
    }
}

#[test]
fn a_restart_reads_only_the_end_and_every_old_batch_is_found() {
    let mut disk = long();
    let segments = disk.segments().unwrap().len() as u64;
    let (mut journal, report, memory) = open(&mut disk, 0xe2);
    assert!(report.is_clean() && segments >= 8 && report.segments <= 3, "{report:?}");
    let settled = memory.records.iter().find(|record| record.starts_with("settled"));
    assert!(settled.is_some() && memory.records.contains(&format!("promised {}", ballot(9))));
    assert!(memory.records.iter().any(|record| record.starts_with("life")), "the membership is old");
    assert!(journal.missing(ALL).is_empty());
    expect_all(&mut journal, 0..DECIDED);
}

#[test]
fn a_log_that_goes_on_after_restarts_is_found_whole() {
    let mut disk = long();
    for instance in INSTANCES..INSTANCES + 300 {
        let (mut journal, report, _) = open(&mut disk, 0xe2);
        assert!(report.is_clean(), "{report:?}");
        let mut frame = Frame::with_capacity(0);
        accept(&mut frame, instance, 2, true, &chosen(instance));
        journal.commit(&mut frame).expect("room");
    }
    let (mut journal, _, _) = open(&mut disk, 0xe2);
    expect_all(&mut journal, INSTANCES..INSTANCES + 300);
    expect_all(&mut journal, 0..DECIDED);
}

/// What is damaged is missed, and never replaced by what was outvoted.
#[test]
fn damage_to_old_segments_costs_some_old_batches_and_nothing_else() {
    let whole = long();
    let (_, _, remembered) = open(&mut whole.clone(), 0xe2);
    let segments = whole.clone().segments().unwrap().len() as u64;
    let batches: Vec<_> = (0..DECIDED).map(chosen).collect();
    let mut lost = 0;
    for step in 0..200 {
        let mut disk = whole.clone();
        let (segment, offset) = (1 + step % (segments - 4), step * 7919 * 4 % LONG);
        disk.flip(segment, offset, 1 << (step % 8));
        let (mut journal, report, memory) = open(&mut disk, 0xe2);
        assert!(report.is_clean() && memory == remembered, "{segment}:{offset}: {report:?}");
        let missing = journal.missing(ALL);
        lost += missing.len();
        for first in (0..DECIDED).step_by(100) {
            let old = journal.read(wire::Range::new(first, DECIDED.min(first + 100)));
            for instance in first..old.range().until {
                let found = old.get(instance).map(|(_, bytes)| bytes);
                assert!(
                    found.is_none_or(|found| found == batches[instance as usize]),
                    "{segment}:{offset}: {instance}"
                );
                assert_eq!(found.is_none(), missing.contains(&instance));
            }
        }
        let mut frame = Frame::with_capacity(0);
        missing.iter().for_each(|instance| accept(&mut frame, *instance, 2, true, &chosen(*instance)));
        journal.commit(&mut frame).expect("room");
        assert!(journal.missing(ALL).is_empty(), "repairs bring it back");
    }
    assert!(lost > 50, "{lost}");
}

#[test]
fn a_segment_that_is_missing_costs_what_it_held() {
    let mut disk = long();
    disk.remove(3);
    let (mut journal, report, _) = open(&mut disk, 0xe2);
    assert!(report.is_clean(), "{report:?}");
    let missing = journal.missing(ALL);
    assert!((50..1000).contains(&missing.len()), "{}", missing.len());
}

/// Recovery then begins with an earlier summary, or reads everything.
#[test]
fn without_a_summary_the_log_is_read_from_an_earlier_one_on() {
    let whole = long();
    let segments = whole.clone().segments().unwrap();
    let mut disk = whole.clone();
    for segment in segments[1..].iter().rev() {
        disk.flip(*segment, SECTOR as u64 + 70, 4);
        let (mut journal, report, memory) = open(&mut disk, 0xe2);
        assert!(!report.lost() && !memory.forgot, "{report:?}");
        assert!(memory.records.contains(&format!("promised {}", ballot(9))));
        if report.segments < segments.len() as u64 {
            assert!(journal.missing(ALL).is_empty());
        }
    }
    let (_, report, _) = open(&mut disk, 0xe2);
    assert!(report.segments as usize >= segments.len() - 1, "one may not be used yet");
    assert!(report.damage.iter().all(|damage| damage.what == LogFault::Summary), "{report:?}");
}

#[test]
fn a_start_finishes_a_summary_that_a_crash_has_interrupted() {
    let whole = long();
    // `first_crash` and `second_crash` count the writes and syncs that succeed before each crash.
    for (sector, first_crash) in [(512, 1), (512, 2), (512, 3), (4096, 1), (4096, 2), (4096, 3), (4096, 4)] {
        let mut crashed = whole.clone();
        crashed.physical_sector = sector;
        let (mut journal, ..) = open(&mut crashed, 0);
        let next = journal.segment + 1;
        assert!(journal.medium.create(next).unwrap());
        journal.medium.fails_after = Some(first_crash);
        let _ = journal.begin(next);
        crashed.fails_after = None;
        for second_crash in 0..9 {
            let mut disk = crashed.clone();
            disk.fails_after = Some(second_crash);
            let _ = Journal::open(&mut disk, OWNER, 0, &mut Memory::default());
            disk.lose_power(|sector| sector % 2 == 0);
            open(&mut disk, 0).0.commit(&mut frame(3)).expect("room");
            let (mut journal, report, _) = open(&mut disk, 0);
            assert!(report.is_clean(), "{sector}, {first_crash}, {second_crash}: {report:?}");
            assert!(journal.missing(ALL).is_empty());
        }
    }
}

#[test]
fn an_outvoted_batch_is_not_read_when_its_successor_and_the_index_are_both_lost() {
    let mut whole = MemoryDisk::new(LONG);
    let (mut journal, _, _) = open(&mut whole, 0xe1);
    let mut frame = Frame::with_capacity(0);
    frame.standing(&standing());
    accept(&mut frame, 0, 1, false, &batch(0, 50));
    let mut successor_at = None;
    for instance in 1..1500 {
        journal.commit(&mut frame).expect("room");
        frame.clear();
        if journal.segment == 2 && successor_at.is_none() {
            successor_at = Some(journal.at);
            accept(&mut frame, 0, 2, false, &chosen(0));
        }
        accept(&mut frame, instance, 2, false, &chosen(instance));
        frame.decided(successor_at.map_or(0, |_| instance));
    }
    let at = successor_at.expect("the log has many segments");
    // The header of its frame, the header of its record, and its whole segment.
    for (damage, has_index) in [(Some(at + 9), false), (Some(at + 70), false), (None, false), (None, true)] {
        let mut disk = whole.clone();
        match damage {
            Some(offset) => disk.flip(2, offset, 1),
            None => _ = disk.remove(2),
        }
        if !has_index {
            disk.flip(3, SECTOR as u64 + 70, 4);
        }
        let (mut journal, _, _) = open(&mut disk, 0xe2);
        assert_eq!(journal.missing(wire::Range::new(0, 1)), [0], "{damage:?}, {has_index}");
        expect_all(&mut journal, 700..1400);
    }
}
