//! Which thread takes a hub's next turn.

use super::{Hub, HubGuard};
use crate::embed::Failure;
use crate::embed::wait::wake_all;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{End, ReactorError};
use paxos_engine::signals;
use std::time::Duration;

impl Hub {
    /// Takes a turn in a thread of the program, and releases the lock.
    pub fn turn(&self, mut state: HubGuard<'_>) {
        if self.is_of_command || self.take_turn(&mut state, &Events::new()) {
            self.wake();
        }
        Hub::release(state);
    }

    /// Takes a turn, and leaves it to the caller to end the node if it must end.
    pub fn turn_in_command(&self, events: &Events) -> Result<Option<End>, ReactorError> {
        let mut state = self.lock();
        let end = state.turn(events);
        self.tell_guests(&mut state);
        Hub::release(state);
        end
    }

    /// Makes the thread that polls take a turn.
    pub fn wake(&self) {
        if !self.lease.defer_turn() {
            let _ = self.poller.notify(); // if that fails, the alarm wakes it
        }
    }

    /// Releases the lock, and then runs the wakers.
    pub fn release(mut state: HubGuard<'_>) {
        // The list keeps its memory, and a single waker needs no other.
        let last = state.wakers.pop();
        let others = (!state.wakers.is_empty()).then(|| state.wakers.split_off(0));
        drop(state);
        match others {
            Some(others) => wake_all(others.into_iter().chain(last)),
            None => wake_all(last),
        }
    }

    /// What the hub's thread does.
    pub(super) fn run(&self) {
        let mut events = Events::new();
        loop {
            let wait_max = signals::tick();
            let mut state = self.lock();
            if let Ok(reactor) = &mut state.reactor {
                reactor.limit_waits(wait_max);
            }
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
