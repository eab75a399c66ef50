//! The result of reading a log, and its text for people.

use alloc::vec::Vec;

use super::Owner;
use crate::pure_std::io;
use core::fmt;
use wire::Ballot;

/// Where something stands in a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    pub segment: u64,
    /// In bytes, from the beginning of the segment.
    pub offset: u64,
}

/// The result of reading a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanReport {
    /// The owner of the log. `None`: no header names one, as in a new log.
    pub owner: Option<Owner>,
    /// The format of the last segment. 0: there is none.
    pub format: u32,
    /// Whether the log has ever stored a batch of protocol level 2.
    pub level_2: bool,
    /// The highest protocol level from 3 on that the log has ever stored, or 0.
    pub level: u8,
    /// The number that seeds the checks, drawn anew for each use of the directory. 0: none yet.
    pub epoch: u64,
    /// Segments that belong to the log. A segment that was made and not used yet does not count.
    pub segments: u64,
    /// Frames whose headers are whole. Bodies may be damaged.
    pub frames: u64,
    /// Records in those frames.
    pub records: u64,
    /// The length of those frames, in bytes.
    pub bytes: u64,
    /// Every place that is not as it was written, in the order of the log.
    pub damage: Vec<Damage>,
}

/// A place in a log that is not as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub place: LogPosition,
    pub what: LogFault,
}

/// How a part of a log differs from what was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogFault {
    /// Bytes after the end of the log, up to the last one that is not zero, are no whole frame.
    /// They were being written when the power went, and nothing depends on them.
    TornTail { bytes: u64 },
    /// The body of an accepted record is damaged. `repaired`: a later record holds the instance
    /// again.
    Body { instance: u64, ballot: Ballot, decided: bool, repaired: bool },
    /// The padding of a frame is damaged. No record is touched.
    Padding,
    /// The summary at the beginning of a segment is damaged. It only repeats what records say.
    Summary,
    /// Bytes that belong to no frame are not zero, in a segment that is full or was not used yet.
    Unused { bytes: u64 },
    /// A loss in the part of the log that a summary stands for. It costs only decided values.
    OldValues(Loss),
    /// Records are missing or unreadable, and nobody can tell which.
    Lost(Loss),
}

/// Why nobody can tell what an acceptor said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The segment before this one is missing.
    Missing,
    /// The log reached this segment, which is missing or blank now.
    End,
    /// The header of a segment is damaged.
    SegmentHeader,
    /// The segment is shorter than when it was made.
    Shorter { length: u64 },
    /// The segment belongs to another use of the directory.
    OtherEpoch,
    /// The frame with this number was written here, and cannot be read.
    Frame { number: u64 },
    /// The header of a record is damaged, or a body that no other acceptor has.
    Record,
}

impl ScanReport {
    /// Returns whether everything is as it was written.
    pub fn is_clean(&self) -> bool {
        self.damage.is_empty()
    }

    /// Returns whether nobody can tell what this acceptor said.
    pub fn lost(&self) -> bool {
        self.damage.iter().any(|finding| matches!(finding.what, LogFault::Lost(_)))
    }

    /// Returns whether there was no log at all.
    pub fn is_new(&self) -> bool {
        self.segments == 0 && !self.lost()
    }
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segment {}, byte {}", self.segment, self.offset)
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.what)
    }
}

impl fmt::Display for LogFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogFault::TornTail { bytes } => write!(
                f,
                "torn tail: an incomplete write left {bytes} bytes after the end of the log; nothing that \
                 was acknowledged depends on them"
            ),
            LogFault::Body { instance, ballot, decided, repaired } => {
                let known = if *decided { ", known decided," } else { "" };
                write!(f, "damaged: what was accepted for instance {instance} in ballot {ballot}{known} ")?;
                f.write_str(match repaired {
                    true => "cannot be read; a later record repairs it",
                    false => "cannot be read; only other acceptors can have it",
                })
            }
            LogFault::Padding => f.write_str("damaged: padding; no record is affected"),
            LogFault::Summary => {
                f.write_str("damaged: the summary of the log before this segment; no record is affected")
            }
            LogFault::Unused { bytes } => {
                write!(f, "unused space holds {bytes} bytes that should be zeros; no record is affected")
            }
            LogFault::OldValues(loss) => write!(f, "damaged: {loss}; only decided values are affected"),
            LogFault::Lost(loss) => write!(f, "lost: {loss}"),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Loss::Missing => f.write_str("a segment before this one is missing"),
            Loss::End => f.write_str("the newest segment is missing or blank"),
            Loss::SegmentHeader => f.write_str("the header of the segment is damaged"),
            Loss::Shorter { length } => write!(f, "the segment ends here, and was {length} bytes long"),
            Loss::OtherEpoch => {
                f.write_str("the segment belongs to an earlier or later log in this directory")
            }
            Loss::Frame { number } => write!(f, "frame {number} was written whole, and is damaged"),
            Loss::Record => f.write_str("the header of a record is damaged"),
        }
    }
}

/// Why a log was not opened. The log is unchanged.
#[derive(Debug)]
pub enum OpenError {
    /// The log belongs to another acceptor or cluster.
    Foreign { found: Owner, expected: Owner },
    /// The log has another version of the format.
    Version { found: u32 },
    /// There is no space for the first segment.
    NoSpace,
    /// The disk failed.
    Io(io::Error),
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> OpenError {
        OpenError::Io(error)
    }
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OpenError::Foreign { found, expected } if found.cluster == expected.cluster => write!(
                f,
                "this directory holds the log of acceptor {}, not of acceptor {}; give each acceptor a \
                 directory of its own (`%i` in its name stands for the id)",
                found.acceptor, expected.acceptor
            ),
            OpenError::Foreign { found, expected } => write!(
                f,
                "this directory holds the log of {found}, but this process is {expected}; name another \
                 directory, or go back to the groups, acceptors and mtu that it was written with"
            ),
            OpenError::Version { found } if *found > super::FORMAT_LEVEL_7 => write!(
                f,
                "a newer release wrote this log: it has format {found}, and this program knows formats up to {}; \
                 nothing was changed, so install the newer release again",
                super::FORMAT_LEVEL_7
            ),
            OpenError::Version { found } => write!(
                f,
                "this is a log of format {found}, and this program knows format {}; use the program that wrote \
                 it, or name another directory",
                super::segment::FORMAT
            ),
            OpenError::NoSpace => {
                f.write_str("there is no space for a log; free some, or name another directory")
            }
            OpenError::Io(error) => write!(f, "{error}"),
        }
    }
}

impl core::error::Error for OpenError {}
