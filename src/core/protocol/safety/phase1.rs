//! Phase 1 at the proposer: which value it must propose for each instance [Lamport01 §2.2, phase 2
//! (a)].
//!
//! The proposer reads a *span* of instances at a time. For each instance it remembers the highest
//! ballot in which any acceptor that answered has accepted something. It must propose the batch of
//! that ballot, or a no-op where nothing was accepted.
//!
//! A majority must promise, and those of them that tell what they accepted must share an acceptor
//! with every majority. Among an even number of acceptors that is one fewer. An acceptor whose life is
//! over has forgotten its promise, and counts for neither. A blind acceptor has forgotten what it
//! accepted in the span, so it only promises. But if either tells of an accepted batch, that is true,
//! and the proposer uses it.

use alloc::boxed::Box;
use alloc::vec;

use super::quorum::{Acceptors, Lives};
use crate::limits::ACCEPTORS_MAX;
use core::net::SocketAddr;
use wire::{Ballot, Phase1b, Run};

/// What one acceptor has promised and told.
#[derive(Clone, Copy, Debug)]
struct HeardPromise {
    address: SocketAddr,
    life: u64,
    /// The acceptor does not know what it accepted below.
    blind_until: u64,
    /// The acceptor has told what it accepted below this instance.
    until: u64,
    complete_until: u64,
    top: u64,
}

pub struct Phase1 {
    majority: usize,
    /// So many acceptors include one of every majority.
    tellers: usize,
    ballot: Ballot,
    from: u64,
    answers: [Option<HeardPromise>; ACCEPTORS_MAX],
    /// By instance of the span: the highest ballot in which it was accepted, and by which acceptors
    /// (bits).
    best: Box<[(Ballot, u16)]>,
}

impl Phase1 {
    /// `span`: how many instances it reads at a time, as many as a leader may have had in flight.
    pub fn new(acceptors: &Acceptors, span: u64) -> Phase1 {
        Phase1 {
            majority: acceptors.majority(),
            tellers: acceptors.len() - acceptors.majority() + 1,
            ballot: Ballot::ZERO,
            from: 0,
            answers: [None; ACCEPTORS_MAX],
            best: vec![(Ballot::ZERO, 0); span as usize].into_boxed_slice(),
        }
    }

    /// Begins to read the span from `from` on, in this ballot.
    pub fn begin(&mut self, ballot: Ballot, from: u64) {
        (self.ballot, self.from) = (ballot, from);
        self.answers = [None; ACCEPTORS_MAX];
        self.best.fill((Ballot::ZERO, 0));
    }

    /// One past the last instance of the span.
    fn span_end(&self) -> u64 {
        self.from + self.best.len() as u64
    }

    pub fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// The first instance of the span.
    pub fn from(&self) -> u64 {
        self.from
    }

    /// Takes a 1b. Returns from which instance on the acceptor must be asked for more, if it must.
    pub fn answer(
        &mut self,
        acceptor: usize,
        address: SocketAddr,
        body: &Phase1b,
        runs: &[Run],
    ) -> Option<u64> {
        if body.ballot.get() != self.ballot {
            return None;
        }
        let (from, until) = (body.from.get(), body.until.get());
        let life = body.life.get();
        let fresh =
            HeardPromise { address, life, blind_until: 0, until: self.from, complete_until: 0, top: 0 };
        let end = self.span_end();
        let answer = self.answers[acceptor].get_or_insert(fresh);
        if life < answer.life {
            return None; // delayed, from before it lost its memory
        }
        if life > answer.life {
            *answer = fresh;
        }
        answer.address = address;
        answer.blind_until = body.blind_until.get();
        answer.complete_until = answer.complete_until.max(body.complete_until.get());
        answer.top = answer.top.max(body.top.get());
        if from > answer.until {
            return Some(answer.until); // something before it was lost
        }
        answer.until = answer.until.max(until);
        for run in runs {
            let (range, ballot) = (run.range(), run.ballot.get());
            for instance in range.first.max(self.from)..range.until.min(end) {
                let best = &mut self.best[(instance - self.from) as usize];
                if ballot > best.0 {
                    *best = (ballot, 1 << acceptor);
                } else if ballot == best.0 {
                    best.1 |= 1 << acceptor;
                }
            }
        }
        (!answer.told(end)).then_some(answer.until)
    }

    /// Whether a majority has promised, and enough of it has told all of the span, in lives that go on.
    pub fn quorum(&self, lives: &Lives) -> bool {
        let end = self.span_end();
        let counts = |(at, answer): (usize, &Option<HeardPromise>)| {
            answer.is_some_and(|answer| {
                answer.told(end) && answer.blind_until <= self.from && !lives.over(at, answer.life)
            })
        };
        let known = self.answers.iter().enumerate().take(lives.all().len());
        let promises = |(at, answer): &(usize, &Option<HeardPromise>)| {
            answer.is_some_and(|answer| answer.told(end) && !lives.over(*at, answer.life))
        };
        known.clone().filter(promises).count() >= self.majority
            && known.filter(|answer| counts(*answer)).count() >= self.tellers
    }

    /// Whether a blind acceptor has answered. Its promise does not count yet.
    pub fn has_blind(&self) -> bool {
        self.answers.iter().flatten().any(|answer| answer.blind_until > self.from)
    }

    /// How far the log is stored and known decided by the acceptor that knows most, and where that
    /// one is.
    pub fn complete_until(&self) -> Option<(u64, SocketAddr)> {
        let answers = self.answers.iter().flatten();
        answers.map(|answer| (answer.complete_until, answer.address)).max_by_key(|(until, _)| *until)
    }

    /// An acceptor that knows more than `frontier` decided: another one with every `turn`. `among` has a bit
    /// for each acceptor that may be chosen.
    pub fn source(&self, frontier: u64, among: u16, turn: usize) -> Option<SocketAddr> {
        let answers = self.answers.iter().enumerate().filter(|(at, _)| among & 1 << at != 0);
        let sources =
            answers.filter_map(|(_, answer)| answer.filter(|answer| answer.complete_until > frontier));
        let count = sources.clone().count().max(1);
        sources.map(|answer| answer.address).nth(turn % count)
    }

    /// One past the last instance of the span that must be proposed again.
    pub fn end(&self) -> u64 {
        self.top().clamp(self.from, self.span_end())
    }

    /// One past the highest instance that any acceptor that answered may have accepted.
    pub fn top(&self) -> u64 {
        self.answers.iter().flatten().map(|answer| answer.top).max().unwrap_or(0)
    }

    /// The highest ballot in which this instance of the span was accepted; zero if it was not.
    pub fn best(&self, instance: u64) -> Ballot {
        self.best[(instance - self.from) as usize].0
    }

    /// Where to fetch the batch of [`Phase1::best`]: from one of the acceptors that told of it,
    /// another one with every `turn`.
    pub fn holder(&self, instance: u64, turn: usize) -> Option<(usize, SocketAddr)> {
        let bits = self.best[(instance - self.from) as usize].1;
        let holders = (0..ACCEPTORS_MAX).filter(|at| bits & 1 << at != 0);
        let count = holders.clone().count().max(1);
        let at = holders.clone().nth(turn % count)?;
        self.answers[at].map(|answer| (at, answer.address))
    }

    /// Acceptors whose promises do not count yet: where they are, and from which instance on to ask
    /// them. `None` for an acceptor that has not answered, or that runs as another process by now.
    pub fn unanswered(&self, lives: &Lives) -> impl Iterator<Item = Option<(SocketAddr, u64)>> {
        let end = self.span_end();
        let known = self.answers.iter().enumerate().take(lives.all().len());
        known.filter_map(move |(at, answer)| match answer {
            None => Some(None),
            Some(answer) if lives.over(at, answer.life) => Some(None),
            Some(answer) if !answer.told(end) => Some(Some((answer.address, answer.until))),
            // It sees again once it has caught up: ask anew.
            Some(answer) if answer.blind_until > self.from => Some(Some((answer.address, self.from))),
            Some(_) => None,
        })
    }
}

impl HeardPromise {
    fn told(&self, end: u64) -> bool {
        self.until >= self.top.min(end)
    }
}

#[cfg(test)]
mod tests;
