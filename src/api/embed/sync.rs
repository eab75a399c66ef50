//! Threads, and what they synchronize with. `paxos-tests/search/threads` compiles the path of a call with a
//! scheduler's versions of these.

pub use parking_lot::{Mutex as FairMutex, MutexGuard as FairGuard};
pub use std::sync::atomic::AtomicBool;
pub use std::sync::{Condvar, Mutex, MutexGuard, mpsc};
pub use std::thread;
pub use std::time::Instant;

use super::{Failure, FailureKind};
use paxos_engine::signals::spawn_with;
use rustix::process::{Resource, getrlimit};
use std::sync::PoisonError;
use std::thread::JoinHandle;

/// Starts a thread that may run the program's callbacks. Its name begins with that of this crate.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Failure> {
    let thread = thread::Builder::new().name(format!("paxos {name}")).stack_size(stack_size());
    spawn_with(thread, work)
        .map_err(|error| Failure::new(FailureKind::System, format!("cannot start a thread: {error}")))
}

/// As much as a thread of C or Python gets, and at least 8 MiB. Rust's default of 2 MiB would crash code
/// that works in the program's own threads.
fn stack_size() -> usize {
    let limit = getrlimit(Resource::Stack).current.and_then(|limit| usize::try_from(limit).ok());
    let asked = std::env::var("RUST_MIN_STACK").ok().and_then(|text| text.parse().ok());
    limit.max(asked).unwrap_or(0).max(8 << 20)
}

/// Unlocks, and passes the lock straight to a thread that waits.
pub fn hand_over<T>(guard: FairGuard<'_, T>) {
    FairGuard::unlock_fair(guard);
}

/// Locks data that no panic leaves half changed.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
