//! The values that a replica has read, and may not apply before a verdict.

use crate::limits::FAILURE_BACKLOG;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use alloc::boxed::Box;
use alloc::collections::VecDeque;

pub type HeldValue = (ValueOrigin, Box<[u8]>);

#[derive(Default)]
pub(super) struct Backlog {
    values: VecDeque<HeldValue>,
    bytes: usize,
    /// It has dropped its values, so the replica must read them again.
    is_dropped: bool,
}

impl Backlog {
    pub fn push_back(&mut self, origin: &ValueOrigin, value: &[u8]) {
        if self.is_dropped || self.bytes > FAILURE_BACKLOG {
            return self.drop_all();
        }
        self.bytes += size_of::<HeldValue>() + value.len();
        self.values.push_back((*origin, value.into()));
    }

    pub fn push_front(&mut self, origin: &ValueOrigin, value: &[u8]) {
        self.bytes += size_of::<HeldValue>() + value.len();
        self.values.push_front((*origin, value.into()));
    }

    pub fn pop_front(&mut self) -> Option<HeldValue> {
        self.values.pop_front().inspect(|(_, value)| self.bytes -= size_of::<HeldValue>() + value.len())
    }

    pub fn drop_all(&mut self) {
        *self = Backlog { is_dropped: true, ..Backlog::default() };
    }

    pub fn is_dropped(&self) -> bool {
        self.is_dropped
    }

    /// Whether the replica has applied all that it has read.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.values.is_empty() && !self.is_dropped
    }

    pub fn iter(&self) -> impl Iterator<Item = &HeldValue> {
        self.values.iter()
    }

    /// The positions of its first and its last value.
    pub fn ends(&self) -> Option<(Position, Position)> {
        Some((self.values.front()?.0.position, self.values.back()?.0.position))
    }
}
