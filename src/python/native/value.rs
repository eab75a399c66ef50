//! Makes the named tuples of `paxos._values`.

use crate::statics;
use paxos::{Position, Value};
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyInt, PyTuple, PyType};

/// A position as Python passes it: a tuple of log id, instance and index, whose digest is an attribute.
#[derive(Clone, Copy)]
pub struct PositionFields(Position);

impl FromPyObject<'_, '_> for PositionFields {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, '_, PyAny>) -> PyResult<PositionFields> {
        let (log_id, instance, index) = object.extract()?;
        let digest = object.getattr_opt(&statics::get(object.py()).digest)?;
        let digest = digest.map_or(Ok(0), |digest| digest.extract())?;
        Ok(PositionFields(Position { log_id, instance, index, digest }))
    }
}

pub fn position(py: Python<'_>, position: Position) -> PyResult<Bound<'_, PyAny>> {
    let Position { log_id, instance, index, digest } = position;
    let fields = [log_id.into(), instance, index.into()].map(|number| integer(py, number));
    let tuple = named_tuple(statics::get(py).position.bind(py), fields)?;
    if digest != 0 {
        tuple.setattr(&statics::get(py).digest, digest)?;
    }
    Ok(tuple)
}

pub fn value<'py>(py: Python<'py>, value: &Value<'_>) -> PyResult<Bound<'py, PyAny>> {
    let (bytes, position) = (PyBytes::new(py, value.bytes).into_any(), position(py, value.position)?);
    let [client, session, sequence] =
        [value.client.into(), value.session, value.sequence].map(|number| integer(py, number));
    named_tuple(statics::get(py).value.bind(py), [bytes, position, client, session, sequence])
}

/// Makes the values of a run of commands. Like `zip`, it fills the last tuple again if nobody has kept it.
#[derive(Default)]
pub struct Recycler(Option<(Py<PyAny>, Value<'static>)>);

impl Recycler {
    pub fn value<'py>(&mut self, py: Python<'py>, next: &Value<'_>) -> PyResult<Bound<'py, PyAny>> {
        let tuple = match self.0.take() {
            Some((tuple, last)) if refill(tuple.bind(py), &last, next) => tuple.into_bound(py),
            _ => value(py, next)?,
        };
        if statics::get(py).new.is_none() {
            self.0 = Some((tuple.clone().unbind(), Value { bytes: &[], ..*next }));
        }
        Ok(tuple)
    }
}

/// Turns the tuple of `last` into that of `next`, unless somebody else could see that.
fn refill(tuple: &Bound<'_, PyAny>, last: &Value<'_>, next: &Value<'_>) -> bool {
    let session = |value: &Value<'_>| (value.position.log_id, value.client, value.session);
    let (py, tuple) = (tuple.py(), tuple.as_ptr());
    // SAFETY: `value` has made both tuples, so they have these places. The caller's reference is the only
    // one, and holds the GIL.
    unsafe {
        let position = ffi::PyTuple_GetItem(tuple, 1);
        if session(last) != session(next) || ffi::Py_REFCNT(tuple) != 1 || ffi::Py_REFCNT(position) != 1 {
            return false;
        }
        if last.position.instance != next.position.instance {
            let digest = Bound::from_borrowed_ptr(py, position)
                .setattr(&statics::get(py).digest, next.position.digest);
            if digest.is_err() {
                return false;
            }
            ffi::PyTuple_SetItem(position, 1, integer(py, next.position.instance).into_ptr());
        }
        ffi::PyTuple_SetItem(position, 2, integer(py, next.position.index.into()).into_ptr());
        ffi::PyTuple_SetItem(tuple, 0, PyBytes::new(py, next.bytes).into_ptr());
        ffi::PyTuple_SetItem(tuple, 4, integer(py, next.sequence).into_ptr());
    }
    true
}

fn integer(py: Python<'_>, number: u64) -> Bound<'_, PyAny> {
    PyInt::new(py, number).into_any()
}

/// Each command needs two. The classes' own constructors are Python code, and even `tuple.__new__` makes
/// three other tuples on its way.
fn named_tuple<'py, const N: usize>(
    class: &Bound<'py, PyType>,
    fields: [Bound<'py, PyAny>; N],
) -> PyResult<Bound<'py, PyAny>> {
    let py = class.py();
    if let Some(new) = &statics::get(py).new {
        return new.bind(py).call1((class, PyTuple::new(py, fields)?));
    }
    // SAFETY: the class is one of ours, which derive from `tuple`. This is what
    // `tuple.__new__` does for them: it allocates N empty places, and fills each before anybody sees them.
    unsafe {
        let tuple = Bound::from_owned_ptr_or_err(py, ffi::PyType_GenericAlloc(class.as_type_ptr(), N as _))?;
        for (at, field) in (0..).zip(fields) {
            ffi::PyTuple_SetItem(tuple.as_ptr(), at, field.into_ptr());
        }
        Ok(tuple)
    }
}

pub fn position_of(PositionFields(position): PositionFields) -> Position {
    position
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
