//! How a node, or another thread, ends the wait of a subscription.

use crate::embed::sync::{Mutex, lock};
use paxos_engine::poller::Poller;
use std::sync::{Arc, Weak};
use std::task::{Poll, Wake, Waker};

/// Makes a descriptor readable. It keeps none open.
pub struct PollerBell(pub Weak<Poller>);

impl Wake for PollerBell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if let Some(poller) = self.0.upgrade() {
            let _ = poller.notify(); // otherwise the wait ends with its timeout
        }
    }
}

/// Wakes the replica's thread on a node, whether that sleeps or runs the node's reactor.
#[derive(Default)]
pub struct ReplicaBell(Mutex<BellState>);

#[derive(Default)]
struct BellState {
    has_rung: bool,
    listener: Option<Waker>,
}

impl ReplicaBell {
    /// Takes a ring, or else has the next one wake `waker`.
    pub fn poll(&self, waker: &Waker) -> Poll<()> {
        let mut state = lock(&self.0);
        let has_rung = std::mem::take(&mut state.has_rung);
        state.listener = (!has_rung).then(|| waker.clone());
        if has_rung { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Wake for ReplicaBell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = lock(&self.0);
        state.has_rung = true;
        let listener = state.listener.take();
        drop(state);
        listener.into_iter().for_each(Waker::wake);
    }
}
