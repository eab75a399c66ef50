//! Which thread takes a hub's next turn.

use super::{Hub, HubGuard};
use crate::embed::Failure;
use crate::embed::sync::Events;
use std::task::Waker;
use std::time::Duration;

impl Hub {
    /// Takes a turn in a thread of the program, and releases the lock.
    pub fn turn(&self, mut state: HubGuard<'_>) {
        let events = state.no_events.take().unwrap_or_default();
        if self.take_turn(&mut state, &events) {
            self.wake();
        }
        state.no_events = Some(events);
        Hub::release(state);
    }

    /// Makes the thread that polls take a turn.
    pub fn wake(&self) {
        if !self.lease.defer_turn() {
            let _ = self.poller.notify(); // if that fails, the alarm wakes it
        }
    }

    /// Releases the lock, and then runs the wakers.
    pub fn release(mut state: HubGuard<'_>) {
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// What the hub's thread does.
    pub(super) fn run(&self) {
        let mut events = Events::new();
        loop {
            let mut state = self.lock();
            let is_due = self.take_turn(&mut state, &events);
            let has_ended = state.reactor.is_err();
            Hub::release(state);
            if has_ended {
                return;
            }
            events.clear();
            if self.lease.stand_by(&self.poller) {
                continue;
            }
            if let Err(error) = self.poller.wait(&mut events, is_due.then_some(Duration::ZERO)) {
                return self.end(self.lock(), Failure::system(error));
            }
        }
    }
}
