//! The shape of a typed service. The library has Python validate a command within the call that submits it.

use crate::gate::{self, Held};
use paxos::Shape;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::cell::Cell;
use std::sync::Arc;

thread_local! {
    /// What has interrupted a validation in this thread, such as the `KeyboardInterrupt` of Ctrl-C.
    static INTERRUPTION: Cell<Option<PyErr>> = const { Cell::new(None) };
}

/// `find_fault` returns why the service cannot decode a command, or `None`.
pub fn parse((text, find_fault): (String, Bound<'_, PyAny>)) -> PyResult<Arc<Shape>> {
    let find_fault = Held::new(find_fault);
    let validate = move |command: &[u8]| {
        let fault = gate::attach(|py| {
            let fault = find_fault.bind(py).call1((PyBytes::new(py, command),));
            fault.and_then(|fault| fault.extract()).unwrap_or_else(|error| {
                let text = error.to_string();
                INTERRUPTION.set(Some(error));
                Some(text)
            })
        });
        fault.map_or(Ok(()), Err)
    };
    Shape::parse(&text, validate).map_err(PyTypeError::new_err)
}

/// Raises the exception that the library could not pass on. Ask after each call that may validate.
pub fn check_interruption() -> PyResult<()> {
    INTERRUPTION.take().map_or(Ok(()), Err)
}
