//! Opens a log: recalls its records, cuts off a torn tail, and begins a new log when records are
//! lost.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use super::append::Journal;
use super::closing::Closing;
use super::frame::{FRAME_LEN, FrameHeader};
use super::index::LogIndex;
use super::medium::{Features, Medium, SegmentSource};
use super::overlap::AppendQueue;
use super::reading::OldBatches;
use super::report::{Damage, LogFault, OpenError, ScanReport};
use super::scan::{LogEnd, scan, scan_from};
use super::segment::{LENGTH_MAX, SegmentHeader};
use super::summary::Summary;
use super::{FORMAT, Frame, LogPosition, LogRecord, OpenedLog, Owner, Recall, SECTOR, Stamp, format2};
use crate::limits::SCAN_BUFFER;
use crate::pure_std::io::{self, ErrorKind};

impl<M: Medium> Journal<M> {
    /// Opens the log of a medium, or begins one. `memory` receives every record in order, beginning
    /// with the latest summary that allows that: see [`super::summary`]. What is older than
    /// [`LogRecord::Settled`] stays on the medium, where [`Journal::read`] finds it.
    ///
    /// All bytes after the last whole frame are zeros or stale afterwards, so a torn tail never comes
    /// back. When records are [lost](ScanReport::lost), `memory` must forget everything. The
    /// segments are set aside, and an empty log begins. The acceptor then has no memory, and must
    /// not act as if it had.
    ///
    /// `fresh_epoch` names this use of the directory if the log is new. It seeds the checks, so it
    /// must never repeat, and nobody must be able to guess it.
    ///
    /// # Errors
    /// When the log has another owner or version, when there is no space for a new one, or when the
    /// medium fails. A log of another owner or version stays untouched.
    pub fn open(
        medium: M,
        owner: Owner,
        fresh_epoch: u64,
        memory: &mut impl Recall,
    ) -> Result<(Journal<M>, ScanReport), OpenError> {
        let mut journal = Journal::unopened(medium, owner, fresh_epoch);
        let numbers = journal.medium.segments()?;
        let summary = &mut journal.summary;
        let mut recall = |record: LogRecord<'_>| {
            summary.take(&record);
            memory.recall(record);
        };
        let from = latest_summary(&mut journal.medium, &numbers, owner, &mut recall)?.unwrap_or_default();
        let (report, end) = scan_from(&mut journal.medium, Some(owner), from, &mut |_, record| {
            recall(record);
            Ok(())
        })?;
        if report.format == format2::FORMAT && !report.lost() {
            return Err(OpenError::Version { found: report.format }); // it must be converted first
        }
        journal.format = report.format.max(FORMAT);
        journal.require(Features { level_2: report.level_2, level: report.level, converted: false })?;
        match end {
            Some(end) if !report.lost() => {
                let unfinished = end.unfinished;
                journal.mend_spares(&report, end.place.segment)?;
                journal.resume(end)?;
                let read_whole = from.segment + u64::from(from.offset > 0);
                journal.index_older(&numbers, read_whole)?;
                if let Some(header) = unfinished {
                    journal.finish_summary(&header)?;
                }
                journal.close_previous()?;
            }
            _ => {
                if report.lost() {
                    memory.forget();
                }
                journal.begin_anew(report.lost())?;
            }
        }
        // The last process may have ended before it had deleted what it trimmed. On a full disk no
        // later trim would make up for that.
        journal.delete_below(journal.summary.first_needed_segment().min(journal.segment));
        let (volume, segment_len) = (journal.volume(), journal.medium.segment_len());
        let has_past = report.lost() || numbers.first().is_some_and(|first| *first > 1);
        memory.opened(OpenedLog {
            volume,
            segment_len,
            level_2: report.level_2,
            level: report.level,
            has_past,
        });
        Ok((journal, report))
    }

    /// Begins a log in the first segment of a medium that is known to hold none.
    pub(super) fn create(medium: M, owner: Owner, epoch: u64) -> Result<Journal<M>, OpenError> {
        let mut journal = Journal::unopened(medium, owner, epoch);
        journal.begin_anew(false).map(|()| journal)
    }

    fn unopened(medium: M, owner: Owner, epoch: u64) -> Journal<M> {
        Journal {
            medium,
            owner,
            epoch,
            format: FORMAT,
            features: Features::default(),
            segment: 0,
            stamp: Stamp::NONE,
            length: 0,
            is_closable: false,
            at: 0,
            number: 1,
            chain: 0,
            appends: AppendQueue::new(),
            needs_proof: false,
            index: LogIndex::new(0),
            summary: Summary::default(),
            old: OldBatches::default(),
            block: Vec::new(),
            failed: None,
        }
    }

    /// Closes the segment before the current one, if a crash or an older release has left it open.
    fn close_previous(&mut self) -> io::Result<()> {
        let (segment, epoch) = (self.segment.saturating_sub(1), self.epoch);
        let header = read_header(&mut self.medium, segment)?;
        let Some(header) = header.filter(|header| header.epoch.get() == epoch) else { return Ok(()) };
        let file_length = self.medium.length(segment)?;
        match Closing::read(&mut self.medium, &header, file_length)? {
            Closing::Open | Closing::Damaged => self.close(segment, header.length.get()),
            Closing::Closed | Closing::Unsupported => Ok(()),
        }
    }

    /// Learns what the segments below `until` hold: from the summary of the next one, or else from the
    /// segment itself. `numbers` are those that exist.
    fn index_older(&mut self, numbers: &[u64], until: u64) -> io::Result<()> {
        let mut decided_until = 0;
        for (at, &number) in numbers.iter().enumerate().filter(|(_, number)| **number < until) {
            if !self.index_from_summary(number, &mut decided_until)? {
                self.index.read(&mut self.medium, number, self.epoch, &mut decided_until)?;
            }
            let next = number + 1;
            let is_missing = next < until && numbers.get(at + 1) != Some(&next);
            if is_missing && !self.index_from_summary(next, &mut decided_until)? {
                self.index.add_hole(LogPosition { segment: next, offset: 0 }, decided_until);
            }
        }
        Ok(())
    }

    /// Takes the index of a segment from the summary of the next one. Returns whether that has it.
    fn index_from_summary(&mut self, number: u64, decided_until: &mut u64) -> io::Result<bool> {
        let (mut found, mut decided) = (false, 0);
        if let Some(next) = read_summary(&mut self.medium, number + 1, self.owner)?
            && next.epoch == self.epoch
        {
            next.records(|record| match record {
                LogRecord::Decided { until } => decided = until,
                LogRecord::Index { segment, blocks }
                    if segment == number && blocks.iter().all(|block| block.end() <= LENGTH_MAX) =>
                {
                    self.index.take(segment, blocks);
                    (found, *decided_until) = (true, decided);
                }
                _ => {}
            });
        }
        Ok(found)
    }

    /// Erases the damage that the scan has found in spares. If the log later ended right there, it
    /// would pass for a damaged frame.
    fn mend_spares(&mut self, report: &ScanReport, current: u64) -> io::Result<()> {
        for Damage { place, what } in &report.damage {
            if let LogFault::Unused { bytes } = what
                && place.segment > current
            {
                let LogPosition { segment, offset } = *place;
                // Without its old header, nothing explains the frames of a spare's previous use.
                let has_header = offset >= SECTOR as u64;
                let part =
                    if has_header { offset..offset + bytes } else { 0..self.medium.length(segment)? };
                self.erase(segment, part)?;
                self.medium.sync(segment)?;
            }
        }
        Ok(())
    }

    fn erase(&mut self, segment: u64, part: Range<u64>) -> io::Result<()> {
        for at in part.clone().step_by(SCAN_BUFFER) {
            self.medium.write(segment, at, &vec![0; SCAN_BUFFER.min((part.end - at) as usize)])?;
        }
        Ok(())
    }

    fn resume(&mut self, end: LogEnd) -> io::Result<()> {
        let LogEnd { place, length, is_closable, stamp, epoch, number, chain, remains, proof, index, .. } =
            end;
        self.index = index;
        (self.stamp, self.is_closable) = (stamp, is_closable);
        // Whole frames may stand behind a torn one. They must be gone before a new frame can lead up to them.
        // Only the sector that proves a damaged frame stays, until another frame does that.
        let kept = proof.map_or(0..0, |proof| proof..proof + SECTOR as u64);
        self.erase(place.segment, remains.start..remains.end.min(kept.start))?;
        self.erase(place.segment, remains.start.max(kept.end)..remains.end)?;
        // A process that was killed may have written the last frames without a sync. The acceptor
        // acts on them from now on, so they must be durable.
        self.medium.sync(place.segment)?;
        (self.segment, self.at, self.length) = (place.segment, place.offset, length);
        (self.epoch, self.number, self.chain) = (epoch, number, chain);
        if proof.is_some() {
            let mut mark = Frame::with_capacity(0);
            mark.mark();
            self.append(&mut mark)?;
        }
        if kept.start >= self.at && self.segment == place.segment {
            self.write_durably(place.segment, kept.start, &[0; SECTOR])?;
        }
        self.medium.prepare(self.segment + 1);
        Ok(())
    }

    fn begin_anew(&mut self, lost: bool) -> Result<(), OpenError> {
        let there = self.medium.segments()?;
        let first = match lost {
            // Never use a number twice, so that no old segment can pass for a new one.
            true => there.last().unwrap_or(&1) + 1,
            false => there.first().copied().unwrap_or(1),
        };
        // Make space first. Without it the old log stays where it is, and the next start finds it
        // lost again.
        if !self.medium.create(first)? {
            return Err(OpenError::NoSpace);
        }
        self.index = LogIndex::new(self.medium.segment_len());
        self.summary.clear();
        if lost {
            self.medium.set_aside(first)?;
        }
        self.begin(first)?;
        self.medium.prepare(first + 1);
        Ok(())
    }
}

/// Reads all of a log, and judges it as [`Journal::open`] would. That skips what a summary stands for,
/// so a loss there costs the acceptor only [old values](LogFault::OldValues).
///
/// # Errors
/// When the source fails, or the log has another version.
pub fn verify(source: &mut impl SegmentSource) -> Result<ScanReport, OpenError> {
    let (mut report, _) = scan(source, None, &mut |_, _| Ok(()))?;
    let numbers = source.segments()?;
    if let Some(owner) = report.owner.filter(|_| report.lost())
        && let Some(from) = latest_summary(source, &numbers, owner, &mut |_| ())?
        && !scan_from(source, Some(owner), from, &mut |_, _| Ok(()))?.0.lost()
    {
        for damage in &mut report.damage {
            if let LogFault::Lost(loss) = damage.what {
                damage.what = LogFault::OldValues(loss);
            }
        }
    }
    Ok(report)
}

/// Hands out the records of the latest summary with which recovery can begin. Returns the place from
/// which on it must read the log then.
fn latest_summary(
    medium: &mut impl SegmentSource,
    numbers: &[u64],
    owner: Owner,
    recall: &mut impl FnMut(LogRecord<'_>),
) -> io::Result<Option<LogPosition>> {
    for number in numbers.iter().rev() {
        let Some(summary) = read_summary(medium, *number, owner)? else { continue };
        let mut from = None;
        summary.records(|record| {
            if let LogRecord::Settled { place, .. } = record {
                from = Some(place).filter(|place| place.segment <= *number && place.offset < LENGTH_MAX);
            }
        });
        // A segment of another log may have got between these. The scan says so, if it sees both.
        let before = read_header(medium, number.saturating_sub(1))?;
        let follows = before
            .is_none_or(|before| before.epoch.get() == summary.epoch && before.first.get() <= summary.first);
        let is_there = |from: &LogPosition| (from.segment..*number).all(|n| numbers.contains(&n));
        if let Some(mut from) = from.filter(|from| follows && is_there(from)) {
            let mut frame = [0; FRAME_LEN];
            let is_read = is_present(medium.read_at(from.segment, from.offset, &mut frame))?;
            let found = FrameHeader::begins(&frame, summary.epoch);
            if !is_read || !found.is_some_and(|frame| frame.stamp.fits(from.segment)) {
                from.offset = 0; // it is damaged: the scan will say what that costs
            }
            summary.records(recall);
            return Ok(Some(from));
        }
    }
    Ok(None)
}

/// The summary with which a segment begins.
struct SegmentSummary {
    epoch: u64,
    /// The number of the segment's first frame.
    first: u64,
    frame: Vec<u8>,
}

impl SegmentSummary {
    fn records(&self, mut each: impl FnMut(LogRecord<'_>)) {
        let header = FrameHeader::find(&self.frame, self.epoch).expect("it was looked at before");
        let _ = header.records(&self.frame, |_, record| each(record)); // whole, as it was before
    }
}

/// Reads the header of a segment. `None`: it is missing or not whole. The scan will say what is wrong.
pub(super) fn read_header(
    medium: &mut impl SegmentSource,
    segment: u64,
) -> io::Result<Option<SegmentHeader>> {
    let mut bytes = [0; SECTOR];
    let is_read = is_present(medium.read_at(segment, 0, &mut bytes))?;
    Ok(SegmentHeader::read(&bytes, segment).ok().flatten().filter(|_| is_read))
}

/// Tells bytes that do not exist, which is damage to the log, from a disk that fails.
fn is_present(read: io::Result<()>) -> io::Result<bool> {
    match read {
        Ok(()) => Ok(true),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads the summary of a segment. `None`: there is no whole one of this owner.
fn read_summary(
    medium: &mut impl SegmentSource,
    segment: u64,
    owner: Owner,
) -> io::Result<Option<SegmentSummary>> {
    let Some(header) = read_header(medium, segment)?.filter(|header| header.owner() == owner) else {
        return Ok(None);
    };
    let mut bytes = vec![0; header.frames_at()];
    if !is_present(medium.read_at(segment, 0, &mut bytes))? {
        return Ok(None);
    }
    let (epoch, first) = (header.epoch.get(), header.first.get());
    Ok(header.summary(&bytes).map(|frame| SegmentSummary { epoch, first, frame: frame.to_vec() }))
}
