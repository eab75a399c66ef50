//! Snapshots and digests of a typed service. `paxos/_typed/state/_state.py` describes the format.
//!
//! Calls wait only while [`capture`] copies the Python objects into a [`Graph`]. Encoding and
//! hashing work on that copy, without the GIL.

mod capture;
mod digest;
mod encoder;
mod graph;
mod hashes;
mod new_fields;
mod reader;
mod tokens;

pub use new_fields::NewField;
pub use reader::read_state;

use crate::{gate, lock};
use graph::{Graph, ROOT};
use hashes::{Hashes, Precision};
use paxos::internal::{ComparisonJob, StateDigests};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::sync::{Arc, Mutex};

/// A copy of a service's attributes, which later commands do not change.
#[pyclass(frozen, module = "paxos._native")]
pub struct StateCopy(Arc<Graph>);

/// Yields a snapshot piece by piece.
#[pyclass(frozen, module = "paxos._native")]
pub struct Pieces(Mutex<encoder::Encoder>);

impl StateCopy {
    /// The job never needs the GIL.
    pub fn comparison_job(&self, fields: Arc<[NewField]>) -> ComparisonJob {
        let graph = self.0.clone();
        Box::new(move || {
            let common = digest::digest(&graph);
            let whole = (!fields.is_empty()).then(|| new_fields::digest(&graph, common, &fields));
            Ok(StateDigests { common, whole })
        })
    }
}

#[pymethods]
impl StateCopy {
    /// `forms` is a `paxos._typed.state._state.Forms`, which explains every type that is not built in.
    #[new]
    fn new<'py>(attributes: Vec<(String, Bound<'py, PyAny>)>, forms: Bound<'py, PyAny>) -> PyResult<Self> {
        Ok(StateCopy(Arc::new(capture::capture(attributes, forms)?)))
    }

    /// The number that replicas compare.
    fn digest(&self, py: Python<'_>) -> u64 {
        gate::detach(py, || digest::digest(&self.0))
    }

    /// Returns each attribute's name, its exact hash, and whether it holds a shared mutable object.
    fn fingerprints(&self, py: Python<'_>) -> Vec<(String, u64, bool)> {
        gate::detach(py, || {
            let hashes = Hashes::new(&self.0, Precision::Exact);
            let describe = |(name, cell): (&str, _)| {
                let is_aliased = |node| self.0.node(node).is_shared && self.0.form(node).is_mutable;
                (name.to_owned(), hashes.of_all(&self.0, cell), self.0.postorder(cell).any(is_aliased))
            };
            self.0.fields(ROOT).map(describe).collect()
        })
    }

    /// Begins a snapshot without the attributes in `omitted`.
    fn pieces(&self, py: Python<'_>, omitted: Vec<String>) -> Pieces {
        Pieces(Mutex::new(gate::detach(py, || encoder::Encoder::new(self.0.clone(), omitted))))
    }
}

#[pymethods]
impl Pieces {
    /// Returns no bytes at the end.
    fn read<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &gate::detach(py, || lock(&self.0).next_piece()))
    }
}
