//! The wakers of answered calls, which the first task that returns helps to run.
//!
//! A thread that is woken often takes the processor from the one that woke it. A runtime's worker would then run
//! one task and sleep, again and again. Within that worker, waking the other tasks needs no system call.

use crate::embed::hub;
use crate::embed::sync::{AtomicBool, Mutex, lock};
use crate::embed::wait::{is_waking, wake_all};
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;
use std::{iter, ptr};

/// Fewer wakers are not worth sharing.
const SHARED_MIN: usize = 3;

#[derive(Default)]
pub struct WakeList {
    /// Only a hint, because [`WakeList::wake`] needs no help.
    is_due: AtomicBool,
    /// The last one is next.
    wakers: Mutex<Vec<Waker>>,
}

impl WakeList {
    /// Returns when each waker has run, or is with a task that runs it.
    pub fn wake(&self, wakers: &mut Vec<Waker>) {
        if wakers.len() < SHARED_MIN {
            return wake_all(wakers.drain(..));
        }
        lock(&self.wakers).extend(wakers.drain(..).rev());
        self.is_due.store(true, Relaxed);
        wake_all(iter::from_fn(|| lock(&self.wakers).pop()));
        self.is_due.store(false, Relaxed);
    }

    /// Lets a task that was just woken wake the others. `own` is that task's waker.
    #[inline]
    pub fn help(&self, own: &Waker) {
        if self.is_due.load(Relaxed) {
            self.wake_peers_of(own);
        }
    }

    /// Every runtime lets its tasks wake each other. Any other waker might need a lock that the caller holds, and
    /// so might one that polls its call itself.
    #[inline(never)]
    fn wake_peers_of(&self, own: &Waker) {
        if is_waking() || hub::is_any_held_here() {
            return;
        }
        self.is_due.store(false, Relaxed);
        let is_peer = |other: &mut Waker| ptr::eq(other.vtable(), own.vtable()) && other.data() != own.data();
        let peers: Vec<_> = lock(&self.wakers).extract_if(.., is_peer).collect();
        wake_all(peers.into_iter().rev());
    }
}
