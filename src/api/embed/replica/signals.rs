//! The changes of a replica that a program can wait for.

use crate::embed::wait::{Signal, wake_all};
use paxos_replica::Status;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::Waker;

/// One for each kind of wait, so that commands do not wake a task that only awaits a failure.
#[derive(Default)]
pub struct ReplicaSignals {
    pub ready: Signal,
    pub progress: Signal,
    pub end: Signal,
    /// The replica's thread has saved the state, and has released the directory.
    pub has_exited: AtomicBool,
}

impl ReplicaSignals {
    /// Callers can now see this status.
    #[inline]
    pub fn published(&self, status: &Status, wakers: &mut Vec<Waker>) {
        self.progress.raise(wakers);
        if status.is_ready {
            self.ready.raise(wakers);
        }
    }

    pub fn exited(&self) {
        self.has_exited.store(true, SeqCst);
        self.ended();
    }

    pub fn ended(&self) {
        let mut wakers = Vec::new();
        [&self.ready, &self.progress, &self.end].into_iter().for_each(|signal| signal.raise(&mut wakers));
        wake_all(wakers);
    }
}
