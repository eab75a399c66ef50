//! The timer that ends a reactor's wait.

use crate::system::timer::Timer;
use paxos_core::protocol::Nanos;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

/// A descriptor that becomes readable at a deadline, or earlier.
///
/// Nearly every turn puts a deadline off. Moving the kernel's timer each time is expensive,
/// above all in a virtual machine. So the alarm is put off only when it is about to ring. If no turn
/// comes until then, it rings early, which costs an empty turn.
pub struct Alarm {
    timer: Timer,
    rings_at: Nanos,
}

impl Alarm {
    pub fn new() -> io::Result<Alarm> {
        Ok(Alarm { timer: Timer::new()?, rings_at: 0 })
    }

    /// Makes sure that it rings by `deadline`. An alarm that has rung stays readable until this call.
    pub fn ring_by(&mut self, now: Nanos, deadline: Nanos) -> io::Result<()> {
        let after = deadline.saturating_sub(now).max(1); // 0 would stop the timer
        if now + after / 4 < self.rings_at && self.rings_at <= deadline {
            return Ok(());
        }
        self.timer.set(after)?;
        self.rings_at = deadline;
        Ok(())
    }
}

impl AsFd for Alarm {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use std::time::Duration;

    fn rings_within(alarm: &Alarm, ms: u64) -> bool {
        let timeout = Timespec::try_from(Duration::from_millis(ms)).unwrap();
        poll(&mut [PollFd::new(alarm, PollFlags::IN)], Some(&timeout)).unwrap() > 0
    }

    #[test]
    fn it_rings_by_the_deadline_and_not_long_before() {
        let mut alarm = Alarm::new().unwrap();
        for deadline in [Nanos::MAX, 1000, 2000] {
            alarm.ring_by(0, deadline).unwrap();
        }
        assert!(rings_within(&alarm, 10_000));
        alarm.ring_by(900, 1_000_000_000_000).unwrap();
        assert!(!rings_within(&alarm, 5));
        alarm.ring_by(2000, 0).unwrap();
        assert!(rings_within(&alarm, 10_000), "a deadline in the past");
    }
}
