//! Tells a read which `defaultdict`s its lookups have added keys to. `paxos._typed._reads` removes them.
//! It also tells whether the lookups of a command have added one, which is a write.
//!
//! Commands create ordinary `defaultdict`s anywhere in the state, and searching the state before each
//! read would take as long as a copy. So a descriptor stands in front of `defaultdict.__missing__`.
//! It hands out the original method and runs no bytecode, so a lookup stays atomic. Only a lookup in a
//! known part of a state, from outside all commands and reads, gets a method that inserts nothing.

use crate::gate;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyType};
use std::cell::{Cell, RefCell};

thread_local! {
    static MISSES: RefCell<Option<Py<PyDict>>> = const { RefCell::new(None) };
    static HAS_MISSED: Cell<bool> = const { Cell::new(false) };
}

pub fn begin_command() {
    HAS_MISSED.set(false);
}

#[pyclass(frozen, module = "paxos._native")]
pub struct MissObserver {
    /// `__get__` of the original method.
    bind: Py<PyAny>,
    /// `paxos._typed._reads.guarded`, and `__get__` of the method for those dictionaries.
    guarded: Py<PyDict>,
    bind_default: Py<PyAny>,
}

#[pymethods]
impl MissObserver {
    /// `namespace` is the dictionary behind `kind.__dict__`.
    #[staticmethod]
    fn install(
        kind: &Bound<'_, PyType>,
        namespace: &Bound<'_, PyDict>,
        guarded: Py<PyDict>,
        default: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        let bind = kind.getattr("__missing__")?.getattr("__get__")?.unbind();
        let bind_default = default.getattr("__get__")?.unbind();
        namespace.set_item("__missing__", MissObserver { bind, guarded, bind_default })?;
        // SAFETY: the type is alive, and this thread holds the GIL. The call only clears caches.
        unsafe { pyo3::ffi::PyType_Modified(kind.as_type_ptr()) };
        Ok(())
    }

    /// From now on, this thread notes each dictionary that misses a key, with its former length, under
    /// its `id`. Returns where it noted them before.
    #[staticmethod]
    fn note_in(misses: Option<Py<PyDict>>) -> Option<Py<PyDict>> {
        MISSES.replace(misses)
    }

    /// Whether a `defaultdict` has missed a key in this thread since its latest command began.
    #[staticmethod]
    fn has_missed() -> bool {
        HAS_MISSED.get()
    }

    fn __get__<'py>(
        &self,
        instance: &Bound<'py, PyAny>,
        owner: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (py, id) = (instance.py(), instance.as_ptr().addr());
        HAS_MISSED.set(true);
        let misses = MISSES.try_with(|misses| misses.borrow().as_ref().map(|misses| misses.bind(py).clone()));
        if let Ok(Some(misses)) = misses {
            if let Ok(dict) = instance.cast::<PyDict>()
                && !misses.contains(id)?
            {
                misses.set_item(id, (dict, dict.len()))?;
            }
        } else if !gate::is_in_callback()
            && self.guarded.bind(py).iter().any(|(_, known)| known.contains(id).unwrap_or(false))
        {
            return self.bind_default.bind(py).call1((instance, owner));
        }
        self.bind.bind(py).call1((instance, owner))
    }
}
