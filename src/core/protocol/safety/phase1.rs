//! Phase 1 at the proposer: which value it must propose for each instance [Lamport01 §2.2, phase 2
//! (a)].
//!
//! The proposer reads a *span* of instances at a time. For each instance it finds the highest
//! ballot in which any acceptor that counts has accepted something. It must propose the batch of
//! that ballot, or a no-op where nothing was accepted.
//!
//! A majority must promise, and those of them that tell what they accepted must share an acceptor
//! with every majority. Among an even number of acceptors that is one fewer. An acceptor whose life is
//! over has forgotten its promise, and counts for neither. A blind acceptor has forgotten what it
//! accepted in the span, so it only promises. But if either tells of an accepted batch, that is true,
//! and the proposer uses it.
//!
//! Any such quorum will do, so the proposer may *leave out* an acceptor whose batches do not arrive. It
//! then uses nothing of that acceptor's answer, exactly as if the answer had been lost.

use alloc::boxed::Box;

use super::quorum::{Acceptors, Lives};
use crate::limits::ACCEPTORS_MAX;
use core::net::SocketAddr;
use wire::{Ballot, Phase1b, Run};
use zerocopy::FromZeros;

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
    span: u64,
    acceptors: usize,
    answers: [Option<HeardPromise>; ACCEPTORS_MAX],
    /// A bit for each acceptor whose answer does not count.
    left_out: u16,
    /// A row for each instance of the span, with the ballot in which each acceptor has accepted it.
    accepted: Box<[Ballot]>,
    /// The entries of `accepted` are zero from here on.
    used: usize,
}

impl Phase1 {
    /// `span`: how many instances it reads at a time, as many as a leader may have had in flight.
    pub fn new(acceptors: &Acceptors, span: u64) -> Phase1 {
        Phase1 {
            majority: acceptors.majority(),
            tellers: acceptors.len() - acceptors.majority() + 1,
            ballot: Ballot::ZERO,
            from: 0,
            span,
            acceptors: acceptors.len(),
            answers: [None; ACCEPTORS_MAX],
            left_out: 0,
            accepted: <[Ballot]>::new_box_zeroed_with_elems(span as usize * acceptors.len())
                .expect("memory for phase 1"),
            used: 0,
        }
    }

    /// Begins to read the span from `from` on, in this ballot.
    pub fn begin(&mut self, ballot: Ballot, from: u64) {
        (self.ballot, self.from) = (ballot, from);
        self.answers = [None; ACCEPTORS_MAX];
        self.left_out = 0;
        self.accepted[..core::mem::take(&mut self.used)].fill(Ballot::ZERO);
    }

    /// One past the last instance of the span.
    fn span_end(&self) -> u64 {
        self.from + self.span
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
                let at = (instance - self.from) as usize * self.acceptors + acceptor;
                self.accepted[at] = self.accepted[at].max(ballot);
                self.used = self.used.max(at + 1);
            }
        }
        (!answer.told(end)).then_some(answer.until)
    }

    /// Whether a majority has promised, and enough of it has told all of the span, in lives that go on.
    pub fn quorum(&self, lives: &Lives) -> bool {
        let end = self.span_end();
        let promises =
            || self.counted().filter(|(at, answer)| answer.told(end) && !lives.over(*at, answer.life));
        promises().count() >= self.majority
            && promises().filter(|(_, answer)| answer.blind_until <= self.from).count() >= self.tellers
    }

    /// Also leaves out these acceptors, of which each has a bit. If no quorum remains, all count again.
    pub fn leave_out(&mut self, acceptors: u16, lives: &Lives) {
        self.left_out |= acceptors;
        if !self.quorum(lives) {
            self.left_out = 0;
        }
    }

    /// The answers that are not left out, each with its acceptor.
    fn counted(&self) -> impl Iterator<Item = (usize, &HeardPromise)> {
        let counted = (0..self.acceptors).filter(|at| self.left_out & 1 << at == 0);
        counted.filter_map(|at| Some((at, self.answers[at].as_ref()?)))
    }

    /// What an acceptor has accepted for an instance of the span.
    fn accepted(&self, instance: u64, acceptor: usize) -> Ballot {
        self.accepted[(instance - self.from) as usize * self.acceptors + acceptor]
    }

    /// Whether a blind acceptor has answered. It counts towards the majority, but is no teller.
    pub fn has_blind(&self) -> bool {
        self.counted().any(|(_, answer)| answer.blind_until > self.from)
    }

    /// How far the log is stored and known decided by the acceptor that knows most, and where that
    /// one is.
    pub fn complete_until(&self) -> Option<(u64, SocketAddr)> {
        self.counted()
            .map(|(_, answer)| (answer.complete_until, answer.address))
            .max_by_key(|(until, _)| *until)
    }

    /// A bit for each acceptor that counts, and knows more than `frontier` decided.
    pub fn ahead_of(&self, frontier: u64) -> u16 {
        self.counted().filter(|(_, answer)| answer.complete_until > frontier).map(|(at, _)| 1 << at).sum()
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

    /// One past the highest instance that any acceptor that counts may have accepted.
    pub fn top(&self) -> u64 {
        self.counted().map(|(_, answer)| answer.top).max().unwrap_or(0)
    }

    /// The highest ballot in which this instance of the span was accepted; zero if it was not.
    pub fn best(&self, instance: u64) -> Ballot {
        self.counted().map(|(at, _)| self.accepted(instance, at)).max().unwrap_or(Ballot::ZERO)
    }

    /// Where to fetch the batch of [`Phase1::best`]: from one of the acceptors that told of it,
    /// another one with every `turn`.
    pub fn holder(&self, instance: u64, turn: usize) -> Option<(usize, SocketAddr)> {
        let best = Some(self.best(instance)).filter(|best| !best.is_zero())?;
        let holders = || self.counted().filter(|(at, _)| self.accepted(instance, *at) == best);
        holders().nth(turn % holders().count()).map(|(at, answer)| (at, answer.address))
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
