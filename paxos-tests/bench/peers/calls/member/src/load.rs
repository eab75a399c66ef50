//! The load generator: a closed loop that starts a call for each reply. It does no I/O, so each system
//! drives it in the way that suits it best.

use crate::Reply;
use anyhow::{Result, ensure};
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Shape {
    pub in_flight: usize,
    /// Bytes of a command, 8 or more.
    pub size: usize,
    /// No call starts later.
    pub time: Duration,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Report {
    pub calls: u64,
    /// From the first call to the last reply.
    pub per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

pub struct Load {
    shape: Shape,
    command: Vec<u8>,
    started: u64,
    completed: u64,
    /// Under load only every nth call is timed, because two clock readings cost a tenth of a call.
    stride: u64,
    next_timed: u64,
    timed: VecDeque<(u64, Instant)>,
    latency: Histogram<u64>,
    begun: Instant,
    is_over: bool,
}

impl Load {
    pub fn new(shape: Shape) -> Load {
        Load {
            shape,
            command: random_bytes(shape.size),
            started: 0,
            completed: 0,
            stride: (shape.in_flight as u64 / 32) | 1, // odd, so that it visits all places in a batch
            next_timed: 0,
            timed: VecDeque::new(),
            latency: Histogram::new_with_max(60_000_000_000, 3).expect("the bounds are valid"),
            begun: Instant::now(),
            is_over: false,
        }
    }

    /// The next command, if another call may start now.
    #[inline]
    pub fn start(&mut self) -> Option<&[u8]> {
        if self.is_over || self.started - self.completed == self.shape.in_flight as u64 {
            return None;
        }
        if self.started == self.next_timed {
            self.next_timed += self.stride;
            self.timed.push_back((self.started, Instant::now()));
        }
        self.command[..8].copy_from_slice(&self.started.to_le_bytes());
        self.started += 1;
        Some(&self.command)
    }

    /// Takes the reply to the oldest call.
    #[inline]
    pub fn complete(&mut self, [number, _]: Reply) -> Result<()> {
        ensure!(number == self.completed, "call {} got the reply to call {number}", self.completed);
        self.completed += 1;
        if let Some(&(_, started)) = self.timed.front().filter(|(timed, _)| *timed == number) {
            self.timed.pop_front();
            let now = Instant::now();
            self.latency.saturating_record((now - started).as_nanos() as u64);
            self.is_over = now - self.begun >= self.shape.time;
        }
        Ok(())
    }

    /// The result, once the time is over and every call has its reply.
    pub fn report(&self) -> Option<Report> {
        let micros = |quantile: f64| self.latency.value_at_quantile(quantile) as f64 / 1e3;
        (self.is_over && self.completed == self.started).then(|| Report {
            calls: self.completed,
            per_second: self.completed as f64 / self.begun.elapsed().as_secs_f64(),
            p50_us: micros(0.5),
            p99_us: micros(0.99),
        })
    }
}

/// Binary commands have newlines, as about every 256th of these bytes is. Each system gets the same ones.
fn random_bytes(size: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(1);
    std::iter::repeat_with(|| random.u8(..)).take(size).collect()
}
