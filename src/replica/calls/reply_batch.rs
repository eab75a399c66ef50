//! Replies on their way from the state machine to the callers, in one buffer.

use super::KEPT_BYTES;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use crate::service::Verdict;
use alloc::vec::Vec;
use core::ops::Range;

/// The replies to commands with the replica's own client id. A host gathers them while it applies,
/// which needs no lock, and then hands them to [`super::Calls::applied`].
#[derive(Default)]
pub struct ReplyBatch {
    pub(super) runs: Vec<ReplyRun>,
    pub(super) replies: ReplyBuffer,
    pub(super) last: Option<Position>,
}

/// Consecutive commands of one session that have the same verdict.
pub(super) struct ReplyRun {
    pub session: u64,
    pub sequences: Range<u64>,
    pub verdict: Verdict,
}

#[derive(Default)]
pub(super) struct ReplyBuffer {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

/// The replies to consecutive calls.
#[derive(Clone, Copy, Debug)]
pub struct ReplySlice<'a> {
    buffer: &'a [u8],
    start: usize,
    ends: &'a [usize],
}

impl ReplyBatch {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    #[inline]
    pub fn push(&mut self, command: &ValueOrigin, verdict: Verdict, reply: &[u8]) {
        let ValueOrigin { session, sequence, position, .. } = *command;
        match self.runs.last_mut() {
            Some(run) if (run.session, run.sequences.end, run.verdict) == (session, sequence, verdict) => {
                run.sequences.end += 1;
            }
            _ => self.runs.push(ReplyRun { session, sequences: sequence..sequence + 1, verdict }),
        }
        self.replies.push(reply);
        self.last = Some(position);
    }
}

impl ReplyBuffer {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    pub(super) fn push(&mut self, reply: &[u8]) {
        self.bytes.extend_from_slice(reply);
        self.ends.push(self.bytes.len());
    }

    /// Moves all replies of `other` to the end of this buffer.
    pub(super) fn append(&mut self, other: &mut ReplyBuffer) {
        if self.ends.is_empty() {
            return core::mem::swap(self, other);
        }
        let offset = self.bytes.len();
        self.bytes.append(&mut other.bytes);
        self.ends.extend(other.ends.drain(..).map(|end| offset + end));
    }

    pub(super) fn clear(&mut self) {
        self.ends.clear();
        self.bytes.clear();
        self.bytes.shrink_to(KEPT_BYTES);
    }

    pub(super) fn slice(&self, first: usize, count: usize) -> ReplySlice<'_> {
        ReplySlice { buffer: &self.bytes, start: 0, ends: &self.ends }.slice(first..first + count)
    }
}

impl<'a> ReplySlice<'a> {
    /// The empty reply to one read.
    pub const READ: ReplySlice<'static> = ReplySlice { buffer: &[], start: 0, ends: &[0] };

    /// The replies with these indices.
    #[inline]
    pub fn slice(self, range: Range<usize>) -> ReplySlice<'a> {
        let start = range.start.checked_sub(1).map_or(self.start, |before| self.ends[before]);
        ReplySlice { buffer: self.buffer, start, ends: &self.ends[range] }
    }

    /// All replies, back to back.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        &self.buffer[self.start..self.ends.last().map_or(self.start, |end| *end)]
    }

    /// Where each reply ends in [`ReplySlice::bytes`].
    #[inline]
    pub fn ends(self) -> impl Iterator<Item = usize> {
        self.ends.iter().map(move |end| end - self.start)
    }
}
