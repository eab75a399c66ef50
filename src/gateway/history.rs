//! Serves a reader whose next value is older than the recent ones, with a learner from a bounded pool.

use crate::feed::{Feed, TICK, open_learner};
use crate::limits::{HISTORY_TURN, TIMEOUT};
use crate::pieces::PieceBuffer;
use crate::recent::{Cursor, Place, ValueText};
use crate::{Problem, lock};
use axum::body::Bytes;
use axum::http::StatusCode;
use paxos_broadcast::{Error, FailureKind, Learner, Position};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// The next chunk of a response, and the reader's place after it. An empty chunk confirms the place.
pub type Piece = Result<(Bytes, Cursor), Problem>;

/// Starts a learner as soon as the pool has one. The channel closes when the reader can continue with the
/// recent values, when it stalls, and when its turn is over. It then starts again from its place.
pub async fn start(feed: &Arc<Feed>, cursor: Cursor) -> Result<mpsc::Receiver<Piece>, Problem> {
    let permit = feed.reserve_learner().await?;
    let (sender, pieces) = mpsc::channel(1);
    let mut turn = HistoryTurn {
        feed: Arc::clone(feed),
        sender,
        cursor,
        piece: PieceBuffer::default(),
        has_stalled: false,
    };
    tokio::task::spawn_blocking(move || {
        if let Err(problem) = turn.run() {
            turn.send(Err(problem));
        }
        drop(permit);
    });
    Ok(pieces)
}

/// Notices when a learner gets no further. One that skims the log from a checkpoint to its position delivers
/// nothing, and on a narrow link that takes longer than a request may wait for a silent cluster.
pub struct Headway {
    reached: u64,
    since: Instant,
}

impl Headway {
    pub fn new() -> Headway {
        Headway { reached: 0, since: Instant::now() }
    }

    pub fn has_ceased(&mut self, learner: &mut Learner) -> bool {
        let reached = learner.undelivered().start;
        if reached > self.reached {
            *self = Headway { reached, since: Instant::now() };
        }
        self.since.elapsed() > TIMEOUT
    }
}

struct HistoryTurn {
    feed: Arc<Feed>,
    sender: mpsc::Sender<Piece>,
    cursor: Cursor,
    piece: PieceBuffer,
    /// The reader has missed a piece. The cursor is past it, so a later piece would skip values.
    has_stalled: bool,
}

impl HistoryTurn {
    fn run(&mut self) -> Result<(), Problem> {
        let mut learner = open_learner(&self.feed.config(), self.cursor.from)?;
        learner.continue_after(self.cursor.seen);
        if self.cursor.from == Some(Position::START) {
            learner.demand_whole_order();
        }
        let (begun, mut progressed, mut headway) = (Instant::now(), None, Headway::new());
        let mut text = Vec::new();
        while !self.cursor.is_done() {
            let timeout = if self.piece.bytes.is_empty() { TICK / 5 } else { Duration::ZERO };
            let mut has_sent = false;
            match learner.receive_with_checksum(timeout) {
                Ok((value, checksum)) => {
                    self.cursor.format.write(&value, &mut text);
                    // Like the recent values, it takes a checksum of 0 for none.
                    let value = ValueText {
                        position: value.position,
                        checksum: checksum.filter(|sum| *sum != 0),
                        text: &text,
                    };
                    while !self.take(value)? {
                        if !self.flush() {
                            return Ok(());
                        }
                        has_sent = true;
                    }
                }
                Err(Error::TimedOut) => {
                    let reached = learner
                        .position()
                        .filter(|reached| Some(*reached) != self.cursor.from || progressed.is_none())
                        // A learner compares a digest only when it delivers that instance.
                        .filter(|reached| {
                            reached.digest == 0 || reached.instance < learner.undelivered().start
                        })
                        // A learner is at the start even before it hears that the first values are trimmed.
                        .filter(|reached| *reached != Position::START || self.is_order_empty());
                    if let Some(reached) = reached.filter(|_| self.cursor.is_between_values()) {
                        self.cursor.from = Some(reached);
                    }
                    has_sent = reached.is_some() || !self.piece.bytes.is_empty();
                    if has_sent && !self.flush() {
                        return Ok(());
                    }
                }
                Err(_) if !self.piece.bytes.is_empty() => _ = self.flush(),
                Err(error) => return Err(refusal(&learner, error)),
            }
            if has_sent {
                progressed = Some(Instant::now());
            } else if !self.piece.bytes.is_empty() {
                continue;
            }
            let must_yield = begun.elapsed() > HISTORY_TURN && self.feed.learners.available_permits() == 0;
            if progressed.is_some()
                && (must_yield || lock(&self.feed.recent).find(&self.cursor) != Place::Elsewhere)
                || self.sender.is_closed()
                || self.feed.must_stop.load(Ordering::Relaxed)
            {
                break;
            }
            if headway.has_ceased(&mut learner) && progressed.unwrap_or(begun).elapsed() > TIMEOUT {
                return Err(Error::TimedOut.into());
            }
        }
        self.flush();
        Ok(())
    }

    fn is_order_empty(&self) -> bool {
        lock(&self.feed.recent).before_last(0) == Some(Position::START)
    }

    /// Returns whether the rest of the value has fitted the piece.
    fn take(&mut self, value: ValueText<'_>) -> Result<bool, Problem> {
        self.piece.reserve();
        self.cursor.take(value, &mut self.piece.bytes, self.piece.limit).ok_or_else(broken_value)
    }

    fn flush(&mut self) -> bool {
        let (piece, begun) = (std::mem::take(&mut self.piece), Instant::now());
        let limit = piece.limit;
        let is_taken = self.send(Ok((piece.into_bytes(), self.cursor)));
        self.piece = self.feed.pieces.next_piece(limit, begun.elapsed());
        is_taken
    }

    /// Returns whether the reader took this piece and all earlier ones in time.
    fn send(&mut self, piece: Piece) -> bool {
        if !self.has_stalled {
            let sent = Handle::current().block_on(self.sender.send_timeout(piece, HISTORY_TURN / 10));
            self.has_stalled = sent.is_err();
        }
        !self.has_stalled
    }
}

/// Why a reader gets no values although the gateway has those after its position. The gateway may be the
/// one that has missed a change of history, so the verdict is that of a new learner.
pub async fn settle_dispute(feed: &Arc<Feed>, cursor: Cursor) -> Problem {
    let verdict = async { start(feed, cursor).await?.recv().await.transpose() };
    verdict.await.err().unwrap_or_else(|| {
        Problem::unavailable(
            "this gateway has other values than the reader has seen; try again, or another one",
        )
    })
}

pub fn broken_value() -> Problem {
    Problem::unavailable("the order has changed in the middle of a value; resume after the last whole one")
}

fn refusal(learner: &Learner, error: Error) -> Problem {
    match learner.failure().map(|failure| failure.kind()) {
        Some(FailureKind::Trimmed) => Problem::new(
            StatusCode::GONE,
            "trimmed",
            "the cluster no longer keeps the values that come next; `from=oldest` begins with those that it has",
        ),
        _ if learner.is_set_back() => Problem::new(
            StatusCode::GONE,
            "other-order",
            "the cluster's log is not the one that this reader has seen, as if the acceptors' disks went back to \
             snapshots, or the position was changed; `from=oldest` begins with the values that it has",
        ),
        Some(FailureKind::OtherOrder) => Problem::new(StatusCode::GONE, "other-order", error),
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Format;
    use crate::life_cycle::LifeCycle;
    use paxos_broadcast::Config;

    #[test]
    fn nothing_follows_a_piece_that_the_reader_has_missed() {
        let feed =
            Arc::new(Feed::new(Config::single_node(), std::time::Duration::ZERO, LifeCycle::default()));
        let ((sender, mut pieces), cursor) = (mpsc::channel(1), Cursor::new(None, 9, Format::Lines));
        let mut turn =
            HistoryTurn { feed, sender, cursor, piece: PieceBuffer::default(), has_stalled: false };
        turn.piece.bytes = b"taken".into();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let stall = runtime.spawn_blocking(move || {
            assert!(turn.flush());
            turn.piece.bytes = b"missed".into();
            assert!(!turn.flush());
            assert!(matches!(pieces.try_recv(), Ok(Ok((chunk, _))) if chunk == "taken"));
            turn.flush();
            assert!(pieces.is_empty(), "the reader gets a cursor that is past the missed values");
        });
        runtime.block_on(stall).unwrap();
    }
}
