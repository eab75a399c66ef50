//! Runs real processes under faults, and checks what they did. `README.md` is the reference.
//!
//! A check that fails panics, on any thread. That ends the run, and with it every process of the run.

mod archives;
mod check;
mod cluster;
mod disk;
mod faults;
mod layout;
mod life_cycle;
mod members;
mod mishaps;
mod network;
mod options;
mod process;
mod sandbox;
mod service;
mod workload;

use clap::Parser;
use cluster::Cluster;
use faults::plan::Plan;
use options::{Options, Workload};
use sandbox::{refuse, say};
use std::path::PathBuf;
use std::process::ExitCode;

/// Run real processes under faults, and check what they did
#[derive(Parser)]
#[command(name = "harness")]
enum Task {
    /// Run one cluster with a workload and faults
    Run(Options),
    /// Print the faults that `run` would deal: AT LANE FAULT HOSTS FOR [PERCENT], in milliseconds
    Plan(Options),
    /// Check the order in the results of a run of the workload `lines`
    Check { results: PathBuf },
    /// Try every fault that stays on every role, each in a new cluster, and print a table
    Mishaps(mishaps::Matrix),
    /// Take services through random operator procedures, and compare them with a model
    LifeCycles(life_cycle::Batch),
    /// Grow and shrink a service under load, and replace all its hosts
    Members(members::Scenario),
    /// Archive two services through mishaps, and restore them to a random point
    Archives(archives::Runs),
    /// Be a replica of the service under test
    #[command(hide = true)]
    Serve(service::Server),
}

fn main() -> ExitCode {
    std::panic::set_hook(Box::new(|panic| {
        let text = panic.to_string().replacen("panicked at ", "", 1).replacen('\n', " ", 1);
        say(&format!("FAILED: {text}"));
        std::process::exit(1)
    }));
    let has_passed = match Task::parse() {
        Task::Run(options) if sandbox::is_inside() => run(Box::leak(Box::new(options.resolved()))),
        Task::Run(options) => supervise(&options.resolved()),
        Task::Plan(options) => {
            print!("{}", Plan::new(&options.resolved()).unwrap_or_else(|reason| refuse(&reason)));
            true
        }
        Task::Check { results } => {
            let verdict = check::order::check(&results, None);
            println!("{verdict}");
            verdict.is_ok()
        }
        Task::Mishaps(matrix) => matrix.run(),
        Task::LifeCycles(batch) => batch.run(),
        Task::Members(scenario) => scenario.run(),
        Task::Archives(runs) => runs.run(),
        Task::Serve(server) => server.run(),
    };
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The part of a run outside its sandbox.
fn supervise(options: &Options) -> bool {
    let plan = Plan::new(options).unwrap_or_else(|reason| refuse(&reason));
    if plan.needs_faketime(options) && process::faketime_library().is_none() {
        sandbox::skip("the package faketime is missing");
    }
    let results = sandbox::prepare("results");
    options.check_room(&results).unwrap_or_else(|reason| refuse(&reason));
    std::fs::write(results.join("plan"), plan.to_string()).unwrap();
    let has_passed = sandbox::command(&results, options.overall_limit(), std::env::args().skip(1))
        .status()
        .is_ok_and(|status| status.success());
    if !has_passed {
        sandbox::show_logs(&results);
        if options.workload == Workload::Lines && options.stay.is_none() {
            eprintln!("If the run ended early, what is called lost may only be late:");
            eprintln!("{}", check::order::check(&results, None));
        }
        let summary = std::fs::read_to_string(results.join("summary")).unwrap_or_default();
        let reason = summary.lines().find(|line| line.starts_with("FAILED")).unwrap_or("FAILED");
        eprintln!("See {} (seed {}). {reason}", results.display(), options.seed);
    }
    has_passed
}

fn run(options: &'static Options) -> bool {
    let mut cluster = Cluster::start(options);
    workload::run(&mut cluster, |cluster| match options.stay {
        Some(kind) => faults::lasting::run(cluster, kind),
        None => faults::nemesis::run(cluster, Plan::new(options).expect("the supervisor has checked it")),
    });
    cluster.finish();
    true
}
