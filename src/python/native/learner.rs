//! The learner. Python waits on its descriptor, and a value leaves it only when the caller gets it.

use crate::config::Config;
use crate::fault::Fault;
use crate::process::Local;
use crate::value::{self, PositionFields};
use crate::{gate, lock};
use paxos::{Error, Position, Value};
use pyo3::prelude::*;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::Mutex;
use std::time::Duration;

/// After `close`, it holds why the learner has ended.
#[pyclass(frozen, module = "paxos._native")]
pub struct Learner(Local<Mutex<Result<paxos::Learner, Fault>>>);

impl Learner {
    pub fn of(learner: paxos::Learner) -> Learner {
        Learner(Local::new(Mutex::new(Ok(learner))))
    }

    fn with<T>(&self, work: impl FnOnce(&mut paxos::Learner) -> Result<T, Fault>) -> Result<T, Fault> {
        work(lock(self.0.get()?).as_mut().map_err(|fault| fault.clone())?)
    }
}

/// Where a learner starts that has seen this position.
pub fn start_after(seen: Option<PositionFields>) -> Position {
    seen.map_or(Position::START, |seen| value::position_of(seen).next())
}

#[pymethods]
impl Learner {
    #[new]
    fn new(
        py: Python<'_>,
        config: &Config,
        id: Option<u16>,
        after: Option<PositionFields>,
        oldest: bool,
        passive: bool,
    ) -> Result<Learner, Fault> {
        let options = paxos::LearnerOptions::new().passive(passive);
        let options = if oldest { options.oldest() } else { options.from(start_after(after)) };
        let open = || paxos::Learner::open_with(&config.0, id.map_or(options, |id| options.id(id)));
        Ok(Learner::of(gate::detach(py, open)?))
    }

    fn try_receive<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        // A tuple is made only outside the lock: its allocation can start the garbage collector.
        let received = self.with(|learner| match learner.receive(Duration::ZERO) {
            Ok(Value { position, client, session, sequence, bytes }) => {
                Ok(Some((Value { position, client, session, sequence, bytes: &[] }, bytes.to_vec())))
            }
            Err(Error::TimedOut) => Ok(None),
            Err(error) => Err(Fault::of(error, || learner.failure())),
        })?;
        received.map(|(origin, bytes)| value::value(py, &Value { bytes: &bytes, ..origin })).transpose()
    }

    fn fileno(&self) -> Result<RawFd, Fault> {
        self.with(|learner| Ok(learner.as_fd().as_raw_fd()))
    }

    /// A copy of the descriptor, which the caller closes. It stays valid if the learner is closed first.
    fn duplicate(&self) -> PyResult<RawFd> {
        let copy = self.with(|learner| Ok(learner.as_fd().try_clone_to_owned()))??;
        Ok(std::os::fd::IntoRawFd::into_raw_fd(copy))
    }

    fn reload_keys(&self) -> Result<(), Fault> {
        self.with(|learner| learner.reload_keys().map_err(|error| Fault::of(error, || learner.failure())))
    }

    fn check(&self) -> Result<(), Fault> {
        self.with(|learner| learner.failure().map_or(Ok(()), |failure| Err(failure.into())))
    }

    fn close(&self) {
        let Ok(learner) = self.0.get() else { return };
        let fault = self.check().err().unwrap_or_else(Fault::closed);
        *lock(learner) = Err(fault);
    }
}
