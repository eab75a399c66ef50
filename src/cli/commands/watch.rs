//! `paxos status`, `paxos top` and `paxos exporter`

use super::error::CommandError;
use super::{load, print_findings, terminal_width};
use crate::interrupt;
use crate::watch::listen::StatusListener;
use crate::watch::{exporter, json, table, top};
use clap::Args;
use paxos_core::health::judge::judge;
use paxos_engine::conf;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Configuration file of the cluster
    conf: PathBuf,
    /// How long to listen, as in `3s`; by default a bit longer than two periods of `status` in the
    /// configuration
    #[arg(long, value_name = "DURATION", value_parser = conf::wait)]
    wait: Option<Duration>,
    /// Print one JSON object instead of a table
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
pub struct ExporterArgs {
    /// Configuration file of the cluster
    conf: PathBuf,
    /// Address and port to listen on; `0.0.0.0:9464` for all addresses of this host
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:9464")]
    listen: SocketAddr,
}

pub fn status(args: &StatusArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    let mut listener = StatusListener::open(&conf)?;
    listener.listen_for(args.wait.unwrap_or(listener.cluster.warm_up()))?;
    let (cluster, now) = (&listener.cluster, listener.now());
    let findings = judge(cluster, now);
    let mut report = String::new();
    if args.json {
        report = format!("{}\n", json::object(cluster, &findings, now));
    } else {
        table::write(&mut report, terminal_width(), cluster, &findings, now)
            .expect("writing to a String cannot fail");
    }
    print_findings(&report, &findings)
}

pub fn top(path: &Path) -> Result<ExitCode, CommandError> {
    let mut listener = StatusListener::open(&load(path)?)?;
    interrupt::catch(&[SIGINT, SIGTERM])?;
    top::run(&mut listener)?;
    Ok(ExitCode::SUCCESS)
}

pub fn exporter(args: &ExporterArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    let mut listener = StatusListener::open(&conf)?;
    let server = exporter::bind(args.listen)?;
    interrupt::catch(&[SIGINT, SIGTERM])?;
    let address = server.local_addr().map_err(|error| format!("{}: {error}", args.listen))?;
    // Let a scraper wait until every process had time to report, or it would see them as missing.
    listener.listen_for(listener.cluster.warm_up())?;
    log::info!(target: "paxos", "serving the metrics of {} at http://{address}/metrics", conf.path.display());
    exporter::run(&mut listener, &server)?;
    Ok(ExitCode::SUCCESS)
}
