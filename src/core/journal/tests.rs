//! Small logs with frames of all kinds and sizes, and a memory that notes what it recalls.

mod closing;
mod damage;
mod faults;
pub(crate) mod memory_disk;
mod nonsense;
mod old_batches;
mod overlap;
mod prefix;
mod reused;
mod sectors;
mod segments;
mod space;
mod torn;

use super::*;
use memory_disk::MemoryDisk;
use wire::{Ballot, Batch, EntryHeader};
use zerocopy::IntoBytes;

const OWNER: Owner = Owner { cluster: 0xc1a5_7e50, acceptor: 2 };
/// A header, six sectors of frames, and the closing mark.
const SEGMENT: u64 = 4096;

/// Notes a line for each recalled record, with a hash of its body.
#[derive(Debug, Default, PartialEq, Eq)]
struct Memory {
    records: Vec<String>,
    forgot: bool,
}

impl Recall for Memory {
    fn recall(&mut self, record: LogRecord<'_>) {
        self.records.push(line(&record));
    }

    fn forget(&mut self) {
        self.records.clear();
        self.forgot = true;
    }
}

struct Reader(MemoryDisk);

impl SegmentSource for Reader {
    fn segments(&mut self) -> std::io::Result<Vec<u64>> {
        self.0.segments()
    }

    fn length(&mut self, segment: u64) -> std::io::Result<u64> {
        self.0.length(segment)
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> std::io::Result<()> {
        self.0.read_at(segment, offset, bytes)
    }
}

impl SegmentReader for Reader {
    fn segment_len(&self) -> u64 {
        SEGMENT
    }
}

fn line(record: &LogRecord<'_>) -> String {
    match record {
        LogRecord::Accepted { batch, .. } => format!("{record} {:x}", wire::checksum(0, batch.as_bytes())),
        _ => record.to_string(),
    }
}

/// The line of an accepted record, if its body were damaged.
fn damaged(line: &str) -> Option<String> {
    let (head, rest) = line.split_once(": ")?;
    let known = if rest.contains("(decided)") { " (decided)" } else { "" };
    head.starts_with("accepted").then(|| format!("{head}: DAMAGED{known}"))
}

fn ballot(round: u64) -> Ballot {
    Ballot::new(round, 1, 0x1234_5678_9abc)
}

/// A batch of one entry of `length` bytes. No two are alike.
fn batch(number: u64, length: usize) -> Vec<u8> {
    let mut bytes = EntryHeader::new(7, 99, number, length).as_bytes().to_vec();
    let period: Vec<u8> = (0..length.min(256)).map(|at| (at as u64 * 31 + number * 7 + 1) as u8).collect();
    bytes.extend_from_slice(&period.repeat(length.div_ceil(256))[..length]);
    bytes
}

fn standing() -> LogMembership {
    let lives = [1, 77, 2].into_iter().collect();
    LogMembership {
        life: 77,
        log: 5,
        blind_until: 3,
        founds: 6,
        lives,
        helped: [1, 0, 2].into_iter().collect(),
        members: None,
    }
}

/// Frame `number` of the logs of these tests, from 1: all kinds of records, one to four sectors.
fn frame(number: u64) -> Frame {
    let mut frame = Frame::with_capacity(0);
    match number % 8 {
        1 => {
            frame.standing(&standing());
            frame.promised(ballot(number));
        }
        2 => frame.accepted(number, ballot(number), false, Batch::parse(&batch(number, 37)).unwrap()),
        3 | 7 => frame.mark(),
        4 => {
            frame.accepted(number, ballot(number), true, Batch::NOOP);
            frame.accepted(number + 50, ballot(number), true, Batch::parse(&batch(number, 701)).unwrap());
            frame.decided(number + 2);
        }
        5 => frame.accepted(number, ballot(number), false, Batch::parse(&batch(number, 1400)).unwrap()),
        6 => frame.promised(ballot(number)),
        _ => frame.accepted(number, ballot(number), true, Batch::parse(&batch(number, 900)).unwrap()),
    }
    frame
}

/// The lines of the records of a frame.
fn lines(frame: &Frame) -> Vec<String> {
    let mut copy = frame.clone();
    let (bytes, _) = copy.finish(1, 1, 0);
    let mut lines = Vec::new();
    let header = frame::FrameHeader::find(bytes, 1).expect("it is whole");
    header.records(bytes, |_, record| lines.push(line(&record))).expect("it is whole");
    lines
}

fn lines_of(frames: impl IntoIterator<Item = u64>) -> Vec<String> {
    frames.into_iter().flat_map(|number| lines(&frame(number))).collect()
}

/// Opens, and expects that to succeed.
#[track_caller]
fn open(disk: &mut MemoryDisk, fresh_epoch: u64) -> (Journal<&mut MemoryDisk>, ScanReport, Memory) {
    let mut memory = Memory::default();
    match Journal::open(disk, OWNER, fresh_epoch, &mut memory) {
        Ok((journal, report)) => (journal, report, memory),
        Err(error) => panic!("{error}"),
    }
}

/// A disk with a log of `frames` frames, in epoch 0xe1.
fn written(mut disk: MemoryDisk, frames: u64) -> MemoryDisk {
    let (mut journal, report, _) = open(&mut disk, 0xe1);
    assert!(report.is_new());
    for number in 1..=frames {
        journal.commit(&mut frame(number)).expect("it fails not");
    }
    disk
}
