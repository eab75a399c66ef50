//! `paxos node`

use super::acceptor::{load_for_acceptor, option_directory, warn_of_shortages};
use super::error::CommandError;
use super::gateway::GuardArgs;
use super::roles::{self, RoleArgs};
use clap::Args;
use paxos_engine::conf::{Conf, data_directory};
use paxos_engine::reactor::{NextTurn, Reactor, ReactorOwner};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use wire::Role;

/// A node is durable unless the user says otherwise.
const DATA_DEFAULT: &str = "data-%i";

#[derive(Args, Debug)]
pub struct NodeArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// Directory for this node's log; overrides `data` in the configuration
    ///
    /// `%i` stands for the id, `none` for no log. Without this option and without a `data` line, the
    /// log is in data-%i beside the configuration.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Also run a gateway on this address and port, as in `127.0.0.1:7080`
    #[arg(long, value_name = "ADDR")]
    http: Option<SocketAddr>,
    #[command(flatten)]
    guards: GuardArgs,
}

pub fn run(args: &NodeArgs) -> Result<ExitCode, CommandError> {
    let RoleArgs { id, conf: ref path, .. } = args.role;
    let conf = load_for_acceptor(path, id)?;
    let option = args.data.as_deref().map(|option| option_directory(option, id)).transpose()?;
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
    args.role.start_trace(&mut node)?;
    let end = node.run(|_, _| NextTurn::Whenever);
    let [acceptor, proposer] = [Role::Acceptor, Role::Proposer].map(|role| node.stats(role));
    node.finish();
    drop(gateway);
    let stats = serde_json::json!({ "role": "node", "id": id, "acceptor": acceptor, "proposer": proposer });
    args.role.write_stats(&stats, &node)?;
    roles::exit_code(end?)
}
