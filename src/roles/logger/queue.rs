//! Hands messages to a thread that writes them, so that the reactor never hangs with stderr.
//!
//! A write blocks for as long as a log collector hangs, a terminal is stopped, or a disk stalls. While stderr
//! works, the caller waits for its message, so a kill loses none. Otherwise the messages wait here, up to a limit.

use paxos_engine::signals::spawn_thread;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The most messages that wait. Later ones are dropped, and counted.
const MESSAGES_MAX: usize = 256;
/// How long a caller waits for its own message.
const WRITE_WAIT: Duration = Duration::from_millis(50);
/// How long a process that ends waits for all of them.
const FLUSH_WAIT: Duration = Duration::from_secs(1);

pub struct MessageQueue<M> {
    state: Mutex<State<M>>,
    changed: Condvar,
}

struct State<M> {
    /// Each message comes with the number of those that were dropped before it.
    messages: VecDeque<(u64, M)>,
    dropped: u64,
    is_writing: bool,
}

impl<M> State<M> {
    fn is_busy(&self) -> bool {
        self.is_writing || !self.messages.is_empty()
    }
}

impl<M: Send + 'static> MessageQueue<M> {
    /// Starts the thread. `write` gets each message, after the number of those that were dropped before it.
    pub fn start(write: impl Fn(u64, M) + Send + 'static) -> io::Result<Arc<MessageQueue<M>>> {
        let state = Mutex::new(State { messages: VecDeque::new(), dropped: 0, is_writing: false });
        let queue = Arc::new(MessageQueue { state, changed: Condvar::new() });
        let own = Arc::clone(&queue);
        spawn_thread("paxos log", move || {
            loop {
                let (dropped, message) = own.take();
                write(dropped, message);
            }
        })?;
        Ok(queue)
    }

    /// Waits a moment for the write, unless an earlier one is still running.
    pub fn push(&self, message: M) {
        let mut state = self.lock();
        if state.messages.len() == MESSAGES_MAX {
            state.dropped += 1;
            return;
        }
        let (was_busy, dropped) = (state.is_busy(), std::mem::take(&mut state.dropped));
        state.messages.push_back((dropped, message));
        self.changed.notify_all();
        if !was_busy {
            self.await_writes(state, WRITE_WAIT);
        }
    }

    /// Returns whether all messages were written in time.
    pub fn flush(&self) -> bool {
        self.await_writes(self.lock(), FLUSH_WAIT)
    }

    fn await_writes(&self, state: MutexGuard<'_, State<M>>, time: Duration) -> bool {
        let waited = self.changed.wait_timeout_while(state, time, |state| state.is_busy());
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }

    /// Ends the previous write, and waits for the next message.
    fn take(&self) -> (u64, M) {
        let mut state = self.lock();
        state.is_writing = false;
        self.changed.notify_all();
        let waited = self.changed.wait_while(state, |state| state.messages.is_empty());
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_writing = true;
        state.messages.pop_front().expect("the wait has ended with a message")
    }

    fn lock(&self) -> MutexGuard<'_, State<M>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;

    #[test]
    fn a_reader_that_stops_blocks_nobody_and_later_hears_how_much_it_has_missed() {
        let (pipe, reader) = sync_channel(0);
        let queue =
            MessageQueue::start(move |dropped, message| pipe.send((dropped, message)).unwrap()).unwrap();
        queue.push(0);
        while !queue.lock().is_writing {
            std::thread::yield_now();
        }
        (1..MESSAGES_MAX + 8).for_each(|message| queue.push(message));
        assert!(reader.iter().take(MESSAGES_MAX + 1).eq((0..=MESSAGES_MAX).map(|message| (0, message))));
        queue.push(1000);
        assert_eq!(reader.recv(), Ok((7, 1000)));
    }
}
