//! Callers as a service has them: tasks, threads, or independent arrivals.

use crate::{Reply, Shape};
use anyhow::{Result, anyhow, ensure};
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};
use std::{mem, thread};
use tokio::runtime::{Builder, Runtime};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().build().expect("the system starts threads"));

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Style {
    Tasks,
    Threads,
    /// Random arrivals, of which [`Shape::in_flight`] come in a second. A call's time counts from when it was due.
    Rate,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Outcome {
    pub calls: u64,
    pub per_second: f64,
    pub p50_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
}

/// The command of the typed service.
#[derive(Serialize, Deserialize)]
pub enum Put {
    Text { number: u64, value: String },
}

/// A replicated service that takes calls from any thread.
pub trait Backend: Sync + 'static {
    type Call: Send;
    fn start(&self, number: u64, value: &str) -> Self::Call;
    fn wait(call: Self::Call) -> Result<Reply>;
    fn reply(call: Self::Call) -> impl Future<Output = Result<Reply>> + Send;
}

impl Put {
    pub fn new(number: u64, value: &str) -> Put {
        Put::Text { number, value: value.into() }
    }

    /// What the state machine takes of it.
    pub fn key(&self) -> [u8; 8] {
        let Put::Text { number, .. } = self;
        number.to_le_bytes()
    }
}

/// The command of a state machine that takes bytes.
pub fn bytes(number: u64, value: &str) -> Vec<u8> {
    [&number.to_le_bytes(), &value.as_bytes()[8..]].concat()
}

pub fn drive<B: Backend>(backend: &'static B, style: Style, shape: Shape) -> Result<Outcome> {
    let mut random = fastrand::Rng::with_seed(1);
    let value: &str = (0..shape.size).map(|_| random.alphanumeric()).collect::<String>().leak();
    let (begun, numbers) = (Instant::now(), 0..shape.in_flight as u64);
    let end = begun + shape.time;
    let times: Result<Vec<Vec<Duration>>> = match style {
        Style::Tasks => {
            let task = move |number| async move {
                let (mut times, mut now) = (Vec::new(), Instant::now());
                while now < end {
                    check(number, B::reply(backend.start(number, value)).await?)?;
                    times.push(lap(&mut now));
                }
                Ok(times)
            };
            let tasks: Vec<_> = numbers.map(|number| RUNTIME.spawn(task(number))).collect();
            tasks.into_iter().map(|task| RUNTIME.block_on(task)?).collect()
        }
        Style::Threads => {
            let run = move |number| repeat(end, || check(number, B::wait(backend.start(number, value))?));
            let threads: Vec<_> = numbers.map(|number| thread::spawn(move || run(number))).collect();
            threads.into_iter().map(|one| one.join().map_err(|_| anyhow!("a caller has panicked"))?).collect()
        }
        Style::Rate => {
            let (started, calls) = mpsc::channel();
            thread::spawn(move || {
                let mut due = begun;
                while due < end && started.send((due, backend.start(0, value))).is_ok() {
                    due += Duration::from_secs_f64(-(1.0 - random.f64()).ln() / shape.in_flight as f64);
                    thread::sleep(due.saturating_duration_since(Instant::now()));
                }
            });
            let finish = |(due, call): (Instant, _)| RUNTIME.block_on(B::reply(call)).map(|_| due.elapsed());
            Ok(vec![calls.into_iter().map(finish).collect::<Result<_>>()?])
        }
    };
    summarize(begun.elapsed(), &times?.concat())
}

/// Repeats one operation in this thread.
pub fn drive_alone(time: Duration, operation: impl FnMut() -> Result<()>) -> Result<Outcome> {
    let begun = Instant::now();
    let times = repeat(begun + time, operation)?;
    summarize(begun.elapsed(), &times)
}

fn repeat(end: Instant, mut operation: impl FnMut() -> Result<()>) -> Result<Vec<Duration>> {
    let (mut times, mut now) = (Vec::new(), Instant::now());
    while now < end {
        operation()?;
        times.push(lap(&mut now));
    }
    Ok(times)
}

fn lap(now: &mut Instant) -> Duration {
    let before = mem::replace(now, Instant::now());
    *now - before
}

fn check(caller: u64, [number, _]: Reply) -> Result<()> {
    ensure!(number == caller, "caller {caller} got the reply of caller {number}");
    Ok(())
}

fn summarize(took: Duration, times: &[Duration]) -> Result<Outcome> {
    let mut all = Histogram::<u64>::new(3)?;
    times.iter().try_for_each(|time| all.record(time.as_micros() as u64))?;
    let [p50_us, p999_us, max_us] = [0.5, 0.999, 1.0].map(|quantile| all.value_at_quantile(quantile) as f64);
    Ok(Outcome {
        calls: all.len(),
        per_second: all.len() as f64 / took.as_secs_f64(),
        p50_us,
        p999_us,
        max_us,
    })
}
