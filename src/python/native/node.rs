//! The node.

use crate::client::Client;
use crate::config::{Config, spin_time};
use crate::fault::Fault;
use crate::gate;
use crate::learner::{Learner, start_after};
use crate::members::Members;
use crate::pending::Pending;
use crate::process::Local;
use crate::replica::Replica;
use crate::value::PositionFields;
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::Arc;

#[pyclass(frozen, module = "paxos._native")]
pub struct Node(Local<Arc<paxos::Node>>);

impl Node {
    fn with<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&paxos::Node) -> Result<T, paxos::Error> + Send,
    ) -> Result<T, Fault> {
        let node = self.0.get()?;
        gate::detach(py, || work(node)).map_err(|error| Fault::of(error, || node.failure()))
    }
}

#[pymethods]
impl Node {
    #[new]
    fn new(py: Python<'_>, config: &Config, id: u16, directory: PathBuf) -> Result<Node, Fault> {
        let node = gate::detach(py, || paxos::Node::try_open(&config.0, id, directory))?;
        Ok(Node(Local::new(Arc::new(node))))
    }

    fn replica(&self, adapter: Bound<'_, PyAny>) -> PyResult<Replica> {
        let node = self.0.get()?;
        Replica::open(adapter, |machine| node.try_replica(machine))
    }

    fn client(&self, py: Python<'_>) -> Result<Client, Fault> {
        self.with(py, paxos::Node::client).map(Client::of)
    }

    fn learner(&self, py: Python<'_>, after: Option<PositionFields>) -> Result<Learner, Fault> {
        self.with(py, |node| node.learner(start_after(after))).map(Learner::of)
    }

    fn members(&self) -> Result<Members, Fault> {
        Ok(Members::of(self.0.get()?.members()))
    }

    fn is_leader(&self) -> bool {
        self.0.get().is_ok_and(|node| node.is_leader())
    }

    fn leadership(&self, is_leader: bool) -> Result<Pending, Fault> {
        let node = Arc::clone(self.0.get()?);
        Ok(Pending::of(async move {
            node.wait_leadership_async(is_leader).await.map_err(|error| Fault::of(error, || node.failure()))
        }))
    }

    fn end(&self) -> Result<Pending, Fault> {
        let node = Arc::clone(self.0.get()?);
        Ok(Pending::of(async move { Err(node.wait_failure_async().await.into()) }))
    }

    fn set_spin(&self, seconds: f64) -> Result<(), Fault> {
        let node = self.0.get()?;
        node.set_spin(spin_time(seconds)?).map_err(|error| Fault::of(error, || node.failure()))
    }

    fn reload_keys(&self, py: Python<'_>) -> Result<(), Fault> {
        self.with(py, paxos::Node::reload_keys)
    }

    fn check(&self) -> Result<(), Fault> {
        self.0.get()?.failure().map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Another thread closes it, because it first hands the lead over. Returns `None` in a forked child.
    fn close(&self) -> Option<Pending> {
        let node = Arc::clone(self.0.get().ok()?);
        Some(Pending::in_thread("close", move || {
            node.close();
            Ok(())
        }))
    }
}
