//! Counts the packets that a capture is known to lack.

use super::CapturedDatagram;
use std::fmt;

/// Follows a number in the comment of a trace whose disk was too slow.
const UNWRITTEN: &str = " packets are left out here";

/// Whether packets may be missing from the capture at this datagram, although they have arrived. A trace
/// says so, and any other capture may have cut off packets that the kernel had joined.
pub(crate) fn omits_packets(CapturedDatagram { note, truncated, .. }: &CapturedDatagram) -> bool {
    note.comment.as_ref().is_some_and(|comment| comment.contains(UNWRITTEN))
        || truncated.is_some() && note.process.is_none()
}

/// What is missing from a capture, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CaptureGaps {
    /// Datagrams that the kernel dropped before the recording program read them.
    pub dropped: u64,
    /// Packets that a process left out of its trace, because the disk was too slow.
    pub unwritten: u64,
    /// How often a followed file was rotated again before its reader had opened it.
    pub overruns: u64,
    /// The trace ends before its process did, because a write failed.
    pub ends_early: bool,
}

impl CaptureGaps {
    /// The gap that a comment on the statistics of a trace describes. The counters beside the comment
    /// lack the unwritten packets, and include the drops of earlier files.
    pub(super) fn from_comment(comment: &str) -> CaptureGaps {
        let count =
            |before: &str, after: &str| comment.strip_prefix(before)?.split_once(after)?.0.parse().ok();
        CaptureGaps {
            dropped: count("the kernel dropped ", " datagrams").unwrap_or(0),
            unwritten: count("", UNWRITTEN).unwrap_or(0),
            overruns: 0,
            ends_early: comment == wire::pcapng::WRITE_FAILED,
        }
    }
}

impl std::ops::Add for CaptureGaps {
    type Output = CaptureGaps;

    /// Saturates, because a damaged file may state any number.
    fn add(self, other: CaptureGaps) -> CaptureGaps {
        CaptureGaps {
            dropped: self.dropped.saturating_add(other.dropped),
            unwritten: self.unwritten.saturating_add(other.unwritten),
            overruns: self.overruns.saturating_add(other.overruns),
            ends_early: self.ends_early || other.ends_early,
        }
    }
}

impl fmt::Display for CaptureGaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CaptureGaps { dropped, unwritten, overruns, ends_early } = *self;
        let sentences = [
            (
                dropped,
                format!("the kernel dropped {dropped} of the datagrams, because they were not read in time"),
            ),
            (
                unwritten,
                format!("the trace is missing {unwritten} of the packets, because its disk was too slow"),
            ),
            (overruns, "the file was rotated faster than it was read, so packets may be missing".into()),
            (ends_early.into(), "the trace ends early, because a write failed, as on a full disk".into()),
        ];
        let sentences = sentences.into_iter().filter_map(|(count, sentence)| (count > 0).then_some(sentence));
        f.write_str(&sentences.collect::<Vec<_>>().join("; "))
    }
}
