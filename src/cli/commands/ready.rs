//! `paxos ready`: the readiness probe of an acceptor or a node.

use super::error::{CommandError, ExitStatus};
use super::node_name::{load_node, read_id};
use crate::watch::watcher::Watcher;
use clap::Args;
use paxos_admin::health::readiness::{Demand, readiness};
use paxos_engine::conf::{self, Conf};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

#[derive(Args, Debug)]
pub struct ReadyArgs {
    /// Id of the acceptor or node, or the data directory of a node
    #[arg(value_name = "ID|DIR")]
    node: PathBuf,
    /// Configuration file of the cluster, after an id
    conf: Option<PathBuf>,
    /// How long to wait at most, as in `60s`; by default about four periods of `status` in the
    /// configuration
    #[arg(long, value_name = "DURATION", value_parser = conf::wait)]
    wait: Option<Duration>,
    /// Also require that a quorum remains if any one other node stops, as a rolling restart needs
    ///
    /// This check cannot see a filter that drops the packets of only some roles of a node.
    #[arg(long)]
    spare: bool,
}

/// How often to judge the reports. They also age while none comes.
const PAUSE: Duration = Duration::from_millis(50);

pub fn run(&ReadyArgs { ref node, ref conf, wait, spare }: &ReadyArgs) -> Result<ExitCode, CommandError> {
    let begun = Instant::now();
    let left = || wait.map(|wait| wait.saturating_sub(begun.elapsed()));
    let source = conf.as_ref().or(read_id(node).is_none().then_some(node));
    let (id, conf) = loop {
        let is_early = source.is_some_and(|source| is_undescribed(source));
        let may_pass = |error: &CommandError| is_early || error.status == ExitStatus::Failed;
        match load_node(node, conf.as_deref()) {
            Err(error) if may_pass(&error) && left() > Some(Duration::ZERO) => thread::sleep(PAUSE),
            loaded => break loaded?,
        }
    };
    await_ready(conf, id, if spare { Demand::Spare } else { Demand::Quorum }, left())?;
    Ok(ExitCode::SUCCESS)
}

/// Whether this may be a directory that its node has not created or described yet.
fn is_undescribed(path: &Path) -> bool {
    if path.is_dir() {
        return !path.join(conf::description::FILE).exists();
    }
    !path.exists()
        && (path.ends_with(conf::description::FILE) || path.extension().is_none_or(|kind| kind != "conf"))
}

/// Listens until the node or acceptor with this id is ready.
pub fn await_ready(conf: Conf, id: u16, demand: Demand, wait: Option<Duration>) -> Result<(), CommandError> {
    let is_in_file = conf.is_acceptor(id);
    let unknown = format!("{}: acceptor {id} is not one of the acceptors", conf.path.display());
    // The node may have been added since this file was written. Only the cluster can tell.
    if !is_in_file && (conf.status.is_none() || conf.member_problem().is_some()) {
        return Err(CommandError::configuration(unknown));
    }
    let cannot_listen = |error: String| CommandError::not_examined(error.into());
    let mut watcher = Watcher::open(conf).map_err(cannot_listen)?;
    let wait = wait.unwrap_or(2 * watcher.cluster().warm_up());
    let deadline = Instant::now() + wait;
    watcher
        .listener
        .ask(wait, &|cluster, now| readiness(cluster, id, demand, now).is_ok())
        .map_err(cannot_listen)?;
    loop {
        let (cluster, now) = (watcher.cluster(), watcher.listener.now());
        let Err(reason) = readiness(cluster, id, demand, now) else {
            log::info!(target: "paxos", "{} {id} is ready", cluster.member_noun());
            return Ok(());
        };
        let left = deadline.checked_duration_since(Instant::now());
        let is_known = is_in_file || cluster.conf.acceptors.contains(&id) || cluster.is_joining(id);
        if !is_known && (left.is_none() || cluster.is_warm(now)) {
            return Err(CommandError::configuration(unknown));
        }
        let Some(left) = left else {
            return Err(format!("{} {id} is not ready: {reason}", cluster.member_noun()).into());
        };
        watcher.listen(left.min(PAUSE), None).map_err(cannot_listen)?;
    }
}
