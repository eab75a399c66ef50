//! A thread that reads the output of a learner, checks it and measures the latency.

use super::check::{OutputChecker, OutputSum};
use super::feeder::PIPE;
use super::latency::Latency;
use super::running::RunShared;
use paxos_core::protocol::Nanos;
use std::io::Read;
use std::ops::Range;
use std::process::ChildStdout;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

const READ: usize = 256 << 10;

pub struct OutputReader {
    progress: Arc<OutputProgress>,
    thread: JoinHandle<OutputSum>,
}

#[derive(Default)]
struct OutputProgress {
    values: AtomicU64,
    at: AtomicU64,
    /// The longest time between two outputs since the last [`OutputReader::take_gap`].
    gap: AtomicU64,
    measured: Mutex<MeasuredLatency>,
}

#[derive(Default)]
struct MeasuredLatency {
    /// When the values are submitted whose latency is measured; none until this is set.
    submitted: Range<Nanos>,
    /// Since the last [`OutputReader::take_latency`].
    latency: Latency,
}

impl OutputProgress {
    fn measured(&self) -> MutexGuard<'_, MeasuredLatency> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OutputReader {
    pub fn start(
        learner: u16,
        mut checker: OutputChecker,
        pipe: ChildStdout,
        shared: &Arc<RunShared>,
    ) -> Result<OutputReader, String> {
        paxos_engine::system::pipes::widen(&pipe, PIPE); // A short pipe only costs speed.
        let progress = Arc::new(OutputProgress::default());
        let (shown, shared) = (Arc::clone(&progress), Arc::clone(shared));
        let thread = std::thread::Builder::new()
            .name(format!("reader {learner}"))
            .spawn(move || {
                if let Err(sentence) = read(pipe, &mut checker, &shown, &shared) {
                    shared.fail(format!("learner {learner}: {sentence}"));
                }
                checker.sum()
            })
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(OutputReader { progress, thread })
    }

    /// Values printed so far, including the opening ones.
    pub fn values(&self) -> u64 {
        self.progress.values.load(Ordering::Acquire)
    }

    /// When the last of them arrived.
    pub fn at(&self) -> Nanos {
        self.progress.at.load(Ordering::Acquire)
    }

    /// The longest time between two outputs that ended since the last call.
    pub fn take_gap(&self) -> Nanos {
        self.progress.gap.swap(0, Ordering::AcqRel)
    }

    /// Measures the latency of values submitted in this time.
    pub fn measure_latency(&self, submitted: Range<Nanos>) {
        self.progress.measured().submitted = submitted;
    }

    /// The latency since the last call.
    pub fn take_latency(&self) -> Latency {
        std::mem::take(&mut self.progress.measured().latency)
    }

    /// Waits for the end of the output, which comes when the learner ends. Returns the latency
    /// since the last [`OutputReader::take_latency`].
    pub fn join(self) -> Result<(OutputSum, Latency), String> {
        let failed = |_| "a thread that reads a learner's output has failed";
        let sum = self.thread.join().map_err(failed)?;
        Ok((sum, std::mem::take(&mut self.progress.measured().latency)))
    }
}

fn read(
    mut pipe: ChildStdout,
    checker: &mut OutputChecker,
    progress: &OutputProgress,
    shared: &RunShared,
) -> Result<(), String> {
    let mut buffer = vec![0; READ];
    loop {
        let length = match pipe.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => length,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(format!("its output cannot be read: {error}")),
        };
        let now = shared.clock.now();
        let MeasuredLatency { submitted, latency } = &mut *progress.measured();
        let mut values = 0;
        let checked = checker.take(&buffer[..length], |stretch| {
            values += stretch.count;
            if submitted.is_empty() {
                return;
            }
            shared.times.submitted(stretch.client, stretch.first, stretch.count, |at, count| {
                if submitted.contains(&at) {
                    latency.record(now.saturating_sub(at), count);
                }
            });
        });
        checked?;
        let before = progress.at.swap(now, Ordering::AcqRel);
        progress.gap.fetch_max(now - before, Ordering::AcqRel);
        progress.values.fetch_add(values, Ordering::Release);
    }
}
