//! The command line: one file for each command.

mod acceptor;
mod acceptor_log;
mod backup;
mod bench;
mod check;
mod client;
mod control;
mod doctor;
mod error;
mod gateway;
mod init;
mod keygen;
mod learner;
pub(crate) mod log_reader;
mod logger;
mod manual;
mod member;
mod migrate;
mod node;
mod proposer;
mod ready;
mod recover;
mod restore;
mod roles;
mod sim;
mod watch;

use crate::finding::{self, Finding};
use clap::{ArgAction, Parser, Subcommand};
use error::CommandError;
use log::LevelFilter;
use logger::{LogFormat, Logger, complain};
use paxos_engine::conf::Conf;
use paxos_engine::system::IS_LINUX;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use wire::syntax::duration::Span;

/// Total-order broadcast for a LAN: Multi-Paxos over UDP/IP multicast
///
/// Every learner prints the values of all clients in the same order, whatever crashes and whatever
/// the network loses, duplicates or reorders. Values are decided while a proposer and a majority of
/// the acceptors hear each other.
#[derive(Parser, Debug)]
#[command(name = "paxos", version, max_term_width = 100)]
pub struct CommandLine {
    #[command(subcommand)]
    command: PaxosCommand,
    /// Log more: -v every packet, -vv everything
    #[arg(short, long, global = true, action = ArgAction::Count)]
    verbose: u8,
    /// Log less: -q only warnings, -qq only errors
    #[arg(short, long, global = true, action = ArgAction::Count, conflicts_with = "verbose")]
    quiet: u8,
    /// Format of the messages on stderr
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t)]
    log_format: LogFormat,
}

#[derive(Subcommand, Debug)]
#[allow(clippy::large_enum_variant)] // There is only one value of it.
enum PaxosCommand {
    /// Run a node: an acceptor and a proposer in one process
    Node(node::NodeArgs),
    /// Run an acceptor, which votes on values and stores them; a majority of them must run
    Acceptor(acceptor::AcceptorArgs),
    /// Run a proposer, which leads or stands by to lead; at least one must run
    Proposer(roles::RoleArgs),
    /// Run a learner, which prints the decided values in order
    Learner(learner::LearnerArgs),
    /// Submit every line of stdin as a value, and exit when all are decided
    Client(client::ClientArgs),
    /// Serve HTTP: submit values, follow the order, and watch the cluster on a page
    ///
    /// A gateway stores nothing, so run as many as you like. /v1/openapi.json describes the requests.
    Gateway(gateway::GatewayArgs),
    /// Write paxos.conf and paxos.key for a new cluster with a node on each host
    ///
    /// The cluster uses unicast, keeps its data on disk, and fails over within a second. No file is
    /// ever overwritten.
    Init(init::InitArgs),
    /// Check a configuration, and print it with all defaults
    ///
    /// The exit status is 78 if the file is wrong. It is 1 if a process could not start with it on
    /// this host, for lack of the interface, the key file, the data directory or memory. Run it as
    /// the user that runs the processes.
    Check {
        /// Configuration file
        conf: PathBuf,
    },
    /// Check this host and the network to the others, and say how to fix what is wrong
    ///
    /// Run it on every host at the same time, before you start a cluster. The exit status is 0
    /// without a problem, 1 with one, and 2 when it could not examine anything.
    Doctor(doctor::DoctorArgs),
    /// Show the processes of a cluster, what is wrong, and what to do about it
    ///
    /// The exit status is 0 without a problem, 1 with one, and 2 when it could not listen.
    Status(watch::StatusArgs),
    /// Wait until an acceptor is a full member, so that another one may be stopped
    ///
    /// Use it as a readiness probe, and between the steps of a rolling restart. The exit status is 0
    /// if the acceptor is ready, 1 if it is not, and 2 when the command could not listen.
    Ready(ready::ReadyArgs),
    /// Watch a cluster live in the terminal; press q to quit
    Top {
        /// Configuration file of the cluster
        conf: PathBuf,
    },
    /// Serve the state of a cluster as Prometheus metrics over HTTP
    Exporter(watch::ExporterArgs),
    /// Create a file with a new key, for `key` in the configuration
    ///
    /// Send SIGHUP to a process to make it read its keys again.
    Keygen(keygen::KeygenArgs),
    /// Inspect the log of an acceptor, which may be running
    #[command(subcommand)]
    Log(acceptor_log::LogCommand),
    /// Write the kept log, the client sessions and a replica's state of a running cluster to a file
    ///
    /// The exit status is 66 if the backup would lack a state that it needs, 75 if the cluster does
    /// not answer, and 65 if --verify finds damage.
    Backup(backup::BackupArgs),
    /// Start a new cluster from a backup, after all disks are lost
    ///
    /// Run it for one acceptor only. If it fails or is killed, run it again.
    Restore(restore::RestoreArgs),
    /// Recover a cluster from the log of one acceptor, after a majority lost their data for good
    ///
    /// The command reports what is kept, what is doubtful and what is lost. It changes nothing without --yes.
    Recover(recover::RecoverArgs),
    /// List, add, replace or remove the nodes of a running cluster, or hand the lead over
    ///
    /// Ports, ids, positions and backups stay valid. If a command fails or is killed, run it again. The exit
    /// status is 1 if the cluster refuses the change, and 75 if it is not complete in time.
    #[command(subcommand)]
    Member(member::MemberCommand),
    /// Move a running cluster to other groups, keys or packet sizes
    ///
    /// The proposers and acceptors of the new cluster must run already, beside the old ones. The order
    /// continues in the new cluster. Clients, learners and replicas switch automatically. If this command
    /// fails or is killed, run it again.
    Migrate(migrate::MigrateArgs),
    /// Raise the protocol level of a running cluster, after every process runs this release
    ///
    /// Older releases cannot read the log afterwards, so this ends the chance to roll back. The command
    /// refuses while it hears an older process, and names it.
    Upgrade {
        /// Configuration file of the cluster
        conf: PathBuf,
    },
    /// Let the acceptors trim what the replicas of a retired service have not saved
    Release(control::ReleaseArgs),
    /// Measure a cluster of real processes on this machine, and check its output
    Bench(bench::BenchArgs),
    /// Test the protocol in a simulated network full of faults
    ///
    /// The exit status is 1 when an invariant breaks.
    Sim(sim::SimArgs),
    /// Write the man pages into man1 and man5 of a directory
    Man {
        /// An existing directory, such as ~/.local/share/man
        dir: PathBuf,
    },
    /// Print a completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

pub fn main() -> ExitCode {
    execute(&CommandLine::parse())
}

/// Like [`main`], inside another executable such as Python. `program` starts more such processes.
pub fn main_of(program: PathBuf, arguments: Vec<std::ffi::OsString>) -> ExitCode {
    crate::bench::child::PROGRAM.get_or_init(|| program);
    execute(&CommandLine::parse_from(std::iter::once("paxos".into()).chain(arguments)))
}

fn execute(cli: &CommandLine) -> ExitCode {
    Logger::install(log_level(cli), cli.log_format);
    run(cli).unwrap_or_else(|error| {
        complain(&error.sentence);
        error.status.into()
    })
}

fn log_level(cli: &CommandLine) -> LevelFilter {
    match (cli.verbose, cli.quiet) {
        // Its learner is no concern of the operator.
        (0, 0) if matches!(cli.command, PaxosCommand::Member(_)) => LevelFilter::Warn,
        (0, 0) => LevelFilter::Info,
        (0, 1) => LevelFilter::Warn,
        (0, _) => LevelFilter::Error,
        (1, _) => LevelFilter::Debug,
        (_, _) => LevelFilter::Trace,
    }
}

fn needs_linux(command: &str) -> String {
    format!("`paxos {command}` needs Linux, and a build without the feature `posix`")
}

fn run(cli: &CommandLine) -> Result<ExitCode, CommandError> {
    match &cli.command {
        PaxosCommand::Node(args) => node::run(args),
        PaxosCommand::Acceptor(args) => acceptor::run(args),
        PaxosCommand::Proposer(args) => proposer::run(args),
        PaxosCommand::Learner(args) => learner::run(args),
        PaxosCommand::Client(args) => client::run(args),
        PaxosCommand::Gateway(args) => gateway::run(args),
        PaxosCommand::Sim(args) => Ok(sim::run(args, cli.quiet > 0)?),
        PaxosCommand::Bench(_) if !IS_LINUX => Err(needs_linux("bench").into()),
        PaxosCommand::Doctor(_) if !IS_LINUX => Err(CommandError::not_examined(needs_linux("doctor").into())),
        PaxosCommand::Bench(args) => Ok(bench::run(args)?),
        PaxosCommand::Doctor(args) => doctor::run(args).map_err(CommandError::not_examined),
        PaxosCommand::Status(args) => watch::status(args).map_err(CommandError::not_examined),
        PaxosCommand::Ready(args) => ready::run(args),
        PaxosCommand::Exporter(args) => watch::exporter(args),
        PaxosCommand::Top { conf } => watch::top(conf),
        PaxosCommand::Init(args) => init::run(args),
        PaxosCommand::Keygen(args) => keygen::run(args),
        PaxosCommand::Check { conf } => check::run(conf),
        PaxosCommand::Backup(args) => backup::run(args),
        PaxosCommand::Restore(args) => restore::run(args),
        PaxosCommand::Recover(args) => recover::run(args),
        PaxosCommand::Member(command) => member::run(command),
        PaxosCommand::Migrate(args) => migrate::run(args),
        PaxosCommand::Upgrade { conf } => control::upgrade(conf),
        PaxosCommand::Release(args) => control::release(args),
        PaxosCommand::Log(command) => acceptor_log::run(command),
        PaxosCommand::Man { dir } => Ok(manual::pages(dir)?),
        PaxosCommand::Completions { shell } => manual::completions(*shell),
    }
}

fn load(path: &Path) -> Result<Conf, CommandError> {
    Conf::load(path).map_err(|diagnostics| CommandError::configuration(diagnostics.to_string()))
}

/// Reads a number of seconds in this range.
fn seconds(range: RangeInclusive<f64>) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |word| match Span::parse(word).ok().and_then(|span| span.duration()) {
        Some(time) if range.contains(&time.as_secs_f64()) => Ok(time),
        _ => Err(format!("write a number of seconds from {} to {}", range.start(), range.end())),
    }
}

fn print(text: &[u8]) -> Result<(), CommandError> {
    print_to(io::stdout(), text)
}

/// Writes a report to stdout, without its colours unless that is a terminal that wants them. Fails
/// if there is a problem among the findings.
fn print_findings(report: &str, findings: &[Finding]) -> Result<ExitCode, CommandError> {
    print_to(anstream::AutoStream::auto(io::stdout()), report.as_bytes())?;
    Ok(if finding::problems(findings) > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// A reader that has closed stdout has seen enough, which is no error.
fn print_to(mut stdout: impl Write, text: &[u8]) -> Result<(), CommandError> {
    match stdout.write_all(text).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(format!("stdout: {error}").into()),
        _ => Ok(()),
    }
}

/// Characters in a line of the terminal; none when stdout is a file or a pipe, which take lines of
/// any length.
fn terminal_width() -> Option<usize> {
    let size = io::stdout().is_terminal().then(ratatui::crossterm::terminal::size)?;
    size.ok().map(|(width, _)| usize::from(width)).filter(|width| *width > 0)
}
