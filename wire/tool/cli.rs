//! The command line of `wire`, and its error messages.

mod captures;
mod check;
mod dump;
mod flow;
mod follow;
mod polled;
mod reopened;
mod stat;
mod story;

use crate::dissector::dissector;
use clap::{CommandFactory, Parser, Subcommand};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use wire::manual;

#[derive(Parser)]
#[command(
    name = "wire",
    version,
    about = "Print, count, draw and check the packets of a paxos cluster",
    arg_required_else_help = true
)]
pub(crate) struct WireArgs {
    #[command(subcommand)]
    command: WireCommand,
}

#[derive(Subcommand)]
enum WireCommand {
    /// Print one line per packet, or with --explain only the steps of Paxos
    Dump(Box<dump::DumpArgs>),
    /// Count packets, batches, delays, losses and changes of the leader
    Stat(Box<stat::StatArgs>),
    /// Draw which process sent what to which, and when
    Flow(Box<flow::FlowArgs>),
    /// Check captures against the rules of the protocol
    Check(check::CheckCapturesArgs),
    /// Print everything that happened to one instance, or to one value
    Story(story::StoryArgs),
    /// Print a Wireshark dissector for the packets, in Lua
    #[command(after_help = DISSECTOR_HELP)]
    Dissector,
    /// Write a man page for each command into DIR/man1
    Man {
        /// An existing directory, as in ~/.local/share/man
        dir: PathBuf,
    },
    /// Print a completion script for a shell
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
}

const DISSECTOR_HELP: &str = "\
Install it, then start Wireshark or tshark. They recognise the packets on any UDP port:
  mkdir -p ~/.local/lib/wireshark/plugins
  wire dissector > ~/.local/lib/wireshark/plugins/paxos.lua

Or use it once:
  wire dissector > paxos.lua
  tshark -X lua_script:paxos.lua -r run.pcap -Y 'paxos.kind == \"2a\" && paxos.instance == 7'

The dissector flags malformed packets (filter: paxos.malformed). It shows tags (XXH3-64), but checks
neither them nor the values of fields; wire dump checks everything. If the kernel was handed several
packets as one, the dissector separates them.";

/// Runs the command that the user typed.
///
/// # Errors
/// A sentence, when the command fails. It succeeds if the reader of standard output closes it
/// early.
pub fn run() -> Result<ExitCode, String> {
    match WireArgs::parse().command {
        WireCommand::Dump(args) => dump::run(*args),
        WireCommand::Stat(args) => stat::run(*args),
        WireCommand::Flow(args) => flow::run(*args),
        WireCommand::Check(args) => check::run(&args),
        WireCommand::Story(args) => story::run(&args),
        WireCommand::Dissector => print(&dissector()).map(|()| ExitCode::SUCCESS),
        WireCommand::Man { dir } => {
            let program = ".SH \"SEE ALSO\"\n.TP\n\\fBpaxos(1)\\fR\nThe engine, whose packets these are.\n";
            let commands = ".SH \"SEE ALSO\"\n.TP\n\\fBwire(1)\\fR\nThe other commands.\n";
            manual::pages(WireArgs::command(), &dir, [program, commands]).map(|()| ExitCode::SUCCESS)
        }
        WireCommand::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut WireArgs::command(), "wire", &mut script);
            print(&String::from_utf8_lossy(&script)).map(|()| ExitCode::SUCCESS)
        }
    }
}

fn print(text: &str) -> Result<(), String> {
    match io::stdout().lock().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(write_error(&error)),
        _ => Ok(()),
    }
}

fn write_error(error: &io::Error) -> String {
    format!("cannot write to standard output: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        WireArgs::command().debug_assert();
    }
}
