//! The only way to the GIL.
//!
//! Once the interpreter finalizes, CPython before 3.14 ends a thread that asks for the GIL with
//! `pthread_exit`. That aborts the process if it unwinds Rust frames. So the package shuts this gate just
//! before, and waits for the threads that have passed. Later ones sleep until the process ends.

use pyo3::prelude::*;
use std::cell::Cell;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

static IS_SHUT: AtomicBool = AtomicBool::new(false);
/// Counts the threads that hold a [`Pass`].
static PASSED: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static PASSES_HERE: Cell<usize> = const { Cell::new(0) };
    /// This thread has shut the gate. It finalizes the interpreter, and may take the GIL to the end.
    static IS_FINALIZER: Cell<bool> = const { Cell::new(false) };
}

/// Runs Python code in a thread that has a [`Pass`], or does not hold the GIL.
pub fn attach<T>(work: impl FnOnce(Python<'_>) -> T) -> T {
    let _pass = Pass::new();
    Python::attach(work)
}

/// Lets other Python threads run during `work`.
pub fn detach<T: Send>(py: Python<'_>, work: impl FnOnce() -> T + Send) -> T {
    py.detach(|| (work(), Pass::new())).0
}

/// Runs `work` without the GIL, in a thread that takes it often. Otherwise CPython would make a thread state
/// each time, and map and unmap its stack.
pub fn keep_thread_state(work: impl FnOnce() + Send) {
    let pass = Pass::new();
    let _pass = Python::attach(|py| {
        py.detach(|| {
            drop(pass);
            work();
            Pass::new()
        })
    });
}

/// Shuts the gate for other threads. Returns whether all that had passed have left.
#[pyfunction]
pub fn shut_gate() -> bool {
    IS_FINALIZER.set(true);
    IS_SHUT.store(true, SeqCst);
    PASSED.load(SeqCst) == usize::from(is_in_callback())
}

/// Forgets the threads of the parent, after a fork.
#[pyfunction]
pub fn reset_gate() {
    PASSED.store(usize::from(is_in_callback()), SeqCst);
}

/// Whether the library has called the Python code that asks.
#[pyfunction]
pub fn is_in_callback() -> bool {
    PASSES_HERE.get() > 0
}

/// A Python object that any thread may drop. PyO3 would keep it until somebody else has the GIL.
pub struct Held(Option<Py<PyAny>>);

impl Held {
    pub fn new(object: Bound<'_, PyAny>) -> Held {
        Held(Some(object.unbind()))
    }

    pub fn bind<'py>(&self, py: Python<'py>) -> &Bound<'py, PyAny> {
        self.0.as_ref().expect("only `drop` takes it").bind(py)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if IS_SHUT.load(SeqCst) {
            std::mem::forget(self.0.take()); // the finalizer may be waiting for this thread
        } else {
            let _code = paxos::internal::ProgramCode::enter(); // for the object's finalizer
            attach(|_| self.0 = None);
        }
    }
}

struct Pass;

impl Pass {
    fn new() -> Pass {
        if PASSES_HERE.replace(PASSES_HERE.get() + 1) == 0 {
            PASSED.fetch_add(1, SeqCst);
            if IS_SHUT.load(SeqCst) && !IS_FINALIZER.get() {
                PASSED.fetch_sub(1, SeqCst);
                loop {
                    std::thread::park();
                }
            }
        }
        Pass
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        if PASSES_HERE.replace(PASSES_HERE.get() - 1) == 1 {
            PASSED.fetch_sub(1, SeqCst);
        }
    }
}
