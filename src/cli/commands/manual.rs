//! `paxos man` and `paxos completions`. Both derive commands and options from the definition of the
//! command line.

#[cfg(test)]
mod reference;

use super::error::CommandError;
use super::{CommandLine, print};
use clap::CommandFactory;
use clap_mangen::roff::{Inline, Roff, bold, italic, roman};
use paxos_engine::conf::KEYS;
use std::path::Path;
use std::process::ExitCode;

/// The sections of `paxos.1` that are about all roles, apart from the exit statuses.
const COMMON: &str = include_str!("manual/paxos.1");
/// The page of `paxos.conf`, without its keys.
const CONFIGURATION: &str = include_str!("manual/paxos.conf.5");

/// Each exit status, and what it means.
const EXIT_STATUSES: [(u8, &str); 8] = [
    (
        0,
        "Success, or an orderly shutdown. Roles other than clients also exit with 0 after SIGTERM or \
         SIGINT, or when their stdout is closed.",
    ),
    (1, "Any other failure. A command that examines something has found a problem."),
    (2, "The command line is wrong, or `status`, `ready` or `doctor` could not look."),
    (
        65,
        "The data does not match: a different history, a different input for `--resume`, or a backup that \
         is damaged or must not be replaced.",
    ),
    (66, "Values that are needed are trimmed, or are in an earlier cluster."),
    (
        75,
        "The cluster did not answer in time. A learner's output may be incomplete, and a member change may \
         still happen.",
    ),
    (
        78,
        "The configuration is invalid, or the memory limit is too low. Or the node was removed or \
         superseded, or is a clone. Or the log on disk belongs to another acceptor or a newer release.",
    ),
    (101, "A panic, which is a bug."),
];

/// Writes `man1/paxos.1`, `man1/paxos-acceptor.1` and so on, and `man5/paxos.conf.5` below a
/// directory.
pub fn pages(directory: &Path) -> Result<ExitCode, String> {
    let commands = ".SH \"SEE ALSO\"\n.TP\n\\fBpaxos(1)\\fR\nExit statuses, signals, environment.\n";
    wire::manual::pages(CommandLine::command(), directory, [&(exit_statuses() + COMMON), commands])?;
    wire::manual::write(directory, 5, "paxos.conf.5", &configuration())?;
    Ok(ExitCode::SUCCESS)
}

fn exit_statuses() -> String {
    let mut section = Roff::new();
    section.control("SH", ["EXIT STATUS"]);
    for (status, meaning) in EXIT_STATUSES {
        section.control("TP", []).text([bold(status.to_string())]).text(with_bold_code(meaning));
    }
    section.to_roff()
}

/// A text whose backticks mark code.
fn with_bold_code(text: &str) -> Vec<Inline> {
    text.split('`').enumerate().map(|(at, part)| if at % 2 == 0 { roman(part) } else { bold(part) }).collect()
}

fn configuration() -> String {
    let mut keys = Roff::new();
    for key in &KEYS {
        keys.control("TP", []);
        let default = key.default().map_or(String::new(), |default| format!(" (default: {default})"));
        keys.text([bold(key.name), roman(" "), italic(key.form), roman(default)]);
        keys.text(with_bold_code(key.meaning));
    }
    CONFIGURATION.replace("@VERSION@", env!("CARGO_PKG_VERSION")).replace("@KEYS@\n", &keys.to_roff())
}

/// Prints a completion script.
pub fn completions(shell: clap_complete::Shell) -> Result<ExitCode, CommandError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut CommandLine::command(), "paxos", &mut script);
    print(&script)?;
    Ok(ExitCode::SUCCESS)
}
