//! The commands that wait to be submitted, in one buffer.

use super::{CallId, Command, KEPT_BYTES};
use crate::replica::door::Ruling;
use crate::replica::replies::RequestId;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

#[derive(Default)]
pub(super) struct CommandQueue {
    /// In the order of their ids.
    commands: VecDeque<QueuedCommand>,
    /// How many of them are only marked as withdrawn. To remove each at once would shift the others.
    withdrawn: usize,
    /// It also holds commands that have left, until [`CommandQueue::reclaim`].
    buffer: Vec<u8>,
    /// The length of all commands that wait.
    bytes: usize,
}

struct QueuedCommand {
    call: CallId,
    id: Option<RequestId>,
    is_validated: bool,
    is_withdrawn: bool,
    /// With the length of the command. The ruling's own bytes follow it in `place`.
    ruling: Ruling<u32>,
    /// The length of the exact form, with which `place` ends.
    exact: u32,
    place: Range<usize>,
}

impl CommandQueue {
    #[inline]
    pub fn len(&self) -> usize {
        self.commands.len() - self.withdrawn
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub fn push(&mut self, call: CallId, Command { id, bytes, is_validated, ruling, exact }: Command<'_>) {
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
        self.commands.push_back(QueuedCommand {
            call,
            id,
            is_validated,
            is_withdrawn: false,
            ruling,
            exact,
            place,
        });
    }

    /// Removes commands from the front for as long as `take` returns true.
    #[inline]
    pub fn take_while(&mut self, mut take: impl FnMut(CallId, Command<'_>) -> bool) {
        let mut taken = 0;
        for QueuedCommand { call, id, is_validated, is_withdrawn, ruling, exact, place } in &self.commands {
            if *is_withdrawn {
                taken += 1;
                self.withdrawn -= 1;
                continue;
            }
            let (mut bytes, exact) = self.buffer[place.clone()].split_at(place.len() - *exact as usize);
            let ruling = ruling.map(|length| {
                let result;
                (bytes, result) = bytes.split_at(*length as usize);
                result
            });
            if !take(*call, Command { id: *id, bytes, is_validated: *is_validated, ruling, exact }) {
                break;
            }
            taken += 1;
            self.bytes -= place.len();
        }
        self.commands.drain(..taken);
        self.reclaim();
    }

    /// Removes the commands of these calls, and returns how many there were.
    pub fn remove(&mut self, calls: &Range<CallId>) -> usize {
        let index = |call| self.commands.partition_point(|command| command.call < call);
        let range = index(calls.start)..index(calls.end);
        let mut count = 0;
        for command in self.commands.range_mut(range).filter(|command| !command.is_withdrawn) {
            command.is_withdrawn = true;
            self.bytes -= command.place.len();
            count += 1;
        }
        self.withdrawn += count;
        self.reclaim();
        count
    }

    /// Compacts the queue once half of its bytes or commands are unused, so each moves once on average.
    fn reclaim(&mut self) {
        if self.withdrawn < self.len() && self.buffer.len() < 2 * self.bytes + KEPT_BYTES {
            return;
        }
        self.commands.retain(|command| !command.is_withdrawn);
        self.withdrawn = 0;
        let mut end = 0;
        for QueuedCommand { place, .. } in &mut self.commands {
            self.buffer.copy_within(place.clone(), end);
            *place = end..end + place.len();
            end = place.end;
        }
        self.buffer.truncate(end);
        self.buffer.shrink_to(2 * end + KEPT_BYTES);
        self.commands.shrink_to(2 * self.commands.len() + KEPT_BYTES / size_of::<QueuedCommand>());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn withdrawals_in_any_order_compact_the_queue_only_when_it_has_halved() {
        let mut queue = CommandQueue::default();
        (0..1024).for_each(|call| queue.push(call, b"x"[..].into()));
        let (mut calls, mut compactions) = ((0..1024).map(|step| step * 7919 % 1024), 0);
        for call in calls.by_ref().take(1000) {
            let before = queue.commands.len();
            assert_eq!([(); 2].map(|()| queue.remove(&(call..call + 1))), [1, 0]);
            compactions += usize::from(queue.commands.len() < before);
        }
        assert_eq!((compactions, queue.len(), queue.bytes()), (5, 24, 24));
        let (mut left, mut taken) = (Vec::from_iter(calls), Vec::new());
        left.sort_unstable();
        queue.take_while(|call, _| {
            taken.push(call);
            true
        });
        assert_eq!((taken, queue.is_empty()), (left, true));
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
