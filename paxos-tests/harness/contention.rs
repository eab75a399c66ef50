//! Measures how long processes wait for a processor, because other tests share the machine.

use std::collections::HashMap;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

/// For each thread, its nanoseconds in a run queue at the first and at the last sample.
#[derive(Default)]
pub struct Contention(HashMap<PathBuf, Range<u64>>);

impl Contention {
    /// Samples all threads of a process. A thread that has ended keeps its last sample.
    pub fn sample(&mut self, pid: u32) {
        for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
            let text = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            if let Some(waited) = text.split(' ').nth(1).and_then(|field| field.parse().ok()) {
                self.0.entry(thread.path()).or_insert(waited..waited).end = waited;
            }
        }
    }

    /// Counts the waits of a new process from its start on.
    pub fn include_start(&mut self, pid: u32) {
        self.0.insert(format!("/proc/{pid}/task/{pid}").into(), 0..0);
    }

    /// The sum over all threads. It is close to zero on a quiet machine.
    pub fn total(&self) -> Duration {
        Duration::from_nanos(self.0.values().map(|waited| waited.end - waited.start).sum())
    }
}
