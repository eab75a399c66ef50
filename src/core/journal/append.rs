//! Writes a log: one frame, one write, one sync.

use alloc::string::String;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;

use super::closing::closing_mark;
use super::index::LogIndex;
use super::medium::{Features, Medium};
use super::overlap::AppendQueue;
use super::reading::OldBatches;
use super::segment::{LEVEL_2, SegmentHeader};
use super::stamp::PAYLOAD;
use super::summary::{Summary, summary_max};
use super::view::SegmentView;
use super::{FORMAT_LEVEL_4, Frame, LogPosition, Owner, SECTOR, Stamp, Trim};
use crate::limits::SEGMENT_RESERVE;
use crate::pure_std::io;
use zerocopy::IntoBytes;

/// An acceptor's log, open for writing. [`Journal::open`] makes one.
#[derive(Debug)]
pub struct Journal<M> {
    pub medium: M,
    pub(super) owner: Owner,
    /// The number that this use of the directory drew.
    pub epoch: u64,
    /// The format of new segments.
    pub(super) format: u32,
    /// What the medium was told to [require](Medium::require) since the log was opened.
    pub(super) features: Features,
    pub(super) segment: u64,
    pub(super) stamp: Stamp,
    /// The length of the segment in bytes, without its closing mark.
    pub(super) length: u64,
    /// Its file has a sector for that mark.
    pub(super) is_closable: bool,
    /// The offset of the next frame in the segment.
    pub(super) at: u64,
    /// The number of the next frame.
    pub(super) number: u64,
    /// The check that seeds those of the next frame.
    pub(super) chain: u64,
    pub(super) appends: AppendQueue,
    /// The last frame has records, and no later one proves it.
    pub(super) needs_proof: bool,
    pub(super) index: LogIndex,
    /// What was committed amounts to this, apart from batches.
    pub(super) summary: Summary,
    /// What was read last, and space for the blocks that it was read from.
    pub(super) old: OldBatches,
    pub(super) block: Vec<u8>,
    /// The first error. After it nobody knows what the disk holds.
    pub(super) failed: Option<(io::ErrorKind, String)>,
}

impl<M: Medium> Journal<M> {
    /// Writes a frame and makes it durable. Afterwards the packets that depend on it may leave.
    ///
    /// # Errors
    /// The first error is final. The journal cannot know how much of the frame the disk holds, so
    /// it takes no later one. [`io::ErrorKind::StorageFull`] means that the frame does not fit, and
    /// that there is no space for a new segment. [`Journal::room`] tells that in advance.
    pub fn commit(&mut self, frame: &mut Frame) -> io::Result<()> {
        if let Some((kind, text)) = &self.failed {
            return Err(io::Error::new(*kind, text.clone()));
        }
        let result = self.append(frame);
        if let Err(error) = &result {
            self.failed = Some((error.kind(), error.to_string()));
        }
        result
    }

    /// Proves the last frames before an orderly stop, so that no damage to them passes for a power cut. An append
    /// that is still out has failed, and the frames behind it must stay unproven.
    ///
    /// # Errors
    /// Those of [`Journal::commit`].
    pub fn prove_end(&mut self) -> io::Result<()> {
        while self.take_durable() {}
        if self.needs_proof && !self.has_appends() {
            self.commit(&mut Frame::with_capacity(0))
        } else {
            Ok(())
        }
    }

    pub(super) fn append(&mut self, frame: &mut Frame) -> io::Result<()> {
        assert!(!self.has_appends(), "this frame will prove all earlier ones");
        self.require(frame.features())?;
        let reserved = if frame.trims().is_some() { 0 } else { self.trim_reserve() };
        if self.end_of(frame) + reserved > self.length {
            self.next_segment()?;
            assert!(self.end_of(frame) <= self.length, "a turn brings less than a segment holds");
        }
        let (place, needed) = self.place(frame);
        self.medium.write(self.segment, place.offset, frame.bytes())?;
        self.medium.sync(self.segment)?;
        if let Some(needed) = needed {
            self.delete_below(needed);
        }
        Ok(())
    }

    /// Makes a frame that fits the next one of the log, without any I/O. Returns its place, and the first segment
    /// that is still needed if it trims the log.
    pub(super) fn place(&mut self, frame: &mut Frame) -> (LogPosition, Option<u64>) {
        let length = self.end_of(frame) - self.at;
        self.needs_proof = frame.records() > 0;
        frame.fill(length, self.stamp);
        let place = LogPosition { segment: self.segment, offset: self.at };
        self.index.add(place, length, frame.contents());
        // What a segment says of promises and the membership, the frame says again.
        let needed = frame
            .trims()
            .map(|until| self.index.first_with(until).map_or(self.segment, |place| place.segment));
        if let Some(needed) = needed {
            frame.needs(needed);
        }
        self.summary.join(frame.summary());
        (_, self.chain) = frame.finish(self.epoch, self.number, self.chain);
        self.at += length;
        self.number += 1;
        (place, needed)
    }

    pub(super) fn require(&mut self, more: Features) -> io::Result<()> {
        let features = self.features.with(more);
        if features != self.features {
            self.medium.require(features)?;
            (self.features, self.format) = (features, self.format.max(features.format()));
        }
        Ok(())
    }

    /// Where the frame after this one would begin.
    pub(super) fn end_of(&self, frame: &Frame) -> u64 {
        (self.at + frame.length_with(self.stamp) as u64).next_multiple_of(self.medium.physical_sector())
    }

    pub(super) fn delete_below(&mut self, segment: u64) {
        if self.index.trim(segment) {
            let segment_len = self.medium.segment_len();
            self.medium.delete(Trim {
                below: segment,
                current: self.segment,
                epoch: self.epoch,
                segment_len,
            });
        }
    }

    /// Continues in the next segment.
    fn next_segment(&mut self) -> io::Result<()> {
        let next = self.segment + 1;
        if !self.medium.create(next)? {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let (segment, length, is_closable) = (self.segment, self.length, self.is_closable);
        self.begin(next)?;
        if is_closable {
            self.close(segment, length)?;
        }
        self.medium.prepare(next + 1);
        Ok(())
    }

    /// Writes the [closing mark](super::closing) of a segment of this length.
    pub(super) fn close(&mut self, segment: u64, length: u64) -> io::Result<()> {
        self.write_durably(segment, length, &closing_mark(self.epoch, segment))
    }

    /// The length of a new segment. The rest of its file is for the closing mark.
    fn fresh_length(&self) -> u64 {
        self.medium.segment_len() - self.medium.physical_sector()
    }

    /// Begins to write to a segment that exists. Its header is durable before any frame in it, so a
    /// frame without a header is a sign of damage.
    pub(super) fn begin(&mut self, segment: u64) -> io::Result<()> {
        let length = self.fresh_length();
        let (stale, stamp) = self.stamps_of(segment)?;
        let summary = self.summary_within(segment, stamp, summary_max(self.medium.segment_len()));
        let sector = self.medium.physical_sector() as usize;
        let used = SECTOR + summary.as_ref().map_or(0, |frame| frame.length_with(stamp));
        let taken = (used.next_multiple_of(sector) - SECTOR) as u64;
        let (place, next) = ((segment, length), (self.number, self.chain));
        let header = SegmentHeader::new(self.owner, self.epoch, place, next, taken);
        let flags = if self.features.level_2 { LEVEL_2 } else { 0 };
        let header = SegmentHeader { flags: flags.into(), stamp, stale, ..header }.in_format(self.format);
        let mut bytes = header.as_bytes().to_vec();
        bytes.resize(sector, 0);
        self.write_durably(segment, 0, &bytes)?;
        if taken > 0 {
            self.write_summary(&header, summary)?;
        }
        (self.segment, self.length, self.at) = (segment, length, SECTOR as u64 + taken);
        (self.stamp, self.is_closable) = (stamp, true);
        self.index.begin(segment);
        Ok(())
    }

    /// Older releases cannot read stamps, so they come only with the format that keeps those out.
    fn uses_stamps(&self) -> bool {
        self.format >= FORMAT_LEVEL_4
    }

    /// The stamp that the sectors of a spare have, and the one that they will get.
    fn stamps_of(&mut self, spare: u64) -> io::Result<(Stamp, Stamp)> {
        if !self.uses_stamps() {
            return Ok((Stamp::NONE, Stamp::NONE));
        }
        let length = self.medium.segment_len();
        let mut view = SegmentView::open(&mut self.medium, spare, length)?;
        view.find_previous_use(&mut self.medium, self.epoch, spare)?;
        Ok((view.stale, view.stale.next(spare)))
    }

    /// Writes the summary of a segment that has only its header so far. If frames followed an unfinished
    /// summary, every later start would take it for damage.
    pub(super) fn finish_summary(&mut self, header: &SegmentHeader) -> io::Result<()> {
        let (segment, sector) = (header.number.get(), self.medium.physical_sector());
        // A power cut may spoil the header. Leftovers of the first try would then look like lost frames.
        if let rest @ 1.. = (header.frames_at() as u64).saturating_sub(sector) {
            self.write_durably(segment, sector, &vec![0; rest as usize])?;
        }
        self.write_summary(header, self.summary_within(segment, header.stamp, header.summary.get()))
    }

    fn summary_within(&self, segment: u64, stamp: Stamp, room: u64) -> Option<Frame> {
        self.summary.frame(segment, &self.index).filter(|frame| frame.length_with(stamp) as u64 <= room)
    }

    /// Fills the space that a durable header leaves for the summary.
    fn write_summary(&mut self, header: &SegmentHeader, summary: Option<Frame>) -> io::Result<()> {
        let (segment, sector) = (header.number.get(), self.medium.physical_sector() as usize);
        let mut frame = summary.unwrap_or_else(|| Frame::with_capacity(0));
        frame.fill(header.summary.get(), header.stamp);
        let bytes = [header.as_bytes(), frame.finish(self.epoch, 0, 0).0].concat();
        // A large sector holds the header and the start of the summary. It is written again
        // while the segment has nothing else that could be lost with it.
        let (shared, rest) = bytes.split_at(sector.min(bytes.len()));
        if sector > SECTOR {
            self.write_durably(segment, 0, shared)?;
        }
        if !rest.is_empty() {
            self.write_durably(segment, sector as u64, rest)?;
        }
        Ok(())
    }

    pub(super) fn write_durably(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.medium.write(segment, offset, bytes)?;
        self.medium.sync(segment)
    }

    /// Returns whether the next segment exists. Waits for it if this one is nearly used up: a disk
    /// that is slow to make a segment is not full.
    fn has_next_segment(&mut self) -> bool {
        let (next, is_urgent) = (self.segment + 1, self.length - self.at < 3 * reserve(self.length));
        self.medium.prepare(next)
            || is_urgent && !self.medium.is_full() && self.medium.create(next).unwrap_or(false)
    }

    /// Returns how long a frame with accepted records may be, in bytes. [`Journal::commit`] takes
    /// any frame up to that length, and leaves enough space for promises. The result is 0 while the
    /// disk is full.
    pub fn room(&mut self) -> u64 {
        if self.failed.is_some() {
            return 0;
        }
        let fresh = match self.has_next_segment() {
            true => self.fresh_length() - SECTOR as u64 - summary_max(self.medium.segment_len()),
            false => 0,
        };
        let room = fresh.max(self.length - self.at).saturating_sub(reserve(self.medium.segment_len()));
        // The reserve has space for the stamps of the one frame that raises the format.
        if self.uses_stamps() { room / SECTOR as u64 * PAYLOAD as u64 } else { room }
    }

    /// Bytes of the log until now, also of what was deleted.
    pub fn volume(&self) -> u64 {
        self.segment.saturating_mul(self.medium.segment_len()).saturating_add(self.at)
    }

    /// Ends the journal. Everything committed is durable.
    pub fn into_medium(self) -> M {
        self.medium
    }

    /// The part of the [`reserve`] that promises leave to a frame that trims the log, in bytes: 64 KiB
    /// of 64 MiB. So a full disk can be freed however long it has been full.
    pub(super) fn trim_reserve(&self) -> u64 {
        reserve(self.medium.segment_len()) / 64 / SECTOR as u64 * SECTOR as u64
    }
}

/// The part of a segment that accepted records leave to promises, in bytes.
pub(super) fn reserve(segment: u64) -> u64 {
    (segment / SEGMENT_RESERVE).next_multiple_of(SECTOR as u64)
}
