//! The command line: one file for each command. The four roles are in [`paxos_roles`].

mod acceptor_log;
mod backup;
mod bench;
mod check;
mod control;
mod doctor;
mod gateway;
mod help;
mod history;
mod init;
mod keygen;
mod manual;
mod member;
mod migrate;
mod node;
mod node_name;
mod ready;
mod recover;
mod restore;
mod sim;
mod watch;

use crate::finding::{self, Finding};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use error::CommandError;
use log::LevelFilter;
use paxos_engine::system::IS_LINUX;
use paxos_roles::logger::complain;
use paxos_roles::{LogArgs, RoleCommand, acceptor, error, load, log_reader, roles, seconds};
use std::ffi::OsString;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Total-order broadcast for a LAN: Multi-Paxos over UDP multicast or unicast
///
/// Every learner prints the values of all clients in the same order, whatever crashes and whatever
/// the network loses, duplicates or reorders. Values are decided while a proposer and a majority of
/// the acceptors hear each other.
#[derive(Parser, Debug)]
#[command(name = "paxos", version, max_term_width = 100)]
pub struct CommandLine {
    #[command(subcommand)]
    command: PaxosCommand,
    #[command(flatten)]
    log: LogArgs,
}

#[derive(Subcommand, Debug)]
#[allow(clippy::large_enum_variant)] // There is only one value of it.
enum PaxosCommand {
    /// Run a node: an acceptor and a proposer in one process
    Node(node::NodeArgs),
    #[command(flatten)]
    Role(RoleCommand),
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
    #[command(after_long_help = include_str!("commands/manual/columns.txt"))]
    Status(watch::StatusArgs),
    /// Wait until a node or an acceptor is ready
    ///
    /// It is ready once it votes in a quorum that has just answered, has refetched any data that it lost,
    /// and has space. A node's replica must answer calls, too. The outage of another node does not fail the
    /// command, so it suits a readiness probe. Add --spare between the steps of a rolling restart.
    ///
    /// The command does not work with `status off`. The exit status is 0 if the acceptor is ready, 1 if it
    /// is not, and 2 when the command could not listen.
    Ready(ready::ReadyArgs),
    /// Watch a cluster live in the terminal; press q to quit
    Top {
        /// Configuration file of the cluster, or the data directory of a node
        #[arg(default_value = watch::CONF)]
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
    /// Write a backup of a running cluster to a file, or keep an archive
    ///
    /// A backup holds the kept log, the client sessions and the state of each service.
    /// With --follow the command keeps an archive current, from which `paxos restore` can go back to
    /// any point. The exit status is 66 if the backup would lack a state that it needs, 75 if the cluster
    /// does not answer, and 65 if --verify finds damage.
    Backup(backup::BackupArgs),
    /// Print the values of an archive or a backup, with their positions and times
    ///
    /// It needs no cluster. The exit status is 66 if the archive has a gap among these values, and 65 if it
    /// is damaged there.
    History(history::HistoryArgs),
    /// Start a new cluster from a backup or an archive, at its end or at an earlier point
    ///
    /// Run it for one node or acceptor only. If it fails or is killed, run it again.
    Restore(restore::RestoreArgs),
    /// Recover a cluster from one node or acceptor, after a majority lost their data for good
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
    /// Raise the protocol level of the log now, instead of a week after an upgrade
    ///
    /// Releases up to 0.10.0 cannot read the log afterwards. The command refuses while it hears a process of
    /// such a release, and names it.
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
    execute(&parse(std::env::args_os()))
}

/// Like [`main`], inside another executable such as Python. `program` starts more such processes.
pub fn main_of(program: PathBuf, arguments: Vec<OsString>) -> ExitCode {
    crate::bench::child::PROGRAM.get_or_init(|| program);
    execute(&parse(std::iter::once("paxos".into()).chain(arguments)))
}

/// Reads the command line, or exits with the help or an error.
fn parse(arguments: impl Iterator<Item = OsString>) -> CommandLine {
    let mut matches = help::with_groups(CommandLine::command()).get_matches_from(arguments);
    CommandLine::from_arg_matches_mut(&mut matches)
        .unwrap_or_else(|error| error.format(&mut CommandLine::command()).exit())
}

fn execute(cli: &CommandLine) -> ExitCode {
    // The learner of `paxos member` is no concern of the operator.
    let is_quiet = matches!(cli.command, PaxosCommand::Member(_));
    cli.log.install(if is_quiet { LevelFilter::Warn } else { LevelFilter::Info });
    paxos_roles::conclude(run(cli))
}

fn needs_linux(command: &str) -> String {
    format!("`paxos {command}` needs Linux, and a build without the feature `posix`")
}

fn run(cli: &CommandLine) -> Result<ExitCode, CommandError> {
    match &cli.command {
        PaxosCommand::Node(args) => node::run(args),
        PaxosCommand::Role(command) => command.run(),
        PaxosCommand::Gateway(args) => gateway::run(args),
        PaxosCommand::Sim(args) => Ok(sim::run(args, cli.log.quiet > 0)?),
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
        PaxosCommand::History(args) => history::run(args),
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
