//! Loads a new cluster until it reuses its memory. A virtual machine provides fresh pages so slowly
//! that they would otherwise decide every comparison.

use super::{Cluster, Process};
use crate::host;
use anyhow::Result;
use std::time::{Duration, Instant};

/// Commands of 1 KiB that span three of our checkpoints, so that any log is trimmed meanwhile.
const SPAN: u64 = 400_000;
/// The memory counts as reused if it grows by less than this factor during a span.
const GROWTH: f64 = 1.02;
/// The warm-up gives up after so many steps.
const STEPS_MAX: usize = 20;

impl Cluster {
    /// Repeats `step`, which applies commands of 1 KiB and returns their rate. Returns the first, cold rate.
    pub fn warm_up(&mut self, mut step: impl FnMut(&mut Cluster) -> Result<f64>) -> Result<f64> {
        self.explain(|cluster| {
            let (begun, cold) = (Instant::now(), step(cluster)?);
            let (mut count, mut memory) = (cluster.count, cluster.resident_mib()?);
            for _ in 1..STEPS_MAX {
                step(cluster)?;
                if cluster.count >= count + SPAN {
                    let before = std::mem::replace(&mut memory, cluster.resident_mib()?);
                    if memory < before * GROWTH {
                        return Ok(cold);
                    }
                    count = cluster.count;
                }
            }
            let time = Duration::from_secs(begun.elapsed().as_secs());
            eprintln!("{}: the memory may still grow after a warm-up of {time:?}", cluster.system.name());
            Ok(cold)
        })
    }

    /// The memory of all its processes.
    fn resident_mib(&self) -> Result<f64> {
        let size = |process: &Process| host::resident_mib(process.child.id());
        self.members.iter().chain(&self.others).map(size).sum()
    }
}
