//! Makes the named tuples of `paxos._values`.

use paxos::{Position, Value};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyTuple};

/// A position as Python passes it: log id, instance and index.
pub type PositionFields = (u32, u64, u32);

struct Classes {
    /// `tuple.__new__`. The classes' own constructors are Python code, and take three times as long.
    new: Py<PyAny>,
    position: Py<PyAny>,
    value: Py<PyAny>,
    errors: Py<PyAny>,
}

static CLASSES: PyOnceLock<Classes> = PyOnceLock::new();

/// Looks the classes up while the package is imported.
pub fn prepare(py: Python<'_>) -> PyResult<()> {
    let values = py.import("paxos._values")?;
    let classes = Classes {
        new: py.get_type::<PyTuple>().getattr("__new__")?.unbind(),
        position: values.getattr("Position")?.unbind(),
        value: values.getattr("Value")?.unbind(),
        errors: py.import("paxos._errors")?.into_any().unbind(),
    };
    let _ = CLASSES.set(py, classes); // a second import finds the same ones
    Ok(())
}

/// The module `paxos._errors`.
pub fn errors(py: Python<'_>) -> &Bound<'_, PyAny> {
    classes(py).errors.bind(py)
}

pub fn position(py: Python<'_>, position: Position) -> PyResult<Bound<'_, PyAny>> {
    let Position { log_id, instance, index } = position;
    let classes = classes(py);
    classes.new.bind(py).call1((&classes.position, (log_id, instance, index)))
}

pub fn value<'py>(py: Python<'py>, value: &Value<'_>) -> PyResult<Bound<'py, PyAny>> {
    let bytes = PyBytes::new(py, value.bytes);
    let fields = (bytes, position(py, value.position)?, value.client, value.session, value.sequence);
    let classes = classes(py);
    classes.new.bind(py).call1((&classes.value, fields))
}

pub fn position_of((log_id, instance, index): PositionFields) -> Position {
    Position { log_id, instance, index }
}

#[pyfunction]
pub fn new_request_id() -> (u64, u64) {
    let id = paxos::request_id();
    (id.client, id.sequence)
}

/// See [`Value::command`].
#[pyfunction]
pub fn unwrap_command(bytes: &[u8], session: u64, sequence: u64) -> Option<&[u8]> {
    Value { position: Position::START, client: 0, session, sequence, bytes }.command()
}

fn classes(py: Python<'_>) -> &'static Classes {
    CLASSES.get(py).expect("the module has prepared them")
}
