//! Shuttle's locks and threads, a poller and a clock, in the place of `src/api/embed/sync.rs`.
//!
//! Time passes, but no timeout fires unless a scenario calls [`pause`]. So a lost wake-up is a deadlock.

use shuttle::rand::{Rng, thread_rng};
pub use shuttle::sync::atomic::AtomicBool;
pub use shuttle::sync::{Mutex, MutexGuard};
use std::cell::{Cell, RefCell};
use std::io;
use std::ops::Add;
use std::sync::{Arc, LockResult};
use std::time::Duration;

// Shuttle runs all its threads in one of the system.
thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static SLEEPERS: RefCell<Vec<Arc<shuttle::sync::Condvar>>> = const { RefCell::new(Vec::new()) };
}

/// Shuttle's own `park` may return without a cause, which would hide a lost wake-up.
pub mod thread {
    use super::{Events, Poller};
    pub use shuttle::thread::ThreadId;
    use std::sync::Arc;

    shuttle::thread_local!(static TOKEN: Arc<Poller> = Arc::default());

    pub struct Thread(ThreadId, Arc<Poller>);

    pub fn current() -> Thread {
        Thread(shuttle::thread::current().id(), TOKEN.with(Arc::clone))
    }

    pub fn park_timeout(_: std::time::Duration) {
        let _ = current().1.wait(&mut Events::new(), None);
    }

    impl Thread {
        pub fn id(&self) -> ThreadId {
            self.0
        }

        pub fn unpark(&self) {
            let _ = self.1.notify();
        }
    }
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a panic ends the run")
}

pub fn reset() {
    NOW.set(Duration::ZERO);
    SLEEPERS.take();
}

/// Lets more time pass than any timeout of a [`Condvar`].
pub fn pause() {
    NOW.set(NOW.get() + Duration::from_millis(50));
    SLEEPERS.take().iter().for_each(|sleeper| sleeper.notify_all());
    shuttle::thread::yield_now();
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub struct Instant(Duration);

impl Instant {
    pub fn now() -> Instant {
        NOW.set(NOW.get() + Duration::from_micros(if thread_rng().gen_ratio(1, 100) { 1500 } else { 10 }));
        Instant(NOW.get())
    }

    pub fn elapsed(&self) -> Duration {
        Instant::now().0 - self.0
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, time: Duration) -> Instant {
        Instant(self.0 + time)
    }
}

#[derive(Default)]
pub struct Condvar(Arc<shuttle::sync::Condvar>);

impl Condvar {
    pub fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        _: Duration,
    ) -> LockResult<(MutexGuard<'a, T>, ())> {
        SLEEPERS.with_borrow_mut(|sleepers| sleepers.push(Arc::clone(&self.0)));
        Ok((self.0.wait(guard).expect("a panic ends the run"), ()))
    }

    pub fn notify_one(&self) {
        self.0.notify_one();
    }
}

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
    pub fn notify(&self) -> io::Result<()> {
        lock(&self.state).is_notified = true;
        self.changed.notify_all();
        Ok(())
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
