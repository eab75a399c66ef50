//! POSIX has no timer with a descriptor, so a thread writes to a pipe.
//!
//! The poller's timeout would not do, because programs wait for a learner's descriptor in their own loops.

use crate::signals::spawn_thread;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub struct Timer {
    shared: Arc<Shared>,
    reader: PipeReader,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    writer: PipeWriter,
}

#[derive(Clone, Copy)]
enum State {
    Idle,
    Due(Instant),
    /// The pipe holds one byte.
    Expired,
    Closed,
}

impl Timer {
    pub fn new() -> io::Result<Timer> {
        let (reader, writer) = io::pipe()?;
        let shared = Arc::new(Shared { state: Mutex::new(State::Idle), changed: Condvar::new(), writer });
        let own = Arc::clone(&shared);
        let thread = spawn_thread("paxos timer", move || own.run())?;
        Ok(Timer { shared, reader, thread: Some(thread) })
    }

    pub fn set(&mut self, after: u64) -> io::Result<()> {
        let mut state = self.shared.lock();
        if matches!(*state, State::Expired) {
            self.reader.read_exact(&mut [0])?;
        }
        *state = Instant::now().checked_add(Duration::from_nanos(after)).map_or(State::Idle, State::Due);
        drop(state);
        self.shared.changed.notify_one();
        Ok(())
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self) {
        let mut state = self.lock();
        loop {
            let left = match *state {
                State::Idle | State::Expired => Duration::MAX,
                State::Due(due) => due.saturating_duration_since(Instant::now()),
                State::Closed => return,
            };
            if left.is_zero() {
                (&self.writer)
                    .write_all(&[0])
                    .expect("the pipe is empty, and its reader outlives this thread");
                *state = State::Expired;
            } else {
                state = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
            }
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        *self.shared.lock() = State::Closed;
        self.shared.changed.notify_one();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl AsFd for Timer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }
}
