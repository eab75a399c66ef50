//! A poller with one socket.

use crate::sync::{Mutex, lock};
use std::io;
use std::time::Duration;

/// Whether the socket was readable.
#[derive(Default)]
pub struct Events(pub bool);

impl Events {
    pub fn new() -> Events {
        Events(false)
    }

    pub fn clear(&mut self) {
        self.0 = false;
    }
}

/// Like the real one, it reports a socket until that is read, a notification once, and nothing to a second waiter.
#[derive(Default)]
pub struct Poller {
    state: Mutex<PollerState>,
    changed: shuttle::sync::Condvar,
}

#[derive(Default)]
struct PollerState {
    is_notified: bool,
    is_readable: bool,
    has_waiter: bool,
}

impl Poller {
    pub fn new() -> io::Result<Poller> {
        Ok(Poller::default())
    }

    pub fn notify(&self) -> io::Result<()> {
        lock(&self.state).is_notified = true;
        self.changed.notify_all();
        Ok(())
    }

    /// A wait that spins ends like one that sleeps.
    pub fn set_spin(&self, _: Duration) {}

    pub fn spin(&self) -> Duration {
        Duration::ZERO
    }

    pub fn set_readable(&self, is_readable: bool) {
        lock(&self.state).is_readable = is_readable;
        self.changed.notify_all();
    }

    pub fn wait(&self, events: &mut Events, timeout: Option<Duration>) -> io::Result<usize> {
        let mut state = lock(&self.state);
        events.clear();
        if std::mem::replace(&mut state.has_waiter, true) {
            drop(state);
            shuttle::thread::yield_now();
            return Ok(0);
        }
        while timeout.is_none() && !state.is_notified && !state.is_readable {
            state = self.changed.wait(state).expect("a panic ends the run");
        }
        (state.has_waiter, state.is_notified, events.0) = (false, false, state.is_readable);
        Ok(events.0.into())
    }
}

pub fn check_spin(_: Duration) -> Result<(), String> {
    unreachable!("no scenario spins")
}
