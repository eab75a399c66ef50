//! What a [`Sender`] has found out about its path.

use super::Sender;
use super::congestion::Capacity;
use crate::protocol::Nanos;
use wire::{Extensions, PathRate};

/// The state of a path at one moment.
#[derive(Clone, Copy)]
pub(crate) struct PathEstimate {
    /// The round trip of an answer, including the time that the receiver takes.
    pub round_trip: Nanos,
    /// The part of it that the network takes.
    pub network_round_trip: Nanos,
    /// How long an answer takes behind a queue or a policer, and otherwise 0.
    pub answer_delay: Nanos,
    /// How long it takes until everything in flight is answered.
    pub drain_time: Nanos,
    /// How long to wait for an answer.
    pub timeout: Nanos,
    /// Answers must still show whether a timeout came too early. Otherwise a role that tells the
    /// [timer](Sender::on_timer) its last progress need not find out [that of each answer](super::Answer::is_progress).
    pub doubts_timeout: bool,
    pub is_timer_running: bool,
    /// The window takes another packet. The pace may [still delay](Sender::is_clear) it.
    pub has_room: bool,
    /// The path sets the pace, and not the role.
    pub is_limited: bool,
    /// A policer drops what exceeds a rate.
    pub is_policed: bool,
    /// Each packet crosses the link so often that a repeat must go only to the few who confirm it.
    pub has_many_copies: bool,
    /// The bytes that count as one packet. They are fewer with many copies.
    pub packet: u64,
    pub capacity: Capacity,
    /// The most that the path has carried, in bytes per second.
    rate: u64,
}

impl PathEstimate {
    /// What the path carries, for the status.
    pub(crate) fn report(&self) -> Extensions {
        Extensions {
            path_rate: Some(PathRate { bytes_per_second: self.rate.into() }),
            ..Extensions::default()
        }
    }
}

impl Sender {
    /// It is always inlined, so that a caller computes only the fields that it reads.
    #[inline(always)]
    pub(crate) fn estimate(&self) -> PathEstimate {
        let Sender { path, rto, .. } = self;
        PathEstimate {
            round_trip: rto.round_trip(),
            network_round_trip: path.round_trip(),
            answer_delay: path.answer_delay(),
            drain_time: rto.round_trip().max(path.flight_time()),
            timeout: rto.timeout(),
            doubts_timeout: rto.is_watching(),
            is_timer_running: self.waiting_since.is_some(),
            has_room: path.has_room(),
            is_limited: path.is_limiting(),
            is_policed: path.is_policed(),
            has_many_copies: path.has_many_copies(),
            packet: path.unit(),
            capacity: path.capacity(),
            rate: path.rate(),
        }
    }
}
