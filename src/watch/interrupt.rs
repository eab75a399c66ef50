//! What tools wait for: packets, and a signal that ends them in order.

use paxos_engine::signals::hold_during;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// From now on these signals only make [`is_interrupted`] true.
pub fn catch(signals: &[i32]) -> Result<(), String> {
    let register = |signal: &i32| signal_hook::flag::register(*signal, Arc::clone(&IS_INTERRUPTED)).map(drop);
    hold_during(|| signals.iter().try_for_each(register))
        .map_err(|error| format!("cannot catch signals: {error}"))
}

pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Sleeps until one of these sockets or files is readable or a signal comes, but no longer than
/// `time`. Returns false if the time has passed.
pub fn wait<'a>(
    readable: impl IntoIterator<Item = BorrowedFd<'a>>,
    time: Option<Duration>,
) -> io::Result<bool> {
    let mut polled: Vec<_> =
        readable.into_iter().map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
    // A time that is too long for the system is no limit.
    let time = time.and_then(|time| Timespec::try_from(time).ok());
    match poll(&mut polled, time.as_ref()) {
        Err(Errno::INTR) => Ok(true),
        result => Ok(result? > 0),
    }
}
