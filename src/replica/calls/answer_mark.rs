//! How far a run has answered its calls, in memory that outlives its process but not its host's power.
//!
//! So the next run knows for certain which calls a killed one has not answered, and votes for it on a failure.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::{Acquire, Release};

/// The host may map this from a file. All zeros say nothing.
#[derive(Default)]
#[repr(C)]
pub struct AnswerMark {
    session: AtomicU64,
    until: AtomicU64,
}

/// The calls of a session that have had no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnansweredCalls {
    pub session: u64,
    /// The sequence number of the first one.
    pub from: u64,
}

impl AnswerMark {
    pub fn read(&self) -> Option<UnansweredCalls> {
        let session = self.session.load(Acquire);
        (session != 0).then(|| UnansweredCalls { session, from: self.until.load(Acquire) })
    }

    /// The process may be killed between any two stores.
    pub(super) fn begin(&self, session: u64, first: u64) {
        self.session.store(0, Release);
        self.until.store(first, Release);
        self.session.store(session, Release);
    }

    /// Call this before any caller can get one of these answers.
    #[inline]
    pub(super) fn answer_below(&self, sequence: u64) {
        self.until.store(sequence, Release);
    }
}
