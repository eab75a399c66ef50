//! Which acceptors a proposer hears, and what they said last.

use super::super::Nanos;
use super::super::outbox::{Outbox, To};
use super::super::safety::quorum::Acceptors;
use crate::limits::{ACCEPTORS_MAX, MS};
use crate::tolerance::mask;
use core::net::SocketAddr;
use wire::{Ballot, ExpiredLife, Hello, Role, flags};

/// The proposer tells an acceptor that its life is over no more often than this.
const OVER_INTERVAL: Nanos = 50 * MS;

/// What an acceptor said last.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeardAcceptor {
    pub at: Nanos,
    pub address: SocketAddr,
    pub complete_until: u64,
    pub promised: Ballot,
    /// How far the acceptor has heard the leader of that ballot, see
    /// [`wire::Phase2b::heard_until`].
    pub leader_heard_until: u64,
}

pub(super) struct AcceptorWatch {
    pub set: Acceptors,
    suspect: Nanos,
    heard: [Option<HeardAcceptor>; ACCEPTORS_MAX],
    /// When each acceptor that has no memory yet was heard last.
    blank: [Option<Nanos>; ACCEPTORS_MAX],
    /// When each acceptor last said that it waits for a slow disk.
    slow: [Option<Nanos>; ACCEPTORS_MAX],
    told_over: [Nanos; ACCEPTORS_MAX],
    /// When the proposer last asked the acceptors for a sign of life.
    pub asked: Nanos,
}

impl AcceptorWatch {
    pub(super) fn new(set: Acceptors, suspect: Nanos) -> AcceptorWatch {
        AcceptorWatch {
            set,
            suspect,
            heard: [None; ACCEPTORS_MAX],
            blank: [None; ACCEPTORS_MAX],
            slow: [None; ACCEPTORS_MAX],
            told_over: [0; ACCEPTORS_MAX],
            asked: 0,
        }
    }

    /// An acceptor was heard. If it has heard more of the leader of its ballot than before, returns
    /// that ballot and the time of the acceptor's previous report.
    pub(super) fn hears(&mut self, acceptor: usize, mut said: HeardAcceptor) -> Option<(Ballot, Nanos)> {
        let mut leader = None;
        if let Some(before) = self.heard[acceptor] {
            let more = said.leader_heard_until > before.leader_heard_until;
            leader = (said.promised == before.promised && more).then_some((said.promised, before.at));
            if before.promised > said.promised || before.promised == said.promised && !more {
                (said.promised, said.leader_heard_until) = (before.promised, before.leader_heard_until);
            }
        }
        self.heard[acceptor] = Some(said);
        leader
    }

    /// Another epoch begins. Those that stay have been heard.
    pub(super) fn change_set(&mut self, set: Acceptors) {
        let mut next = AcceptorWatch { asked: self.asked, ..AcceptorWatch::new(set, self.suspect) };
        for ((heard, slow), id) in next.heard.iter_mut().zip(&mut next.slow).zip(next.set.ids()) {
            (*heard, *slow) = self.set.index(*id).map_or((None, None), |at| (self.heard[at], self.slow[at]));
        }
        *self = next;
    }

    /// An acceptor without memory says that it is there.
    pub(super) fn hears_blank(&mut self, now: Nanos, id: u16) {
        if let Some(acceptor) = self.set.index(id) {
            self.blank[acceptor] = Some(now);
        }
    }

    /// An acceptor says that it waits for a slow disk.
    pub(super) fn hears_slow(&mut self, now: Nanos, id: u16) {
        if let Some(acceptor) = self.set.index(id) {
            self.slow[acceptor] = Some(now);
        }
    }

    /// Bit i: the i-th acceptor has said so lately.
    pub(super) fn slow_lately(&self, now: Nanos) -> u16 {
        mask(self.slow[..self.set.len()].iter().map(|at| is_within(*at, now, self.suspect / 2)))
    }

    /// Whether a majority votes without waiting for slow disks.
    pub(super) fn has_quick_majority(&self, now: Nanos) -> bool {
        let votes = |said: &Option<HeardAcceptor>| is_within(said.map(|said| said.at), now, self.suspect / 2);
        let quick = mask(self.heard[..self.set.len()].iter().map(votes)) & !self.slow_lately(now);
        quick.count_ones() as usize >= self.set.majority()
    }

    pub(super) fn get(&self, acceptor: usize) -> Option<HeardAcceptor> {
        self.heard[acceptor]
    }

    /// Bit i: the i-th acceptor was heard lately.
    pub(super) fn heard_lately(&self, now: Nanos) -> u16 {
        let lately = |acceptor: &Option<HeardAcceptor>| {
            acceptor.is_some_and(|said| now.saturating_sub(said.at) < self.suspect)
        };
        mask(self.heard[..self.set.len()].iter().map(lately))
    }

    /// Bit i: the i-th acceptor was heard lately, but it has no memory yet and cannot vote.
    pub(super) fn blank_lately(&self, now: Nanos) -> u16 {
        let lately = |at: &Option<Nanos>| at.is_some_and(|at| now.saturating_sub(at) < self.suspect);
        mask(self.blank[..self.set.len()].iter().map(lately))
            & !self.heard_lately(now)
            & !self.slow_lately(now)
    }

    /// How many acceptors were heard within this time, if only to say that their disks are slow.
    pub(super) fn count_within(&self, now: Nanos, time: Nanos) -> usize {
        let last = self.heard.iter().zip(self.slow).map(|(said, slow)| said.map(|said| said.at).max(slow));
        last.filter(|at| is_within(*at, now, time)).count()
    }

    /// Asks all acceptors for a sign of life, which also proves that they hear this proposer.
    pub(super) fn ask(&mut self, now: Nanos, out: &mut Outbox) {
        self.asked = now;
        out.send_flagged(To::Group(Role::Acceptor), flags::ASK, &Hello::greeting(out.host().level), &[]);
    }

    /// An acceptor speaks from a life that is over, as far as this proposer knows. The proposer
    /// tells it which life is the latest. Perhaps nobody else can: the process that told the
    /// proposer may have lost its memory since.
    pub(super) fn tell_over(
        &mut self,
        now: Nanos,
        acceptor: usize,
        address: SocketAddr,
        latest: u64,
        out: &mut Outbox,
    ) {
        if now >= self.told_over[acceptor] + OVER_INTERVAL {
            self.told_over[acceptor] = now;
            out.send(To::Peer(address), &ExpiredLife::new(self.set.ids()[acceptor], latest), &[]);
        }
    }
}

fn is_within(at: Option<Nanos>, now: Nanos, time: Nanos) -> bool {
    at.is_some_and(|at| now.saturating_sub(at) < time)
}
