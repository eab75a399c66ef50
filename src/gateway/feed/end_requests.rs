//! The requests that wait to hear where the order ends now.
//!
//! The gateway's learner asks a majority of the voters, as a replica does for a read. A leader alone
//! may be deposed. One round trip serves all requests that began before it.

use crate::lock;
use paxos_broadcast::{Learner, Position};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::task::Waker;
use tokio::sync::{oneshot, watch};

pub struct EndRequests {
    queue: Mutex<EndQueue>,
    /// The voters confirm no read at present.
    is_stalled: watch::Sender<bool>,
}

#[derive(Default)]
struct EndQueue {
    /// The oldest comes first. A connection has at most one here.
    waiting: VecDeque<(u64, oneshot::Sender<Position>)>,
    next_number: u64,
    /// Wakes the learner's thread.
    bell: Option<Waker>,
}

impl EndRequests {
    pub fn new() -> EndRequests {
        EndRequests { queue: Mutex::default(), is_stalled: watch::Sender::new(false) }
    }

    /// The position after every value that was decided before this call. The recent values reach it.
    /// It may never come, see [`EndRequests::wait_for_stall`].
    pub async fn ask(&self) -> Position {
        let (asker, answer) = oneshot::channel();
        {
            let queue = &mut *lock(&self.queue);
            queue.waiting.push_back((queue.next_number, asker));
            queue.next_number += 1;
            queue.bell.iter().for_each(Waker::wake_by_ref);
        }
        answer.await.expect("the queue keeps every request that somebody waits for")
    }

    pub async fn wait_for_stall(&self) {
        self.is_stalled.subscribe().wait_for(|is_stalled| *is_stalled).await.expect("the sender is here");
    }

    /// This learner serves the requests from now on.
    pub fn attach(&self, learner: &Learner) {
        lock(&self.queue).bell = Some(learner.bell());
    }

    /// Tells the learner of new requests, and answers those that it has confirmed. `end` tells the position
    /// after all values that it has delivered. Returns whether its next turn is due at once.
    pub fn serve(&self, learner: &mut Learner, end: impl Fn() -> Option<Position>) -> bool {
        let numbers = {
            let queue = &mut *lock(&self.queue);
            queue.waiting.retain(|(_, asker)| !asker.is_closed());
            queue.waiting.front().map_or(0..0, |(first, _)| *first..queue.next_number)
        };
        let Some(progress) = learner.await_reads(numbers.clone()) else { return false };
        self.is_stalled
            .send_if_modified(|was| std::mem::replace(was, progress.is_stalled) != progress.is_stalled);
        if let Some(end) =
            (!numbers.is_empty() && numbers.start < progress.confirmed_until).then(end).flatten()
        {
            let waiting = &mut lock(&self.queue).waiting;
            let confirmed = waiting.partition_point(|(number, _)| *number < progress.confirmed_until);
            waiting.drain(..confirmed).for_each(|(_, asker)| _ = asker.send(end)); // it may be gone
        }
        progress.needs_turn
    }
}
