//! The session in which a client submits its values.
//!
//! Of two sessions of one client id the one with the larger number is the later one. The numbers
//! come from the clock, which may once have been years ahead. So a client first asks which session
//! is the latest, and takes a larger number. From its first entry on it keeps that number: some of
//! its entries may be in the order already, and must not get there twice.

use crate::protocol::{Nanos, Outbox, To};
use wire::{AckRecord, Role, SessionStatus, Submit};

/// How many low bits of its own number a client keeps when it must outrank the latest session. They come from its
/// incarnation: 22 bits of milliseconds, which are 70 minutes, and 14 random ones. So if two runs hear of the
/// same latest session, the later run gets the larger number.
const ABOVE_BITS: u32 = 36;

/// The session of this client, and whether its number is final.
#[derive(Clone, Copy)]
pub(super) struct OwnSession {
    number: u64,
    stage: SessionStage,
}

#[derive(Clone, Copy)]
enum SessionStage {
    /// The client asks for the latest session of its id, and submits nothing yet. With a drawn id it ignores the
    /// answers until it is admitted, but only for a limited time after the `first_answer`.
    Asking { first_answer: Option<Nanos> },
    /// A leader has told the latest session of the id, and the number does not change any more.
    Open,
}

/// What a leader's record for this client's id means for its session.
pub(super) enum RecordMeaning {
    /// It tells how far the entries have come.
    Progress,
    /// It names this session as the latest one, and carries the digest that a resuming client has asked for.
    Digest,
    /// A later session has replaced this one.
    Superseded,
    /// This session has broken a limit.
    Ended,
    /// It is about another session, which changes nothing.
    Stale,
}

impl OwnSession {
    /// Creates a session, which keeps this number unless the latest session has a larger one.
    pub(super) fn new(number: u64) -> OwnSession {
        OwnSession { number, stage: SessionStage::Asking { first_answer: None } }
    }

    #[inline]
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    #[inline]
    pub(super) fn is_open(&self) -> bool {
        matches!(self.stage, SessionStage::Open)
    }

    /// Asks all proposers for the latest session of the id.
    pub(super) fn ask(&self, out: &mut Outbox) {
        out.send(To::Group(Role::Proposer), &Submit::new(self.number, 0), &[]);
    }

    /// Notes an answer to the question for the latest session. Returns when the first answer came.
    pub(super) fn note_answer(&mut self, now: Nanos) -> Nanos {
        match &mut self.stage {
            SessionStage::Asking { first_answer } => *first_answer.get_or_insert(now),
            SessionStage::Open => now,
        }
    }

    /// Whether the client still asks although an answer has come.
    pub(super) fn has_ignored_answer(&self) -> bool {
        matches!(self.stage, SessionStage::Asking { first_answer: Some(_) })
    }

    /// Takes the final number, which is not below the `latest` one. Returns false if there is none left.
    pub(super) fn open(&mut self, latest: u64) -> bool {
        self.stage = SessionStage::Open;
        if latest > self.number {
            let Some(number) = above(latest, self.number) else { return false };
            self.number = number;
        }
        true
    }

    #[inline]
    pub(super) fn interpret(&self, record: &AckRecord) -> RecordMeaning {
        let session = record.incarnation.get();
        match record.status() {
            Some(SessionStatus::Open) if session == self.number => RecordMeaning::Progress,
            Some(SessionStatus::Superseded) if session == self.number => RecordMeaning::Digest,
            Some(SessionStatus::Superseded) if session > self.number => RecordMeaning::Superseded,
            Some(SessionStatus::Ended) if session == self.number => RecordMeaning::Ended,
            _ => RecordMeaning::Stale,
        }
    }
}

/// A session number above `latest`, for a client that would have had the smaller `own`. `None` if
/// there is none left.
pub(super) fn above(latest: u64, own: u64) -> Option<u64> {
    let steps = (latest >> ABOVE_BITS) + 1;
    (steps < 1 << (u64::BITS - ABOVE_BITS))
        .then_some(steps << ABOVE_BITS | own >> 8 & ((1 << ABOVE_BITS) - 1))
}
