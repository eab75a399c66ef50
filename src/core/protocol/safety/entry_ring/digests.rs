//! The digests with which a later run of a client verifies the input that it skips.
//!
//! The ring hashes the input, and appends the digest of all whole values so far to each entry. The
//! session table copies these eight bytes, and checkpoints carry them. So the digest always matches
//! the count of decided values, it survives trimming, and no server hashes anything.

use super::EntryRing;
use alloc::boxed::Box;
use core::hash::Hasher;
use wire::DIGESTED;

/// Hashes values, each with the newline after it.
pub type InputHasher = twox_hash::XxHash3_64;

/// Bytes of a digest in an entry.
const DIGEST: usize = size_of::<u64>();

/// The hashes of the input up to the last closed entry, and up to the last decided one.
pub(super) struct Hashers {
    closed: InputHasher,
    /// The hash of the decided entries. After a move to another cluster, the client cuts the other entries anew
    /// and continues from this hash.
    decided: InputHasher,
}

impl Hashers {
    /// Returns the hashers as they were before the first undecided entry was closed.
    pub(super) fn rewound(mut self: Box<Self>) -> Box<Hashers> {
        self.closed = self.decided.clone();
        self
    }
}

impl EntryRing {
    /// Appends digests from now on. `skipped` has hashed the values before the first one that is offered.
    pub fn begin_digests(&mut self, skipped: InputHasher) {
        self.hashers = Some(Box::new(Hashers { closed: skipped.clone(), decided: skipped }));
    }

    /// Bytes that each entry must leave free.
    #[inline]
    pub(super) fn reserved(&self) -> usize {
        if self.hashers.is_some() { DIGEST } else { 0 }
    }

    /// Hashes the entry that is being closed, and appends the digest if a value ends in it.
    pub(super) fn append_digest(&mut self) {
        let Some(mut hashers) = self.hashers.take() else { return };
        let entry = self.entry(self.closed_until);
        let (whole, rest) = entry.bytes().split_at(entry.whole());
        hashers.closed.write(whole);
        let digest = hashers.closed.finish().to_be_bytes();
        hashers.closed.write(rest);
        self.hashers = Some(hashers);
        let at = self.slot(self.closed_until);
        let slot = &mut self.slots[at];
        if slot.values > 0 {
            self.bytes[slot.end()..][..DIGEST].copy_from_slice(&digest);
            slot.length += DIGEST;
            slot.ends |= DIGESTED;
        }
    }

    /// Hashes the oldest entry, which is now decided.
    pub(super) fn hash_decided(&mut self) {
        if let Some(mut hashers) = self.hashers.take() {
            hashers.decided.write(self.entry(self.decided_until).bytes());
            self.hashers = Some(hashers);
        }
    }
}
