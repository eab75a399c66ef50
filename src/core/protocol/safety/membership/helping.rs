//! A member helps acceptors without memory. It also notices when its own life or log is over.

use super::super::quorum::lives;
use super::{BlankAcceptor, CommonState, Member, Membership, RECENT, REMEMBERED, State};
use crate::protocol::Nanos;
use wire::{Ballot, ExpiredLife, Join, JoinAnswer, Packet};
use zerocopy::byteorder::big_endian::U64;

impl Member {
    /// The `at`-th acceptor, a blank one, asks for help. Returns three things to answer with: the
    /// life that is noted down; the ballot that is promised, which may be higher than the one asked
    /// for; and whether both are new, so that they must be written down first.
    /// [`CommonState::former`] belongs into the same answer.
    pub(super) fn help(
        &self,
        common: &mut CommonState,
        at: usize,
        join: &Join,
        promised: Ballot,
    ) -> Option<(u64, Ballot, bool)> {
        let (life, fence) = (join.life.get(), join.ballot.get());
        if (fence.proposer(), fence.incarnation()) != (common.acceptors.ids()[at], life) {
            return None; // The fence is not the asker's own.
        }
        if common.lives.over(at, life) {
            return Some((common.lives.of(at), promised, false));
        }
        // The answer was lost, or the blank acceptor asks for a higher fence by now. An old packet
        // must not make it ask for a yet higher one: two acceptors that come back would outbid each
        // other with every such packet.
        let given = common.peers[at].fence;
        if given.incarnation() == life && fence <= given {
            return Some((life, given, false));
        }
        if fence <= promised {
            return Some((life, promised, false));
        }
        common.note(at, life);
        common.peers[at].fence = fence;
        Some((life, fence, true))
    }

    /// Whether the `at`-th acceptor has founded this log in this life.
    pub(super) fn is_founder(&self, common: &CommonState, at: usize, life: u64) -> bool {
        self.founders.contains(&(common.acceptors.ids()[at], life))
    }

    /// Whether a member that has accepted nothing should begin anew, because nothing can come of
    /// its log: too many acceptors are blank or members of other logs.
    ///
    /// As long as a majority may belong to this log it must stay, for somebody may have accepted
    /// what only this acceptor could help to decide. A founder that asks belongs to this log, and
    /// is told so again and again. A blank acceptor counts only after a while: by then it would
    /// have been heard as a member, or not at all.
    pub(super) fn stranded(&mut self, common: &CommonState, now: Nanos, is_outvoted: bool) -> bool {
        let blank = |at| common.recent(now, at).is_some_and(|blank| !self.is_founder(common, at, blank.life));
        let gone = |at: &usize| blank(*at) || common.sightings[*at].elsewhere.is_some();
        if common.acceptors.len() - common.others().filter(gone).count() >= common.acceptors.majority() {
            self.stranded_since = None;
            return false;
        }
        let since = *self.stranded_since.get_or_insert(now);
        now.saturating_sub(since) >= RECENT || is_outvoted
    }
}

impl CommonState {
    /// The later life that the asker had, if one is known. Then the clock from which it took this
    /// life was set back.
    pub(super) fn later(&self, now: Nanos, at: usize, join: &Join) -> Option<u64> {
        let blank = self.recent(now, at).map_or(0, |blank| blank.life);
        Some(self.lives.of(at).max(blank)).filter(|known| *known > join.life.get())
    }

    /// The latest life before this one that the asker began without memory, and that this acceptor
    /// helped; 0 for none.
    pub(super) fn former(&self, at: usize, join: &Join) -> u64 {
        let peer = &self.peers[at];
        if peer.helped == join.life.get() { peer.helped_before } else { peer.helped }
    }
}

impl Membership {
    /// The `at`-th acceptor, a blank one, asks in its latest life.
    pub(super) fn heard_blank(&mut self, now: Nanos, at: usize, durable: bool, join: &Join) {
        let (life, has_past, known) = (join.life.get(), join.has_lost_log(), self.common.recent(now, at));
        let holds = join.holds.get() != 0 && !has_past;
        if let (None, State::Blank(blank)) = (known, &mut self.state) {
            blank.last_arrival = now;
        }
        if known.is_none_or(|known| known.life <= life) {
            self.common.sightings[at].blank =
                Some(BlankAcceptor { life, heard: now, durable, holds, has_past });
        }
    }

    /// Another member introduces itself. Returns whether it knows that this acceptor's life is
    /// over.
    pub(super) fn announced(&mut self, packet: &Packet<'_>, body: &JoinAnswer, told: &[U64]) -> bool {
        if let Some(at) = self.common.acceptors.index(packet.sender.id)
            && told.len() == self.common.acceptors.len()
        {
            self.common.lives.learn(at, body.life.get());
            self.common.lives.learn_all(lives(told));
        }
        self.is_over()
    }

    /// A proposer says that an acceptor has had this life. Returns whether that ends the life of
    /// this acceptor.
    pub(super) fn over(&mut self, over: &ExpiredLife) -> bool {
        if let Some(at) = self.common.acceptors.index(over.acceptor.get()) {
            self.common.lives.learn(at, over.life.get());
        }
        self.is_over()
    }

    /// The log that a majority of the acceptors follows, if it is another one. Then this acceptor's
    /// log is over.
    pub(super) fn outvoted(&self, now: Nanos) -> Option<u32> {
        let recent = || {
            let elsewhere = self.common.sightings.iter().filter_map(|sighting| sighting.elsewhere);
            elsewhere.filter(|(_, heard)| now.saturating_sub(*heard) < REMEMBERED).map(|(log_id, _)| log_id)
        };
        // A recovery continues the epochs. A log in its first one was founded by former hosts with outdated files.
        let mut rivals = recent().filter(|log_id| self.epoch() == 0 || *log_id == self.rival_log);
        let majority = self.common.acceptors.majority();
        rivals.find(|log_id| recent().filter(|other| other == log_id).count() >= majority)
    }
}
