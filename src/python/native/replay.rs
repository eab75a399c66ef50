//! Replays an archive into a Python state machine. `paxos._archive` keeps the exceptions of its callbacks.

use crate::events::fields;
use crate::fault::Fault;
use crate::gate::{self, Held};
use crate::machine::Machine;
use paxos::{Position, Replay, ReplayPoint, ReplayStep};
use paxos_cli::points::{PositionOrTime, position_or_time};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

/// The position, the milliseconds since 1970 and the command of the last value.
type LastValue = (Option<String>, Option<u64>, Option<Vec<u8>>);

/// `points` are `after`, `until` and `before`. Returns `None` if no value makes `condition()` true.
/// `visitor` gets the position, the time in microseconds, the command, the reply and the events of each step.
#[pyfunction]
pub fn replay_archive(
    path: PathBuf,
    adapter: Bound<'_, PyAny>,
    points: (Option<String>, Option<String>, Option<String>),
    condition: Option<Bound<'_, PyAny>>,
    visitor: Option<Bound<'_, PyAny>>,
) -> PyResult<Option<LastValue>> {
    let (mut replay, (after, until, before)) = (Replay::new(path), points);
    if let Some(text) = after {
        replay = replay.after(point(&text)?);
    }
    if let Some(text) = until {
        replay = replay.until(point(&text)?);
    }
    if let Some(text) = before {
        let position = text.parse::<Position>();
        replay =
            replay.before(position.map_err(|error| PyValueError::new_err(format!("{text:?}: {error}")))?);
    }
    let (py, machine, condition) = (adapter.py(), Machine::new(adapter)?, condition.map(Held::new));
    let visitor = visitor.map(Held::new);
    let run = move || match (condition, visitor) {
        (None, None) => replay.run(machine).map(Some),
        (None, Some(visitor)) => replay.for_each(machine, |step| visit(&visitor, &step)).map(Some),
        (Some(condition), _) => replay.find(machine, |machine| {
            let holds = machine.inspect(|adapter| condition.bind(adapter.py()).call0()?.is_truthy());
            holds.unwrap_or_else(|| panic::resume_unwind(Box::new(())))
        }),
    };
    let outcome = gate::detach(py, || panic::catch_unwind(AssertUnwindSafe(run)).ok());
    let outcome = outcome.ok_or_else(|| Fault::ended("StateMachine", "a callback of the replay failed"))?;
    Ok(outcome.map_err(Fault::from)?.map(|end| {
        let time = end.time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        (
            end.position.map(|position| position.to_string()),
            time.map(|time| time.as_millis() as u64),
            end.command,
        )
    }))
}

fn visit(visitor: &Held, step: &ReplayStep<'_, Machine>) {
    let time =
        step.time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map(|time| time.as_micros() as u64);
    let events = Vec::from_iter(step.events.iter().map(fields));
    let arguments = (step.position.to_string(), time, step.command, step.reply, events);
    let visited = step.after.inspect(|adapter| visitor.bind(adapter.py()).call1(arguments).map(drop));
    visited.unwrap_or_else(|| panic::resume_unwind(Box::new(())));
}

fn point(text: &str) -> PyResult<ReplayPoint> {
    match position_or_time(text) {
        Ok(PositionOrTime::Position(position)) => Ok(position.into()),
        Ok(PositionOrTime::Time(time)) => Ok((UNIX_EPOCH + Duration::from_millis(time.0)).into()),
        Err(sentence) => Err(PyValueError::new_err(format!("{text:?}: {sentence}"))),
    }
}
