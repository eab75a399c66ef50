//! Ties a value to the process that made it.

use crate::fault::Fault;
use paxos::internal::Origin;

/// A forked child can neither use nor drop the value. The library guards its own handles, but this module's
/// wakers and helper threads stay behind in the parent, too.
pub struct Local<T> {
    origin: Origin,
    value: Option<T>,
}

impl<T> Local<T> {
    pub fn new(value: T) -> Local<T> {
        Local { origin: Origin::here(), value: Some(value) }
    }

    pub fn get(&self) -> Result<&T, Fault> {
        self.value.as_ref().filter(|_| self.origin.is_here()).ok_or_else(Fault::forked)
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if !self.origin.is_here() {
            std::mem::forget(self.value.take());
        }
    }
}
