//! The figures of a run: one value for each round, so that ratios compare neighbours in time.

use crate::cluster::{Place, Storage, System};
use std::collections::BTreeMap;
use std::fmt;

/// A setting in which all systems are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    pub storage: Storage,
    pub size: usize,
    pub place: Place,
    pub in_flight: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    Rate(System, Row),
    P50(System, Row),
    P99(System, Row),
    /// The rate of the first step of the warm-up.
    Cold(System, Storage),
    TwoHops {
        size: usize,
    },
    OneSync {
        size: usize,
    },
    Streaming {
        system: System,
        storage: Storage,
        size: usize,
        has_nodes: bool,
    },
    /// The rate of values of 1 KiB in the first step of the warm-up, which writes a new log.
    ColdStreaming {
        system: System,
        storage: Storage,
        has_nodes: bool,
    },
    DiskRate {
        system: System,
        size: usize,
        is_slow: bool,
    },
    IdleMemory(System),
    IdleProcessor {
        system: System,
        has_default_timing: bool,
    },
}

#[derive(Default)]
pub struct Samples(BTreeMap<Figure, Series>);

/// Never empty.
#[derive(Clone, Debug)]
pub struct Series(Vec<f64>);

impl Samples {
    pub fn add(&mut self, figure: Figure, value: f64) {
        self.0.entry(figure).or_insert(Series(Vec::new())).0.push(value);
    }

    pub fn get(&self, figure: Figure) -> Option<Series> {
        self.0.get(&figure).cloned()
    }
}

impl Series {
    /// Combines two figures round by round.
    pub fn combine(&self, other: &Series, operation: fn(f64, f64) -> f64) -> Series {
        Series(self.0.iter().zip(&other.0).map(|(one, other)| operation(*one, *other)).collect())
    }

    pub fn over(&self, other: &Series) -> Series {
        self.combine(other, |one, other| one / other)
    }

    pub fn median(&self) -> f64 {
        let sorted = self.sorted();
        sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2])
    }

    fn sorted(&self) -> Vec<f64> {
        let mut sorted = self.0.clone();
        sorted.sort_by(f64::total_cmp);
        sorted
    }
}

impl FromIterator<f64> for Series {
    fn from_iter<I: IntoIterator<Item = f64>>(rounds: I) -> Series {
        Series(rounds.into_iter().collect())
    }
}

/// `median (least..most)`
impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&number(self.median()))?;
        match self.sorted()[..] {
            [least, .., most] => write!(f, " ({}..{})", number(least), number(most)),
            _ => Ok(()),
        }
    }
}

/// About three digits.
pub fn number(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        ..1e4 => format!("{value:.0}"),
        ..1e5 => format!("{:.1}k", value / 1e3),
        ..1e6 => format!("{:.0}k", value / 1e3),
        _ => format!("{:.2}M", value / 1e6),
    }
}
