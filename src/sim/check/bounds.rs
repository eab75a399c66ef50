//! Nothing grows without bound, whatever comes (invariant 8).

use super::Checked;
use crate::failure::hold;
use paxos_core::limits::{AHEAD_MAX, MS, PIPELINE};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::acceptor::Acceptor;
use wire::{Ballot, Body, Packet, Phase2a, ProcessId};

/// A leader proposes no further beyond its watermark than an acceptor accepts.
///
/// # Errors
/// When it does.
pub fn proposal(packet: &Packet<'_>, body: &Phase2a) -> Checked {
    let ahead = body.instance.get().saturating_sub(body.decided_until.get());
    hold!(ahead < AHEAD_MAX, Bounds, "{packet}: {ahead} instances beyond its watermark");
    Ok(())
}

/// How often something is sent again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    second: u32,
    /// In that second.
    sends: u32,
}

/// A leader that has nothing to wait for sends an instance again after a round trip of some 0.1 ms at the
/// soonest, and that only when it hears that it was missed. More than this in a second is a storm.
const SENDS_MAX: u32 = 1000;

impl Pace {
    /// It is sent once more.
    ///
    /// # Errors
    /// When that is a storm.
    pub fn send(&mut self, now: Nanos, packet: &Packet<'_>) -> Checked {
        hold!(self.count(now) <= SENDS_MAX, Bounds, "{packet}: sent {SENDS_MAX} times in a second");
        Ok(())
    }

    /// Counts one more, and returns the count of this second.
    fn count(&mut self, now: Nanos) -> u32 {
        let second = (now / (1000 * MS)) as u32;
        if second != self.second {
            (self.second, self.sends) = (second, 0);
        }
        self.sends += 1;
        self.sends
    }
}

/// How quickly processes outbid each other. A duel makes so many packets that a run would take hours
/// to reach its next expectation.
#[derive(Default)]
pub struct BallotPace {
    highest: Ballot,
    pace: Pace,
}

/// A deposed proposer waits at least 5 ms, so more new ballots in a second are a duel without backoff.
const BALLOTS_MAX: u32 = 200;

impl BallotPace {
    /// Counts the packet if it asks for the promise of a new ballot.
    ///
    /// # Errors
    /// When ballots rise too quickly.
    pub fn sent(&mut self, now: Nanos, packet: &Packet<'_>) -> Checked {
        let ballot = match packet.body {
            Body::Phase1a(body) => body.ballot.get(),
            Body::Join(body) => body.ballot.get(),
            _ => return Ok(()),
        };
        if ballot > self.highest {
            self.highest = ballot;
            let count = self.pace.count(now);
            hold!(count <= BALLOTS_MAX, Bounds, "{packet}: the ballot rose {count} times in a second");
        }
        Ok(())
    }
}

/// An acceptor stores nothing far beyond what is chosen. `top`: one past the highest instance stored.
///
/// # Errors
/// When it stores such an instance.
pub fn store(who: ProcessId, top: u64, frontier: u64) -> Checked {
    let most = frontier.saturating_add(AHEAD_MAX);
    hold!(top <= most, Bounds, "{who} stores instance {}, and only {frontier} are chosen", top - 1);
    Ok(())
}

/// The index of a store, and its blocks that are filled only in part.
const STORE_SLACK: usize = 6 << 20;

/// An acceptor with a disk holds its `cache` and the batches that it cannot release yet, however far it lags.
///
/// # Errors
/// When it holds more.
pub fn memory(who: ProcessId, acceptor: &Acceptor) -> Checked {
    let store = acceptor.store();
    let Some(excess) = store.allocated().checked_sub(acceptor.cache().saturating_add(STORE_SLACK)) else {
        return Ok(());
    };
    let recent = store.stored(acceptor.complete_until().saturating_sub(PIPELINE));
    let needed: usize =
        recent.filter_map(|instance| store.get(instance)).map(|batch| batch.bytes.len()).sum();
    hold!(
        excess <= 2 * needed,
        Bounds,
        "{who} holds {} bytes, and needs {needed} beside its cache",
        store.allocated()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::forge::{self, acceptor, broken, proposer, seen};
    use super::*;
    use crate::failure::Rule;
    use wire::Phase1a;

    #[test]
    fn ballots_that_rise_without_a_pause_are_a_violation() {
        let mut pace = BallotPace::default();
        let mut asks = |round: u32| {
            let body = Phase1a { ballot: forge::ballot(round.into(), 1).into(), from: 0.into() };
            seen(&forge::packet(proposer(1), 0, &body, &[]), |packet| pace.sent(0, packet))
        };
        (1..=BALLOTS_MAX).for_each(|round| asks(round).unwrap());
        asks(BALLOTS_MAX).expect("a repeated ballot does not count");
        assert_eq!(broken(asks(BALLOTS_MAX + 1)), Rule::Bounds);
    }

    #[test]
    fn a_packet_that_is_sent_again_and_again_is_a_violation() {
        let mut pace = Pace::default();
        let mut sends =
            |now| seen(&forge::proposal(proposer(1), 1, 0, 0, "x"), |packet| pace.send(now, packet));
        (0..SENDS_MAX).for_each(|_| sends(5000 * MS).unwrap());
        sends(6000 * MS).unwrap();
        (1..SENDS_MAX).for_each(|_| sends(6999 * MS).unwrap());
        assert_eq!(broken(sends(6999 * MS)), Rule::Bounds);
    }

    #[test]
    fn what_lies_too_far_ahead_is_a_violation_when_proposed_and_when_stored() {
        let proposes = |instance| {
            seen(&forge::proposal(proposer(1), 1, instance, 10, "x"), |packet| {
                let Body::Phase2a(body, _) = packet.body else { unreachable!() };
                proposal(packet, body)
            })
        };
        proposes(9 + AHEAD_MAX).unwrap();
        assert_eq!(broken(proposes(10 + AHEAD_MAX)), Rule::Bounds);
        store(acceptor(1), 10 + AHEAD_MAX, 10).unwrap();
        assert_eq!(broken(store(acceptor(1), 11 + AHEAD_MAX, 10)), Rule::Bounds);
    }
}
