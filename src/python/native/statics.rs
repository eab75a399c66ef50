//! The Python objects that this module keeps for the life of the process.
//!
//! They are all made while the package is imported. A lazy cell would give up the GIL during its
//! initialization. If another thread forked just then, the child would wait for that cell for ever.
//! `clippy.toml` therefore forbids lazy cells in this crate.

use crate::config::Config;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyString, PyTuple, PyType};

pub struct Statics {
    /// `tuple.__new__`, where an empty tuple is more than zeros: since 3.14 it caches its hash.
    pub new: Option<Py<PyAny>>,
    pub position: Py<PyType>,
    pub value: Py<PyType>,
    /// The module `paxos._errors`.
    pub errors: Py<PyAny>,
    /// The names of the adapter's methods that each run of commands calls.
    pub begin_batch: Py<PyString>,
    pub end_batch: Py<PyString>,
    /// The name of a position's attribute.
    pub digest: Py<PyString>,
}

static STATICS: PyOnceLock<Statics> = PyOnceLock::new();

pub fn get(py: Python<'_>) -> &'static Statics {
    STATICS.get(py).expect("the import has initialized them")
}

pub fn initialize(module: &Bound<'_, PyModule>) -> PyResult<()> {
    let py = module.py();
    let values = py.import("paxos._values")?;
    let new = py.get_type::<PyTuple>().getattr("__new__")?.unbind();
    let statics = Statics {
        new: (py.version_info() >= (3, 14)).then_some(new),
        position: values.getattr("Position")?.cast_into()?.unbind(),
        value: values.getattr("Value")?.cast_into()?.unbind(),
        errors: py.import("paxos._errors")?.into_any().unbind(),
        begin_batch: PyString::intern(py, "begin_batch").unbind(),
        end_batch: PyString::intern(py, "end_batch").unbind(),
        digest: PyString::intern(py, "digest").unbind(),
    };
    let _ = STATICS.set(py, statics); // A second import finds the same ones.
    initialize_pyo3(module)
}

/// PyO3 has lazy cells of its own. This takes each path through them that the module can take later.
fn initialize_pyo3(module: &Bound<'_, PyModule>) -> PyResult<()> {
    let py = module.py();
    // It allocates and frees an instance of a class, and names a type.
    let instance = Bound::new(py, Config(paxos::Config::single_node()))?;
    instance.get_type().name()?;
    instance.get_type().fully_qualified_name()?;
    // It refuses an argument, fetches the exception, and describes it.
    if let Err(refusal) = module.call_method1("unwrap_command", (instance, 0, 0)) {
        drop(refusal.to_string());
    }
    Ok(())
}
