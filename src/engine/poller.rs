//! The reactor's poller: that of the crate `polling`, with one system call for the usual wait.
//!
//! [`polling::Poller::wait`] sets its timer and rearms its notifier each time, which takes five system
//! calls. The reactor has an [alarm](crate::alarm) of its own, so it waits for ever or not at all.

use polling::{Event, PollMode};
use rustix::event::{EventfdFlags, epoll, eventfd};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::AcqRel};
use std::time::Duration;

/// The key of a notification. The one above it belongs to `polling`.
const BELL: usize = usize::MAX - 1;
/// Events that one wait returns at most. The next wait returns the others.
const EVENTS_MAX: usize = 64;

pub struct Poller {
    inner: polling::Poller,
    /// Edge-triggered, so that nobody has to read or rearm it.
    bell: OwnedFd,
    is_notified: AtomicBool,
    /// Held by the thread that waits. It takes the events of a wait with a timeout.
    waiter: Mutex<polling::Events>,
}

/// The keys of the sources that are ready.
#[derive(Default)]
pub struct Events(heapless::Vec<usize, EVENTS_MAX>);

impl Poller {
    pub fn new() -> io::Result<Poller> {
        let (inner, bell) =
            (polling::Poller::new()?, eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        // SAFETY: `drop` deletes the bell.
        unsafe { inner.add_with_mode(&bell, Event::readable(BELL), PollMode::Edge) }?;
        let events = polling::Events::with_capacity(EVENTS_MAX.try_into().expect("it is not 0"));
        Ok(Poller { inner, bell, is_notified: AtomicBool::new(false), waiter: Mutex::new(events) })
    }

    /// See [`polling::Poller::add_with_mode`].
    ///
    /// # Safety
    /// The source must be [deleted](Poller::delete) before it is closed.
    pub unsafe fn add_with_mode(
        &self,
        source: &impl AsRawFd,
        interest: Event,
        mode: PollMode,
    ) -> io::Result<()> {
        // SAFETY: the caller vouches for the source.
        unsafe { self.inner.add_with_mode(source, interest, mode) }
    }

    pub fn modify_with_mode(&self, source: impl AsFd, interest: Event, mode: PollMode) -> io::Result<()> {
        self.inner.modify_with_mode(source, interest, mode)
    }

    pub fn delete(&self, source: impl AsFd) -> io::Result<()> {
        self.inner.delete(source)
    }

    /// Ends the present wait, or else the next one. That wait reports no event for it.
    pub fn notify(&self) -> io::Result<()> {
        if !self.is_notified.swap(true, AcqRel) {
            rustix::io::write(&self.bell, &1u64.to_ne_bytes())?;
        }
        Ok(())
    }

    /// Waits for events, a notification or the timeout. Replaces `events`, and returns their number.
    /// It may return early, and does so at once while another thread waits.
    pub fn wait(&self, events: &mut Events, timeout: Option<Duration>) -> io::Result<usize> {
        events.clear();
        let Ok(mut timed) = self.waiter.try_lock() else { return Ok(0) };
        let mut note = |key| match key {
            // The swap makes visible what the notifiers wrote, also those that found the flag set.
            BELL => _ = self.is_notified.swap(false, AcqRel),
            usize::MAX => {}             // the timer of an earlier wait
            _ => _ = events.0.push(key), // neither kind of wait returns more than fit
        };
        if timeout.is_some_and(|timeout| !timeout.is_zero()) {
            timed.clear();
            self.inner.wait(&mut timed, timeout)?;
            timed.iter().for_each(|event| note(event.key));
        } else {
            let mut ready = [MaybeUninit::<epoll::Event>::uninit(); EVENTS_MAX];
            match epoll::wait(&self.inner, &mut ready, timeout.map(|_| Default::default()).as_ref()) {
                Ok((ready, _)) => ready.iter().for_each(|event| note({ event.data }.u64() as usize)),
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(events.0.len())
    }
}

impl Drop for Poller {
    fn drop(&mut self) {
        let _ = self.inner.delete(&self.bell);
    }
}

impl AsFd for Poller {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inner.as_fd()
    }
}

impl AsRawFd for Poller {
    fn as_raw_fd(&self) -> RawFd {
        self.inner.as_raw_fd()
    }
}

impl Events {
    pub fn new() -> Events {
        Events::default()
    }

    #[inline]
    pub fn clear(&mut self) {
        self.0.clear();
    }

    #[inline]
    pub fn keys(&self) -> &[usize] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[test]
    fn each_kind_of_wait_takes_a_notification_once_and_is_ready_for_the_next() {
        let (poller, mut events) = (Poller::new().unwrap(), Events::new());
        let (short, long) = (Duration::from_millis(5), Duration::from_secs(60));
        for timeout in [None, Some(long), Some(Duration::ZERO), None] {
            poller.notify().unwrap();
            poller.notify().unwrap();
            let begun = Instant::now();
            assert_eq!(poller.wait(&mut events, timeout).unwrap(), 0);
            assert!(begun.elapsed() < long);
            let begun = Instant::now();
            poller.wait(&mut events, Some(short)).unwrap();
            assert!(begun.elapsed() >= short, "the notification came twice");
        }
    }
}
