//! The replica. Whatever can wait returns a [`Pending`].

mod many;

use crate::config::{Config, spin_time};
use crate::fault::Fault;
use crate::gate;
use crate::machine::Machine;
use crate::pending::{Operation, Outcome, Pending};
use crate::process::Local;
use crate::shape;
use crate::value;
use paxos::{CallError, Failure, PendingCall, RequestId};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};
use std::mem::ManuallyDrop;
use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

pub type Shared = Arc<paxos::Replica<Machine>>;

#[pyclass(frozen, module = "paxos._native")]
pub struct Replica {
    replica: Local<Shared>,
    is_closing: AtomicBool,
}

struct Call {
    call: PendingCall<Machine, Vec<u8>>,
    replica: Shared,
    goes_on: bool,
}

impl Replica {
    /// `open` calls `position` and `restore` in this thread.
    pub fn open(
        adapter: Bound<'_, PyAny>,
        open: impl FnOnce(Machine) -> Result<paxos::Replica<Machine>, Failure> + Send,
    ) -> PyResult<Replica> {
        let (py, machine) = (adapter.py(), Machine::new(adapter)?);
        let opened = gate::detach(py, || panic::catch_unwind(AssertUnwindSafe(|| open(machine))).ok());
        let raised =
            || Fault::ended("StateMachine", "the state machine failed in `position` or `load_records`");
        let replica = opened.ok_or_else(raised)?.map_err(Fault::from)?;
        Ok(Replica { replica: Local::new(Arc::new(replica)), is_closing: AtomicBool::new(false) })
    }

    pub fn share(&self) -> Result<Shared, Fault> {
        self.replica.get().cloned()
    }
}

#[pymethods]
impl Replica {
    #[new]
    fn new(config: &Config, id: u16, directory: PathBuf, adapter: Bound<'_, PyAny>) -> PyResult<Replica> {
        Replica::open(adapter, |machine| paxos::Replica::try_open(&config.0, id, directory, machine))
    }

    /// `goes_on`: dropping the result does not withdraw the call.
    fn call(&self, command: &[u8], request_id: Option<(u64, u64)>, goes_on: bool) -> PyResult<Pending> {
        let replica = self.share().map_err(Fault::not_submitted)?;
        let call = match request_id {
            Some((client, sequence)) => replica.call_once_async(RequestId { client, sequence }, command),
            None => replica.call_async(command),
        };
        shape::check_interruption()?;
        Ok(Pending::new(Call { call, replica, goes_on }))
    }

    fn call_many(&self, commands: Vec<Bound<'_, PyBytes>>) -> PyResult<(Pending, many::Results)> {
        let calls = many::start(self.share().map_err(Fault::not_submitted)?, &commands);
        shape::check_interruption().map(|()| calls)
    }

    /// Is done when the state holds all that any replica had replied before. With a token, the replica's
    /// thread first runs the adapter's function of that token. The result is the id of the last event.
    fn read(&self, token: Option<u64>) -> Result<Pending, Fault> {
        let replica = self.share()?;
        let read = replica
            .read_with_event_id_async(move |machine| token.into_iter().for_each(|token| machine.look(token)));
        Ok(Pending::new(Box::pin(async move {
            read.await
                .map(|((), id)| id.to_string().into())
                .map_err(|error| Fault::of(error, || replica.failure()))
        })))
    }

    /// Runs the adapter's function of this token in this thread, with the timers.
    fn look(&self, py: Python<'_>, token: u64) -> Result<(), Fault> {
        let replica = self.replica.get()?;
        let result = gate::detach(py, || replica.read_local(|machine| machine.look(token)));
        result.map_err(|error| Fault::of(error, || replica.failure()))
    }

    fn status<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let (status, fields) = (self.replica.get()?.status(), PyDict::new(py));
        let position =
            |position: Option<_>| position.map(|position| value::position(py, position)).transpose();
        fields.set_item("is_ready", status.is_ready)?;
        fields.set_item("is_stuck", status.is_stuck)?;
        fields.set_item("failure", status.failure)?;
        fields.set_item("transfer_error", status.transfer_error)?;
        fields.set_item("applied", position(status.applied)?)?;
        fields.set_item("saved", position(status.saved)?)?;
        fields.set_item("lag", status.lag)?;
        fields.set_item("leader", status.leader)?;
        fields.set_item("snapshot_error", status.snapshot_error)?;
        fields.set_item("agreement", status.agreement.to_string())?;
        fields.set_item("lacks_time", status.lacks_time)?;
        fields.set_item("queued", status.queued)?;
        fields.set_item("apply_time", status.apply_time.as_secs_f64())?;
        fields.set_item("save_pause", status.save_pause.as_secs_f64())?;
        fields.set_item("save_bytes", status.save_bytes)?;
        fields.set_item("undone", status.undone)?;
        fields.set_item("timers", status.timers)?;
        fields.set_item("oldest_event_age", status.oldest_event_age.map(|age| age.as_secs_f64()))?;
        fields.set_item("version", status.version)?;
        fields.set_item("clock_offset", status.clock_offset.as_secs_f64())?;
        Ok(fields)
    }

    fn ready(&self) -> Result<Pending, Fault> {
        let replica = self.share()?;
        Ok(Pending::of(async move {
            replica.wait_ready_async().await.map_err(|error| Fault::of(error, || replica.failure()))
        }))
    }

    /// Is done when the replica has applied more than it has now.
    fn change(&self) -> Result<Pending, Fault> {
        let replica = self.share()?;
        let applied = replica.status().applied;
        Ok(Pending::of(async move {
            replica.wait_past_async(applied).await.map_err(|error| Fault::of(error, || replica.failure()))
        }))
    }

    fn end(&self) -> Result<Pending, Fault> {
        let replica = self.share()?;
        Ok(Pending::of(async move { Err(replica.wait_failure_async().await.into()) }))
    }

    fn save(&self) -> Result<Pending, Fault> {
        let replica = self.share()?;
        let save =
            move || replica.save(Duration::MAX).map_err(|error| Fault::of(error, || replica.failure()));
        Ok(Pending::in_thread("save", save))
    }

    fn save_early(&self) -> Result<Pending, Fault> {
        let replica = self.share()?;
        let save =
            move || replica.save_early(Duration::MAX).map_err(|error| Fault::of(error, || replica.failure()));
        Ok(Pending::in_thread("save", save))
    }

    fn skip_last_save(&self) -> Result<(), Fault> {
        let replica = self.replica.get()?;
        replica.skip_last_save().map_err(|error| Fault::of(error, || replica.failure()))
    }

    fn upgrade(&self, version: u32, seconds: f64) -> Result<Pending, Fault> {
        let (replica, timeout) =
            (self.share()?, Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX));
        let upgrade =
            move || replica.upgrade(version, timeout).map_err(|error| Fault::of(error, || replica.failure()));
        Ok(Pending::in_thread("upgrade", upgrade))
    }

    fn set_spin(&self, seconds: f64) -> Result<(), Fault> {
        let replica = self.replica.get()?;
        replica.set_spin(spin_time(seconds)?).map_err(|error| Fault::of(error, || replica.failure()))
    }

    fn reload_keys(&self, py: Python<'_>) -> Result<(), Fault> {
        let replica = self.replica.get()?;
        gate::detach(py, || replica.reload_keys()).map_err(|error| Fault::of(error, || replica.failure()))
    }

    fn check(&self) -> Result<(), Fault> {
        self.replica.get()?.failure().map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Another thread closes it, because the last save needs the GIL, and the garbage collector may call this
    /// from within a callback. Returns `None` in a forked child.
    fn close(&self) -> Option<Pending> {
        // If the system refuses the thread, the replica leaks. Dropping it here could deadlock.
        let replica = ManuallyDrop::new(self.share().ok()?);
        self.is_closing.store(true, Ordering::Relaxed);
        Some(Pending::in_thread("close", move || Ok(ManuallyDrop::into_inner(replica).close()?)))
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        if !*self.is_closing.get_mut() {
            self.close();
        }
    }
}

impl Operation for Call {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        Pin::new(&mut self.call).poll(context).map(|result| outcome(result, &self.replica))
    }

    fn withdraw(self: Box<Self>) -> Outcome {
        outcome(self.call.wait(Duration::ZERO), &self.replica)
    }

    fn abandon(self: Box<Self>) {
        if self.goes_on {
            self.call.detach();
        }
    }
}

fn outcome(result: Result<Vec<u8>, CallError>, replica: &Shared) -> Outcome {
    result.map_err(|error| Fault::of_call(error, || replica.failure()))
}
