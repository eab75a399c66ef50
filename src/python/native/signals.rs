//! Lets a thread that the package starts in Python treat signals as the library's own threads do.

use crate::lock;
use paxos::internal::{ProgramCode, ProgramMask};
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use std::sync::{Arc, Mutex};

/// The thread that makes this passes it to a new one. That thread calls `adopt`, and then runs the
/// program's code in `with` blocks.
#[pyclass(frozen, module = "paxos._native")]
pub struct SignalMask {
    mask: Arc<ProgramMask>,
    code: Mutex<Option<ProgramCode>>,
}

#[pymethods]
impl SignalMask {
    #[new]
    fn new() -> SignalMask {
        SignalMask { mask: ProgramMask::for_new_thread(), code: Mutex::default() }
    }

    fn adopt(&self) {
        self.mask.adopt();
    }

    fn __enter__(&self) {
        *lock(&self.code) = Some(ProgramCode::enter());
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, _exception: &Bound<'_, PyTuple>) {
        *lock(&self.code) = None;
    }
}
