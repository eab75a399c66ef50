//! The program `paxos`, as the tests with real processes start it.

fn main() -> std::process::ExitCode {
    paxos_cli::commands::main()
}
