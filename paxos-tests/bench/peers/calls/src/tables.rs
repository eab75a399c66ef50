//! Prints the figures as Markdown. Rows without a measurement are left out.

use crate::cluster::{Place, Storage, System};
use crate::samples::{Figure, Row, Samples, Series};
use crate::{Options, SLOW_DISK_IN_FLIGHT, SLOW_SYNC};
use member::Shape;

type CallFigure = fn(System, Row) -> Figure;

#[derive(Clone, Copy)]
pub enum Goal {
    AtMost(f64),
    AtLeast(f64),
}

impl Goal {
    pub fn label(goal: Option<Goal>, label: &str) -> String {
        match goal {
            Some(Goal::AtMost(most)) => format!("{label} ≤ {most}"),
            Some(Goal::AtLeast(least)) => format!("{label} ≥ {least}"),
            None => label.into(),
        }
    }

    pub fn cell(goal: Option<Goal>, series: &Series) -> String {
        match goal {
            Some(Goal::AtMost(most)) if series.median() > most => format!("**{series}**"),
            Some(Goal::AtLeast(least)) if series.median() < least => format!("**{series}**"),
            _ => series.to_string(),
        }
    }
}

pub fn print(options: &Options, samples: &Samples) {
    let figures: [(&str, CallFigure); 3] =
        [("calls per second", Figure::Rate), ("p50, µs", Figure::P50), ("p99, µs", Figure::P99)];
    for (title, figure) in figures {
        let mut table = Table::new(title, options.systems.iter().map(|system| system.name().into()));
        for row in options.storage.iter().flat_map(|storage| options.rows(*storage)) {
            table.row(
                &label(row),
                options.systems.iter().map(|system| text(samples.get(figure(*system, row)))),
            );
        }
    }
    let Shape { in_flight, size, time } = options.warm_up();
    let title = format!("cold: calls per second in the first {time:?}, {size} B, {in_flight} at the leader");
    let mut table = Table::new(&title, options.systems.iter().map(|system| system.name().into()));
    for &storage in &options.storage {
        let cold = |system: &System| text(samples.get(Figure::Cold(*system, storage)));
        table.row(&name(storage), options.systems.iter().map(cold));
    }
    let mut table = Table::new("rate / OmniPaxos's", options.ours().map(|system| system.name().into()));
    for row in options.storage.iter().flat_map(|storage| options.rows(*storage)) {
        let rate = |system| samples.get(Figure::Rate(system, row));
        table.row(
            &label(row),
            options.ours().map(|system| Some(rate(system)?.over(&rate(System::Omnipaxos)?).to_string())),
        );
    }
    baselines(&mut Comparison::new("other figures", options), samples);
    goals(&mut Comparison::new("goal (misses in bold)", options), samples);
}

fn label(Row { storage, size, place, in_flight }: Row) -> String {
    format!("{}, {size} B, {in_flight} at the {}", name(storage), name(place))
}

pub fn name(value: impl std::fmt::Debug) -> String {
    format!("{value:?}").to_lowercase()
}

fn text(series: Option<Series>) -> Option<String> {
    series.as_ref().map(Series::to_string)
}

fn baselines(table: &mut Comparison<'_>, samples: &Samples) {
    table.row("two raw hops, µs", None, |_, size| samples.get(Figure::TwoHops { size }));
    table.row("one sync with three writers, µs", None, |_, size| samples.get(Figure::OneSync { size }));
    for storage in [Storage::Volatile, Storage::Durable] {
        for (has_nodes, layout) in [(true, "nodes"), (false, "separate roles")] {
            let label = format!("streaming, {}, {layout}", name(storage));
            table.row(&format!("{label}, a trimmed log, values/s"), None, |system, size| {
                samples.get(Figure::Streaming { system, storage, size, has_nodes })
            });
            let cold_size = table.options.warm_up().size;
            table.row(&format!("{label}, a new log, values/s"), None, |system, size| {
                samples
                    .get(Figure::ColdStreaming { system, storage, has_nodes })
                    .filter(|_| size == cold_size)
            });
        }
    }
    for (is_slow, disk) in [(false, "normal"), (true, "slow")] {
        table.row(
            &format!("{SLOW_DISK_IN_FLIGHT} at a leader with a {disk} disk, calls/s"),
            None,
            |system, size| samples.get(Figure::DiskRate { system, size, is_slow }),
        );
    }
}

fn goals(table: &mut Comparison<'_>, samples: &Samples) {
    for storage in [Storage::Volatile, Storage::Durable] {
        let label = format!("{}, streaming: nodes / separate roles", name(storage));
        table.row(&label, Some(Goal::AtLeast(1.5)), |system, size| {
            let rate = |has_nodes: bool| samples.get(Figure::Streaming { system, storage, size, has_nodes });
            Some(rate(true)?.over(&rate(false)?))
        });
    }
    table.row("one durable call: p50 / (two hops + one sync)", Some(Goal::AtMost(1.3)), |system, size| {
        let (hops, sync) = (samples.get(Figure::TwoHops { size })?, samples.get(Figure::OneSync { size })?);
        let row = Row { storage: Storage::Durable, size, place: Place::Leader, in_flight: 1 };
        Some(samples.get(Figure::P50(system, row))?.over(&hops.combine(&sync, |hops, sync| hops + sync)))
    });
    let label = format!("the leader's syncs take {SLOW_SYNC:?}: rate / the normal rate");
    table.row(&label, Some(Goal::AtLeast(0.8)), |system, size| {
        let rate = |is_slow: bool| samples.get(Figure::DiskRate { system, size, is_slow });
        Some(rate(true)?.over(&rate(false)?))
    });
    table.row("an idle node: MiB", Some(Goal::AtMost(32.0)), |system, _| {
        samples.get(Figure::IdleMemory(system))
    });
    for (timing, has_default_timing) in [("the default timing", true), ("heartbeat 100ms", false)] {
        table.row(&format!("an idle node, {timing}: % of a core"), Some(Goal::AtMost(0.5)), |system, _| {
            samples.get(Figure::IdleProcessor { system, has_default_timing })
        });
    }
}

/// A table that prints its head with its first row.
pub struct Table {
    head: Option<String>,
}

impl Table {
    pub fn new(title: &str, columns: impl Iterator<Item = String>) -> Table {
        let columns: Vec<String> = columns.collect();
        let rule = "--:|".repeat(columns.len());
        Table { head: Some(format!("\n| {title} | {} |\n|---|{rule}\n", columns.join(" | "))) }
    }

    pub fn row(&mut self, label: &str, cells: impl Iterator<Item = Option<String>>) {
        let cells: Vec<Option<String>> = cells.collect();
        if cells.iter().any(Option::is_some) {
            let cells: Vec<String> = cells.into_iter().map(Option::unwrap_or_default).collect();
            println!("{}| {label} | {} |", self.head.take().unwrap_or_default(), cells.join(" | "));
        }
    }
}

/// A table with a column for each size and each of our transports.
struct Comparison<'a> {
    table: Table,
    options: &'a Options,
}

impl<'a> Comparison<'a> {
    fn new(title: &str, options: &'a Options) -> Comparison<'a> {
        let columns =
            Comparison::columns(options).map(|(system, size)| format!("{}, {size} B", name(system)));
        Comparison { table: Table::new(title, columns), options }
    }

    fn columns(options: &Options) -> impl Iterator<Item = (System, usize)> {
        options.ours().flat_map(|system| options.sizes.iter().map(move |size| (system, *size)))
    }

    fn row(&mut self, label: &str, goal: Option<Goal>, figure: impl Fn(System, usize) -> Option<Series>) {
        let (label, cell) = (Goal::label(goal, label), |series: Series| Goal::cell(goal, &series));
        let cells = Comparison::columns(self.options).map(|(system, size)| figure(system, size).map(cell));
        self.table.row(&label, cells);
    }
}
