//! The commands that wait to be submitted, in one buffer.

use super::wait_list::WaitList;
use super::{CallId, Command, KEPT_BYTES};
use crate::door::Ruling;
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::replies::RequestId;
use alloc::vec::Vec;
use core::ops::Range;

/// The buffer keeps the memory that it has needed within about this time. Growing it again in each round would
/// copy it, and touch new pages.
const SPARE_TIME: Nanos = 500 * MS;

#[derive(Default)]
pub(super) struct CommandQueue {
    commands: WaitList<QueuedCommand>,
    /// It also holds commands that have left, until [`CommandQueue::reclaim`].
    buffer: Vec<u8>,
    /// The length of all commands that wait.
    bytes: usize,
    /// The buffer's greatest length since [`CommandQueue::release_spare`] has last looked, and when that was.
    peak: usize,
    peak_since: Nanos,
}

struct QueuedCommand {
    id: Option<RequestId>,
    is_validated: bool,
    /// With the length of the command. The ruling's own bytes follow it in `place`.
    ruling: Ruling<u32>,
    /// The length of the exact form, with which `place` ends.
    exact: u32,
    place: Range<usize>,
}

impl CommandQueue {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.commands.len()
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub(super) fn push(
        &mut self,
        call: CallId,
        Command { id, bytes, is_validated, ruling, exact }: Command<'_>,
    ) {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(bytes);
        let ruling = ruling.map(|result| {
            self.buffer.extend_from_slice(result);
            bytes.len() as u32
        });
        if !exact.is_empty() {
            self.buffer.extend_from_slice(exact);
        }
        let (place, exact) = (start..self.buffer.len(), exact.len() as u32);
        self.bytes += place.len();
        self.commands.push(call, QueuedCommand { id, is_validated, ruling, exact, place });
    }

    /// Removes commands from the front for as long as `take` returns true.
    #[inline]
    pub(super) fn take_while(&mut self, mut take: impl FnMut(CallId, Command<'_>) -> bool) {
        self.commands.take_while(|call, QueuedCommand { id, is_validated, ruling, exact, place }| {
            let (mut bytes, exact) = self.buffer[place.clone()].split_at(place.len() - *exact as usize);
            let ruling = ruling.map(|length| {
                let result;
                (bytes, result) = bytes.split_at(*length as usize);
                result
            });
            let is_taken = take(call, Command { id: *id, bytes, is_validated: *is_validated, ruling, exact });
            self.bytes -= if is_taken { place.len() } else { 0 };
            is_taken
        });
        self.reclaim();
    }

    /// Removes the commands of these calls, and returns how many there were.
    pub(super) fn remove(&mut self, calls: &Range<CallId>) -> usize {
        let count = self.commands.remove(calls, |command| self.bytes -= command.place.len());
        self.reclaim();
        count
    }

    /// Frees the memory that no recent round of calls has needed.
    #[inline]
    pub(super) fn release_spare(&mut self, now: Nanos) {
        if now >= self.peak_since + SPARE_TIME {
            self.buffer.shrink_to(2 * self.peak.max(self.buffer.len()) + KEPT_BYTES);
            (self.peak, self.peak_since) = (0, now);
        }
    }

    /// Compacts the buffer once half of it is unused, so each byte moves once on average.
    fn reclaim(&mut self) {
        self.peak = self.peak.max(self.buffer.len());
        let slack = KEPT_BYTES.max(self.buffer.capacity() / 2);
        if !self.is_empty() && self.buffer.len() < 2 * self.bytes + slack {
            return;
        }
        let mut end = 0;
        for QueuedCommand { place, .. } in self.commands.iter_mut() {
            self.buffer.copy_within(place.clone(), end);
            *place = end..end + place.len();
            end = place.end;
        }
        self.buffer.truncate(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn the_buffer_keeps_its_memory_between_rounds_and_frees_it_after_the_last() {
        let (mut queue, mut call) = (CommandQueue::default(), 0);
        let mut capacity_after = |commands: usize, now: Nanos| {
            for _ in 0..commands {
                queue.push(call, [0; 1024][..].into());
                call += 1;
            }
            queue.take_while(|_, _| true);
            queue.release_spare(now);
            queue.buffer.capacity()
        };
        assert!((0..8).all(|round| capacity_after(4096, round * SPARE_TIME / 2) >= 4096 * 1024));
        capacity_after(1, 5 * SPARE_TIME);
        assert!(capacity_after(1, 6 * SPARE_TIME) <= KEPT_BYTES + 2048);
    }

    #[test]
    fn commands_that_stay_survive_while_the_buffer_forgets_all_others() {
        let mut queue = CommandQueue::default();
        let bytes = |call: CallId| vec![call as u8; if call.is_multiple_of(100) { 10 } else { 100_000 }];
        for call in 0..300 {
            queue.push(call, bytes(call)[..].into());
            if !call.is_multiple_of(100) {
                assert_eq!(queue.remove(&(call..call + 1)), 1);
            }
            assert!(queue.buffer.len() < 2 * KEPT_BYTES);
        }
        assert_eq!((queue.len(), queue.bytes()), (3, 30));
        let mut taken = Vec::new();
        queue.take_while(|call, command| {
            taken.push(call);
            command.bytes == bytes(call)
        });
        assert_eq!((taken, queue.bytes(), queue.buffer.len()), (vec![0, 100, 200], 0, 0));
    }
}
