//! Punctual waiting, so that delays of the bench do not count as latency of the cluster.

use std::time::{Duration, Instant};

/// A sleep may end this much too late when the processor was asleep as well.
const LATE: Duration = Duration::from_micros(60);
/// Shorter waits are not worth watching the clock. With this limit it takes at most an eighth of a
/// processor.
const WORTH: Duration = Duration::from_micros(480);

/// Waits for `time`. At the end of a long wait it watches the clock, because a sleeping processor
/// would wake up late.
pub fn wait(time: Duration) {
    if time < WORTH {
        return std::thread::sleep(time);
    }
    let due = Instant::now() + time;
    std::thread::sleep(time - LATE);
    while Instant::now() < due {
        std::hint::spin_loop();
    }
}
