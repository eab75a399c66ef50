//! Tries each fault that stays on each role, and prints the longest waits as a table.

use crate::faults::Kind::{self, *};
use crate::faults::plan::Plan;
use crate::options::Options;
use crate::process::{faketime_library, output};
use crate::sandbox::{self, refuse};
use clap::{Parser, ValueEnum};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// The slow ones come first, so that the clusters end at about the same time.
#[rustfmt::skip]
const ROWS: [Kind; 17] = [
    Restart3s, Restart700ms, Restart60ms, Clock, Address, Card, Deaf, Mute, HalfDeaf, NoClients, NoDirect,
    Port, Votes, Slow, SlowReader, FillDisk, Pause,
];
/// A name, a heading and options.
type Column = (&'static str, &'static str, &'static str);
const COLUMNS: [Column; 6] = [
    ("leader", "leader", "--target leader --disks none"),
    ("proposer", "other proposer", "--target proposer2 --disks none"),
    ("acceptor", "acceptor", "--target acceptor2 --disks none"),
    ("durable", "durable acceptor", "--target acceptor2 --disks memory"),
    ("learner", "learner", "--target learner1 --disks none"),
    ("client", "client", "--target client1 --disks none"),
];

#[derive(clap::Args)]
pub struct Matrix {
    /// Also print the conditions, and a table of what `paxos status` finds
    #[arg(long)]
    markdown: bool,
    /// Try each fault on only one role, and let the roles take turns
    #[arg(long, conflicts_with = "fault")]
    sample: bool,
    /// Run each cell this often, and print the median
    #[arg(long, default_value = "1", value_parser = clap::value_parser!(u8).range(1..100))]
    runs: u8,
    /// Clusters that run side by side [default: 6 for each core, because they mostly wait]
    #[arg(long)]
    jobs: Option<std::num::NonZeroUsize>,
    /// Try only this fault
    #[arg(requires = "target")]
    fault: Option<Kind>,
    /// Try only this role
    #[arg(value_parser = COLUMNS.map(|column| column.0))]
    target: Option<String>,
    /// More options for the run of each cell, such as --layout nodes
    #[arg(last = true)]
    options: Vec<String>,
}

impl Matrix {
    pub fn run(&self) -> bool {
        let (mut cells, mut obstacles) = (Vec::new(), BTreeSet::new());
        for (number, kind) in self.rows().into_iter().enumerate() {
            let mut row = Vec::new();
            for (column, _, target) in self.columns() {
                match self.arguments(kind, target) {
                    Ok(arguments) => row.push((format!("{}-{column}", kind.name()), arguments)),
                    Err(obstacle) => drop(obstacles.insert(obstacle)),
                }
            }
            if self.sample && !row.is_empty() {
                row = vec![row.swap_remove(number % row.len())];
            }
            cells.extend(row);
        }
        if cells.is_empty() {
            refuse(obstacles.first().expect("a cell has been left out"));
        }
        let results = sandbox::prepare("results-mishaps");
        let mut jobs = Vec::new();
        for run in 1..=self.runs {
            jobs.extend(
                cells.iter().map(|(cell, line)| (results.join(format!("{run}/{cell}")), line.clone())),
            );
        }
        let width = self.jobs.map_or(6 * sandbox::cores(), usize::from);
        let failures = sandbox::run_all(&jobs, width, Duration::from_secs(120));

        self.print_table(&jobs, "result", "?");
        obstacles.iter().for_each(|obstacle| println!("- {obstacle}"));
        if self.markdown {
            let cpus = fs::read_to_string("/proc/cpuinfo").unwrap();
            let model = cpus.lines().find_map(|line| line.strip_prefix("model name\t: ")).unwrap_or("a CPU");
            let [date, kernel] = ["date -u +%F", "uname -sr"].map(|line| output(line).trim().to_string());
            println!(
                "\nSeconds; the median of {}. Measured on {date}, {width} clusters side by side",
                self.runs
            );
            println!("on {} cores of {model}, {kernel}.", sandbox::cores());
            println!("\nWhat `paxos status` finds meanwhile:\n");
            self.print_table(&jobs, "found", "nothing");
        }
        failures.iter().for_each(|(directory, reason)| eprintln!("{}: {reason}", directory.display()));
        // A summary of many steps shows only this line.
        let first = failures.first().map(|(directory, reason)| {
            let cell = directory.file_name().unwrap_or_default().display();
            format!("; {cell}: {}", reason.lines().next().unwrap_or_default())
        });
        println!("{} runs, {} failed{}", jobs.len(), failures.len(), first.unwrap_or_default());
        failures.is_empty()
    }

    fn rows(&self) -> Vec<Kind> {
        self.fault.map_or(ROWS.into(), |kind| vec![kind])
    }

    fn columns(&self) -> impl Iterator<Item = Column> {
        let wanted = self.target.as_ref();
        COLUMNS.into_iter().filter(move |column| wanted.is_none_or(|name| name == column.0))
    }

    /// The command line of a cell, or why there is none.
    fn arguments(&self, kind: Kind, target: &str) -> Result<String, String> {
        let special = match kind {
            Clock if faketime_library().is_none() => return Err("clock needs the package faketime".into()),
            // The harder case: with a key, others refuse what a former start may have said.
            Clock => "--key",
            // An output must outgrow its last block.
            FillDisk => "--rate 25",
            _ => "",
        };
        let line = format!("run --stay {} {target} {} {special}", kind.name(), self.options.join(" "));
        Plan::new(&Options::parse_from(line.split_whitespace()).resolved()).map(|_| line)
    }

    /// Each cell has the median of a file of its runs, or `empty` if none has anything in there.
    fn print_table(&self, jobs: &[(PathBuf, String)], file: &str, empty: &str) {
        let cell = |name: String| {
            let runs = Vec::from_iter(jobs.iter().filter(|(directory, _)| directory.ends_with(&name)));
            let texts =
                runs.iter().filter_map(|(directory, _)| fs::read_to_string(directory.join(file)).ok());
            let mut texts = Vec::from_iter(texts.filter(|text| !text.is_empty()));
            texts.sort(); // Figures are below 10, and sort before "never".
            let never = texts.last().filter(|text| text.starts_with("never"));
            let median = never.or(texts.get(texts.len().saturating_sub(1) / 2)).cloned();
            median.unwrap_or(if runs.is_empty() { "–" } else { empty }.into())
        };
        let print_row = |first: &str, text_of: &dyn Fn(Column) -> String| {
            let texts = self.columns().map(|column| format!(" {:>16} |", text_of(column)));
            println!("| {first:40} |{}", String::from_iter(texts));
        };
        print_row("one process …", &|column| column.1.into());
        print_row("---", &|_| "--:".into());
        for kind in self.rows() {
            let value = kind.to_possible_value().expect("none is hidden");
            let text = value.get_help().expect("each kind has a comment").to_string();
            print_row(&text, &|column| cell(format!("{}-{}", kind.name(), column.0)));
        }
        println!();
    }
}
