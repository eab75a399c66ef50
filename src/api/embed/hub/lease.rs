//! Lets a thread that waits for the reactor again and again run it.
//!
//! That is the replica's thread, or a caller if the reactor applies the commands. Otherwise each
//! decision wakes two threads: the hub's, and then that one. With a lease the hub's thread stands by.
//! It takes over again when another thread waits, or when the holder has stayed away for [`STANDBY`].
//! So a slow `apply` or the end of a loop of calls leaves packets unread for that long at most. A holder
//! that often stays away gets no lease.

use super::Hub;
use crate::embed::sync::thread::{self, ThreadId};
use crate::embed::sync::{AtomicBool, Condvar, Instant, Mutex, lock};
use paxos_engine::poller::{Events, Poller};
use paxos_engine::signals;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

const STANDBY: Duration = Duration::from_millis(1);
/// A thread earns one credit for each wait, and gets the lease while it has so many.
const CREDIT_NEEDED: u8 = 8;
const CREDIT_MAX: u8 = 16;
/// What a pause of [`STANDBY`] between two waits costs. A busy host causes single ones, and without the lease
/// each reply would wake its caller separately.
const PAUSE_COST: u8 = 3;
/// A thread that has waited this long gives the lease back, and sleeps.
const WAIT_MAX: Duration = Duration::from_millis(20);

/// Who waits.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Waiter {
    /// It may never wait again.
    #[default]
    Caller,
    /// It waits again as soon as it has applied the commands.
    Replica,
}

#[derive(Default)]
pub struct Lease {
    /// Changes only under the lock.
    is_granted: AtomicBool,
    /// The hub's thread has noticed the lease. It takes a turn after it has cleared this.
    is_standing_by: AtomicBool,
    state: Mutex<LeaseState>,
    returned: Condvar,
    /// The hub's thread has begun to stand by, or no longer needs to.
    noticed: Condvar,
}

#[derive(Default)]
struct LeaseState {
    /// The thread that has waited last.
    caller: Option<ThreadId>,
    credit: u8,
    waiter: Waiter,
    /// When that wait ended. `None`: it goes on.
    ended: Option<Instant>,
    /// When it must stop polling.
    deadline: Option<Instant>,
    /// The caller has left a turn to its next wait.
    owes_turn: bool,
    /// Kept for the next wait.
    tools: Option<Box<Tools>>,
}

/// What a caller needs to poll.
struct Tools {
    events: Events,
    waker: Waker,
}

impl Lease {
    /// The hub's thread waits here while a caller has the lease. Returns whether it did.
    pub(super) fn stand_by(&self, poller: &Poller) -> bool {
        if !self.is_granted.load(Relaxed) {
            return false;
        }
        signals::block();
        let _ = poller.notify(); // this thread may have taken a notification that the caller needs
        let mut state = lock(&self.state);
        self.is_standing_by.store(true, Relaxed);
        self.noticed.notify_all();
        while self.is_granted.load(Relaxed) {
            let idle = state.ended.map_or(Duration::ZERO, |ended| ended.elapsed());
            match STANDBY.checked_sub(idle) {
                Some(left) => {
                    state = self.returned.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0
                }
                None => self.is_granted.store(false, Relaxed), // The holder pays when it is back.
            }
            if state.ended.is_none() && state.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                let _ = poller.notify(); // a timeout of its own would cost each of the caller's waits two system calls
            }
        }
        self.is_standing_by.store(false, Relaxed);
        true
    }

    /// A turn is due. Returns true if the caller will take it, so that nobody needs to wake.
    pub(super) fn defer_turn(&self) -> bool {
        if !self.is_granted.load(Relaxed) {
            return false;
        }
        let mut state = lock(&self.state);
        if state.caller == Some(thread::current().id()) && self.is_granted.load(Relaxed) {
            state.owes_turn = true;
            return true;
        }
        if state.ended.is_some() && state.waiter == Waiter::Caller {
            self.revoke(&mut state);
        }
        false
    }

    pub(super) fn end(&self) {
        self.revoke(&mut lock(&self.state));
    }

    fn revoke(&self, state: &mut LeaseState) {
        state.credit = 0;
        if self.is_granted.swap(false, Relaxed) {
            self.returned.notify_one(); // the hub's thread begins with a turn
            self.noticed.notify_all();
        }
    }
}

impl Hub {
    /// Waits until `poll` is ready: by running the reactor if this thread has the lease, and otherwise
    /// with `sleep`, which gets the time that is left.
    pub fn wait_for<T>(
        &self,
        (waiter, timeout): (Waiter, Duration),
        poll: impl Fn(&Waker) -> Poll<T>,
        sleep: impl FnOnce(Duration) -> Option<T>,
    ) -> Option<T> {
        let (me, begun) = (Some(thread::current().id()), Instant::now());
        let (mut result, deadline) = (None, begun + timeout.min(WAIT_MAX));
        if let Some((mut tools, owes_turn)) = self.begin_wait(waiter, begun, deadline) {
            result = self.run_until(&mut tools, owes_turn, deadline, poll);
            let mut state = lock(&self.lease.state);
            if state.caller == me {
                state.tools = Some(tools);
            }
            if result.is_none() {
                self.lease.revoke(&mut state);
            }
            if !self.lease.is_granted.load(Relaxed) {
                let _ = self.poller.notify(); // for a turn that this thread owes, or a notification that it took
            }
        }
        let result = result.or_else(|| sleep(timeout.saturating_sub(begun.elapsed())));
        let mut state = lock(&self.lease.state);
        if state.caller == me {
            let ended = *state.ended.insert(Instant::now());
            if ended > begun + WAIT_MAX {
                self.lease.revoke(&mut state); // Standing by would cost more wake-ups than it saves.
            }
        }
        result
    }

    /// Whether the hub's thread takes a turn within [`STANDBY`], unless the holder waits again.
    #[inline]
    pub fn is_standing_by(&self) -> bool {
        self.lease.is_standing_by.load(Relaxed)
    }

    /// The holder will not wait for a while.
    pub fn end_lease(&self) {
        self.lease.end();
    }

    /// If this thread has the lease, returns what it needs to poll, and whether it owes a turn.
    fn begin_wait(&self, waiter: Waiter, now: Instant, deadline: Instant) -> Option<(Box<Tools>, bool)> {
        let (lease, me) = (&self.lease, thread::current().id());
        let mut state = lock(&lease.state);
        let is_same = state.caller.replace(me) == Some(me);
        if !is_same {
            state.tools = None;
        }
        let credit = next_credit(state.credit, state.ended.take().filter(|_| is_same), now);
        if credit < CREDIT_NEEDED && lease.is_granted.load(Relaxed) {
            let _ = self.poller.notify(); // the former caller may be polling
            lease.revoke(&mut state);
        }
        (state.credit, state.waiter) = (credit, waiter);
        if credit < CREDIT_NEEDED {
            return None;
        }
        state.deadline = Some(deadline);
        let waker = || Waker::from(Arc::new(Interrupt(Arc::clone(&self.poller), me)));
        let new = || Box::new(Tools { events: Events::new(), waker: waker() });
        let granted = (state.tools.take().unwrap_or_else(new), std::mem::take(&mut state.owes_turn));
        if !lease.is_granted.swap(true, Relaxed) {
            // The hub's thread must leave the poller. Until then this one would spin, perhaps on its processor.
            let _ = self.poller.notify();
            if !self.is_standing_by() {
                drop(lease.noticed.wait_timeout(state, STANDBY));
            }
        }
        Some(granted)
    }

    fn run_until<T>(
        &self,
        Tools { events, waker }: &mut Tools,
        mut is_due: bool,
        deadline: Instant,
        poll: impl Fn(&Waker) -> Poll<T>,
    ) -> Option<T> {
        events.clear();
        loop {
            if is_due {
                let mut state = self.lock();
                is_due = self.take_turn(&mut state, events);
                Hub::release(state);
            }
            if let Poll::Ready(result) = poll(waker) {
                if is_due {
                    lock(&self.lease.state).owes_turn = true;
                }
                return Some(result);
            }
            if !self.lease.is_granted.load(Relaxed) || Instant::now() >= deadline {
                return None;
            }
            self.poller.wait(events, is_due.then_some(Duration::ZERO)).ok()?;
            is_due = true; // also without an event, which a notification lacks
        }
    }
}

/// The credit of a thread that begins to wait. `ended` tells when its own last wait ended.
fn next_credit(credit: u8, ended: Option<Instant>, now: Instant) -> u8 {
    let kept = match ended {
        Some(ended) if now <= ended + STANDBY => credit,
        Some(ended) if now <= ended + WAIT_MAX => credit.saturating_sub(PAUSE_COST),
        _ => 0,
    };
    CREDIT_MAX.min(kept + 1)
}

/// Ends the caller's wait in the poller, unless it wakes itself.
struct Interrupt(Arc<Poller>, ThreadId);

impl Wake for Interrupt {
    fn wake(self: Arc<Self>) {
        if thread::current().id() != self.1 {
            let _ = self.0.notify(); // otherwise the alarm ends the wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In how many of 100 waits a holder has the lease, if every nth one follows this pause.
    fn leased_waits(nth: u32, pause: Duration) -> usize {
        let (ended, mut credit) = (Instant::now(), CREDIT_MAX);
        let has_lease = |wait: &u32| {
            credit = next_credit(credit, Some(ended), ended + pause * u32::from(wait.is_multiple_of(nth)));
            credit >= CREDIT_NEEDED
        };
        (0..100).filter(has_lease).count()
    }

    #[test]
    fn a_holder_loses_the_lease_only_by_frequent_or_long_pauses() {
        assert_eq!(leased_waits(4, 2 * STANDBY), 100);
        assert!(leased_waits(2, 2 * STANDBY) < 20);
        assert_eq!(leased_waits(4, 2 * WAIT_MAX), 0);
    }
}
