//! `paxos node`

use super::acceptor::{check_acceptor, check_home, option_directory, warn_of_shortages};
use super::error::CommandError;
use super::gateway::{GuardArgs, parse_address};
use super::node_name::{demand_id, load_node, refuse_usage};
use super::roles::{self, RecordArgs, SpinArgs};
use clap::Args;
use paxos_engine::conf::{Conf, DATA_DEFAULT, data_directory, description};
use paxos_engine::disk::volume::DataVolume;
use paxos_engine::members::{JoinRequest, MemberError, join};
use paxos_engine::reactor::{NextTurn, Reactor, ReactorOwner};
use paxos_engine::signals::hold_during;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use wire::Role;

/// How long a new node waits for the cluster to list it.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
#[command(
    override_usage = "paxos node [OPTIONS] <ID> <CONF>\n       paxos node [OPTIONS] [ID] --join <HOST>\n       \
                            paxos node [OPTIONS] <DIR>"
)]
pub struct NodeArgs {
    /// Id of this node, 0 to 65535, or the data directory of a node that has run before
    ///
    /// With --join the default is the id that the cluster expects on this host.
    #[arg(required_unless_present = "join", value_name = "ID|DIR")]
    node: Option<PathBuf>,
    /// Configuration file, the same for all processes
    #[arg(conflicts_with = "join")]
    conf: Option<PathBuf>,
    /// Get the configuration from a node at HOST or HOST:PORT, after `paxos member add`
    ///
    /// Name several hosts with commas, or repeat the option. With multicast, name the acceptors' group as
    /// ADDRESS:PORT@INTERFACE. Later starts need none of these hosts.
    #[arg(long, value_name = "HOST")]
    join: Vec<String>,
    /// The cluster's key file, for --join, or for a directory whose key file has moved
    #[arg(long, value_name = "FILE", conflicts_with = "conf")]
    key: Option<PathBuf>,
    #[command(flatten)]
    records: RecordArgs,
    #[command(flatten)]
    spin: SpinArgs,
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
    // Process 1 of a container gets only the signals that it catches, and a join may wait long.
    let is_waiting = Arc::new(AtomicBool::new(true));
    for signal in [SIGTERM, SIGINT] {
        hold_during(|| signal_hook::flag::register_conditional_shutdown(signal, 0, Arc::clone(&is_waiting)))
            .map_err(|error| format!("cannot catch signals: {error}"))?;
    }
    if let Some(damage) = own_directory(args).and_then(|directory| description::damage(&directory)) {
        log::warn!(target: "paxos", "{damage}");
    }
    let configure = || if args.join.is_empty() { load_own(args) } else { join_cluster(args) };
    let (id, mut conf) = configure()?;
    paxos_roles::logger::name_process(format!("N{id}"));
    let option = args.data.as_deref().map(|option| option_directory(option, id)).transpose()?;
    let data = move |conf: &Conf| option.clone().unwrap_or_else(|| conf.data_of(id));
    if let Some(Err(absent)) = data(&conf).map(|data| DataVolume::of(&conf, id, &data).check()) {
        absent.wait()?;
        if conf.home().is_some() {
            (_, conf) = configure()?; // The first one came from under the mount point.
        }
    }
    let mut node = Reactor::open(id, ReactorOwner::Program)?;
    is_waiting.store(false, Ordering::SeqCst); // the reactor catches the signals now
    let start = node.recover(&conf, Box::new(data))?;
    warn_of_shortages(&start.conf, start.directory());
    let gateway = args.guards.start_beside(id, &start.conf, args.http, args.spin.time())?;
    node.start_members(start)?;
    args.records.start_trace(&mut node)?;
    node.poller().set_spin(args.spin.time());
    let end;
    match &gateway {
        Some(gateway) => (node, end) = gateway.run(node)?,
        None => end = node.run(|_, _| NextTurn::Whenever),
    }
    let [acceptor, proposer] = [Role::Acceptor, Role::Proposer].map(|role| node.stats(role));
    node.finish();
    drop(gateway);
    let stats = serde_json::json!({ "role": "node", "id": id, "acceptor": acceptor, "proposer": proposer });
    args.records.write_stats(&stats, &node)?;
    roles::exit_code(end?)
}

/// The data directory, if the node takes its configuration from there.
fn own_directory(args: &NodeArgs) -> Option<PathBuf> {
    let name = Path::new(args.node.as_ref().filter(|_| args.conf.is_none())?);
    if args.join.is_empty() {
        return Some(name.into());
    }
    let pattern = args.data.as_deref().unwrap_or(Path::new(DATA_DEFAULT));
    Some(data_directory(&pattern.to_string_lossy(), name.to_str()?.parse().ok()?))
}

fn load_own(args: &NodeArgs) -> Result<(u16, Conf), CommandError> {
    let (id, mut conf) = load_node(args.node.as_ref().expect("clap demands it"), args.conf.as_deref())?;
    if args.conf.is_none() && args.data.is_some() {
        refuse_usage("--data cannot be used with a data directory");
    }
    check_acceptor(&conf, id)?;
    if args.data.is_none() {
        check_home(&conf, id)?;
    }
    args.key.iter().for_each(|key| conf.use_key(key));
    Ok((id, conf))
}

fn join_cluster(args: &NodeArgs) -> Result<(u16, Conf), CommandError> {
    let pattern = args.data.as_deref().unwrap_or(Path::new(DATA_DEFAULT));
    option_directory(pattern, 0)?
        .ok_or_else(|| CommandError::configuration("a node that joins needs a data directory".into()))?;
    let request = JoinRequest {
        seed: &args.join.join(","),
        id: args.node.as_deref().map(demand_id),
        key: args.key.as_deref(),
        directory: &|id| data_directory(&pattern.to_string_lossy(), id),
        timeout: JOIN_TIMEOUT,
    };
    loop {
        match join(&request) {
            Err(MemberError::Unmounted(absent)) => absent.wait()?,
            joined => return Ok(joined?),
        }
    }
}
