//! Gives a call a timeout in any async runtime.

use super::{CallError, PendingCall, PendingCalls, Replies};
use futures_timer::Delay;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

/// Awaits a call until `timeout` has passed from now on. `wait` then withdraws it, which tells its outcome.
pub fn within<F: Future + Unpin>(
    mut call: F,
    timeout: Duration,
    wait: fn(F, Duration) -> F::Output,
) -> impl Future<Output = F::Output> {
    // The timer could not add a timeout that means for ever.
    let mut delay = Instant::now().checked_add(timeout.saturating_mul(2)).map(|_| Delay::new(timeout));
    async move {
        let reply = poll_fn(|context| match (Pin::new(&mut call).poll(context), &mut delay) {
            (Poll::Pending, Some(delay)) => Pin::new(delay).poll(context).map(|()| None),
            (polled, _) => polled.map(Some),
        });
        reply.await.unwrap_or_else(|| wait(call, Duration::ZERO))
    }
}

impl<M, T> PendingCall<M, T> {
    /// Like [`PendingCall::wait`], as a future. A runtime's own timeout would drop the call, and so could not tell
    /// whether it was submitted.
    pub fn timeout(self, timeout: Duration) -> impl Future<Output = Result<T, CallError>> {
        within(self, timeout, PendingCall::wait)
    }
}

impl PendingCalls {
    /// Like [`PendingCalls::wait`], as a future.
    pub fn timeout(self, timeout: Duration) -> impl Future<Output = Replies> {
        within(self, timeout, PendingCalls::wait)
    }
}
