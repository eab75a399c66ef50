//! When to send a packet again. The order of packets tells of a loss (RFC 9002 §6.1.1), and
//! otherwise a timeout does (RFC 6298 §2, §5).

use crate::limits::MS;
use crate::protocol::Nanos;

/// A packet counts as lost once this many later packets have arrived.
pub const REORDER_THRESHOLD: u64 = 3;
/// How many packets a process sends after a timeout, even if it must repeat some. So many arrivals
/// reveal every earlier loss, and one of them may itself get lost.
pub const PROBE_PACKETS: usize = REORDER_THRESHOLD as usize + 1;
/// A receiver that has not taken a packet after this many sendings is not merely unlucky. It may
/// have no space. If half of all packets are lost, one of 65,536 is sent this often.
pub const RESEND_LIMIT: u16 = 16;
/// The timeout doubles only after this many timeouts in a row. On a LAN the first ones mean loss, not
/// a queue.
const UNDOUBLED: u32 = 2;
const DOUBLINGS_MAX: u32 = 16;
/// No timeout is longer than this before it is doubled. If a round trip seems longer, answers were
/// mostly lost, and came with a later one.
const FIRST_MAX: Nanos = 20 * MS;
/// After a timeout that came too early, the next ones are longer for this time, but no longer than that.
const CAUTION: Nanos = 2_000 * MS;
const CAUTIOUS_MAX: Nanos = 200 * MS;

/// A shorter round trip is that of a LAN, for which the fixed timeouts are made.
pub const NEAR: Nanos = MS;

/// The delays of the network itself, without queues and losses. 0: unknown, or below [`NEAR`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundTrips {
    /// To the nearest majority of the acceptors.
    pub quorum: Nanos,
    /// To the farthest proposer or acceptor.
    pub farthest: Nanos,
    /// The same by the least sample, however old. A link that stays full stretches all the recent ones.
    pub distance: Nanos,
}

impl RoundTrips {
    /// How long an answer may take if the leader must ask acceptors for it.
    pub fn through_leader(&self) -> Nanos {
        2 * self.farthest
    }
}

/// The smoothed round trip, its variation, and the timeout that follows from them, with exponential
/// back-off.
#[derive(Clone, Debug)]
pub struct Rto {
    smoothed: Option<Nanos>,
    variation: Nanos,
    doublings: u32,
    min: Nanos,
    max: Nanos,
    path: Nanos,
    /// The first sequence number among the probes of the last timeout, and when that wait began.
    probe: Option<(u64, Nanos)>,
    /// The least timeout since one came too early, and until when. Each timeout halves it.
    caution: (Nanos, Nanos),
}

impl Rto {
    /// The timeout is at least `min`. It exceeds `max` only on a long path, or after a timeout that
    /// came too early. Until it is measured, the round trip counts as 10 × `min`.
    pub fn new(min: Nanos, max: Nanos) -> Rto {
        Rto { smoothed: None, variation: 0, doublings: 0, min, max, path: 0, probe: None, caution: (0, 0) }
    }

    /// A round trip was measured on something that was sent once (RFC 6298 §3: Karn).
    pub fn measured(&mut self, round_trip: Nanos) {
        match self.smoothed {
            None => (self.smoothed, self.variation) = (Some(round_trip), round_trip / 2),
            Some(smoothed) => {
                self.variation = (3 * self.variation + smoothed.abs_diff(round_trip)) / 4;
                self.smoothed = Some((7 * smoothed + round_trip) / 8);
            }
        }
    }

    /// No answer can come sooner than this. The timeout stays above it, whatever `max` is.
    pub fn set_path(&mut self, delay: Nanos) {
        self.path = delay;
    }

    /// Something got through: no more back-off.
    pub fn progress(&mut self) {
        self.doublings = 0;
    }

    /// A timeout passed in vain.
    pub fn expired(&mut self) {
        self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
    }

    /// The timeout has passed, and the packets from this sequence number on repeat earlier ones.
    pub fn probes(&mut self, now: Nanos, sequence: u64) {
        self.probe = Some((sequence, now.saturating_sub(self.timeout())));
        self.caution.0 /= 2;
        self.expired();
    }

    /// Whether the back-off has reached `max`, which random loss seldom causes.
    pub fn is_backed_off(&self) -> bool {
        self.doubled() >= self.max
    }

    /// Whether [`Rto::answered`] has anything to decide.
    #[inline]
    pub fn is_watching(&self) -> bool {
        self.probe.is_some() || self.caution.0 > 0
    }

    /// An awaited answer came from a peer that has heard the packets below `heard_until`. If it did
    /// not need the last probes, the answer was only late (RFC 3522). Then more probes would fill a
    /// slow link (RFC 4015).
    #[inline]
    pub fn answered(&mut self, now: Nanos, heard_until: u64) {
        match self.probe.take() {
            Some((sequence, since)) if heard_until <= sequence => {
                self.caution = ((2 * now.saturating_sub(since)).min(CAUTIOUS_MAX), now + CAUTION);
            }
            _ if now >= self.caution.1 => self.caution.0 = 0,
            _ => {}
        }
    }

    #[inline]
    pub fn timeout(&self) -> Nanos {
        self.doubled().min(self.max).max(self.min + self.path * 3 / 2).max(self.caution.0)
    }

    #[inline]
    fn doubled(&self) -> Nanos {
        let base = self.smoothed.map_or(10 * self.min, |smoothed| smoothed + 4 * self.variation);
        base.clamp(self.min, FIRST_MAX) << self.doublings.saturating_sub(UNDOUBLED)
    }

    /// The round trip as far as it is known, after which an answer should have come.
    #[inline]
    pub fn round_trip(&self) -> Nanos {
        self.smoothed.unwrap_or(MS).max(self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_that_came_too_early_lengthens_the_next_ones_for_a_while() {
        let mut rto = Rto::new(MS, 100 * MS);
        rto.probes(10 * MS, 7);
        rto.answered(30 * MS, 8);
        assert_eq!(rto.timeout(), 10 * MS, "the probe was needed");
        rto.probes(40 * MS, 20);
        rto.answered(60 * MS, 20);
        assert_eq!(rto.timeout(), 60 * MS);
        rto.answered(60 * MS + CAUTION, 900);
        assert_eq!(rto.timeout(), 10 * MS);
    }

    #[test]
    fn a_needed_probe_does_not_excuse_the_needless_ones_behind_it() {
        let mut rto = Rto::new(MS, 100 * MS);
        rto.probes(10 * MS, 7);
        rto.probes(20 * MS, 11);
        rto.answered(50 * MS, 8);
        rto.progress();
        assert_eq!(rto.timeout(), 80 * MS);
        rto.probes(130 * MS, 20);
        assert_eq!(rto.timeout(), 40 * MS, "one loss does not show that the queue has gone");
    }

    #[test]
    fn the_timeout_follows_the_round_trip_and_doubles_after_two_in_vain() {
        let mut rto = Rto::new(MS, 100 * MS);
        assert_eq!(rto.timeout(), 10 * MS);
        rto.measured(2 * MS);
        assert_eq!(rto.timeout(), 6 * MS);
        for _ in 0..100 {
            rto.measured(2 * MS);
        }
        assert_eq!(rto.timeout(), 2 * MS, "no variation left");
        rto.expired();
        rto.expired();
        assert_eq!(rto.timeout(), 2 * MS, "a packet or two may be lost");
        rto.expired();
        rto.expired();
        assert_eq!(rto.timeout(), 8 * MS);
        for _ in 0..100 {
            rto.expired();
        }
        assert_eq!(rto.timeout(), 100 * MS);
        rto.progress();
        assert_eq!(rto.timeout(), 2 * MS);
        for _ in 0..100 {
            rto.measured(1000 * MS);
        }
        assert_eq!(rto.timeout(), FIRST_MAX, "answers were lost");
    }
}
