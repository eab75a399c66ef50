//! Where a replica posts the events of its service for subscribers.

use crate::embed::sync::{Mutex, MutexGuard, lock};
use crate::embed::wait::wake_all;
use crate::embed::{Error, EventDirectory};
use paxos_replica::events::{EventBoard, EventId, EventStorage, EventTail};
use std::mem;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::Waker;
use std::time::{Duration, UNIX_EPOCH};

/// No other lock is taken while the board's is held.
pub struct SharedBoard {
    board: Mutex<EventBoard>,
    pub directory: EventDirectory,
    pub end: OnceLock<Error>,
    /// A copy of [`EventBoard::oldest_time`], or 0, so that the status never waits for a disk.
    oldest_time: AtomicU64,
}

impl SharedBoard {
    /// See [`EventBoard::open`].
    pub fn open(directory: EventDirectory, limit: u64, stored: Option<&EventTail>) -> SharedBoard {
        let board = Mutex::new(EventBoard::open(&directory, limit, stored));
        SharedBoard { board, directory, end: OnceLock::new(), oldest_time: 0.into() }
    }

    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, EventBoard> {
        lock(&self.board)
    }

    /// What an [`paxos_replica::events::EventReader`] reads.
    #[inline]
    pub fn sources<'a>(&'a self) -> (impl Fn() -> MutexGuard<'a, EventBoard>, &'a dyn EventStorage) {
        (|| self.lock(), &self.directory)
    }

    /// Call this before the state machine's lock is released, so that a read sees the id of its own state.
    pub fn publish(&self, tail: &EventTail, is_hidden: bool) {
        let mut board = self.lock();
        board.set_hidden(is_hidden);
        board.publish(tail);
    }

    /// The same after the service has loaded a state.
    pub fn restore(&self, tail: &EventTail, is_hidden: bool) {
        let mut board = self.lock();
        board.set_hidden(is_hidden);
        board.restore(&self.directory, tail, unix_time().as_secs());
    }

    /// See [`EventBoard::flush`].
    pub fn flush(&self) {
        let mut board = self.lock();
        board.flush(&self.directory, unix_time().as_secs());
        self.oldest_time.store(board.oldest_time().unwrap_or(0), Relaxed);
    }

    /// Returns the work that must precede a snapshot of the present state.
    pub fn flush_for_save(&self) -> impl FnOnce() + Send + use<> {
        let (names, directory) =
            (self.lock().flush_for_save(&self.directory, unix_time().as_secs()), self.directory.clone());
        move || directory.sync(&names)
    }

    pub fn oldest_age(&self) -> Option<Duration> {
        let time = Some(self.oldest_time.load(Relaxed)).filter(|time| *time > 0)?;
        Some(Duration::from_secs(unix_time().as_secs().saturating_sub(time)))
    }

    /// Those of the subscribers that have news.
    pub fn take_wakers(&self) -> Vec<Waker> {
        mem::take(&mut self.lock().due)
    }

    pub fn wake(&self) {
        wake_all(self.take_wakers());
    }

    pub fn fail(&self, error: Error) {
        self.end.get_or_init(|| error);
        self.lock().wake_all();
        self.wake();
    }

    pub fn last(&self) -> EventId {
        self.lock().last()
    }
}

fn unix_time() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}
