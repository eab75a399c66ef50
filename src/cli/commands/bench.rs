//! `paxos bench`

use super::seconds;
use crate::bench::lan::{Lan, LinkShape};
use crate::bench::lines::{CLIENTS_MAX, VALUE_MIN};
use crate::bench::raw::{Effort, rounds};
use crate::bench::session::BenchSession;
use crate::bench::setting::{Amount, Setting};
use crate::bench::table::number;
use crate::bench::{catch_up, failover, library, link, namespace, snapshot};
use crate::interrupt;
use clap::{Args, Subcommand, value_parser};
use paxos_core::limits::VALUE_MAX;
use paxos_engine::conf;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::cell::Cell;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BenchArgs {
    #[command(subcommand)]
    command: Option<BenchCommand>,
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    load: LoadArgs,
}

#[derive(Subcommand, Debug)]
enum BenchCommand {
    /// Measure what the machine can do without a protocol
    ///
    /// This measures multicast on loopback, three hops from process to process, and durable writes.
    Raw(CommonArgs),
    /// Measure how long no value is delivered when the leader is killed, and when it returns
    #[command(mut_arg("runs", |runs| runs.default_value("1")))]
    Failover(FailoverArgs),
    /// Measure how fast a learner catches up after a restart far behind, and what that costs the others
    CatchUp(CatchUpArgs),
    /// Measure what programs get from the Rust library, compared with pipes
    Library(LibraryArgs),
    /// Measure how soon a new replica has the state of another one, while 200,000 commands come per second
    Snapshot(SnapshotArgs),
    /// Measure how much of a network link the values can use
    ///
    /// Each process has a host of its own: a network namespace on a bridge, with a limited rate in
    /// both directions. This needs iproute2, and root or the right to make namespaces.
    #[command(mut_arg("size", |size| size.default_value("1024")))]
    Link(LinkArgs),
    /// Run one process of the raw measurement of three hops
    #[command(hide = true)]
    Hop {
        /// Groups to listen to; packets to the first one are passed on
        #[arg(required = true)]
        listen: Vec<SocketAddr>,
        /// Group to pass them on to
        #[arg(long)]
        send: Option<SocketAddr>,
    },
}

#[derive(Args, Debug)]
struct LoadArgs {
    /// Length of a value without its newline, at least 16; several lengths are measured one by one:
    /// 100,1000
    #[arg(long, value_name = "BYTES", value_delimiter = ',', default_value = "100", value_parser = size)]
    size: Vec<usize>,
    /// Values per second of all clients together; without it as fast as possible
    ///
    /// The latency of a value then counts from when it was due.
    #[arg(long, value_name = "VALUES_PER_S", value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    rate: Option<u64>,
    /// Length of a run; its first tenth is not measured
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = seconds(RUN_SECONDS), conflicts_with = "values")]
    duration: Duration,
    /// Number of values in a run, instead of a duration; all of them are measured
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=100_000_000_000))]
    values: Option<u64>,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=i64::from(CLIENTS_MAX)))]
    clients: u16,
    /// Drop this percentage of all datagrams; needs iptables, iproute2 and a network namespace
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    loss: Option<f64>,
    /// Leave out the raw measures, which take a second or two after each run
    #[arg(long)]
    no_raw: bool,
    /// Draw latency against throughput, with a curve for each size
    ///
    /// This adds runs at 5 to 90 % of the highest throughput.
    #[arg(long, value_name = "FILE.svg", conflicts_with = "rate")]
    plot: Option<PathBuf>,
}

/// The options that all commands have.
#[derive(Args, Debug)]
struct CommonArgs {
    #[command(flatten)]
    session: BenchSession,
    #[command(flatten)]
    setting: Setting,
}

/// The values of the other commands.
#[derive(Args, Debug)]
struct ValueArgs {
    /// Length of a value without its newline, at least 16
    #[arg(long, value_name = "BYTES", default_value = "100", value_parser = size)]
    size: usize,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=i64::from(CLIENTS_MAX)))]
    clients: u16,
}

#[derive(Args, Debug)]
struct FailoverArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    values: ValueArgs,
    /// How often a run kills the leader (SIGKILL)
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..=100_000))]
    kills: u32,
    /// Time between two heartbeats
    #[arg(long, value_name = "DURATION", default_value = "50ms", value_parser = conf::heartbeat)]
    heartbeat: Duration,
    /// Silence after which a proposer is presumed down; longer than the heartbeat
    #[arg(long, value_name = "DURATION", default_value = "150ms", value_parser = conf::suspect)]
    suspect: Duration,
    /// Values per second of all clients together
    #[arg(long, value_name = "VALUES_PER_S", default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    rate: u64,
}

#[derive(Args, Debug)]
struct CatchUpArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    values: ValueArgs,
    /// Least number of values that the learner is behind when it restarts
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    behind: u64,
    /// Longest time to wait until the learner has caught up
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds(RUN_SECONDS))]
    patience: Duration,
    /// Values per second of all clients together, or `none` for no limit; several are measured one
    /// by one: 200000,none
    #[arg(long, value_name = "VALUES_PER_S", value_delimiter = ',', default_value = "200000", value_parser = conf::rate)]
    rate: Vec<Option<u32>>,
}

#[derive(Args, Debug)]
struct LibraryArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Length of a value, at least 16; several lengths are measured one by one: 64,1024
    #[arg(long, value_name = "BYTES", value_delimiter = ',', default_value = "64,1024", value_parser = size)]
    size: Vec<usize>,
    /// Length of each part of a run
    #[arg(long, value_name = "SECONDS", default_value = "2", value_parser = seconds(RUN_SECONDS))]
    duration: Duration,
}

#[derive(Args, Debug)]
struct SnapshotArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// Size of the state
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = paxos_engine::conf::reserve)]
    state: usize,
}

#[derive(Args, Debug)]
struct LinkArgs {
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    values: ValueArgs,
    /// Rate of each host's link in each direction, Ethernet headers included
    #[arg(long, value_name = "MBIT_PER_S", default_value_t = 1000, value_parser = value_parser!(u32).range(10..=100_000))]
    link_rate: u32,
    /// Length of a run; its first tenth is not measured
    #[arg(long, value_name = "SECONDS", default_value = "3", value_parser = seconds(RUN_SECONDS))]
    duration: Duration,
}

/// Shortest and longest run.
const RUN_SECONDS: RangeInclusive<f64> = 0.1..=86_400.0;
const AFTER_RUN: Effort =
    Effort { multicast: Duration::from_millis(400), rounds: Duration::from_millis(300), disk: None };
const DISK_AFTER_RUN: Duration = Duration::from_millis(150);
/// The measures of `paxos bench raw`.
const RAW: Effort = Effort {
    multicast: Duration::from_secs(2),
    rounds: Duration::from_secs(1),
    disk: Some(Duration::from_millis(500)),
};

fn percent(text: &str) -> Result<f64, String> {
    match text.trim_end_matches('%').parse() {
        Ok(percent) if (0.0..100.0).contains(&percent) => Ok(percent),
        _ => Err("write a percentage from 0 to below 100".into()),
    }
}

fn size(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(size @ VALUE_MIN..=VALUE_MAX) => Ok(size),
        _ => Err(format!("write a number of bytes from {VALUE_MIN} to {VALUE_MAX}")),
    }
}

impl CommonArgs {
    fn setting_of(&self, values: &ValueArgs) -> Setting {
        let ValueArgs { size, clients } = *values;
        Setting { size, clients, ..self.setting.clone() }
    }
}

impl FailoverArgs {
    fn run(&self) -> Result<(), String> {
        let FailoverArgs { kills, heartbeat, suspect, rate, .. } = *self;
        if suspect <= heartbeat {
            return Err("--suspect must be longer than --heartbeat".into());
        }
        if self.common.setting.proposers < 2 {
            return Err("failover needs two proposers: one is killed, the other leads".into());
        }
        let setting =
            Setting { rate: Some(rate), heartbeat, suspect, ..self.common.setting_of(&self.values) };
        let what = format!("the leader is killed {kills} times a run");
        self.common.session.measure(&[setting], &what, &|setting| failover::run(setting, kills))
    }
}

impl CatchUpArgs {
    fn run(&self) -> Result<(), String> {
        if self.common.setting.learners < 2 {
            return Err("catch-up needs two learners: one is behind, the other is not".into());
        }
        let (behind, patience) = (self.behind, self.patience);
        let at = |rate: &Option<u32>| Setting {
            rate: rate.map(u64::from),
            ..self.common.setting_of(&self.values)
        };
        let settings: Vec<Setting> = self.rate.iter().map(at).collect();
        let what = format!("one learner restarts {} values behind", number(behind as f64));
        self.common.session.measure(&settings, &what, &|setting| catch_up::run(setting, behind, patience))
    }
}

impl LibraryArgs {
    fn run(&self) -> Result<(), String> {
        let amount = Amount::Seconds(self.duration.as_secs_f64());
        let setting =
            |size: &usize| Setting { size: *size, learners: 1, amount, ..self.common.setting.clone() };
        let settings: Vec<Setting> = self.size.iter().map(setting).collect();
        let what = "values pass within this process, and through pipes";
        let pipes_first = Cell::new(true);
        self.common.session.measure(&settings, what, &|setting| {
            pipes_first.set(!pipes_first.get());
            library::run(setting, self.duration, pipes_first.get())
        })
    }
}

impl SnapshotArgs {
    fn run(&self) -> Result<(), String> {
        const RATE: u64 = 200_000;
        let setting = Setting { rate: Some(RATE), keep: Some(snapshot::KEEP), ..self.common.setting.clone() };
        let what = "a new replica gets the state of another one";
        self.common.session.measure(&[setting], what, &|setting| snapshot::run(setting, self.state, RATE))
    }
}

impl LinkArgs {
    fn run(&self) -> Result<(), String> {
        let amount = Amount::Seconds(self.duration.as_secs_f64());
        let setting = Setting { amount, ..self.common.setting_of(&self.values) };
        let link = LinkShape { mbit_per_s: self.link_rate, mtu: setting.mtu };
        let lan = Rc::new(Lan::build(setting.members(), link)?);
        let setting = Setting { lan: Some(Rc::clone(&lan)), ..setting };
        let what = format!("each on a host of its own, links of {} Mbit/s", number(self.link_rate.into()));
        self.common.session.measure(&[setting], &what, &|setting| link::run(setting, &lan))
    }
}

impl BenchArgs {
    fn throughput(&self) -> Result<(), String> {
        let load = &self.load;
        load.loss.map_or(Ok(()), namespace::with_loss)?;
        let setting = |size: &usize| Setting {
            size: *size,
            clients: load.clients,
            loss: load.loss.unwrap_or(0.0),
            rate: load.rate,
            amount: load.values.map_or(Amount::Seconds(load.duration.as_secs_f64()), Amount::Values),
            ..self.common.setting.clone()
        };
        let disk = self.common.setting.data.as_ref().map(|_| DISK_AFTER_RUN);
        let session = BenchSession {
            raw: (!load.no_raw && load.loss.is_none()).then_some(Effort { disk, ..AFTER_RUN }),
            plot: load.plot.clone(),
            ..self.common.session
        };
        session.throughput(&load.size.iter().map(setting).collect::<Vec<_>>())
    }
}

pub fn run(args: &BenchArgs) -> Result<ExitCode, String> {
    if let Some(BenchCommand::Hop { listen, send }) = &args.command {
        return rounds::hop(listen, *send).map(|()| ExitCode::SUCCESS);
    }
    interrupt::catch(&[SIGINT, SIGTERM, SIGHUP])?;
    match &args.command {
        Some(BenchCommand::Raw(common)) => common.session.raw(&common.setting, RAW)?,
        Some(BenchCommand::Failover(args)) => args.run()?,
        Some(BenchCommand::CatchUp(args)) => args.run()?,
        Some(BenchCommand::Library(args)) => args.run()?,
        Some(BenchCommand::Snapshot(args)) => args.run()?,
        Some(BenchCommand::Link(args)) => args.run()?,
        _ => args.throughput()?,
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_percents_are_checked() {
        assert_eq!(size("16"), Ok(16));
        assert!(size("15").unwrap_err().contains("16 to 1048576"));
        assert_eq!((percent("30"), percent("0.5%")), (Ok(30.0), Ok(0.5)));
        assert!(percent("100").is_err() && percent("-1").is_err());
        assert!(seconds(RUN_SECONDS)("0").is_err() && seconds(RUN_SECONDS)("x").is_err());
    }
}
