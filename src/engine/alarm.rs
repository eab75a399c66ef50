//! The timer that ends a reactor's wait.

use crate::system::timer::Timer;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

/// An idle process puts its alarm off at most once in this time. It may still be serving reads.
const APART: Nanos = 5 * MS;

/// A descriptor that becomes readable at a deadline, or earlier.
///
/// Nearly every turn puts a deadline off. Moving the kernel's timer each time is expensive,
/// above all in a virtual machine. So the alarm is put off only when it is about to ring. If no turn
/// comes until then, it rings early, which costs an empty turn. An idle process has no such turn to
/// expect, so it puts the alarm off at once.
pub struct Alarm {
    timer: Timer,
    rings_at: Nanos,
    /// The process has decided nothing for a heartbeat.
    pub is_idle: bool,
    /// When it may be put off for that reason again.
    movable_from: Nanos,
}

impl Alarm {
    pub fn new() -> io::Result<Alarm> {
        Ok(Alarm { timer: Timer::new()?, rings_at: 0, is_idle: false, movable_from: 0 })
    }

    /// Makes sure that it rings by `deadline`. An alarm that has rung stays readable until this call.
    pub fn ring_by(&mut self, now: Nanos, deadline: Nanos) -> io::Result<()> {
        let after = deadline.saturating_sub(now).max(1); // 0 would stop the timer
        if now + after / 4 < self.rings_at && self.rings_at <= deadline {
            if !self.is_idle || self.rings_at == deadline || now < self.movable_from {
                return Ok(());
            }
            self.movable_from = now + APART;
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

    #[test]
    fn only_an_idle_process_puts_it_off_at_once_and_not_in_every_turn() {
        const S: Nanos = 1_000 * MS;
        for (is_idle, rings_at) in [(false, 20 * S), (true, 30 * S)] {
            let mut alarm = Alarm { is_idle, ..Alarm::new().unwrap() };
            [20 * S, 30 * S, 40 * S].into_iter().for_each(|deadline| alarm.ring_by(0, deadline).unwrap());
            assert_eq!(alarm.rings_at, rings_at);
        }
    }
}
