//! A learner checks that each new ballot continues the history that it has delivered.
//!
//! Paxos guarantees this only while acceptors keep their word. One whose disk was set back to a copy
//! can help a new leader decide other batches for delivered instances. Nobody can undo that, but the
//! learner must not append the second history to the first. One ballot has one history. So when the
//! ballot changes, the learner fetches its last batch again and compares, which costs a round trip.

use wire::{Ballot, Batch};

/// Bytes of a batch that are compared. They name the session and the number of its first entry.
const COMPARED: usize = 64;

/// The length of a batch, and its first bytes.
type Fingerprint = (usize, [u8; COMPARED]);

#[derive(Default)]
pub struct ContinuityCheck {
    /// The last delivered batch that was no no-op: its instance and its fingerprint.
    last: Option<(u64, Fingerprint)>,
    /// The ballot of the batch that was delivered last, or waits.
    ballot: Option<Ballot>,
    is_waiting: bool,
    is_broken: bool,
}

impl ContinuityCheck {
    /// Returns whether the next decided batch may be delivered now.
    #[inline]
    pub fn admit(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>) -> bool {
        self.is_waiting |= self.ballot.replace(ballot) != Some(ballot) && self.last.is_some();
        if !self.is_waiting && !batch.is_noop() {
            self.last = Some((instance, fingerprint(batch)));
        }
        !self.is_waiting
    }

    /// The instance that the learner must fetch again before it delivers more.
    #[inline]
    pub fn wanted(&self) -> Option<u64> {
        self.last.as_ref().filter(|_| self.is_waiting).map(|(instance, _)| *instance)
    }

    /// Takes a batch that its sender knows to be decided.
    pub fn compare(&mut self, instance: u64, batch: Batch<'_>) {
        if self.wanted() == Some(instance) {
            self.is_broken |= self.last != Some((instance, fingerprint(batch)));
            self.is_waiting = self.is_broken;
        }
    }

    /// An acceptor keeps nothing below this instance, so nothing there can be compared.
    pub fn trim(&mut self, kept_from: u64) {
        if !self.is_broken && self.last.take_if(|(instance, _)| *instance < kept_from).is_some() {
            self.is_waiting = false;
        }
    }

    /// An instance for which the cluster now has another batch than was delivered.
    #[inline]
    pub fn conflict(&self) -> Option<u64> {
        self.wanted().filter(|_| self.is_broken)
    }
}

#[inline]
fn fingerprint(batch: Batch<'_>) -> Fingerprint {
    let (bytes, mut head) = (batch.as_bytes(), [0; COMPARED]);
    match bytes.first_chunk() {
        Some(first) => head = *first,
        None => head[..bytes.len()].copy_from_slice(bytes),
    }
    (bytes.len(), head)
}
