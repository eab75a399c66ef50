//! A result that one thread hands to another thread, or to a task.

use crate::embed::lock;
use std::sync::{Condvar, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

pub struct Slot<T> {
    state: Mutex<(Option<T>, Option<Waker>)>,
    filled: Condvar,
}

impl<T> Slot<T> {
    pub fn new() -> Slot<T> {
        Slot { state: Mutex::new((None, None)), filled: Condvar::new() }
    }

    pub fn fill(&self, value: T) {
        let (_, waker) = std::mem::replace(&mut *lock(&self.state), (Some(value), None));
        match waker {
            Some(waker) => waker.wake(),
            None => self.filled.notify_one(),
        }
    }

    pub fn wait(&self, timeout: Duration) -> Option<T> {
        let waited = self.filled.wait_timeout_while(lock(&self.state), timeout, |(value, _)| value.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).0.0.take()
    }

    pub fn poll(&self, context: &Context<'_>) -> Poll<T> {
        let (value, waker) = &mut *lock(&self.state);
        if let Some(value) = value.take() {
            return Poll::Ready(value);
        }
        *waker = Some(context.waker().clone());
        Poll::Pending
    }
}
