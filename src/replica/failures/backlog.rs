//! The values that a replica has read, and may not apply before a verdict or a stamp.

use crate::limits::FAILURE_BACKLOG;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use alloc::boxed::Box;
use alloc::collections::VecDeque;

pub(super) type HeldValue = (ValueOrigin, Box<[u8]>);

#[derive(Default)]
pub(super) struct Backlog {
    values: VecDeque<HeldValue>,
    bytes: usize,
    /// It has dropped its values, so the replica must read them again.
    is_dropped: bool,
}

impl Backlog {
    pub(super) fn push_back(&mut self, origin: &ValueOrigin, value: &[u8]) {
        if self.is_dropped || self.bytes > FAILURE_BACKLOG {
            return self.drop_all();
        }
        self.bytes += size_of::<HeldValue>() + value.len();
        self.values.push_back((*origin, value.into()));
    }

    pub(super) fn push_front(&mut self, origin: &ValueOrigin, value: &[u8]) {
        self.bytes += size_of::<HeldValue>() + value.len();
        self.values.push_front((*origin, value.into()));
    }

    pub(super) fn pop_front(&mut self) -> Option<HeldValue> {
        self.values.pop_front().inspect(|(_, value)| self.bytes -= size_of::<HeldValue>() + value.len())
    }

    pub(super) fn drop_all(&mut self) {
        *self = Backlog { is_dropped: true, ..Backlog::default() };
    }

    pub(super) fn is_dropped(&self) -> bool {
        self.is_dropped
    }

    /// Whether the replica has applied all that it has read.
    #[inline]
    pub(super) fn is_settled(&self) -> bool {
        self.values.is_empty() && !self.is_dropped
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &HeldValue> {
        self.values.iter()
    }

    /// The positions of its first and its last value.
    pub(super) fn ends(&self) -> Option<(Position, Position)> {
        Some((self.values.front()?.0.position, self.values.back()?.0.position))
    }
}
