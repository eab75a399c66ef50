//! The changes of a node that a program can wait for.

use crate::embed::wait::Signal;
use std::task::Waker;

#[derive(Default)]
pub struct NodeSignals {
    /// By whether the node leads.
    pub leadership: [Signal; 2],
    pub end: Signal,
}

impl NodeSignals {
    #[inline]
    pub fn turned(&self, is_leader: bool, wakers: &mut Vec<Waker>) {
        self.leadership[usize::from(is_leader)].raise(wakers);
    }

    pub fn ended(&self, wakers: &mut Vec<Waker>) {
        self.leadership.iter().chain([&self.end]).for_each(|signal| signal.raise(wakers));
    }
}
