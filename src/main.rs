//! The program `paxos`. Without the feature `cli` it has only the four roles, for a quick first build.

use std::process::ExitCode;

#[cfg(feature = "cli")]
use paxos_cli::commands;
#[cfg(not(feature = "cli"))]
use paxos_roles as commands;

fn main() -> ExitCode {
    commands::main()
}
