//! The storage that a journal needs: files, or a simulated disk.

use alloc::vec::Vec;

use super::{
    FORMAT, FORMAT_EXTENDED, FORMAT_LEVEL_3, FORMAT_LEVEL_4, FORMAT_LEVEL_5, FORMAT_LEVEL_6, FORMAT_LEVEL_7,
    Trim,
};
use crate::pure_std::io;
use wire::Batch;

/// The protocol levels that have a format of their own.
const LEVEL_FORMATS: [(u8, u32); 5] =
    [(3, FORMAT_LEVEL_3), (4, FORMAT_LEVEL_4), (5, FORMAT_LEVEL_5), (6, FORMAT_LEVEL_6), (7, FORMAT_LEVEL_7)];

/// Kinds of batches that an older release would take for damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Features {
    /// Batches of protocol level 2. Segments store this as a flag, and a member list alone does not set it.
    pub level_2: bool,
    /// The highest protocol level from 3 on, or 0. Each of those levels has a format of its own.
    pub level: u8,
    /// Batches that release 0.1.0 decided: see [`wire::converted`].
    pub converted: bool,
}

impl Features {
    pub(super) fn of(batch: Batch<'_>) -> Features {
        // An acceptor may have missed the entry that raised the level.
        let has_digests = || batch.entries().any(|entry| entry.input_digest().is_some());
        Features {
            level_2: batch.level() > wire::level::stored::BASE || has_digests(),
            level: if batch.level() >= wire::level::stored::MEMBERS { batch.level() } else { 0 },
            converted: wire::converted::is_converted(batch.as_bytes()),
        }
    }

    #[inline]
    pub(super) fn with(self, other: Features) -> Features {
        Features {
            level_2: self.level_2 || other.level_2,
            level: self.level.max(other.level),
            converted: self.converted || other.converted,
        }
    }

    /// The format of a log that has these features.
    pub fn format(self) -> u32 {
        match LEVEL_FORMATS.iter().rfind(|(level, _)| *level <= self.level) {
            Some((_, format)) => *format,
            None if self.level_2 || self.converted => FORMAT_EXTENDED,
            None => FORMAT,
        }
    }

    /// The [`Features::level`] that a segment of this format shows.
    pub(super) fn level_of(format: u32) -> u8 {
        LEVEL_FORMATS.iter().rfind(|(_, first)| *first <= format).map_or(0, |(level, _)| *level)
    }
}

/// Segments to read. Code that only reads a log gets this, and so cannot write.
pub trait SegmentSource {
    /// Lists the numbers of all segments, ascending.
    fn segments(&mut self) -> io::Result<Vec<u64>>;

    /// Returns the length of a segment in bytes. A scan asks this before it reads the segment.
    fn length(&mut self, segment: u64) -> io::Result<u64>;

    /// Fills `bytes` with what a segment holds from `offset` on.
    ///
    /// # Errors
    /// When the disk fails, or the segment ends before.
    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()>;

    /// Whether something beside the segments shows that records were written here.
    fn has_held_log(&mut self) -> bool {
        false
    }

    /// Reads all bytes of a segment. Recovery does not, because that takes too much memory.
    fn read(&mut self, segment: u64) -> io::Result<Vec<u8>> {
        let mut bytes = alloc::vec![0; self.length(segment)? as usize];
        self.read_at(segment, 0, &mut bytes).map(|()| bytes)
    }
}

/// A directory of segments. The engine keeps them in files. The simulator has a disk that forgets
/// what was not synced, tears writes and flips bits.
pub trait Medium: SegmentSource {
    /// The length of new segments in bytes, a multiple of [`super::SECTOR`].
    fn segment_len(&self) -> u64;

    /// The bytes that the disk writes as one, a multiple of [`super::SECTOR`] that divides
    /// [`Medium::segment_len`]. The journal begins each write in a new physical sector.
    fn physical_sector(&self) -> u64 {
        super::SECTOR as u64
    }

    /// Returns whether the last attempt to make a segment failed. If not, a segment that is not
    /// prepared yet is worth waiting for.
    fn is_full(&self) -> bool {
        true
    }

    /// Makes sure, durably and for good, that releases without these features refuse the medium.
    /// A medium that no other release can open need not do anything.
    fn require(&mut self, _features: Features) -> io::Result<()> {
        Ok(())
    }

    /// Returns whether [`Medium::create`] of this segment would succeed at once. If not, begins to
    /// make space in the background. The caller asks in every turn, so this must be cheap.
    fn prepare(&mut self, segment: u64) -> bool;

    /// Makes a segment unless it exists, and extends one that is too short. Its name and length are
    /// durable when this returns, and so are its bytes: zeros, or what [`Trim::reuse`] has left.
    /// Recovery takes all else for written. Returns `false` when there is no space now.
    ///
    /// # Errors
    /// When the disk fails in another way.
    fn create(&mut self, segment: u64) -> io::Result<bool>;

    /// Writes to a segment.
    ///
    /// # Errors
    /// When the disk fails. The caller does not try again.
    fn write(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes everything durable that this process, or an earlier one, wrote to a segment.
    ///
    /// # Errors
    /// When the disk fails. The caller never tries again: the kernel may have dropped what it
    /// failed to write.
    fn sync(&mut self, segment: u64) -> io::Result<()>;

    /// Begins to delete the trimmed segments, or to [reuse](Trim::reuse) them. The lowest goes first,
    /// durably, so that those that are left when the power fails follow each other.
    fn delete(&mut self, trim: Trim);

    /// Moves all segments below this number out of the way, durably. A person may look at them, or
    /// remove them. The lowest goes first, so that an interrupted move leaves no log that looks
    /// whole.
    fn set_aside(&mut self, below: u64) -> io::Result<()>;
}
