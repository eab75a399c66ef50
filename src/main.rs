//! `paxos`: see [`paxos_broadcast::cli`].

use std::process::ExitCode;

fn main() -> ExitCode {
    paxos_broadcast::cli::main()
}
