//! The pieces in which old values pass from a learner's thread to the response.
//!
//! Each piece wakes two threads, so pieces grow while the reader keeps up. A reader may stall with a long
//! piece at any time, so such pieces count against [`LONG_PIECES`] until they are sent.

use crate::limits::{CHUNK, LONG_PIECES, PIECE};
use axum::body::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A reader keeps up if it takes a piece within this time.
const PROMPT: Duration = Duration::from_millis(10);

/// One permit for each byte.
#[derive(Clone)]
pub struct PieceBudget(Arc<Semaphore>);

/// A piece that is being filled, or is on its way.
pub struct PieceBuffer {
    pub bytes: Vec<u8>,
    /// The most bytes that it takes.
    pub limit: usize,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Default for PieceBudget {
    fn default() -> PieceBudget {
        PieceBudget(Arc::new(Semaphore::new(LONG_PIECES)))
    }
}

impl PieceBudget {
    /// The successor of a piece with this limit, for which the reader has made its learner wait that long.
    pub fn next_piece(&self, limit: usize, waited: Duration) -> PieceBuffer {
        let limit = (if waited < PROMPT { 2 * limit } else { limit / 2 }).min(PIECE);
        match (limit > CHUNK).then(|| Arc::clone(&self.0).try_acquire_many_owned(limit as u32)) {
            Some(Ok(permit)) => PieceBuffer { bytes: Vec::new(), limit, _permit: Some(permit) },
            _ => PieceBuffer::default(),
        }
    }
}

impl Default for PieceBuffer {
    fn default() -> PieceBuffer {
        PieceBuffer { bytes: Vec::new(), limit: CHUNK, _permit: None }
    }
}

impl PieceBuffer {
    /// Allocates the whole piece at once, so that it never grows beyond its limit.
    pub fn reserve(&mut self) {
        self.bytes.reserve_exact(self.limit - self.bytes.len());
    }

    pub fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for PieceBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_grow_while_the_reader_keeps_up_and_shrink_when_it_does_not() {
        let budget = PieceBudget::default();
        let after = |limit, waited| (0..10).fold(limit, |limit, _| budget.next_piece(limit, waited).limit);
        assert_eq!([after(CHUNK, Duration::ZERO), after(PIECE, PROMPT)], [PIECE, CHUNK]);
    }

    #[test]
    fn stalled_readers_hold_at_most_the_budget_and_others_go_on_with_short_pieces() {
        let budget = PieceBudget::default();
        let next = || budget.next_piece(PIECE, Duration::ZERO);
        let mut unsent = Vec::from_iter((0..LONG_PIECES / PIECE).map(|_| next().into_bytes()));
        assert_eq!(next().limit, CHUNK);
        unsent.pop();
        assert_eq!(next().limit, PIECE);
    }
}
