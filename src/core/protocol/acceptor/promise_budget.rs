//! Limits the promises of an acceptor whose disk is full.
//!
//! Proposers campaign again and again while nothing is decided, and would use up the journal's
//! reserve. But the remedy, a restart with a smaller `keep`, may need a few more promises: a
//! proposer must learn the log before it can tell what replicas have saved.

/// Each run of the acceptor spends one part in this many of the space that is left.
const SHARE: u64 = 4;

pub(super) struct PromiseBudget {
    segment_len: u64,
    /// The journal's volume at which promises end. `None`: the disk is not full.
    limit: Option<u64>,
    volume: u64,
}

impl PromiseBudget {
    pub(super) fn new(segment_len: u64) -> PromiseBudget {
        PromiseBudget { segment_len, limit: None, volume: 0 }
    }

    /// The journal has `room` bytes for batches, and has taken `volume` bytes in all.
    pub(super) fn update(&mut self, room: u64, volume: u64) {
        self.volume = volume;
        if room > 0 {
            self.limit = None;
        } else if self.limit.is_none() {
            let end = volume.checked_next_multiple_of(self.segment_len);
            self.limit = end.map(|end| volume + (end - volume) / SHARE);
        }
    }

    pub(super) fn is_spent(&self) -> bool {
        self.limit.is_some_and(|limit| self.volume >= limit)
    }
}
