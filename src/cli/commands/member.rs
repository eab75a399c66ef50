//! `paxos member`: lists and changes the nodes of a running cluster.

use super::error::{CommandError, ExitStatus};
use super::ready::await_ready;
use super::{complain, load, print};
use clap::{Args, Subcommand};
use paxos_admin::health::readiness::Demand;
use paxos_engine::conf::{self, Conf};
use paxos_engine::members::{self, MemberChange, MemberOutcome};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use wire::syntax::shell::quoted;

#[derive(Subcommand, Debug)]
pub enum MemberCommand {
    /// Show the nodes, and which of them vote and lead
    List(ClusterArgs),
    /// Add a node, and print the command that starts it; it votes once it has caught up
    Add {
        #[command(flatten)]
        cluster: ClusterArgs,
        #[command(flatten)]
        newcomer: NewcomerArgs,
        /// Id of the new node; by default the one after the highest
        #[arg(long)]
        id: Option<u16>,
    },
    /// Give the id of a node to a new host; a running old host votes until the new one can
    Replace {
        #[command(flatten)]
        cluster: ClusterArgs,
        /// Id of the node
        id: u16,
        #[command(flatten)]
        newcomer: NewcomerArgs,
    },
    /// Remove a node; it stops, now or when it returns
    Remove {
        #[command(flatten)]
        cluster: ClusterArgs,
        /// Id of the node
        id: u16,
    },
    /// Hand the lead to a node, which from then on leads whenever it can
    Lead {
        #[command(flatten)]
        cluster: ClusterArgs,
        /// Id of the node, or `any` to prefer none
        #[arg(value_name = "ID", value_parser = read_leader)]
        change: MemberChange,
    },
}

#[derive(Args, Debug)]
pub struct ClusterArgs {
    /// A node's data directory, or a configuration file; a change also updates the members in that file
    conf: PathBuf,
    /// Print the result as one JSON object, whose "seeds" is the value for `paxos node --join`
    #[arg(long)]
    json: bool,
    /// Give up after this time
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = conf::wait)]
    timeout: Duration,
}

#[derive(Args, Debug)]
pub struct NewcomerArgs {
    /// Name or address of the new node's host
    ///
    /// It gets the ports of the other nodes, or with HOST:PORT that port and the next.
    host: String,
    /// Exit only once the new node runs, has caught up, and votes
    #[arg(long)]
    wait: bool,
}

pub fn run(command: &MemberCommand) -> Result<ExitCode, CommandError> {
    use MemberCommand::{Add, Lead, List, Remove, Replace};
    let (List(cluster)
    | Add { cluster, .. }
    | Replace { cluster, .. }
    | Remove { cluster, .. }
    | Lead { cluster, .. }) = command;
    let conf = load(&cluster.conf)?;
    let site = |newcomer: &NewcomerArgs| conf.site(&newcomer.host).map_err(CommandError::configuration);
    let (change, waits) = match *command {
        List(_) => (MemberChange::None, false),
        Add { id, ref newcomer, .. } => (MemberChange::Add { id, site: site(newcomer)? }, newcomer.wait),
        Replace { id, ref newcomer, .. } => {
            (MemberChange::Replace { id, site: site(newcomer)? }, newcomer.wait)
        }
        Remove { id, .. } => (MemberChange::Remove { id }, false),
        Lead { ref change, .. } => (change.clone(), false),
    };
    let mut outcome = members::change(&conf, change.clone(), false, cluster.timeout)?;
    if !matches!(command, List(_)) {
        update_file(&conf, &outcome);
    }
    if let (Add { .. }, &[founder]) = (command, &conf.acceptor_ids[..])
        && conf.founders.is_empty()
        && outcome.has_changed
    {
        complain(&format!(
            "If node {founder} starts with another configuration than {}, add the setting `founders {founder}` there. \
             It keeps the node from beginning a second log after the loss of its volume.",
            conf.path.display()
        ));
    }
    if !cluster.json {
        print(describe(command, &conf, &outcome).as_bytes())?;
    }
    if let Some(id) = outcome.id.filter(|_| waits) {
        let (has_changed, current) = (outcome.has_changed, conf.following(&outcome.list));
        if !outcome.list.votes(id) {
            outcome =
                MemberOutcome { has_changed, ..members::change(&current, change, true, cluster.timeout)? };
        } else if current.status.is_none() {
            return Err(CommandError::configuration(format!("cannot wait for node {id} with `status off`")));
        } else {
            // The list cannot tell a lost host from a new one with its address, so only the node can.
            await_ready(current, id, Demand::Quorum, Some(cluster.timeout)).map_err(as_timeout)?;
        }
        complain(&format!("Node {id} runs and votes now."));
    }
    if cluster.json {
        print(format!("{}\n", members::to_json(&conf, &outcome)).as_bytes())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// A node that does not come in time gets the same exit status, whatever the list says of it.
fn as_timeout(error: CommandError) -> CommandError {
    let status = if error.status == ExitStatus::Failed { ExitStatus::Incomplete } else { error.status };
    CommandError { status, ..error }
}

fn read_leader(word: &str) -> Result<MemberChange, &'static str> {
    match word {
        "any" => Ok(MemberChange::LeadAny),
        _ => word
            .parse()
            .map(|id| MemberChange::Lead { id })
            .map_err(|_| "write a number from 0 to 65535, or `any`"),
    }
}

/// The file works as long as one of its hosts runs, so a failure here is only a warning. A node
/// updates its own directory.
fn update_file(conf: &Conf, outcome: &MemberOutcome) {
    if outcome.list.version > 0
        && conf.home().is_none()
        && let Err(error) = conf.save_members(&outcome.list)
    {
        complain(&format!(
            "warning: cannot write the new members into {}: {error}. The file works while one of its nodes runs",
            conf.path.display()
        ));
    }
}

fn describe(command: &MemberCommand, conf: &Conf, outcome: &MemberOutcome) -> String {
    let (id, voters) = (outcome.id.unwrap_or_default(), outcome.list.voters().count());
    let node = outcome.list.node(id);
    match command {
        MemberCommand::List(_) => table(outcome),
        MemberCommand::Lead { change: MemberChange::LeadAny, .. } => {
            "No node is preferred as the leader.\n".into()
        }
        MemberCommand::Lead { .. } => format!("Node {id} leads.\n"),
        MemberCommand::Remove { .. } if !outcome.has_changed => format!("The cluster has no node {id}.\n"),
        MemberCommand::Remove { .. } if voters.is_multiple_of(2) => {
            format!(
                "Removed node {id}. The {voters} nodes that vote survive no more failures than {} would.\n",
                voters - 1
            )
        }
        MemberCommand::Remove { .. } => format!("Removed node {id}.\n"),
        MemberCommand::Replace { .. } if outcome.has_changed && outcome.list.votes(id) => {
            format!("Node {id} votes at {}.\n", node.map(members::address).unwrap_or_default())
        }
        MemberCommand::Add { .. } if outcome.list.votes(id) => {
            let address = node.map(members::address).unwrap_or_default();
            format!(
                "Node {id} at {address} votes already. Another node on that host needs ports of its own: HOST:PORT.\n"
            )
        }
        _ => {
            let key = conf
                .key_file()
                .and_then(|path| Some(format!(" --key {}", quoted(path.file_name()?.display()))));
            let (host, seed) = (node.map_or("", |node| &node.host), members::seeds(conf, outcome));
            let data = conf.data.as_ref().filter(|data| *data != conf::DATA_DEFAULT);
            let data =
                data.map(|data| format!(" --data {}", quoted(conf::data_directory(data, id).display())));
            let needs = if key.is_some() { ", with a copy of the key" } else { "" };
            let outlook = match outcome.list.votes(id) {
                true => format!(
                    "Node {id} has this address already, so the members stay as they are. A new host there\n"
                ),
                false => format!("Node {id} "),
            };
            format!(
                "{outlook}votes once it has caught up. If your program embeds its nodes, start that program, and pass\n\
                 the values below to `Config::join` in Rust or `Node.join` in Python. For a node without a replica,\n\
                 run this on {host}{needs}:\n\n    paxos node {id} --join {}{}{}\n",
                quoted(seed),
                key.unwrap_or_default(),
                data.unwrap_or_default()
            )
        }
    }
}

fn table(outcome: &MemberOutcome) -> String {
    let mut nodes = Vec::from_iter(outcome.predecessors.iter().chain(&outcome.list.nodes));
    nodes.sort_by_key(|node| node.id);
    let rows = nodes.iter().map(|node| {
        let state = if node.successor.is_some() { "votes until it is replaced" } else { node.seat.name() };
        let leads = if outcome.leader == Some(node.id) && node.seat.votes() { ", leads" } else { "" };
        let preferred = if outcome.list.leader == Some(node.id) { ", preferred leader" } else { "" };
        vec![node.id.to_string(), members::address(node), format!("{state}{leads}{preferred}")]
    });
    let head = ["id  ", "address", "state"].map(String::from).to_vec();
    let lines = paxos_core::text::align(&Vec::from_iter([head].into_iter().chain(rows)), 2, |_| true);
    let note =
        if outcome.leader.is_none() { "No leader answers, so the list may be outdated.\n" } else { "" };
    format!("{}\n{note}", lines.join("\n"))
}
