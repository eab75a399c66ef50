//! `paxos node`

use super::acceptor::{load_for_acceptor, option_directory, warn_of_shortages};
use super::error::CommandError;
use super::gateway::{GuardArgs, parse_address};
use super::roles::{self, RecordArgs};
use clap::Args;
use paxos_engine::conf::{Conf, data_directory};
use paxos_engine::members::{JoinRequest, join};
use paxos_engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use wire::Role;

/// A node is durable unless the user says otherwise.
const DATA_DEFAULT: &str = "data-%i";
/// How long a new node waits for the cluster to list it.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
pub struct NodeArgs {
    /// Id of this node, 0 to 65535; with --join by default the one that the cluster expects on this host
    #[arg(required_unless_present = "join")]
    id: Option<u16>,
    /// Configuration file, the same for all processes
    #[arg(required_unless_present = "join", conflicts_with = "join")]
    conf: Option<PathBuf>,
    /// Get the configuration from the node at HOST or HOST:PORT, after `paxos member add`
    ///
    /// With multicast, name the acceptors' group as ADDRESS:PORT@INTERFACE. The node keeps the
    /// configuration as cluster.conf in its data directory, so later starts do not need that host.
    #[arg(long, value_name = "HOST")]
    join: Option<String>,
    /// The cluster's key file, for --join
    #[arg(long, value_name = "FILE", requires = "join", conflicts_with = "conf")]
    key: Option<PathBuf>,
    #[command(flatten)]
    records: RecordArgs,
    /// Directory for this node's log; overrides `data` in the configuration
    ///
    /// `%i` stands for the id, `none` for no log. Without this option and without a `data` line, the
    /// log is in data-%i beside the configuration.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Also run a gateway on this address and port, as in `127.0.0.1:7080`
    #[arg(long, value_name = "ADDR", value_parser = parse_address)]
    http: Option<SocketAddr>,
    #[command(flatten)]
    guards: GuardArgs,
}

pub fn run(args: &NodeArgs) -> Result<ExitCode, CommandError> {
    let pattern = args.data.clone().or(args.join.as_ref().map(|_| DATA_DEFAULT.into()));
    let (id, conf) = match (&args.join, args.id.zip(args.conf.as_ref()), &pattern) {
        (Some(seed), _, Some(pattern)) => {
            let durable = option_directory(pattern, 0)?;
            durable.ok_or_else(|| {
                CommandError::configuration("a node that joins needs a data directory".into())
            })?;
            let directory = &|id| data_directory(&pattern.to_string_lossy(), id);
            join(&JoinRequest {
                seed,
                id: args.id,
                key: args.key.as_deref(),
                directory,
                timeout: JOIN_TIMEOUT,
            })?
        }
        (_, Some((id, path)), _) => (id, load_for_acceptor(path, id)?),
        _ => unreachable!("the command line has one of the two"),
    };
    let option = pattern.as_deref().map(|option| option_directory(option, id)).transpose()?;
    let data = move |conf: &Conf| match &option {
        None if !conf.has_line("data") => Some(conf.path.with_file_name(data_directory(DATA_DEFAULT, id))),
        None => conf.data_of(id),
        Some(directory) => directory.clone(),
    };
    let mut node = Reactor::open(id, ReactorOwner::Program)?;
    let start = node.recover(&conf, Box::new(data))?;
    warn_of_shortages(&start.conf, start.directory());
    let gateway = args.guards.start_beside(id, &start.conf, args.http)?;
    node.start_members(start)?;
    args.records.start_trace(&mut node)?;
    let end = match (node.run(|_, _| NextTurn::Whenever), &gateway) {
        (Ok(End::Signal), Some(gateway)) => gateway.drain(&mut node),
        (end, _) => end,
    };
    let [acceptor, proposer] = [Role::Acceptor, Role::Proposer].map(|role| node.stats(role));
    node.finish();
    drop(gateway);
    let stats = serde_json::json!({ "role": "node", "id": id, "acceptor": acceptor, "proposer": proposer });
    args.records.write_stats(&stats, &node)?;
    roles::exit_code(end?)
}
