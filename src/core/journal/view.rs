//! Reads a segment through a small buffer, so that recovery needs little memory.
//!
//! What the previous use of a file has left reads as zeros here. So the rest of recovery treats a
//! reused segment like a new one.

use super::frame::{FrameHeader, consists_of};
use super::medium::SegmentSource;
use super::segment::SegmentHeader;
use super::{SECTOR, Stamp};
use crate::limits::SCAN_BUFFER;
use crate::pure_std::io;
use alloc::vec::Vec;
use core::ops::Range;

/// A segment that was ever used has something in this many of its first bytes.
const BEGINNING: usize = 64 << 10;
/// A disk may have zeroed those, so sectors after this many eighths of the file must be blank, too.
const PROBES: [usize; 3] = [1, 4, 7];

/// A segment, and the part of it that was read last.
pub(super) struct SegmentView {
    pub number: u64,
    /// In bytes. Nothing beyond it is read.
    pub length: usize,
    pub file_length: u64,
    /// `None`: the segment was not used yet, or its header is damaged or has another format.
    pub header: Option<SegmentHeader>,
    /// The first sector, as it is on the disk.
    pub front: Vec<u8>,
    /// The stamp of the file's previous use.
    pub stale: Stamp,
    /// The file still has the header of its previous use.
    pub has_stale_header: bool,
    buffer: Vec<u8>,
    /// The bytes of the segment that the buffer holds.
    buffered: Range<usize>,
}

impl SegmentView {
    /// Reads the header of a segment whose file has `length` bytes.
    pub(super) fn open(source: &mut impl SegmentSource, number: u64, length: u64) -> io::Result<SegmentView> {
        let mut front = alloc::vec![0; length.min(SECTOR as u64) as usize];
        source.read_at(number, 0, &mut front)?;
        let header = SegmentHeader::read(&front, number).ok().flatten();
        Ok(SegmentView {
            number,
            length: header.map_or(length, |header| length.min(header.length.get())) as usize,
            file_length: length,
            header,
            front,
            stale: header.map_or(Stamp::NONE, |header| header.stale),
            has_stale_header: false,
            buffer: Vec::new(),
            buffered: 0..0,
        })
    }

    /// Finds out whether a segment without a header was one of this log's segments below `trimmed`.
    pub(super) fn find_previous_use(
        &mut self,
        source: &mut impl SegmentSource,
        epoch: u64,
        trimmed: u64,
    ) -> io::Result<()> {
        if self.header.is_some() {
            return Ok(());
        }
        let header = SegmentHeader::whole(&self.front).filter(|header| header.epoch.get() == epoch);
        let stamp = match header {
            Some(header) => Some(header.stamp),
            None if self.looks_blank(source)? => None,
            // A power cut may have spoiled the sector while it got its new header.
            None => self.find(source, SECTOR, |_, sector| Some(FrameHeader::begins(sector, epoch)?.stamp))?,
        };
        if let Some(stamp) = stamp.filter(|stamp| stamp.is_below(trimmed.min(self.number))) {
            (self.stale, self.has_stale_header) = (stamp, header.is_some());
            self.discard_buffer();
        }
        Ok(())
    }

    /// Ignores the rest of a segment that looks like an intact spare. Only a closing mark can prove
    /// that it is one.
    pub(super) fn skip_if_unused(&mut self, source: &mut impl SegmentSource) -> io::Result<()> {
        if self.header.is_none() && self.looks_blank(source)? {
            self.length = self.length.min(BEGINNING);
        }
        Ok(())
    }

    /// Makes the next read go to the source.
    pub(super) fn discard_buffer(&mut self) {
        self.buffered = 0..0;
    }

    /// Returns `count` bytes from `at` on, or fewer at the end of the segment.
    pub(super) fn bytes(
        &mut self,
        source: &mut impl SegmentSource,
        at: usize,
        count: usize,
    ) -> io::Result<&[u8]> {
        let end = at.saturating_add(count).min(self.length);
        if at >= end {
            return Ok(&[]);
        }
        if at < self.buffered.start || end > self.buffered.end {
            let until = end.max(at + self.step()).next_multiple_of(SECTOR).min(self.length);
            self.fill(source, at / SECTOR * SECTOR..until)?;
        }
        Ok(&self.buffer[at - self.buffered.start..][..end - at])
    }

    /// Returns the header and the bytes of the frame of this segment that begins at `at`, if one does.
    pub(super) fn frame(
        &mut self,
        source: &mut impl SegmentSource,
        at: usize,
        epoch: u64,
    ) -> io::Result<Option<(FrameHeader, &[u8])>> {
        let (number, room) = (self.number, self.length.saturating_sub(at));
        match FrameHeader::begins(self.bytes(source, at, SECTOR)?, epoch).copied() {
            Some(header) if header.ends_within(room) && header.stamp.fits(number) => {
                Ok(Some((header, self.bytes(source, at, header.length.get() as usize)?)))
            }
            _ => Ok(None),
        }
    }

    /// Shows `look` each sector from `from` on, with its offset, until it returns something.
    pub(super) fn find<T>(
        &mut self,
        source: &mut impl SegmentSource,
        from: usize,
        mut look: impl FnMut(usize, &[u8]) -> Option<T>,
    ) -> io::Result<Option<T>> {
        for at in (from..self.length).step_by(SECTOR) {
            if let Some(found) = look(at, self.bytes(source, at, SECTOR)?) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The offset of the last sector that matches.
    pub(super) fn last_sector(
        &mut self,
        source: &mut impl SegmentSource,
        matches: impl Fn(&[u8]) -> bool,
    ) -> io::Result<Option<usize>> {
        let step = self.step();
        for at in (0..self.length).step_by(step).rev() {
            if let Some(sector) = self.bytes(source, at, step)?.chunks(SECTOR).rposition(&matches) {
                return Ok(Some(at + sector * SECTOR));
            }
        }
        Ok(None)
    }

    /// The range from the first to the last byte that is not zero, from `from` on.
    pub(super) fn remains(&mut self, source: &mut impl SegmentSource, from: usize) -> io::Result<Range<u64>> {
        let (mut start, mut end) = (None, 0);
        for at in (from..self.length).step_by(SECTOR) {
            let sector = self.bytes(source, at, SECTOR)?;
            if !consists_of(0, sector) {
                start.get_or_insert(at + sector.iter().position(|byte| *byte != 0).unwrap_or(0));
                end = at + sector.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1;
            }
        }
        Ok(start.unwrap_or(0) as u64..end as u64)
    }

    fn looks_blank(&mut self, source: &mut impl SegmentSource) -> io::Result<bool> {
        let (mut sector, sectors) = ([0; SECTOR], self.length / SECTOR);
        for at in
            PROBES.map(|eighths| sectors * eighths / 8 * SECTOR).into_iter().filter(|at| *at >= BEGINNING)
        {
            source.read_at(self.number, at as u64, &mut sector)?;
            if self.stale.is_some() {
                self.stale.hide(&mut sector);
            }
            if !consists_of(0, &sector) {
                return Ok(false);
            }
        }
        Ok(consists_of(0, self.bytes(source, 0, BEGINNING)?))
    }

    /// The bytes of one read. The short segments of the simulator take several, too.
    fn step(&self) -> usize {
        (self.length / 4).next_multiple_of(SECTOR).clamp(SECTOR, SCAN_BUFFER)
    }

    fn fill(&mut self, source: &mut impl SegmentSource, range: Range<usize>) -> io::Result<()> {
        self.discard_buffer();
        if self.buffer.len() < range.len() {
            self.buffer = alloc::vec![0; range.len()];
        }
        let bytes = &mut self.buffer[..range.len()];
        source.read_at(self.number, range.start as u64, bytes)?;
        if self.stale.is_some() {
            self.stale.hide(bytes);
        }
        if self.has_stale_header && range.start == 0 {
            bytes[..SECTOR].fill(0);
        }
        self.buffered = range;
        Ok(())
    }
}
