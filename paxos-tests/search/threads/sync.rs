//! Shuttle's locks and threads, and a clock, in the place of `src/api/embed/sync.rs`.
//!
//! Time passes, but no timeout fires unless a scenario calls [`pause`]. So a lost wake-up is a deadlock.

use crate::embed::Failure;
use shuttle::rand::{Rng, thread_rng};
pub use shuttle::sync::atomic::AtomicBool;
pub use shuttle::sync::{Mutex, MutexGuard, mpsc};
use std::cell::{Cell, RefCell};
use std::ops::Add;
use std::sync::{Arc, LockResult};
use std::time::Duration;

// Shuttle runs all its threads in one of the system.
std::thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static SLEEPERS: RefCell<Vec<Arc<shuttle::sync::Condvar>>> = const { RefCell::new(Vec::new()) };
}

/// Shuttle's own `park` may return without a cause, which would hide a lost wake-up.
pub mod thread {
    use paxos_engine::poller::{Events, Poller};
    pub use shuttle::thread::{JoinHandle, ThreadId, sleep};
    use std::sync::Arc;
    use std::time::Duration;

    shuttle::thread_local!(static TOKEN: Arc<Poller> = Arc::default());

    pub struct Thread(ThreadId, Arc<Poller>);

    pub fn current() -> Thread {
        Thread(shuttle::thread::current().id(), TOKEN.with(Arc::clone))
    }

    /// Only the short rest of the replica's thread ends by itself.
    pub fn park_timeout(timeout: Duration) {
        if timeout <= Duration::from_millis(1) {
            super::NOW.set(super::NOW.get() + timeout);
            return shuttle::thread::yield_now();
        }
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

pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<thread::JoinHandle<()>, Failure> {
    Ok(shuttle::thread::Builder::new().name(name.into()).spawn(work).expect("it needs no system"))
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
    pub fn new() -> Condvar {
        Condvar::default()
    }

    pub fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        _: Duration,
    ) -> LockResult<(MutexGuard<'a, T>, ())> {
        SLEEPERS.with_borrow_mut(|sleepers| sleepers.push(Arc::clone(&self.0)));
        Ok((self.0.wait(guard).expect("a panic ends the run"), ()))
    }

    pub fn wait_timeout_while<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        _: Duration,
        holds: impl FnMut(&mut T) -> bool,
    ) -> LockResult<(MutexGuard<'a, T>, ())> {
        Ok((self.0.wait_while(guard, holds).expect("a panic ends the run"), ()))
    }

    pub fn notify_all(&self) {
        self.0.notify_all();
    }

    pub fn notify_one(&self) {
        self.0.notify_one();
    }
}

pub struct FairMutex<T>(Mutex<T>);
pub type FairGuard<'a, T> = MutexGuard<'a, T>;

impl<T> FairMutex<T> {
    pub fn new(value: T) -> FairMutex<T> {
        FairMutex(Mutex::new(value))
    }

    pub fn lock(&self) -> FairGuard<'_, T> {
        lock(&self.0)
    }

    pub fn try_lock(&self) -> Option<FairGuard<'_, T>> {
        self.0.try_lock().ok()
    }

    pub fn try_lock_for(&self, _: Duration) -> Option<FairGuard<'_, T>> {
        Some(self.lock())
    }
}

pub fn hand_over<T>(guard: FairGuard<'_, T>) {
    drop(guard);
}
