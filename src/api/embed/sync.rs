//! The locks and threads of the call path. The interleaving test compiles that path with others in their place.

pub(super) use super::lock;
pub use std::sync::{Mutex, MutexGuard};
pub use std::thread;
