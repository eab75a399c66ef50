//! How fast a learner catches up that is far behind, and what that costs the others.
//!
//! Values flow at a rate or at full speed. After some time the bench kills one learner and restarts
//! it at once: it must print everything from the first value on, while the others go on. The number
//! of processes stays the same, so every change is due to the catch-up. The others are measured
//! during the catch-up, and for the same time before.

use super::latency::Latency;
use super::measure::Measure;
use super::reader::OutputReader;
use super::running::{RunTotals, Running};
use super::setting::Setting;
use paxos_core::protocol::Nanos;
use paxos_engine::clock;
use std::time::Duration;
use wire::Role;

/// Id of the learner that restarts.
const LATE: u16 = 1;
/// The part of the values before the restart that is not measured.
const WARM_UP: f64 = 0.1;
const SAMPLE_PERIOD: Duration = Duration::from_millis(5);

/// Values printed by the learners at one moment.
#[derive(Clone, Copy)]
struct LearnerSample {
    at: Nanos,
    /// By the slowest of the others.
    live: u64,
    /// By the restarted learner.
    late: u64,
}

struct CatchUpRun {
    /// From the end of the warm-up to the restart.
    before: Vec<LearnerSample>,
    latency_before: Latency,
    /// At the restart.
    start: LearnerSample,
    latency: Latency,
    /// When it had caught up, or at the time limit.
    end: LearnerSample,
}

/// Runs once: restarts a learner after `behind` values, and waits until it has caught up, but no
/// longer than `patience`.
pub fn run(setting: &Setting, behind: u64, patience: Duration) -> Result<Vec<Measure>, String> {
    let (seen, totals) = Running::run(setting, |running| drive(running, behind, patience))?;
    Ok(measures(&seen, &totals))
}

fn drive(running: &mut Running<'_>, behind: u64, patience: Duration) -> Result<CatchUpRun, String> {
    running.measure_latency(0..Nanos::MAX);
    running.go();
    let warm = (behind as f64 * WARM_UP) as u64;
    running.wait(SAMPLE_PERIOD, |running| running.printed() >= warm)?;
    take_latency(running);
    let mut before = vec![sample(running)];
    running.wait(SAMPLE_PERIOD, |running| {
        // The last sample is the start of the run, so it must decide. The learners print on meanwhile.
        let latest = sample(running);
        before.push(latest);
        latest.live.min(latest.late) >= behind
    })?;
    let latency_before = take_latency(running);
    running.restart_learner(LATE)?;
    let start = LearnerSample { late: 0, ..*before.last().expect("the first sample came before the wait") };
    let deadline = start.at + clock::nanos(patience);
    let mut end = start;
    running.wait(SAMPLE_PERIOD, |running| {
        // It has caught up once it has printed what the others had at the previous sample.
        let live = end.live;
        end = sample(running);
        end.late >= live || end.at >= deadline
    })?;
    running.stop();
    Ok(CatchUpRun { before, latency_before, start, latency: take_latency(running), end })
}

fn sample(running: &Running<'_>) -> LearnerSample {
    let late = running.readers[usize::from(LATE) - 1].values();
    let live = others(running).map(OutputReader::values).min().unwrap_or(0);
    LearnerSample { at: running.clock.now(), live, late }
}

fn take_latency(running: &Running<'_>) -> Latency {
    let mut latency = Latency::default();
    others(running).for_each(|reader| latency.add(&reader.take_latency()));
    latency
}

/// The readers of all learners but the late one.
fn others<'a>(running: &'a Running<'_>) -> impl Iterator<Item = &'a OutputReader> {
    (1..).zip(&running.readers).filter(|(learner, _)| *learner != LATE).map(|(_, reader)| reader)
}

impl CatchUpRun {
    fn catch_up_ns(&self) -> Nanos {
        self.end.at - self.start.at
    }

    /// The sample that lies as long before the restart as the catch-up took, or else the first one.
    fn reference(&self) -> LearnerSample {
        let from = self.start.at.saturating_sub(self.catch_up_ns());
        let after = self.before.iter().find(|sample| sample.at >= from);
        *after.expect("the last sample is that of the restart")
    }

    fn live_before_per_s(&self) -> f64 {
        let from = self.reference();
        per_s(self.start.live - from.live, self.start.at - from.at)
    }

    fn live_per_s(&self) -> f64 {
        per_s(self.end.live - self.start.live, self.catch_up_ns())
    }

    fn catch_up_per_s(&self) -> f64 {
        per_s(self.end.late, self.catch_up_ns())
    }
}

fn per_s(values: u64, taken: Nanos) -> f64 {
    values as f64 / (taken as f64 / 1e9)
}

/// The results of a run, in the order of the report.
fn measures(seen: &CatchUpRun, totals: &RunTotals) -> Vec<Measure> {
    let (before, live, catch_up) = (seen.live_before_per_s(), seen.live_per_s(), seen.catch_up_per_s());
    let (counts, us) = (&totals.counts, Latency::quantile_us);
    let left = seen.end.live.saturating_sub(seen.end.late);
    vec![
        Measure::new("catch_up_values_per_s", "catching up, values/s", catch_up),
        Measure::new("catch_up_to_live", "… times what the others print", catch_up / live),
        Measure::new("catch_up_ms", "from the start until level, ms", seen.catch_up_ns() as f64 / 1e6),
        Measure::new("behind_values", "behind at the start, values", seen.start.live as f64),
        Measure::new("left_values", "behind at the end, values", left as f64),
        Measure::new("live_before_values_per_s", "the others before, values/s", before),
        Measure::new("live_values_per_s", "the others meanwhile, values/s", live),
        Measure::new("live_cost_percent", "… less than before, %", (1.0 - live / before) * 100.0),
        Measure::new("latency_before_p50_us", "latency before, p50, µs", us(&seen.latency_before, 0.5)),
        Measure::new("latency_before_p99_us", "latency before, p99, µs", us(&seen.latency_before, 0.99)),
        Measure::new("latency_p50_us", "latency meanwhile, p50, µs", us(&seen.latency, 0.5)),
        Measure::new("latency_p99_us", "latency meanwhile, p99, µs", us(&seen.latency, 0.99)),
        Measure::new("receive_drops", "receive drops", counts.sum("receive_drops")),
        Measure::new("packets_unsent", "packets not sent", counts.sum("packets_unsent")),
        Measure::new("entries_sent_again", "entries sent again by clients", counts.sent_again(Role::Client)),
        Measure::new(
            "instances_sent_again",
            "instances sent again by proposers",
            counts.sent_again(Role::Proposer),
        ),
        Measure::new("catch_up_requests", "catch-up requests of learners", counts.sent_again(Role::Learner)),
        Measure::new("values", "values in all", totals.values as f64),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_before_is_as_long_as_catching_up_took() {
        let sample = |at, live, late| LearnerSample { at: at * 1_000_000_000, live, late };
        let before = (0..=10).map(|at| sample(at, 100 * at, 0)).collect();
        let (latency_before, latency) = (Latency::default(), Latency::default());
        let mut seen = CatchUpRun {
            before,
            latency_before,
            start: sample(10, 1000, 0),
            latency,
            end: sample(14, 1200, 1200),
        };
        assert_eq!(seen.reference().at, 6_000_000_000);
        assert_eq!(
            (seen.live_before_per_s(), seen.live_per_s(), seen.catch_up_per_s()),
            (100.0, 50.0, 300.0)
        );
        seen.end.at *= 2;
        assert_eq!(seen.reference().at, 0, "there is no more");
    }
}
