//! Which peer a late replica asks for its state, and when it gives up.

use crate::limits::MS;
use crate::protocol::{Nanos, Stop};
use alloc::vec::Vec;
use core::net::SocketAddr;

/// A replica gives up after pausing this long in total. Transfers do not count, however slow.
const SEARCH_TIME: Nanos = 20_000 * MS;
/// The same for a replica that can replay the log instead.
const SHORT_SEARCH_TIME: Nanos = 3_000 * MS;
/// The pause between two rounds over all peers doubles, up to [`PAUSE_MAX`].
const PAUSE_MIN: Nanos = 100 * MS;
const PAUSE_MAX: Nanos = 3_200 * MS;
/// How long a peer may be silent while it takes its snapshot. Each timeout doubles this, up to
/// [`SILENCE_MAX`], so a stuck peer is passed over and a slow one still gets through.
const SILENCE_MIN: Nanos = 60_000 * MS;
pub const SILENCE_MAX: Nanos = 16 * SILENCE_MIN;

/// The cause of a search when the log is whole, but the state is no longer one from which a replay can go on.
pub(super) const UNUSABLE_LOG: Stop = Stop::Trimmed { next: 0, kept_from: 0 };

pub(super) struct PeerSearch {
    /// Why the log is not enough. `None`: it is, but a peer's state is better.
    pub cause: Option<Stop>,
    pub timeout: Nanos,
    /// The peers that were asked in this round.
    asked: Vec<SocketAddr>,
    /// When the next round begins, once this one has run out of peers.
    next_round: Option<Nanos>,
    pause: Nanos,
    paused: Nanos,
}

impl PeerSearch {
    pub(crate) fn new(cause: Option<Stop>) -> PeerSearch {
        PeerSearch {
            cause,
            timeout: SILENCE_MIN,
            asked: Vec::new(),
            next_round: None,
            pause: PAUSE_MIN,
            paused: 0,
        }
    }

    /// The peer to ask now.
    pub(crate) fn next(&mut self, now: Nanos, peers: &[SocketAddr]) -> Option<SocketAddr> {
        if self.next_round.take_if(|begin| now >= *begin).is_some() {
            self.asked.clear();
            self.paused += self.pause;
            self.pause = (2 * self.pause).min(PAUSE_MAX).min(SEARCH_TIME.saturating_sub(self.paused));
        }
        let peer = peers.iter().copied().find(|peer| !self.asked.contains(peer));
        self.asked.extend(peer);
        // A peer that is heard during a pause does not prolong it, or short-lived learners would stall the search.
        self.next_round = self.next_round.or(peer.is_none().then_some(now + self.pause));
        peer
    }

    pub(crate) fn timed_out(&mut self) {
        self.timeout = (2 * self.timeout).min(SILENCE_MAX);
    }

    /// A peer has a state, and will have time for this replica. So the pauses until now do not count.
    pub(crate) fn met_busy_peer(&mut self) {
        (self.paused, self.pause) = (0, self.pause.max(PAUSE_MIN));
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.paused >= if self.cause.is_some() { SEARCH_TIME } else { SHORT_SEARCH_TIME }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_peer_is_asked_a_few_times_however_long_the_attempts_take() {
        let peers = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        for attempt in [0, SILENCE_MIN] {
            let (mut search, mut now, mut asked) = (PeerSearch::new(Some(Stop::Done)), 0, Vec::new());
            loop {
                match search.next(now, &peers) {
                    Some(peer) => {
                        asked.push(peer);
                        now += attempt;
                    }
                    None if search.is_exhausted() => break,
                    None => now += MS,
                }
            }
            assert_eq!((asked, now), (peers.repeat(12), SEARCH_TIME + 24 * attempt));
        }
    }

    #[test]
    fn learners_that_come_and_go_do_not_keep_a_peer_from_being_asked_again() {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let (mut search, mut asked) = (PeerSearch::new(Some(Stop::Done)), 0);
        for second in 0..20 {
            let peers = [address(100 + second as u16), address(1)];
            for now in (1000 * second..1000 * (second + 1)).map(|ms| ms * MS) {
                asked += u32::from(search.next(now, &peers) == Some(address(1)));
            }
        }
        assert_eq!(asked, 11);
    }

    #[test]
    fn a_search_lasts_while_a_peer_is_busy() {
        let (mut search, peers) =
            (PeerSearch::new(Some(Stop::Done)), [SocketAddr::from(([127, 0, 0, 1], 1))]);
        for now in (0..5 * SEARCH_TIME).step_by(50 * MS as usize) {
            match search.next(now, &peers) {
                Some(_) => search.met_busy_peer(),
                None => assert!(!search.is_exhausted()),
            }
        }
    }
}
