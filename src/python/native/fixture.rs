//! Runs a Python state machine without a cluster. The adapter keeps the exceptions of its callbacks.

use crate::events::{self, EventFields};
use crate::fault::Fault;
use crate::gate;
use crate::machine::Machine;
use crate::shape;
use paxos::{Error, RequestId, testing};
use pyo3::prelude::*;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, TryLockError};
use std::time::Duration;

/// Nobody waits for the mutex, because Python code runs while it is held.
#[pyclass(frozen, module = "paxos._native")]
pub struct Fixture(Mutex<testing::Fixture<Machine>>);

#[pymethods]
impl Fixture {
    #[new]
    fn new(adapter: Bound<'_, PyAny>) -> PyResult<Fixture> {
        let (py, machine) = (adapter.py(), Machine::new(adapter)?);
        Ok(Fixture(Mutex::new(catch(py, || Ok(testing::Fixture::of_machine(machine)?))?)))
    }

    fn call(&self, py: Python<'_>, command: &[u8], request_id: Option<(u64, u64)>) -> PyResult<Vec<u8>> {
        let reply = self.with(py, |fixture| match request_id {
            Some((client, sequence)) => fixture.call_once(RequestId { client, sequence }, command),
            None => Ok(fixture.call(command)),
        });
        shape::check_interruption()?;
        Ok(reply?.map_err(|error| Fault::of_call(error, || None))?)
    }

    fn look(&self, py: Python<'_>, token: u64) -> Result<(), Fault> {
        self.with(py, |fixture| fixture.state().look(token))
    }

    fn advance(&self, py: Python<'_>, seconds: f64) -> Result<(), Fault> {
        let by = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        Ok(self.with(py, |fixture| fixture.try_advance(by))??)
    }

    fn upgrade(&self, py: Python<'_>, version: u32) -> Result<(), Fault> {
        Ok(self.with(py, |fixture| fixture.upgrade(version))??)
    }

    fn take_events(&self, py: Python<'_>) -> Result<Vec<EventFields>, Fault> {
        self.with(py, |fixture| fixture.take_events().iter().map(events::fields).collect())
    }
}

impl Fixture {
    fn with<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&mut testing::Fixture<Machine>) -> T + Send,
    ) -> Result<T, Fault> {
        catch(py, || match self.0.try_lock() {
            Ok(mut fixture) => Ok(work(&mut fixture)),
            Err(TryLockError::WouldBlock) => Err(Error::Reentrant.into()),
            Err(TryLockError::Poisoned(_)) => Err(raised()),
        })
    }
}

fn catch<T: Send>(py: Python<'_>, work: impl FnOnce() -> Result<T, Fault> + Send) -> Result<T, Fault> {
    gate::detach(py, || panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(raised())))
}

fn raised() -> Fault {
    Fault::ended("StateMachine", "the state machine has raised an exception, which would end its replica")
}
