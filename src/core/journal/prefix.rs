//! The intact beginning of a log that has [lost](super::ScanReport::lost) records.
//!
//! It reads as the log did before those records were written. An acceptor must never vote from it,
//! because it lacks later promises and votes. But `paxos recover` can begin a new log with it.

use super::recovery::read_header;
use super::{
    Journal, LogFault, LogPosition, OpenError, Owner, ReadOnly, Recall, SECTOR, SegmentReader, SegmentSource,
};
use crate::pure_std::io;
use alloc::vec::Vec;

/// Hides the segments after `end`, and reads the rest of that segment as zeros.
#[derive(Debug)]
pub struct LogPrefix<S> {
    source: S,
    pub end: LogPosition,
}

impl<S: SegmentReader> LogPrefix<S> {
    /// Opens the longest beginning that a start would accept. Returns `None` if there is none.
    pub fn open(
        source: S,
        owner: Owner,
        memory: &mut impl Recall,
    ) -> Result<Option<Journal<ReadOnly<Self>>>, OpenError> {
        let mut prefix = LogPrefix { source, end: LogPosition { segment: u64::MAX, offset: 0 } };
        // One loss may hide an earlier one.
        loop {
            let (journal, report) = Journal::open(ReadOnly::new(prefix), owner, 0, memory)?;
            let losses = report.damage.iter().filter(|damage| matches!(damage.what, LogFault::Lost(_)));
            let Some(loss) = losses.map(|damage| damage.place).min() else { return Ok(Some(journal)) };
            prefix = journal.into_medium().source;
            match prefix.end_before(loss)? {
                Some(end) if end < prefix.end => prefix.end = end,
                _ => return Ok(None),
            }
        }
    }

    /// A frame that is cut at a sector reads as a torn tail. A segment that is cut at its length has no closing mark.
    fn end_before(&mut self, loss: LogPosition) -> io::Result<Option<LogPosition>> {
        if let offset @ 1.. = loss.offset - loss.offset % SECTOR as u64 {
            return Ok(Some(LogPosition { offset, ..loss }));
        }
        for segment in self.segments()?.into_iter().rev().filter(|segment| *segment < loss.segment) {
            if let Some(header) = read_header(self, segment)? {
                return Ok(Some(LogPosition { segment, offset: header.length.get() }));
            }
        }
        Ok(None)
    }
}

impl<S: SegmentReader> SegmentSource for LogPrefix<S> {
    fn segments(&mut self) -> io::Result<Vec<u64>> {
        let mut segments = self.source.segments()?;
        segments.retain(|segment| *segment <= self.end.segment);
        Ok(segments)
    }

    fn length(&mut self, segment: u64) -> io::Result<u64> {
        let least = if segment == self.end.segment { self.segment_len() } else { 0 };
        Ok(self.source.length(segment)?.max(least))
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let end = if segment == self.end.segment { self.end.offset } else { u64::MAX };
        let (intact, rest) = bytes.split_at_mut(end.saturating_sub(offset).min(bytes.len() as u64) as usize);
        rest.fill(0);
        if intact.is_empty() { Ok(()) } else { self.source.read_at(segment, offset, intact) }
    }
}

impl<S: SegmentReader> SegmentReader for LogPrefix<S> {
    fn segment_len(&self) -> u64 {
        self.source.segment_len()
    }
}
