//! Tells a database when to commit.
//!
//! The start, each restore and each value open a batch. The host ends it before it lets anybody see the state: a
//! caller, a snapshot, a digest, or the acceptors, which trim up to its position. After a failure the batch stays
//! open, because the state may hold half a command.

use super::{Machine, Service};
use crate::pure_std::io::{self, ErrorKind};

pub(super) struct Batches {
    /// Whether the state machine has `on_batch_end`. The first call tells.
    is_supported: Option<bool>,
    is_open: bool,
}

impl Batches {
    pub(super) const AT_START: Batches = Batches { is_supported: None, is_open: true };

    #[inline]
    pub(super) fn open(&mut self) {
        self.is_open = true;
    }
}

impl<M: Machine> Service<M> {
    /// Has the state machine commit, if it may have changed.
    ///
    /// # Errors
    /// When the replica must end.
    pub fn end_batch(&mut self) -> io::Result<()> {
        if !self.awaits_commit() {
            return Ok(());
        }
        let is_supported = match self.machine.on_batch_end() {
            Ok(()) => true,
            Err(error) if error.kind() == ErrorKind::Unsupported && self.batches.is_supported.is_none() => {
                false
            }
            Err(error) => return Err(error),
        };
        self.batches = Batches { is_supported: Some(is_supported), is_open: false };
        Ok(())
    }

    /// Whether the state machine commits in `on_batch_end`. Ask after the first [`Service::end_batch`].
    #[inline]
    pub fn commits_batches(&self) -> bool {
        self.batches.is_supported != Some(false)
    }

    /// Whether the state may hold changes that a crash would take back, and that no caller may hear of yet.
    #[inline]
    pub fn awaits_commit(&self) -> bool {
        self.commits_batches() && self.batches.is_open
    }
}
