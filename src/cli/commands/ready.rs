//! `paxos ready`: the readiness probe of an acceptor.

use super::{CommandError, load};
use crate::watch::listen::StatusListener;
use clap::Args;
use paxos_core::health::readiness::readiness;
use paxos_engine::conf;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

#[derive(Args, Debug)]
pub struct ReadyArgs {
    /// Id of the acceptor
    id: u16,
    /// Configuration file of the cluster
    conf: PathBuf,
    /// How long to wait at most, as in `60s`; by default a bit longer than two periods of `status` in
    /// the configuration
    #[arg(long, value_name = "DURATION", value_parser = conf::wait)]
    wait: Option<Duration>,
}

pub fn run(&ReadyArgs { id, ref conf, wait }: &ReadyArgs) -> Result<ExitCode, CommandError> {
    let conf = load(conf)?;
    if !conf.is_acceptor(id) {
        let sentence = format!("{}: acceptor {id} is not one of the acceptors", conf.path.display());
        return Err(CommandError::configuration(sentence));
    }
    let cannot_listen = |error: String| CommandError::not_examined(error.into());
    let mut listener = StatusListener::open(&conf).map_err(cannot_listen)?;
    let deadline = Instant::now() + wait.unwrap_or(listener.cluster.warm_up());
    loop {
        let Err(reason) = readiness(&listener.cluster, id, listener.now()) else {
            log::info!(target: "paxos", "acceptor {id} is ready");
            return Ok(ExitCode::SUCCESS);
        };
        let Some(left) = deadline.checked_duration_since(Instant::now()) else {
            return Err(format!("acceptor {id} is not ready: {reason}").into());
        };
        listener.listen(left, None).map_err(cannot_listen)?;
    }
}
