//! Where a replica posts the events of its service for subscribers.

use crate::embed::Error;
use crate::embed::sync::{Mutex, lock};
use crate::embed::wait::wake_all;
use paxos_replica::events::{EventBoard, EventId, EventTail};
use std::mem;
use std::sync::OnceLock;
use std::task::Waker;

/// No other lock is taken while the board's is held.
#[derive(Default)]
pub struct SharedBoard {
    pub board: Mutex<EventBoard>,
    pub end: OnceLock<Error>,
}

impl SharedBoard {
    /// Call this before the state machine's lock is released, so that a read sees the id of its own state.
    pub fn publish(&self, tail: &EventTail) {
        lock(&self.board).publish(tail);
    }

    /// Those of the subscribers that have news.
    pub fn take_wakers(&self) -> Vec<Waker> {
        mem::take(&mut lock(&self.board).due)
    }

    pub fn wake(&self) {
        wake_all(self.take_wakers());
    }

    pub fn fail(&self, error: Error) {
        self.end.get_or_init(|| error);
        lock(&self.board).wake_all();
        self.wake();
    }

    pub fn last(&self) -> EventId {
        lock(&self.board).last()
    }
}
