//! What a log amounts to apart from its batches. Each segment begins with that, so that a restart
//! need not read all the segments before.
//!
//! The summary is a frame with the number 0, behind the header of the segment. It repeats what the
//! frames before it say, and adds where recovery may begin, and which instances the last segment
//! holds. Nothing depends on it: if it is damaged, recovery begins with an earlier one, or reads the
//! whole log.

use super::index::LogIndex;
use super::record::{LogCheckpoint, LogMembership, LogRecord, PeerMark};
use super::{Frame, LogPosition, SECTOR};
use crate::limits::{CHECKPOINTS_KEPT, SEGMENT_SUMMARY};
use alloc::collections::VecDeque;
use wire::{Ballot, LIVES_MAX};

/// How long the summary of a segment of this length may be, in bytes. In a short segment there is no
/// room for one.
pub const fn summary_max(segment: u64) -> u64 {
    segment / SEGMENT_SUMMARY / SECTOR as u64 * SECTOR as u64
}

/// Everything that records say, apart from batches.
#[derive(Clone, Debug, Default, Hash)]
pub struct Summary {
    pub promised: Ballot,
    /// `None`: nothing was ever written of it.
    pub membership: Option<LogMembership>,
    /// Every instance below is decided.
    pub decided_until: u64,
    /// The instance below which the log is trimmed, and the first segment that is needed.
    trimmed: (u64, u64),
    /// Those to which the acceptor may trim its log, ascending.
    pub checkpoints: VecDeque<LogCheckpoint>,
    pub latest_checkpoint: Option<LogCheckpoint>,
    /// The latest mark of each peer, the newest last.
    pub peers: heapless::Vec<PeerMark, LIVES_MAX>,
}

impl Summary {
    /// Takes the next record.
    pub fn take(&mut self, record: &LogRecord<'_>) {
        match record {
            LogRecord::Promised { ballot }
            | LogRecord::Accepted { ballot, .. }
            | LogRecord::Damaged { ballot, .. } => self.promised = self.promised.max(*ballot),
            LogRecord::Decided { until } => self.decided_until = self.decided_until.max(*until),
            LogRecord::Membership(membership) => self.membership = Some(membership.clone()),
            LogRecord::Trimmed { until, segment } => self.trim(*until, *segment),
            LogRecord::Checkpoint(checkpoint) => self.checkpoint(*checkpoint),
            LogRecord::Peer(mark) => self.peer(*mark),
            LogRecord::Settled { .. } | LogRecord::Index { .. } => {}
        }
    }

    /// Takes what later records amount to.
    pub fn join(&mut self, later: &Summary) {
        self.promised = self.promised.max(later.promised);
        self.decided_until = self.decided_until.max(later.decided_until);
        if later.membership.is_some() {
            self.membership.clone_from(&later.membership);
        }
        let checkpoints = later.checkpoints.iter().chain(&later.latest_checkpoint);
        checkpoints.for_each(|checkpoint| self.checkpoint(*checkpoint));
        later.peers.iter().for_each(|mark| self.peer(*mark));
        self.trim(later.trimmed.0, later.trimmed.1);
    }

    /// The oldest mark gives way, because it belongs to a voter that has left.
    fn peer(&mut self, mark: PeerMark) {
        self.peers.retain(|known| known.id != mark.id);
        if self.peers.is_full() {
            self.peers.remove(0);
        }
        self.peers.push(mark).expect("there is room");
    }

    fn trim(&mut self, until: u64, segment: u64) {
        self.trimmed = self.trimmed.max((until, segment));
        self.decided_until = self.decided_until.max(until);
        while self.checkpoints.front().is_some_and(|checkpoint| checkpoint.at < self.trimmed.0) {
            self.checkpoints.pop_front();
        }
    }

    fn checkpoint(&mut self, checkpoint: LogCheckpoint) {
        if self.latest_checkpoint.is_none_or(|latest| latest.at < checkpoint.at) {
            self.latest_checkpoint = Some(checkpoint);
        }
        // After damage, an acceptor may go on from an older checkpoint that was no trim point before.
        if checkpoint.trims
            && checkpoint.at >= self.trimmed.0
            && let Err(index) = self.checkpoints.binary_search_by_key(&checkpoint.at, |known| known.at)
        {
            self.checkpoints.insert(index, checkpoint);
        }
        if self.checkpoints.len() > CHECKPOINTS_KEPT {
            self.checkpoints.pop_front(); // the acceptor does not go back to it any more
        }
    }

    /// Segments below this one are trimmed.
    pub(super) fn first_needed_segment(&self) -> u64 {
        self.trimmed.1
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        let mut checkpoints = core::mem::take(&mut self.checkpoints);
        checkpoints.clear(); // its memory is used again
        *self = Summary { checkpoints, ..Summary::default() };
    }

    /// Makes the frame with which `segment` begins. `None`: nothing is known yet.
    pub fn frame(&self, segment: u64, index: &LogIndex) -> Option<Frame> {
        let membership = self.membership.as_ref()?;
        let mut frame = Frame::with_capacity(0);
        frame.promised(self.promised);
        frame.standing(membership);
        self.peers.iter().for_each(|mark| frame.peer(mark));
        frame.decided(self.decided_until);
        if self.trimmed.0 > 0 {
            frame.trimmed(self.trimmed.0);
            frame.needs(self.trimmed.1);
        }
        let checkpoints = self.checkpoints.iter().chain(&self.latest_checkpoint);
        checkpoints.for_each(|checkpoint| frame.checkpoint(checkpoint));
        let undecided = index.first_with(self.decided_until);
        frame.settled(self.decided_until, undecided.unwrap_or(LogPosition { segment, offset: 0 }));
        let before = segment.saturating_sub(1);
        let blocks = index.of(before);
        // There are more only where damage has left many gaps. Then the segment itself must be read.
        if size_of_val(blocks) <= u16::MAX.into() {
            frame.index(before, blocks);
        }
        Some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_that_is_written_again_as_a_trim_point_becomes_one() {
        let checkpoint = |at, trims| {
            LogRecord::Checkpoint(LogCheckpoint { at, first: at, until: at + 1, volume: 0, trims })
        };
        let mut summary = Summary::default();
        for record in [
            checkpoint(128, true),
            checkpoint(448, false),
            checkpoint(512, true),
            checkpoint(448, true),
            LogRecord::Trimmed { until: 448, segment: 1 },
            checkpoint(128, true),
            checkpoint(512, true),
        ] {
            summary.take(&record);
        }
        assert_eq!(summary.checkpoints.iter().map(|known| known.at).collect::<Vec<_>>(), [448, 512]);
        assert_eq!(summary.latest_checkpoint.map(|latest| latest.at), Some(512));
    }
}
