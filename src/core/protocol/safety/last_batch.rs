//! What readers compare at level 6, whose positions have no digest: only the last batch that they saw.
//!
//! A learner that resumes reads that batch again, and compares its [`BatchChecksum`]. When the ballot
//! changes, a running learner fetches the batch again. If it is a no-op, the learner then does the same
//! with the last one that was none. Neither notices a loss before a batch that has survived, so from
//! level 7 on [`super::continuity`] takes their place.

use super::position::Position;
use wire::{Ballot, Batch};

/// Bytes of a batch that are compared. They name the session and the number of its first entry.
const COMPARED: usize = 64;

/// The length of a batch, and its first bytes.
type Fingerprint = (usize, [u8; COMPARED]);

#[derive(Clone, Copy, Debug)]
pub struct BatchChecksum {
    pub instance: u64,
    pub checksum: u64,
}

impl BatchChecksum {
    /// Files store this checksum, so it must never change.
    pub fn of(batch: &[u8]) -> u64 {
        wire::checksum(0, batch)
    }

    /// Whether a reader at this position needs the checksum of its batch.
    #[inline]
    pub fn is_needed_at(position: Position) -> bool {
        position.digest == 0
    }

    /// Whether its reader saw another batch for this instance.
    #[inline]
    pub fn contradicts(&self, instance: u64, batch: Batch<'_>) -> bool {
        self.instance == instance && self.checksum != BatchChecksum::of(batch.as_bytes())
    }
}

#[derive(Default)]
pub struct LastBatchCheck {
    /// The last delivered batch that was no no-op: its instance and its fingerprint.
    last: Option<(u64, Fingerprint)>,
    /// The last delivered no-op, until it is compared. Another history may have values in its
    /// place.
    noop: Option<u64>,
    /// The ballot that the learner has followed last.
    ballot: Option<Ballot>,
    is_waiting: bool,
    is_broken: bool,
}

impl LastBatchCheck {
    /// The order goes on in this ballot. A comparison begins if that is another one than before.
    #[inline]
    pub fn follow(&mut self, ballot: Ballot) {
        if self.ballot.replace(ballot) != Some(ballot) {
            self.noop.take_if(|noop| self.last.is_some_and(|(last, _)| *noop < last));
            self.is_waiting = self.last.is_some() || self.noop.is_some();
        }
    }

    /// Returns whether the next decided batch may be delivered now.
    #[inline]
    pub fn admit(&mut self, instance: u64, ballot: Ballot, batch: Batch<'_>) -> bool {
        self.follow(ballot);
        match self.is_waiting {
            true => {}
            false if batch.is_noop() => self.noop = Some(instance),
            false => self.last = Some((instance, fingerprint(batch))),
        }
        !self.is_waiting
    }

    /// The instance that the learner must fetch again before it delivers more.
    #[inline]
    pub fn wanted(&self) -> Option<u64> {
        if self.is_waiting { self.noop.or(self.last.as_ref().map(|(instance, _)| *instance)) } else { None }
    }

    /// Takes a batch that its sender knows to be decided.
    pub fn compare(&mut self, instance: u64, batch: Batch<'_>) {
        if self.wanted() != Some(instance) || self.is_broken {
            return;
        }
        if self.noop.is_none() {
            self.is_broken = self.last != Some((instance, fingerprint(batch)));
            self.is_waiting = self.is_broken;
        } else if batch.is_noop() {
            (self.noop, self.is_waiting) = (None, self.last.is_some());
        } else {
            self.is_broken = true;
        }
    }

    /// An acceptor keeps nothing below this instance, so nothing there can be compared.
    pub fn trim(&mut self, kept_from: u64) {
        if !self.is_broken {
            self.last.take_if(|(instance, _)| *instance < kept_from);
            self.noop.take_if(|instance| *instance < kept_from);
            self.is_waiting &= self.last.is_some() || self.noop.is_some();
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
