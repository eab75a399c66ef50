//! Cluster time and timers. A replica lends its timers to the thread that runs a callback.

use paxos::Timers;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use std::cell::RefCell;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Read,
    Write,
}

thread_local! {
    static LENT: RefCell<Option<(Timers, Access)>> = const { RefCell::new(None) };
}

/// The timers as they were when this was made. The test kit undoes a rejection with it.
#[pyclass(frozen, module = "paxos._native")]
pub struct TimersCopy(Timers);

#[pymethods]
impl TimersCopy {
    #[new]
    fn new() -> PyResult<TimersCopy> {
        with(Access::Read, |timers| TimersCopy(timers.clone()))
    }

    fn restore(&self) -> PyResult<()> {
        with(Access::Write, |timers| timers.clone_from(&self.0))
    }
}

/// Callbacks can nest across replicas, so this puts the outer loan back afterwards.
pub fn lend<T>(timers: Option<&RefCell<Timers>>, access: Access, callback: impl FnOnce() -> T) -> T {
    let Some(timers) = timers else { return callback() };
    let outer = LENT.replace(Some((timers.take(), access)));
    let result = callback();
    timers.replace(LENT.replace(outer).expect("loans nest").0);
    result
}

fn with<T>(access: Access, work: impl FnOnce(&mut Timers) -> T) -> PyResult<T> {
    let result = LENT.with_borrow_mut(|lent| match lent {
        Some((_, Access::Read)) if access == Access::Write => Err("only apply() and on_timer() can change timers"),
        Some((timers, _)) => Ok(work(timers)),
        None => Err("timers work only in apply(), on_timer() and reads of a machine whose attribute `timers` they are"),
    });
    result.map_err(PyRuntimeError::new_err)
}

#[pyfunction]
pub fn timers_now() -> PyResult<f64> {
    with(Access::Read, |timers| timers.now().as_secs_f64())
}

#[pyfunction]
pub fn timers_set(key: &[u8], seconds: f64) -> PyResult<()> {
    let after = Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX);
    with(Access::Write, |timers| timers.set(key, after))
}

#[pyfunction]
pub fn timers_cancel(key: &[u8]) -> PyResult<bool> {
    with(Access::Write, |timers| timers.cancel(key))
}

#[pyfunction]
pub fn timers_remaining(key: &[u8]) -> PyResult<Option<f64>> {
    with(Access::Read, |timers| timers.remaining(key).map(|remaining| remaining.as_secs_f64()))
}

#[pyfunction]
pub fn timers_count() -> PyResult<usize> {
    with(Access::Read, |timers| timers.len())
}
