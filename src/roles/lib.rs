//! The commands `paxos acceptor`, `proposer`, `learner` and `client`, with the log and the errors of all commands.
//!
//! They have their own crate so that the role scripts and the demo can build them without the gateway, the
//! simulator and the tools. The crate `paxos-cli` adds the other commands. Neither has a stable API.

pub mod acceptor;
mod client;
pub mod error;
mod learner;
pub mod log_reader;
pub mod logger;
mod proposer;
pub mod roles;
pub mod space;

use clap::{ArgAction, Args, Parser, Subcommand};
use error::CommandError;
use log::LevelFilter;
use logger::{LogFormat, Logger, complain};
use paxos_engine::conf::Conf;
use paxos_engine::conf::package::{Package, UnknownNode};
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use wire::syntax::duration;

const ONLY_ROLES: &str = "This quick build has only the four roles. \
    For all commands, run `cargo install --locked --path .` in the checkout.";

/// Total-order broadcast for a LAN: Multi-Paxos over UDP/IP multicast
#[derive(Parser, Debug)]
#[command(name = "paxos", version, max_term_width = 100, after_help = ONLY_ROLES)]
struct RoleCommandLine {
    #[command(subcommand)]
    command: RoleCommand,
    #[command(flatten)]
    log: LogArgs,
}

#[derive(Subcommand, Debug)]
pub enum RoleCommand {
    /// Run an acceptor, which votes on values and stores them; a majority of them must run
    Acceptor(acceptor::AcceptorArgs),
    /// Run a proposer, which leads or stands by to lead; at least one must run
    Proposer(roles::RoleArgs),
    /// Run a learner, which prints the decided values in order
    Learner(learner::LearnerArgs),
    /// Submit every line of stdin as a value, and exit when all are decided
    Client(client::ClientArgs),
}

#[derive(Args, Debug)]
pub struct LogArgs {
    /// Log more: -v every packet, -vv everything
    #[arg(short, long, global = true, action = ArgAction::Count)]
    verbose: u8,
    /// Log less: -q only warnings, -qq only errors
    #[arg(short, long, global = true, action = ArgAction::Count, conflicts_with = "verbose")]
    pub quiet: u8,
    /// Format of the messages on stderr
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t)]
    log_format: LogFormat,
}

/// Runs a program that has only the role commands.
pub fn main() -> ExitCode {
    let cli = RoleCommandLine::try_parse().unwrap_or_else(|error| {
        if error.kind() == clap::error::ErrorKind::InvalidSubcommand {
            complain(ONLY_ROLES);
        }
        error.exit()
    });
    cli.log.install(LevelFilter::Info);
    conclude(cli.command.run())
}

/// Lets the log catch up, prints the error if there is one, and returns the exit status.
pub fn conclude(result: Result<ExitCode, CommandError>) -> ExitCode {
    result.inspect(|_| log::logger().flush()).unwrap_or_else(CommandError::report)
}

impl RoleCommand {
    pub fn run(&self) -> Result<ExitCode, CommandError> {
        logger::name_process(match self {
            RoleCommand::Acceptor(args) => format!("A{}", args.role.id),
            RoleCommand::Proposer(args) => format!("P{}", args.id),
            RoleCommand::Learner(args) => format!("L{}", args.role.id.number),
            RoleCommand::Client(args) => format!("C{}", args.role.id.number),
        });
        match self {
            RoleCommand::Acceptor(args) => acceptor::run(args),
            RoleCommand::Proposer(args) => proposer::run(args),
            RoleCommand::Learner(args) => learner::run(args),
            RoleCommand::Client(args) => client::run(args),
        }
    }
}

impl LogArgs {
    /// Starts the log of the process. `default` is its level without `-v` and `-q`.
    pub fn install(&self, default: LevelFilter) {
        let level = match (self.verbose, self.quiet) {
            (0, 0) => default,
            (0, 1) => LevelFilter::Warn,
            (0, _) => LevelFilter::Error,
            (1, _) => LevelFilter::Debug,
            (_, _) => LevelFilter::Trace,
        };
        Logger::install(level, self.log_format);
    }
}

pub fn load(path: &Path) -> Result<Conf, CommandError> {
    load_for(path, None)
}

/// The same for the node with this id. The package's unused sample [stands for](Package::resolve) the host's node.
pub fn load_for(path: &Path, id: Option<u16>) -> Result<Conf, CommandError> {
    let read =
        |path| Conf::load(path).map_err(|diagnostics| CommandError::configuration(diagnostics.to_string()));
    let (conf, file) = (read(path)?, path.display());
    let data = Package::installed().resolve(&conf, id).map_err(|unknown| {
        let sentence = format!(
            "{file} is the unused sample, so it stands for this host's node. Its directory {unknown}"
        );
        match unknown {
            UnknownNode::Ambiguous(..) => CommandError::configuration(sentence),
            UnknownNode::Unreadable(_) | UnknownNode::Missing(_) => sentence.into(),
        }
    })?;
    let Some(data) = &data else { return Ok(conf) };
    log::info!(target: "paxos", "{file} is the unused sample, so it stands for the node in {}", data.display());
    read(data)
}

/// Reads a number of seconds in this range.
pub fn seconds(range: RangeInclusive<f64>) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |word| match duration::parse_seconds(word) {
        Some(time) if range.contains(&time.as_secs_f64()) => Ok(time),
        _ => Err(format!("write a number of seconds from {} to {}", range.start(), range.end())),
    }
}
