//! The extension module `paxos._native`. The Python files beside it make the public API of it.
//!
//! Three rules keep the interpreter safe:
//! - Python waits in loops of its own, in which each call here blocks only briefly. So signal handlers run.
//! - No Python code runs while a mutex of this module is held, and the library's own locks are
//!   free before it calls the state machine. So neither can deadlock with the GIL.
//! - A thread takes the GIL only through [`gate`], which shuts when the interpreter exits.

mod batch;
mod bell;
mod client;
mod config;
mod events;
mod fault;
mod fixture;
mod gate;
mod gateway;
mod learner;
mod logger;
mod machine;
mod members;
mod misses;
mod node;
mod pending;
mod process;
mod replay;
mod replica;
mod shape;
mod signals;
mod state;
mod statics;
mod stream;
mod testing;
mod timers;
mod value;

use pyo3::prelude::*;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, PoisonError};

// The module relies on the GIL: `fork` holds it, so no thread is inside one of these mutexes then.
#[pymodule(name = "_native", gil_used = true)]
mod native {
    #[pymodule_export]
    use super::{
        client::Client,
        config::Config,
        events::{Emitter, Events},
        fixture::Fixture,
        gate::{is_in_callback, reset_gate, shut_gate},
        gateway::Server,
        learner::Learner,
        logger::log_to,
        members::{Answer, Members},
        misses::MissObserver,
        node::Node,
        pending::{Inbox, Pending},
        replay::replay_archive,
        replica::Replica,
        run_command,
        signals::SignalMask,
        state::{Pieces, StateCopy, read_state},
        stream::Stream,
        testing::simulate,
        timers::{TimersCopy, timers_cancel, timers_count, timers_now, timers_remaining, timers_set},
        value::{new_request_id, unwrap_command},
    };
    use pyo3::prelude::*;

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        crate::statics::initialize(module)
    }
}

/// Runs the command `paxos`, and returns its exit status. `program` starts another such process.
#[pyfunction]
fn run_command(program: PathBuf, arguments: Vec<OsString>) -> u8 {
    const PANICKED: u8 = 101;
    let code = std::panic::catch_unwind(|| paxos_cli::commands::main_of(program, arguments));
    let _ = io::stdout().flush(); // only a Rust program does that at its end
    code.ok()
        .and_then(|code| (0..=u8::MAX).find(|status| ExitCode::from(*status) == code))
        .unwrap_or(PANICKED)
}

/// Locks data that no panic leaves half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
