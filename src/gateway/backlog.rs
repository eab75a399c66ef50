//! Notices when the cluster orders short values faster than the gateway's learner takes them.

use crate::limits::{BACKLOG_TIME, BACKLOG_VALUES};
use std::ops::Range;
use std::time::Duration;

#[derive(Default)]
pub struct BacklogGauge {
    /// The learner's next instance at the last measurement.
    reached: u64,
    /// The values that it has delivered since.
    pub values: u64,
    /// How many measurements in a row have found it far behind.
    streak: u32,
}

impl BacklogGauge {
    /// Estimates the work in the decided instances that are `undelivered`, from the pace of the last `period`.
    pub fn measure(&mut self, undelivered: Range<u64>, period: Duration) {
        let periods =
            (undelivered.end - undelivered.start).checked_div(undelivered.start.saturating_sub(self.reached));
        let is_behind = periods.is_some_and(|periods| {
            periods.saturating_mul(self.values) > BACKLOG_VALUES
                && periods as f64 > BACKLOG_TIME.div_duration_f64(period)
        });
        *self = BacklogGauge {
            reached: undelivered.start,
            values: 0,
            streak: if is_behind { self.streak + 1 } else { 0 },
        };
    }

    /// Whether a new post would wait too long for its position.
    pub fn is_behind(&self) -> bool {
        self.streak > 0
    }

    /// Whether that has lasted for a whole period, in which new posts were held back.
    pub fn stays_behind(&self) -> bool {
        self.streak > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_values_that_would_take_long_are_a_backlog() {
        let is_behind = |values, undelivered| {
            let mut gauge = BacklogGauge { values, ..BacklogGauge::default() };
            gauge.measure(undelivered, Duration::from_millis(100));
            gauge.is_behind()
        };
        assert!(is_behind(70_000, 100..40_000));
        assert!(!is_behind(7_000_000, 10_000..40_000), "it catches up soon");
        assert!(!is_behind(100, 100..40_000), "the values are few");
        assert!(!is_behind(0, 0..40_000), "it waits for a repair");
    }
}
