//! A member helps acceptors without memory. It also notices when its own life or log is over.

use super::super::quorum::lives;
use super::{Membership, RECENT, REMEMBERED};
use crate::protocol::Nanos;
use crate::protocol::outbox::Outbox;
use wire::{Ballot, ExpiredLife, Join, JoinAnswer, Packet};
use zerocopy::byteorder::big_endian::U64;

impl Membership {
    /// The `at`-th acceptor, a blank one, asks for help. Returns three things to answer with: the
    /// life that is noted down; the ballot that is promised, which may be higher than the one asked
    /// for; and whether both are new, so that they must be written down first.
    /// [`Membership::former`] belongs into the same answer.
    pub fn help(&mut self, at: usize, join: &Join, promised: Ballot) -> Option<(u64, Ballot, bool)> {
        let (life, fence) = (join.life.get(), join.ballot.get());
        let own = (fence.proposer(), fence.incarnation()) == (self.acceptors.ids()[at], life);
        if !own {
            return None;
        }
        if self.lives.over(at, life) {
            return Some((self.lives.of(at), promised, false));
        }
        // The answer was lost, or the blank acceptor asks for a higher fence by now. An old packet
        // must not make it ask for a yet higher one: two acceptors that come back would outbid each
        // other with every such packet.
        let given = self.fences[at];
        if given.incarnation() == life && fence <= given {
            return Some((life, given, false));
        }
        if fence <= promised {
            return Some((life, promised, false));
        }
        self.note(at, life);
        self.fences[at] = fence;
        Some((life, fence, true))
    }

    /// The later life that the asker had, if one is known. Then the clock from which it took this
    /// life was set back.
    pub fn later(&self, now: Nanos, at: usize, join: &Join) -> Option<u64> {
        let blank = self.recent(now, at).map_or(0, |blank| blank.life);
        Some(self.lives.of(at).max(blank)).filter(|known| *known > join.life.get())
    }

    /// The latest life before this one that the asker began without memory, and that this acceptor
    /// helped; 0 for none.
    pub fn former(&self, at: usize, join: &Join) -> u64 {
        if self.helped[at] == join.life.get() { self.helped_before[at] } else { self.helped[at] }
    }

    /// Tells a founder of the log that it belongs to it, if it asks. Returns whether it is one.
    pub fn tell_founder(&self, at: usize, join: &Join, out: &mut Outbox) -> bool {
        let founder = self.founders.contains(&(self.acceptors.ids()[at], join.life.get()));
        if founder {
            self.tell_founders(out);
        }
        founder
    }

    /// Another member introduces itself. Returns whether it knows that this acceptor's life is
    /// over.
    pub fn announced(&mut self, packet: &Packet<'_>, body: &JoinAnswer, told: &[U64]) -> bool {
        if let Some(at) = self.acceptors.index(packet.sender.id)
            && told.len() == self.acceptors.len()
        {
            self.lives.learn(at, body.life.get());
            self.lives.learn_all(lives(told));
        }
        self.is_over()
    }

    /// A proposer says that an acceptor has had this life. Returns whether that ends the life of
    /// this acceptor.
    pub fn over(&mut self, over: &ExpiredLife) -> bool {
        if let Some(at) = self.acceptors.index(over.acceptor.get()) {
            self.lives.learn(at, over.life.get());
        }
        self.is_over()
    }

    /// The log that a majority of the acceptors follows, if it is another one. Then this acceptor's
    /// log is over.
    pub fn outvoted(&self, now: Nanos) -> Option<u32> {
        let recent = || {
            let elsewhere = self.elsewhere.iter().flatten();
            elsewhere.filter(|(_, heard)| now.saturating_sub(*heard) < REMEMBERED).map(|(log_id, _)| *log_id)
        };
        // A recovery continues the epochs. A log in its first one was founded by former hosts with outdated files.
        let mut rivals = recent().filter(|log_id| self.epoch() == 0 || *log_id == self.rival_log);
        rivals.find(|log_id| recent().filter(|other| other == log_id).count() >= self.acceptors.majority())
    }

    /// Whether a member that has accepted nothing should begin anew, because nothing can come of
    /// its log: too many acceptors are blank or members of other logs.
    ///
    /// As long as a majority may belong to this log it must stay, for somebody may have accepted
    /// what only this acceptor could help to decide. A founder that asks belongs to this log, and
    /// is told so again and again. A blank acceptor counts only after a while: by then it would
    /// have been heard as a member, or not at all.
    pub fn stranded(&mut self, now: Nanos) -> bool {
        let founder = |at: usize, life| self.founders.contains(&(self.acceptors.ids()[at], life));
        let blank = |at: usize| self.recent(now, at).is_some_and(|blank| !founder(at, blank.life));
        let gone = |at: &usize| blank(*at) || self.elsewhere[*at].is_some();
        let gone = (0..self.acceptors.len()).filter(|at| *at != self.at).filter(gone).count();
        if self.acceptors.len() - gone >= self.acceptors.majority() {
            self.stranded_since = None;
            return false;
        }
        let since = *self.stranded_since.get_or_insert(now);
        now.saturating_sub(since) >= RECENT || self.outvoted(now).is_some()
    }
}
