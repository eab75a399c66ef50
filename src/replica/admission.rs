//! How many of a replica's calls may be submitted and not yet applied.
//!
//! A submitted command is applied even if its caller has given up. So a replica submits only what its
//! state machine can apply soon, and an overload ends soon after its cause. The other calls wait in a
//! queue, where a timeout still means "not submitted".

use crate::limits::APPLY_BACKLOG;
use crate::protocol::Nanos;

/// The window until the speed of the state machine is known.
const FIRST_WINDOW: usize = 32;
/// With two commands in flight, the cluster decides one while the state machine applies the other.
const WINDOW_MIN: usize = 2;

pub(super) struct Admission {
    window: usize,
    /// The window has held a call back since the last measurement.
    was_limiting: bool,
}

impl Default for Admission {
    fn default() -> Admission {
        Admission { window: FIRST_WINDOW, was_limiting: false }
    }
}

impl Admission {
    /// Whether one more command may join this many unapplied ones.
    pub(crate) fn admits(&mut self, unapplied: usize) -> bool {
        self.was_limiting |= unapplied >= self.window;
        unapplied < self.window
    }

    /// A log at its bound takes few commands, and the one that repairs the state must not wait behind many.
    pub(crate) fn narrow(&mut self) {
        self.window = self.window.min(FIRST_WINDOW);
    }

    /// A command has failed. The next calls may fail too, and each would cost a restore of the state.
    pub(crate) fn close_down(&mut self) {
        self.window = WINDOW_MIN;
    }

    /// The state machine has applied this many commands in this time.
    ///
    /// The window grows past its first size only while callers use it up, like that of TCP in RFC 7661.
    /// Otherwise a quiet period of quick commands would admit a whole burst of slow ones. It returns to
    /// that size by itself, because a thread that loses its processor once looks like a slow command.
    pub(crate) fn measure(&mut self, commands: u64, took: Nanos) {
        let affordable = APPLY_BACKLOG.saturating_mul(commands) / took.max(1);
        let most = if core::mem::take(&mut self.was_limiting) { usize::MAX } else { FIRST_WINDOW };
        let wanted = (2 * self.window).min(most).max(self.window);
        self.window = wanted.min(affordable as usize).max(WINDOW_MIN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MS;

    /// Submits all that is admitted, and applies it.
    fn round(admission: &mut Admission, time_per_command: Nanos) -> u64 {
        let admitted = (0..).take_while(|unapplied| admission.admits(*unapplied)).count() as u64;
        admission.measure(admitted, admitted * time_per_command);
        admitted
    }

    #[test]
    fn the_window_doubles_until_it_holds_the_allowed_backlog() {
        let mut admission = Admission::default();
        assert_eq!([(); 5].map(|()| round(&mut admission, MS)), [32, 64, 128, 200, 200]);
    }

    #[test]
    fn slow_commands_shrink_it_at_once_but_never_close_it() {
        let mut admission = Admission::default();
        assert_eq!([10, 10, 5000, 5000].map(|ms| round(&mut admission, ms * MS)), [32, 20, 20, 2]);
    }

    #[test]
    fn a_window_that_nobody_fills_does_not_grow() {
        let mut admission = Admission::default();
        for _ in 0..100 {
            assert!(admission.admits(0));
            admission.measure(1, 100);
        }
        assert_eq!(round(&mut admission, 100), 32);
    }

    #[test]
    fn lone_calls_restore_the_first_window_after_one_stall() {
        let mut admission = Admission::default();
        for took in [APPLY_BACKLOG, 100, 100, 100, 100, 100] {
            admission.measure(1, took);
        }
        assert_eq!(round(&mut admission, 100), 32);
    }
}
