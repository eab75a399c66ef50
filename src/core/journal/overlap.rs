//! Lets the writes of several frames overlap, from format 14 on.
//!
//! The journal gives a frame its place and its checks without any I/O, and somebody else writes and syncs it.
//! Such writes end in any order. A frame counts as durable only together with all earlier ones, because
//! recovery stops at the first frame that is torn.
//!
//! A power cut can now leave a whole frame behind a torn one. So a frame that begins before all earlier ones
//! are durable [names](super::FrameHeader::durable_until) the oldest of those, and proves only the frames
//! below. Any other write or read waits until the appends have ended.

use super::append::reserve;
use super::{FORMAT_LEVEL_7, Frame, Journal, LogPosition, Medium};
use crate::limits::WRITES_MAX;

/// A frame that only needs one write and one sync. Several may be out at once.
#[derive(Debug)]
pub struct Append {
    pub place: LogPosition,
    number: u64,
    frame: Frame,
}

/// Whether each append has been synced, from the oldest one that does not count as durable yet.
pub(super) type AppendQueue = heapless::Deque<bool, WRITES_MAX>;

impl Append {
    /// The bytes to write.
    pub fn bytes(&self) -> &[u8] {
        self.frame.bytes()
    }
}

impl<M: Medium> Journal<M> {
    /// Whether [`Journal::seal`] takes this frame. A frame needs [`Journal::commit`] if it changes the files or
    /// the format, or if [`Journal::room`] might wait for a segment afterwards.
    ///
    /// So does a change of membership. The disk must not name a new life while packets of the old one still wait.
    pub fn is_routine(&mut self, frame: &Frame) -> bool {
        // One more sector has room for the record that tells of the overlap.
        let left = self.length.saturating_sub(self.end_of(frame) + self.medium.physical_sector());
        self.failed.is_none()
            && self.features.format() >= FORMAT_LEVEL_7
            && self.features.with(frame.features()) == self.features
            && frame.trims().is_none()
            && !frame.has_membership()
            && (left >= 3 * reserve(self.length)
                || left > self.trim_reserve() && self.medium.prepare(self.segment + 1))
    }

    /// Makes a [routine](Journal::is_routine) frame the next one of the log. The caller writes and syncs it.
    pub fn seal(&mut self, mut frame: Frame) -> Append {
        let number = self.number;
        if self.has_appends() {
            frame.note_overlap(self.durable_until());
        }
        let (place, _) = self.place(&mut frame);
        self.appends.push_back(false).expect("the acceptor begins no more writes");
        Append { place, number, frame }
    }

    /// Takes back an append that was written and synced. Returns its frame, which is empty now.
    pub fn note_synced(&mut self, Append { number, mut frame, .. }: Append) -> Frame {
        let at = (number - self.durable_until()) as usize;
        *self.appends.iter_mut().nth(at).expect("the append was out") = true;
        frame.clear();
        frame
    }

    /// Returns true once for each append, in their order, when that one and all before it are synced.
    pub fn take_durable(&mut self) -> bool {
        let is_durable = self.appends.front() == Some(&true);
        is_durable && self.appends.pop_front().is_some()
    }

    /// The segment that the next append goes to.
    pub fn segment(&self) -> u64 {
        self.segment
    }

    /// Whether any append does not count as durable yet.
    #[inline]
    pub fn has_appends(&self) -> bool {
        !self.appends.is_empty()
    }

    /// The number of the first frame that does not count as durable.
    fn durable_until(&self) -> u64 {
        self.number - self.appends.len() as u64
    }
}
