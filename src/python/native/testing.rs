//! Runs a Python state machine in the simulator. `paxos.testing` keeps the exceptions of its callbacks.

use crate::gate::{self, Held};
use crate::machine::Machine;
use crate::shape;
use paxos::testing::{Random, Simulation, Step};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::panic::{self, AssertUnwindSafe};

/// Returns the first seed that fails, and what is wrong.
///
/// `machine` and `previous` return adapters, and `command` takes a seed. Each invariant takes the adapters
/// before and after a value, its command and its reply.
#[pyfunction]
pub fn simulate(
    machine: Bound<'_, PyAny>,
    previous: Option<Bound<'_, PyAny>>,
    command: Bound<'_, PyAny>,
    invariants: Vec<(String, Bound<'_, PyAny>)>,
    seeds: (u64, u64),
) -> PyResult<Option<(u64, String)>> {
    let py = machine.py();
    let (machine, previous, command) = (Held::new(machine), previous.map(Held::new), Held::new(command));
    let invariants: Vec<_> = invariants.into_iter().map(|(name, holds)| (name, Held::new(holds))).collect();
    let run = move || {
        let command = move |random: &mut Random| {
            let seed = random.below(u64::MAX);
            call(|py| command.bind(py).call1((seed,))?.extract::<Vec<u8>>())
        };
        let mut simulation = Simulation::new(factory(machine), command).seeds(seeds.0..=seeds.1);
        if let Some(previous) = previous {
            simulation = simulation.previous_version(factory(previous));
        }
        for (name, holds) in invariants {
            simulation = simulation.step_invariant(&name, move |step| check(&holds, step));
        }
        simulation.try_run().err().map(|found| (found.seed(), found.finding().to_owned()))
    };
    // A factory that raises at once unwinds to here.
    let found = gate::detach(py, || {
        panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or(Some((seeds.0, String::new())))
    });
    shape::check_interruption().map(|()| found)
}

fn factory(adapter: Held) -> impl Fn() -> Machine {
    move || call(|py| Machine::new(adapter.bind(py).call0()?))
}

fn check(holds: &Held, step: &Step<'_, Machine>) -> bool {
    let holds = step.after.inspect(|after| {
        let py = after.py();
        let (command, reply) =
            (step.command.map(|bytes| PyBytes::new(py, bytes)), PyBytes::new(py, step.reply));
        holds.bind(py).call1((step.before.adapter(py), after, command, reply))?.is_truthy()
    });
    holds.unwrap_or(false)
}

/// An exception ends the run, as a panic does in Rust.
fn call<T>(work: impl FnOnce(Python<'_>) -> PyResult<T>) -> T {
    gate::attach(|py| work(py).ok()).unwrap_or_else(|| panic::resume_unwind(Box::new(())))
}
