//! The acceptor's log as bytes: records, frames, segments, recovery. No file, no clock, no role.
//!
//! An acceptor collects what it must not forget in a [`Frame`], which is a sequence of records. The
//! journal writes it with one write, and makes it durable with one `fdatasync`, before any packet
//! leaves that depends on it. Meanwhile the acceptor fills the next frame. Frames follow each other
//! in segments of a fixed size.
//!
//! ```text
//! segment: │ header, 512 B: owner, epoch, first frame │ summary │ frame 17 │ frame 18 │ zeros … │ mark │
//! frame:   │ header, 64 B: epoch, number, chain, length │ record │ record │ … │ padding up to 512 │
//! record:  │ header, 48 B: check, body check, kind, instance, ballot │ body │ zeros up to 8 │
//! ```
//!
//! # Old batches
//!
//! An acceptor holds only the newest batches in memory, and reads the others from its log when
//! somebody asks for them ([`Journal::read`]). An [index] tells where they are. Each segment
//! begins with a [summary] of the log before it. So a restart reads the last summary and
//! what follows it, and takes no longer when the log is long.
//!
//! # Damage, or a power cut?
//!
//! Each frame begins in a new physical sector, so the journal never writes a durable byte again.
//! A frame *proves* the frames that were durable when its write began. Those are all earlier ones,
//! unless it is an [`Append`] that overlaps some. That tells two cases apart:
//!
//! - **Damage.** A frame cannot be read, and a later frame proves it. So it was durable once.
//! - **A torn tail.** A frame cannot be read, and nothing proves it. The power went while it was
//!   being written. No packet that depends on it or on a later frame has left, so recovery cuts
//!   all of them off.
//!
//! This costs a sector for a value that comes alone. A third would do if the journal wrote the last
//! sector again, with one record more. But a disk that loses power in the middle of a sector may
//! leave one that cannot be read. Then records would be lost on which packets depend.
//!
//! The last frames need a proof too. So the acceptor writes an empty frame when it has been
//! idle for a moment, or stops. Until then the sectors tell: a new segment is all zeros, and a disk writes a
//! sector whole or not at all. The header of a frame says how many of its sectors are zeros. So a
//! torn frame has more of them, and a damaged one has not. One flipped byte is never taken for a
//! power cut.
//!
//! The header of a segment is durable before its first frame is written. So it proves all earlier
//! frames in the same way. If the header is damaged, whatever stands behind it proves that there
//! were frames.
//!
//! # Reused segments
//!
//! From format 11 on, a trimmed segment [becomes a spare](Trim::reuse) without being filled with
//! zeros. Each sector has a [`Stamp`], and recovery reads those of the previous use as zeros. So all
//! of the above holds for such a segment, too.
//!
//! # Lost memory
//!
//! When the header of a segment, a frame or a record is damaged, nobody can tell what the acceptor
//! said. Its memory is *lost*. The journal guesses nothing: it sets the segments aside, and the
//! acceptor begins a new life. [`scan`] reads a log, and [`Journal`] writes it.
//!
//! The same holds when the newest segment is gone, which the closing mark of the one before reveals.
//! A directory's first log begins in segment 1, and no number is used twice. So a log without that
//! segment shows that the directory has held one before, however empty it is.
//!
//! # Checks
//!
//! The checks form a chain that begins with the epoch of the directory. So segments of an earlier
//! use of it never fit. A record's header has a check of its own. When only the body is damaged,
//! the acceptor still knows which instance it accepted in which ballot [FAST18 §3.3].

pub mod aligned;
mod append;
mod closing;
pub mod format2;
pub mod frame;
pub mod index;
pub mod medium;
mod overlap;
mod prefix;
mod read_only;
mod reading;
pub mod record;
mod recovery;
mod report;
mod reuse;
mod scan;
mod segment;
mod stamp;
pub mod summary;
mod view;

pub use append::Journal;
pub use frame::{Frame, FrameHeader};
pub use medium::{Features, Medium, SegmentSource};
pub use overlap::Append;
pub use prefix::LogPrefix;
pub use read_only::{ReadOnly, SegmentReader};
pub use reading::OldBatches;
pub use record::{LogCheckpoint, LogMembership, LogRecord, PeerMark};
pub use recovery::verify;
pub use report::{Damage, LogFault, LogPosition, Loss, OpenError, ScanReport};
pub use reuse::{Reuse, Trim};
pub use scan::{LogEnd, scan};
pub use segment::{
    FORMAT, FORMAT_EXTENDED, FORMAT_LEVEL_3, FORMAT_LEVEL_4, FORMAT_LEVEL_5, FORMAT_LEVEL_6, FORMAT_LEVEL_7,
    format_marker, format_of, is_readable, owner_of,
};
pub use stamp::Stamp;

use core::fmt;

/// A disk writes this many bytes whole or not at all. Frames begin at multiples of it.
pub const SECTOR: usize = 512;

/// The numbers of frames are below this, so counting on from a stored one cannot overflow.
const NUMBER_MAX: u64 = 1 << 63;

/// The acceptor that a log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The check of the configuration that all processes share: see `Conf::agreed`.
    pub cluster: u32,
    pub acceptor: u16,
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "acceptor {} of cluster {:08x}", self.acceptor, self.cluster)
    }
}

/// Receives the records of a log while it is opened.
pub trait Recall {
    /// Takes the next record.
    fn recall(&mut self, record: LogRecord<'_>);
    /// Forgets all records: some are lost, and nobody can tell which.
    fn forget(&mut self);
    /// The log is open.
    fn opened(&mut self, _log: OpenedLog) {}
}

/// What is known of a log beside its records.
#[derive(Clone, Copy, Debug)]
pub struct OpenedLog {
    /// See [`Journal::volume`].
    pub volume: u64,
    pub segment_len: u64,
    /// See [`ScanReport::level_2`].
    pub level_2: bool,
    /// See [`ScanReport::level`].
    pub level: u8,
    /// The directory has had records that it no longer holds, because they are trimmed or lost.
    pub has_past: bool,
}

#[cfg(test)]
pub(crate) mod tests;
