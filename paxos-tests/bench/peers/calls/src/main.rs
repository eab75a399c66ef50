//! `calls`: compares replicated calls of this library, OmniPaxos and openraft. `calls.sh` builds and
//! starts it, and README.md has the method.

mod cluster;
mod host;
mod lan;
mod plot;
mod production;
mod samples;
mod tables;

use anyhow::Result;
use clap::builder::RangedU64ValueParser;
use clap::{Parser, ValueEnum};
use cluster::{Cluster, Layout, Place, Site, Storage, System};
use member::Shape;
use samples::{Figure, Row, Samples};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

const SLOW_SYNC: Duration = Duration::from_millis(20);
const SLOW_DISK_IN_FLIGHT: usize = 256;

/// Compares replicated calls of this library, OmniPaxos and openraft. Lists take commas.
#[derive(Parser, Debug)]
struct Options {
    /// What to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "production,stalls,calls,floor,streaming,slow-disk,idle"
    )]
    only: Vec<Part>,
    /// Ours in its variants, and the peers
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "multicast,unicast,keyed,call-many,omnipaxos,openraft"
    )]
    systems: Vec<System>,
    /// Durable systems sync before they vote
    #[arg(long, value_delimiter = ',', default_value = "volatile,durable")]
    storage: Vec<Storage>,
    /// Where the calls are made
    #[arg(long, value_delimiter = ',', default_value = "leader,follower")]
    at: Vec<Place>,
    /// Bytes of a command
    #[arg(long, value_delimiter = ',', default_value = "64,1024", value_parser = between(8, 32_768))]
    sizes: Vec<usize>,
    /// Calls without a reply yet
    #[arg(long, value_delimiter = ',', default_value = "1,16,256,4096", value_parser = between(1, 16_384))]
    in_flight: Vec<usize>,
    /// Each round measures everything once
    #[arg(long, default_value_t = 5, value_parser = between(1, 100))]
    rounds: usize,
    /// Milliseconds for each measurement of calls; the other parts take a multiple, such as twice for production
    #[arg(long, default_value_t = 200, value_parser = between(10, 20_000))]
    millis: usize,
    /// Draw latency against throughput into this SVG file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    site: Site,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Production,
    Stalls,
    Calls,
    Floor,
    Streaming,
    SlowDisk,
    Idle,
}

fn between(least: u64, most: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(least..=most)
}

impl Options {
    /// One step of [`Cluster::warm_up`]. No other load needs more memory.
    fn warm_up(&self) -> Shape {
        Shape { in_flight: 4096, size: 1024, time: self.long_time() }
    }

    fn time(&self) -> Duration {
        Duration::from_millis(self.millis as u64)
    }

    /// Five times as long, but at most a second. Large values fill a segment of the journal in that time.
    fn long_time(&self) -> Duration {
        (5 * self.time()).min(Duration::from_secs(1))
    }

    fn ours(&self) -> impl Iterator<Item = System> {
        self.systems.iter().copied().filter(|system| system.is_ours())
    }

    /// Those that differ in more than the way in which they make calls.
    fn transports(&self) -> impl Iterator<Item = System> {
        self.ours().filter(|system| matches!(system, System::Multicast | System::Unicast))
    }

    fn rows(&self, storage: Storage) -> Vec<Row> {
        let mut rows = Vec::new();
        for &size in &self.sizes {
            for &place in &self.at {
                rows.extend(self.in_flight.iter().map(|&in_flight| Row { storage, size, place, in_flight }));
            }
        }
        rows
    }
}

fn main() -> Result<()> {
    let options = Options::parse();
    let (begun, mut samples) = (Instant::now(), Samples::default());
    println!("Medians of {} rounds, with the least and the most.", options.rounds);
    for round in 0..options.rounds {
        for part in &options.only {
            match part {
                Part::Production if round == 0 => production::compare(&options),
                Part::Stalls if round == 0 => production::stalls(&options),
                Part::Production | Part::Stalls => Ok(()),
                Part::Calls => calls(&options, round, &mut samples),
                Part::Floor => floor(&options, &mut samples),
                Part::Streaming => streaming(&options, round, &mut samples),
                Part::SlowDisk => slow_disk(&options, &mut samples),
                Part::Idle => {
                    [true, false].into_iter().try_for_each(|timing| idle(&options, timing, &mut samples))
                }
            }?;
        }
        eprintln!("round {} of {} done after {} s", round + 1, options.rounds, begun.elapsed().as_secs());
    }
    tables::print(&options, &samples);
    options.plot.as_ref().map_or(Ok(()), |path| plot::draw(&options, &samples, path))
}

/// The systems take turns in each row, because a machine's speed drifts. Each begins in some rows.
fn calls(options: &Options, round: usize, samples: &mut Samples) -> Result<()> {
    for &storage in &options.storage {
        let start = |system: &System| Cluster::start(&options.site, *system, storage, Layout::Replicas);
        let mut clusters: Vec<Cluster> = options.systems.iter().map(start).collect::<Result<_>>()?;
        for cluster in &mut clusters {
            let cold = cluster.warm_up(|cluster| cluster.load(options.warm_up()))?;
            samples.add(Figure::Cold(cluster.system, storage), cold);
        }
        clusters.rotate_left(round % options.systems.len());
        for row in options.rows(storage) {
            for cluster in &mut clusters {
                let shape = Shape { in_flight: row.in_flight, size: row.size, time: options.time() };
                let report = cluster.explain(|cluster| cluster.call(row.place, shape))?;
                samples.add(Figure::Rate(cluster.system, row), report.per_second);
                samples.add(Figure::P50(cluster.system, row), report.p50_us);
                samples.add(Figure::P99(cluster.system, row), report.p99_us);
            }
            clusters.rotate_left(1);
        }
    }
    Ok(())
}

fn floor(options: &Options, samples: &mut Samples) -> Result<()> {
    for &size in &options.sizes {
        samples.add(Figure::TwoHops { size }, host::two_hops(size, options.time())?);
        samples.add(Figure::OneSync { size }, host::one_sync(&options.site.data, size, options.time())?);
    }
    Ok(())
}

fn streaming(options: &Options, round: usize, samples: &mut Samples) -> Result<()> {
    for system in options.transports() {
        for &storage in &options.storage {
            let start = |layout: Layout| Cluster::start(&options.site, system, storage, layout);
            let mut clusters =
                [(true, start(Layout::StreamingNodes)?), (false, start(Layout::SeparateRoles)?)];
            clusters.rotate_left(round % 2);
            for (has_nodes, cluster) in &mut clusters {
                let Shape { size, time, .. } = options.warm_up();
                let cold = cluster.warm_up(|cluster| cluster.stream(size, time))?;
                samples.add(Figure::ColdStreaming { system, storage, has_nodes: *has_nodes }, cold);
            }
            for &size in &options.sizes {
                for (has_nodes, cluster) in &mut clusters {
                    let rate = cluster.explain(|cluster| cluster.stream(size, options.time() * 3 / 2))?;
                    samples.add(Figure::Streaming { system, storage, size, has_nodes: *has_nodes }, rate);
                }
            }
        }
    }
    Ok(())
}

fn slow_disk(options: &Options, samples: &mut Samples) -> Result<()> {
    for system in options.transports() {
        let mut cluster = Cluster::start(&options.site, system, Storage::Durable, Layout::Replicas)?;
        cluster.warm_up(|cluster| cluster.load(options.warm_up()))?;
        cluster.explain(|cluster| {
            for &size in &options.sizes {
                let shape = Shape { in_flight: SLOW_DISK_IN_FLIGHT, size, time: 2 * options.time() };
                let normal = cluster.call(Place::Leader, shape)?.per_second;
                let slow = cluster.call_with_slow_disk(SLOW_SYNC, shape)?.per_second;
                samples.add(Figure::DiskRate { system, size, is_slow: false }, normal);
                samples.add(Figure::DiskRate { system, size, is_slow: true }, slow);
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// The most that one of three durable nodes with replicas uses, after a few calls.
fn idle(options: &Options, has_default_timing: bool, samples: &mut Samples) -> Result<()> {
    let site = options.site.for_idling(has_default_timing);
    let start = |system: System| Cluster::start(&site, system, Storage::Durable, Layout::Replicas);
    let mut clusters: Vec<Cluster> = options.transports().map(start).collect::<Result<_>>()?;
    for cluster in &mut clusters {
        let shape = Shape { in_flight: 1, size: 64, time: Duration::from_millis(10) };
        cluster.explain(|cluster| cluster.load(shape))?;
    }
    // The journals prepare their next segments meanwhile.
    thread::sleep(5 * options.time());
    let times = |cluster: &Cluster| cluster.process_ids().into_iter().map(host::processor_time).collect();
    let before: Vec<Vec<Duration>> = clusters.iter().map(times).collect::<Result<_>>()?;
    let begun = Instant::now();
    thread::sleep(10 * options.time());
    for (cluster, before) in clusters.iter().zip(before) {
        let used =
            times(cluster)?.into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
        let share = used.max().unwrap_or_default().div_duration_f64(begun.elapsed());
        samples.add(Figure::IdleProcessor { system: cluster.system, has_default_timing }, 100.0 * share);
        let sizes: Vec<f64> =
            cluster.process_ids().into_iter().map(host::resident_mib).collect::<Result<_>>()?;
        samples.add(Figure::IdleMemory(cluster.system), sizes.into_iter().fold(0.0, f64::max));
    }
    Ok(())
}
