//! The storage that a journal needs: files, or a simulated disk.

use alloc::vec::Vec;

use super::{FORMAT, FORMAT_EXTENDED, FORMAT_LEVEL_3, FORMAT_LEVEL_4, FORMAT_LEVEL_5, FORMAT_LEVEL_6, Trim};
use crate::pure_std::io;
use wire::Batch;

/// Kinds of batches that an older release would take for damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Features {
    /// Batches of protocol level 2.
    pub level_2: bool,
    /// Batches of protocol level 3, which release 0.3.0 does not know either.
    pub level_3: bool,
    /// Batches of protocol level 4, which release 0.4.0 does not know.
    pub level_4: bool,
    /// Batches of protocol level 5, which release 0.5.0 does not know.
    pub level_5: bool,
    /// Batches of protocol level 6, which release 0.6.0 does not know.
    pub level_6: bool,
    /// Batches that release 0.1.0 decided: see [`wire::converted`].
    pub converted: bool,
}

impl Features {
    pub(super) fn of(batch: Batch<'_>) -> Features {
        // An acceptor may have missed the entry that raised the level.
        let has_digests = || batch.entries().any(|entry| entry.input_digest().is_some());
        Features {
            level_2: batch.level() > wire::level::BASE || has_digests(),
            level_3: batch.level() >= wire::level::MEMBERS,
            level_4: batch.level() >= wire::level::SHAPES,
            level_5: batch.level() >= wire::level::RECOVERIES,
            level_6: batch.level() >= wire::level::RULES,
            converted: wire::converted::is_converted(batch.as_bytes()),
        }
    }

    pub(super) fn with(self, other: Features) -> Features {
        Features {
            level_2: self.level_2 || other.level_2,
            level_3: self.level_3 || other.level_3,
            level_4: self.level_4 || other.level_4,
            level_5: self.level_5 || other.level_5,
            level_6: self.level_6 || other.level_6,
            converted: self.converted || other.converted,
        }
    }

    /// The format of a log that has these features.
    pub fn format(self) -> u32 {
        match self {
            Features { level_6: true, .. } => FORMAT_LEVEL_6,
            Features { level_5: true, .. } => FORMAT_LEVEL_5,
            Features { level_4: true, .. } => FORMAT_LEVEL_4,
            Features { level_3: true, .. } => FORMAT_LEVEL_3,
            Features { level_2: true, .. } | Features { converted: true, .. } => FORMAT_EXTENDED,
            _ => FORMAT,
        }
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
