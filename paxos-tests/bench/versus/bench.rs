//! `bench PROGRAM ARGUMENT...`: this build's `paxos`, whose benchmarks start the processes of PROGRAM.
//! So one version of the benchmark can measure two builds.

fn main() -> std::process::ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments.next().expect("the first argument names the program to measure");
    paxos_cli::commands::main_of(program.into(), arguments.collect())
}
