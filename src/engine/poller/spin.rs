//! Decides whether a wait spins before it sleeps. It reads no clock and does no I/O.
//!
//! Waking an idle processor takes longer than most turns, above all in a virtual machine. A wait that spins
//! yields and polls instead. It does so only while events follow each other closely, and while no other
//! program keeps the processor busy.

use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;

/// A poller is busy after this many waits without a [`QUIET`] time between them. A heartbeat and its answers
/// are fewer, so an idle process never spins.
const BUSY_WAITS: u32 = 32;
/// The shortest time between two waits that ends a busy streak.
const QUIET: Nanos = 2 * MS;
/// The shortest yield that counts as long. It has lost the processor to a busy thread, for a tick of the
/// scheduler or more. A sleeper would get the processor back at its next event.
const LONG_YIELD: Nanos = 3 * MS / 4;
/// The time lost in long yields at which spinning pauses. One yield adds at most a quarter of this limit, and all
/// other busy time lowers the sum by a quarter of its length. So a rare stall causes no pause.
const LOST_MAX: Nanos = 16 * MS;
/// How long spinning pauses after [`LOST_MAX`] is reached.
const PAUSE: Nanos = 1_000 * MS;

/// What one poller remembers of its waits.
#[derive(Default)]
pub struct SpinPolicy {
    /// The time of the last call.
    latest: Nanos,
    /// Waits since the last quiet time.
    streak: u32,
    /// When the present wait must stop spinning.
    spin_until: Nanos,
    /// The time that long yields have lost.
    lost: Nanos,
    paused_until: Nanos,
}

impl SpinPolicy {
    /// Begins a wait that may spin for `most`.
    pub fn begin_wait(&mut self, now: Nanos, most: Nanos) {
        let passed = self.advance(now);
        self.streak = if passed < QUIET { self.streak.saturating_add(1) } else { 0 };
        self.spin_until = now;
        if self.streak >= BUSY_WAITS && now >= self.paused_until {
            self.spin_until += most;
            self.lost = self.lost.saturating_sub(passed / 4);
        }
    }

    /// Whether the wait should yield and poll once more. Otherwise it sleeps.
    pub fn should_spin(&self) -> bool {
        self.latest < self.spin_until
    }

    /// Notes that a yield has returned.
    pub fn end_yield(&mut self, now: Nanos) {
        match self.advance(now) {
            took @ ..LONG_YIELD => self.lost = self.lost.saturating_sub(took / 4),
            took => self.lost += took.min(LOST_MAX / 4),
        }
        if self.lost >= LOST_MAX {
            // Half of the loss stays, so that the next try ends sooner.
            (self.lost, self.spin_until, self.paused_until) = (LOST_MAX / 2, now, now + PAUSE);
        }
    }

    /// Returns the time since the last call.
    fn advance(&mut self, now: Nanos) -> Nanos {
        now.saturating_sub(std::mem::replace(&mut self.latest, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: Nanos = 1_000;
    const SPIN: Nanos = 300 * US;

    /// A thread that waits, in simulated time.
    #[derive(Default)]
    struct Thread {
        policy: SpinPolicy,
        now: Nanos,
    }

    impl Thread {
        fn busy() -> Thread {
            let mut thread = Thread::default();
            thread.wait_often(BUSY_WAITS, 100 * US, US);
            thread
        }

        /// Waits for an event that comes after this time. Returns how long the wait has spun.
        fn wait(&mut self, event: Nanos, each_yield: Nanos) -> Nanos {
            let begun = self.now;
            self.policy.begin_wait(begun, SPIN);
            while self.policy.should_spin() && self.now < begun + event {
                self.now += each_yield;
                self.policy.end_yield(self.now);
            }
            let spun = self.now - begun;
            self.now = self.now.max(begun + event);
            spun
        }

        fn wait_often(&mut self, times: u32, event: Nanos, each_yield: Nanos) -> Nanos {
            (0..times).map(|_| self.wait(event, each_yield)).sum()
        }
    }

    #[test]
    fn a_busy_thread_spins_until_the_event_and_no_longer_than_it_may() {
        let mut thread = Thread::busy();
        assert_eq!(thread.wait(100 * US, US), 100 * US);
        assert_eq!(thread.wait_often(100, MS, US), 100 * SPIN);
    }

    #[test]
    fn heartbeats_and_their_answers_cause_no_spin_once_the_load_has_ended() {
        let mut thread = Thread::busy();
        let beat = |_| thread.wait(100 * MS, US) + thread.wait_often(30, 20 * US, US);
        assert_eq!((0..100).map(beat).sum::<Nanos>(), SPIN);
    }

    #[test]
    fn beside_a_busy_program_yields_lose_under_two_percent_of_the_time() {
        for slice in [MS, 4 * MS] {
            let mut thread = Thread::busy();
            let lost = thread.wait_often(100_000, 100 * US, slice);
            assert!(lost > 0 && lost < thread.now / 50, "{lost} of {} ns with slices of {slice}", thread.now);
        }
    }

    #[test]
    fn quiet_times_between_long_yields_do_not_prevent_the_pause() {
        let mut thread = Thread::default();
        let round = |_| thread.wait_often(BUSY_WAITS + 1, 500 * US, 4 * MS) + thread.wait(QUIET, 4 * MS);
        let lost: Nanos = (0..1_000).map(round).sum();
        assert!(lost > 0 && lost < thread.now / 50, "{lost} of {} ns", thread.now);
    }

    #[test]
    fn spinning_resumes_after_the_pause() {
        let mut thread = Thread::busy();
        assert_eq!(thread.wait_often(4, 100 * US, 4 * MS), LOST_MAX);
        assert_eq!(thread.wait_often(1_000, PAUSE / 1_000, US), 0);
        assert_eq!(thread.wait(100 * US, US), 100 * US);
    }

    #[test]
    fn rare_stalls_cause_no_pause() {
        let mut thread = Thread::busy();
        for _ in 0..20 {
            thread.wait(100 * US, 50 * MS);
            assert_eq!(thread.wait_often(200, 100 * US, 10 * US), 200 * 100 * US);
        }
    }
}
