//! How high a ballot a process believes.
//!
//! Rounds rise by one per campaign, so a round far above all others was made up. If everybody
//! believed it, a few packets could use up all rounds, and no leader would ever be elected again.
//! But a process may have missed how others came to believe a high round. So each packet that it
//! ignores lets it believe a higher one. Whoever wants to use up the rounds has to send some 2^24
//! packets either way, and a process that was left behind catches up after as many packets as it
//! took to leave it behind.

use wire::{Ballot, Body, Packet};

/// Everybody believes the rounds up to here: as many campaigns as one a second makes in half a year.
pub const PLAUSIBLE: u64 = 1 << 24;
/// How far a round may rise at once beyond that.
pub const LEAP: u64 = 1 << 9;

const _: () = assert!((Ballot::EPOCH_ROUNDS - PLAUSIBLE) / LEAP >= 1 << 24);

pub struct RoundLimit {
    /// The highest round that was believed.
    highest: u64,
    /// Packets that were not believed since then.
    ignored: u64,
}

impl RoundLimit {
    /// For a process that remembers this ballot.
    pub fn new(known: Ballot) -> RoundLimit {
        RoundLimit { highest: (known.round() % Ballot::EPOCH_ROUNDS).max(PLAUSIBLE), ignored: 0 }
    }

    /// Whether an honest proposer could have come to the ballot that this packet names.
    #[inline]
    pub fn believes(&mut self, packet: &Packet<'_>) -> bool {
        // Each role checks the epoch, because only a member list makes one believable.
        let whole = ballot(packet).round();
        let round = whole % Ballot::EPOCH_ROUNDS;
        if round <= self.highest {
            return true;
        }
        let believed =
            whole < Ballot::ROUND_MAX && round <= self.highest.saturating_add(LEAP * (1 + self.ignored));
        if believed {
            (self.highest, self.ignored) = (round, 0);
        } else {
            self.ignored = (self.ignored + 1).min(Ballot::ROUND_MAX / LEAP);
        }
        believed
    }
}

/// The highest ballot that a packet names.
#[inline(always)]
pub(super) fn ballot(packet: &Packet<'_>) -> Ballot {
    match packet.body {
        Body::Phase1a(body) => body.ballot.get(),
        Body::Phase1b(body, ..) => body.ballot.get(),
        Body::Phase2a(body, _) => body.ballot(packet.sender),
        Body::Phase2b(body, ..) => body.ballot.get(),
        Body::Nack(body) => body.promised.get().max(body.refused.get()),
        Body::Watermark(body) => body.ballot.get(),
        Body::Heartbeat(body) => body.ballot.get(),
        Body::Repair(body, _) => body.ballot.get(),
        Body::Fetch(body, _) => body.ballot.get(),
        Body::Join(body) => body.ballot.get(),
        Body::JoinAnswer(body, _) => body.ballot.get(),
        Body::Report(body) => body.ballot.get(),
        Body::Ack(body, ..) => body.ballot.get(),
        _ => Ballot::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::TestPacket;
    use wire::{Phase1a, ProcessId, Role, Stamp};

    #[inline]
    fn believes(limit: &mut RoundLimit, round: u64) -> bool {
        let me = ProcessId { role: Role::Proposer, id: 1, incarnation: 1 };
        let body = Phase1a { ballot: Ballot::new(round, 1, 1).into(), from: 0.into() };
        limit.believes(&TestPacket::new(me, Stamp::default(), &body, &[]).parse())
    }

    #[test]
    fn a_round_far_above_all_others_is_ignored() {
        let mut limit = RoundLimit::new(Ballot::new(5, 1, 1));
        assert!(believes(&mut limit, 6) && believes(&mut limit, 1));
        assert!(believes(&mut limit, PLAUSIBLE + 6));
        assert!(!believes(&mut limit, PLAUSIBLE + 7 + LEAP));
        assert!(!believes(&mut limit, Ballot::ROUND_MAX));
        assert!(believes(&mut limit, PLAUSIBLE + 6 + LEAP));
    }

    #[test]
    fn who_missed_some_leaps_follows_after_as_many_packets() {
        let mut limit = RoundLimit::new(Ballot::ZERO);
        let honest = PLAUSIBLE + 10 * LEAP + 1;
        let ignored = (0..100).take_while(|_| !believes(&mut limit, honest)).count();
        assert_eq!(ignored, 10);
        assert!(!believes(&mut limit, honest + 2 * LEAP), "that does not make later leaps cheaper");
    }

    #[test]
    fn nobody_ever_believes_the_last_round() {
        let mut limit = RoundLimit::new(Ballot::new(Ballot::ROUND_MAX - 1, 1, 1));
        assert!((0..100).all(|_| !believes(&mut limit, Ballot::ROUND_MAX)));
    }
}
