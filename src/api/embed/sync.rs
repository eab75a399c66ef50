//! What the threads of a call synchronize with. `paxos-tests/threads` compiles their code with a scheduler's
//! versions of these.

pub(super) use super::lock;
pub use paxos_engine::poller::{Events, Poller};
pub use std::sync::atomic::AtomicBool;
pub use std::sync::{Condvar, Mutex, MutexGuard};
pub use std::thread;
pub use std::time::Instant;
