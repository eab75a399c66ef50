//! `paxos init`: writes the configuration and the key of a new cluster of nodes.

mod successor;

use super::error::CommandError;
use super::{complain, print};
use clap::Args;
use paxos_broadcast::{Config, ConfigBuilder};
use paxos_engine::clock;
use paxos_engine::conf::ACCEPTORS_MAX;
use paxos_engine::conf::members::{is_loopback, read_host, refuse_broadcast};
use paxos_engine::keygen;
use paxos_engine::net::learner_ports::LEARNER_PORTS;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use wire::syntax::shell::quoted;

const CONF_FILE: &str = "paxos.conf";
const KEY_FILE: &str = "paxos.key";
/// No command reads a longer configuration.
const TEXT_MAX: usize = 64 * 1024;

/// WireGuard, VXLAN and IPsec carry this, also two of them nested. It is the least that IPv6 and names allow.
const TUNNEL_MTU: u16 = 1300;

const HEAD: &str = "\
# Every host of the cluster gets this file and the key. `paxos check paxos.conf` shows all settings.
# Relative paths start at this file, and %i stands for the id of a node.
";

#[derive(Args, Debug)]
pub struct InitArgs {
    /// Name or address of each node's host, in the order of the ids 1, 2, 3, ...
    ///
    /// A node takes two UDP ports: 7000 and 7001, or with HOST:PORT that port and the next. Name a
    /// host several times to run several nodes on it.
    #[arg(required = true, value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Name of the cluster; by default a random one
    ///
    /// With a name of your own the file gets no `mtu`, because a cluster of this name may exist already.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Where nodes keep their data; %i stands for the id. The systemd unit needs /var/lib/paxos/%i
    #[arg(long, value_name = "DIR", default_value = "data-%i")]
    data: String,
    /// Directory to write paxos.conf and paxos.key into
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Write paxos-new.conf beside this file, to move its running cluster to these hosts
    ///
    /// Name all hosts, also those that stay. They keep their ids, and all settings stay.
    #[arg(long, value_name = "CONF", conflicts_with_all = ["data", "dir"])]
    continues: Option<PathBuf>,
}

pub fn run(args: &InitArgs) -> Result<ExitCode, CommandError> {
    if args.hosts.len() > ACCEPTORS_MAX {
        let sentence = format!("{} nodes are too many; name {ACCEPTORS_MAX} at most", args.hosts.len());
        return Err(CommandError::configuration(sentence));
    }
    for (member, _) in args.hosts.iter().flat_map(|word| read_host(word)) {
        refuse_broadcast(&member.host).map_err(CommandError::configuration)?;
    }
    let wants_mtu = args.continues.is_none() && leaves_host(&args.hosts);
    let name = args.cluster.clone().map_or_else(|| random_name(wants_mtu), Ok)?;
    let steps = match &args.continues {
        Some(old) => successor::write(old, &name, &args.hosts)?,
        None => write_first(args, &name)?,
    };
    let count = args.hosts.len();
    if count.is_multiple_of(2) {
        complain(&format!("warning: {count} nodes survive no more failures than {}", count - 1));
    }
    print(steps.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Returns what to do next.
fn write_first(args: &InitArgs, name: &str) -> Result<String, CommandError> {
    let builder = Config::builder()
        .cluster(name)
        .key(KEY_FILE)
        .set("data", &args.data)
        .learner_port(*LEARNER_PORTS.start());
    let builder = (1..).zip(&args.hosts).fold(builder, |builder, (id, host)| builder.node(id, host));
    let has_mtu = is_name_with_mtu(name);
    let config = build(if has_mtu { builder.set("mtu", TUNNEL_MTU) } else { builder })?;

    let directory = args.dir.strip_prefix(".").unwrap_or(&args.dir);
    let (conf, key) = (directory.join(CONF_FILE), directory.join(KEY_FILE));
    if let Some(path) = [&conf, &key].into_iter().find(|path| path.symlink_metadata().is_ok()) {
        let path = path.display();
        return Err(format!("{path} exists, and a cluster may need it; choose another --dir").into());
    }
    fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    keygen::create(&key, None)?;
    if let Err(error) = create(&conf, &format!("{HEAD}{config}")) {
        // Nobody has this key yet, and it would block the next attempt.
        let _ = fs::remove_file(&key);
        return Err(format!("{}: {error}", conf.display()).into());
    }
    let mut steps = next_steps(&args.hosts, &conf, &key);
    if leaves_host(&args.hosts) && !has_mtu {
        steps += &format!(
            "If the cluster is new and a tunnel joins its hosts, first add the line `mtu {TUNNEL_MTU}`.\n"
        );
    }
    Ok(steps)
}

fn build(builder: ConfigBuilder) -> Result<Config, CommandError> {
    let config = builder.build().map_err(|error| CommandError::configuration(error.to_string()))?;
    if HEAD.len() + config.to_string().len() > TEXT_MAX {
        return Err(CommandError::configuration(
            "the file would be over 64 KiB; choose shorter names".into(),
        ));
    }
    match &config.conf().data {
        Some(data) if !data.contains("%i") && shares_a_host(&config) => Err(CommandError::configuration(
            format!("nodes of one host cannot share {data}; name {data}/%i as their data directory"),
        )),
        _ => Ok(config),
    }
}

fn leaves_host(hosts: &[String]) -> bool {
    hosts.iter().flat_map(|word| read_host(word)).any(|(node, _)| !is_loopback(&node.host))
}

/// `mtu` is part of a cluster's id, and `--cluster` may name a cluster that exists. So the form of a random
/// name records whether its file got an `mtu`. Releases before 0.7 wrote none, and drew no name of this form.
fn is_name_with_mtu(name: &str) -> bool {
    let is_half = |half: &str| half.len() == 4 && half.bytes().all(|digit| digit.is_ascii_hexdigit());
    let halves = name.strip_prefix("paxos-").and_then(|rest| rest.split_once('_'));
    halves.is_some_and(|(high, low)| is_half(high) && is_half(low))
}

fn random_name(has_mtu: bool) -> Result<String, String> {
    let mut bytes = [0; 4];
    clock::fill_random(&mut bytes).map_err(|error| format!("the system has no random bytes: {error}"))?;
    let (number, mark) = (u32::from_le_bytes(bytes), if has_mtu { "_" } else { "" });
    Ok(format!("paxos-{:04x}{mark}{:04x}", number >> 16, number & 0xFFFF))
}

fn shares_a_host(config: &Config) -> bool {
    let members = config.conf().group(wire::Role::Acceptor).members();
    members.iter().any(|one| members.iter().any(|other| one.id != other.id && one.host == other.host))
}

/// Leaves the whole file or none, and never replaces one.
fn create(path: &Path, text: &str) -> io::Result<()> {
    let mut file = fs::File::create_new(path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.inspect_err(|_| drop(fs::remove_file(path)))
}

fn next_steps(hosts: &[String], conf: &Path, key: &Path) -> String {
    let (conf, key) = (quoted(conf.display()), quoted(key.display()));
    let (first, last) = LEARNER_PORTS.into_inner();
    let starts = (1..).zip(hosts).map(|(id, host)| format!("    paxos node {id} {conf}    # on {host}\n"));
    format!(
        "Wrote {conf} and {key}. Copy both to every host, and keep the key secret.\n\
         Let in the UDP ports that {conf} lists, and {first} to {last} for UDP and TCP. Then start the nodes:\n\n{}\n\
         `paxos status {conf}` shows the cluster, and `paxos doctor {conf}` tests the network.\n",
        starts.collect::<String>()
    )
}
