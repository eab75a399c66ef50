//! Several runs with each of several settings, and the report about them.

use super::measure::{Measure, RunSeries, find};
use super::plot::{self, Curve, Point};
use super::raw::{self, Effort};
use super::setting::{Amount, Setting};
use super::table::{number, table};
use super::{json, run};
use clap::Args;
use serde_json::Value;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Parts of the highest throughput at which a plot shows the latency.
const LADDER: [f64; 8] = [0.05, 0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 0.9];
/// The part of the rate that must be delivered; below it a run prints a warning.
const NEARLY_ALL: f64 = 0.98;

pub type RunOnce<'a> = &'a dyn Fn(&Setting) -> Result<Vec<Measure>, String>;

/// How often to measure, and how to report.
#[derive(Args, Clone, Debug)]
pub struct BenchSession {
    /// Number of runs, each with new processes
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Print a JSON object for each run and each summary instead of a table
    #[arg(long)]
    pub json: bool,
    /// Take raw measures after every run.
    #[arg(skip)]
    pub raw: Option<Effort>,
    #[arg(skip)]
    pub plot: Option<PathBuf>,
}

impl BenchSession {
    /// Measures values at full speed or at a rate; for a plot also at a ladder of rates.
    pub fn throughput(&self, settings: &[Setting]) -> Result<(), String> {
        let mut columns = Vec::new();
        let mut curves = Vec::new();
        for setting in settings {
            let column = self.column(setting.title(), setting, &|setting| self.run_beside_raw(setting))?;
            let peak = median(&column, "values_per_s");
            columns.push(column);
            if self.plot.is_some() {
                curves.push(self.curve(setting, peak, &mut columns)?);
            }
        }
        if let Some(path) = &self.plot {
            write_plot(path, &curves, &settings[0].shape())?;
        }
        // Acceptors write zeros ahead of a log that grows. A trimmed log reuses its segments instead.
        let log = if settings[0].data.is_some() { ", each with a new log" } else { "" };
        self.print_table(&format!("{}{log}", settings[0]), &columns)
    }

    /// Measures each setting with `once`. `what` says what such a run does.
    pub fn measure(&self, settings: &[Setting], what: &str, once: RunOnce<'_>) -> Result<(), String> {
        let column = |setting: &Setting| self.column(setting.title(), setting, once);
        let columns = settings.iter().map(column).collect::<Result<Vec<_>, _>>()?;
        self.print_table(&format!("{}; {what}", settings[0].shape()), &columns)
    }

    /// Takes only the raw measures.
    pub fn raw(&self, setting: &Setting, effort: Effort) -> Result<(), String> {
        let column = self.column("raw".into(), setting, &|setting| raw::measure(setting, effort))?;
        let about = format!("{} receivers of packets of {} bytes", setting.receivers(), setting.mtu - 28);
        self.print_table(&about, &[column])
    }

    fn column(&self, title: String, setting: &Setting, once: RunOnce<'_>) -> Result<RunSeries, String> {
        let mut series = RunSeries { title, runs: Vec::new() };
        for number in 1..=self.runs as usize {
            let measures = once(setting)?;
            log_run(&format!("run {number} of {}, {}", self.runs, series.title), setting, &measures);
            self.print_json(|| json::run(setting, number, &measures))?;
            series.runs.push(measures);
        }
        self.print_json(|| json::summary(setting, &series))?;
        Ok(series)
    }

    fn run_beside_raw(&self, setting: &Setting) -> Result<Vec<Measure>, String> {
        let mut measures = run::run(setting)?;
        if let Some(effort) = self.raw {
            let raw = raw::measure(setting, effort)?;
            let ratios = raw::ratios(setting, &measures, &raw);
            measures.extend(raw.into_iter().chain(ratios));
        }
        Ok(measures)
    }

    /// Latency at rising rates, up to near `peak` values per second.
    fn curve(&self, setting: &Setting, peak: f64, columns: &mut Vec<RunSeries>) -> Result<Curve, String> {
        let mut points = Vec::new();
        let seconds = match setting.amount {
            Amount::Seconds(seconds) => seconds,
            Amount::Values(values) => values as f64 / peak,
        };
        for part in LADDER {
            let rate = Some(((peak * part) as u64).max(1));
            let step = Setting { rate, amount: Amount::Seconds(seconds), ..setting.clone() };
            let column = self.column(step.title(), &step, &|setting| self.run_beside_raw(setting))?;
            points.push(Point {
                mbit_per_s: median(&column, "value_mbit_per_s"),
                values_per_s: median(&column, "values_per_s"),
                p50_us: median(&column, "latency_p50_us"),
                p99_us: median(&column, "latency_p99_us"),
            });
            columns.push(column);
        }
        Ok(Curve { name: format!("{} B", number(setting.size as f64)), points })
    }

    fn print_json(&self, object: impl FnOnce() -> Value) -> Result<(), String> {
        if self.json { print(&format!("{}\n", object())) } else { Ok(()) }
    }

    fn print_table(&self, about: &str, columns: &[RunSeries]) -> Result<(), String> {
        let runs = match self.runs {
            1 => "1 run".into(),
            runs => format!("{runs} runs: median (min..max)"),
        };
        if self.json { Ok(()) } else { print(&format!("{about}; {runs}\n\n{}", table(columns))) }
    }
}

fn median(column: &RunSeries, key: &str) -> f64 {
    column.spread(key).map_or(0.0, |spread| spread.median)
}

/// Logs the first measure of each run, to show the progress.
fn log_run(run: &str, setting: &Setting, measures: &[Measure]) {
    if let Some(Measure { label, value, .. }) = measures.first() {
        log::info!(target: "paxos", "{run}: {label} {}", number(*value));
    }
    if let (Some(rate), Amount::Seconds(_), Some(per_s)) =
        (setting.rate, setting.amount, find(measures, "values_per_s"))
        && per_s < rate as f64 * NEARLY_ALL
    {
        log::warn!(
            target: "paxos",
            "the cluster delivered only {} of {} values/s in time, so the latency includes a growing queue",
            number(per_s),
            number(rate as f64)
        );
    }
}

fn write_plot(path: &Path, curves: &[Curve], about: &str) -> Result<(), String> {
    fs::write(path, plot::svg(curves, about)).map_err(|error| format!("--plot {}: {error}", path.display()))
}

/// Prints results. Once the reader has closed stdout there is nothing more to do.
fn print(text: &str) -> Result<(), String> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        result => result.map_err(|error| format!("stdout: {error}")),
    }
}
