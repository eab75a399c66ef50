//! Time, random numbers, and the number that identifies a start of a process.

use paxos_core::protocol::Nanos;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use crate::system::process::fill_random;

/// Monotonic time since this clock was started. Setting the system's clock does not change it.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Nanos);

impl Clock {
    pub fn start() -> Clock {
        Clock(monotonic())
    }

    #[inline]
    pub fn now(&self) -> Nanos {
        monotonic().saturating_sub(self.0)
    }

    /// When this clock was started, by the monotonic clock that all processes of the host share.
    pub fn origin(&self) -> Nanos {
        self.0
    }

    /// When this clock was started, by the wall clock as it is set now, in nanoseconds since 1970.
    pub fn epoch(&self) -> Nanos {
        nanos(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()).saturating_sub(self.now())
    }
}

/// A turn reads the clock several times, and [`std::time::Instant`] takes four times the instructions.
#[inline]
pub(crate) fn monotonic() -> Nanos {
    let mut time = std::mem::MaybeUninit::<libc::timespec>::zeroed();
    // SAFETY: the call writes one timespec, and zeros are one too.
    let time = unsafe {
        libc::clock_gettime(libc::CLOCK_MONOTONIC, time.as_mut_ptr());
        time.assume_init()
    };
    time.tv_sec as Nanos * 1_000_000_000 + time.tv_nsec as Nanos
}

/// A duration in nanoseconds, 584 years at most.
pub fn nanos(duration: Duration) -> Nanos {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// A number that no other start of any process has. It consists of the milliseconds since 1970 (42
/// bits, until the year 2109) and 22 random bits. So a later start has a larger number, unless its
/// host's clock was ahead before.
pub fn incarnation() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (since.as_millis() as u64) << 22 | random() >> 42
}

/// A random number from the operating system. Nothing is cached, so a forked child draws other ones.
pub fn random() -> u64 {
    let mut bytes = [0; 8];
    match fill_random(&mut bytes) {
        Ok(()) => u64::from_ne_bytes(bytes),
        Err(_) => RandomState::new().hash_one(std::process::id()), // a sandbox refuses the system call
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incarnations_differ_and_grow() {
        let first = incarnation();
        assert_ne!(first, incarnation());
        std::thread::sleep(Duration::from_millis(2));
        assert!(incarnation() > first);
    }
}
