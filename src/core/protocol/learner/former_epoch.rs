//! Notices that disks went back to before a change of members (invariant 40).
//!
//! The learner then hears a leader of an earlier epoch, whose voters it no longer counts. A healthy cluster
//! can have such a leader too, if a majority of that epoch was cut off during the change. But the seal was
//! chosen, so a leader that has decided all that a majority has accepted knows the seal. It tells that list
//! to a learner that asks, and a learner keeps asking a leader that is behind.

use super::super::Nanos;
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::guest::leader_lag::LeaderLag;
use wire::{Ballot, JoinAnswer, MemberList, Watermark};

/// What a learner hears from the servers of earlier epochs.
#[derive(Default)]
pub(super) struct FormerEpoch {
    /// The latest of each acceptor. The oldest comes first.
    heartbeats: heapless::Vec<FormerHeartbeat, ACCEPTORS_MAX>,
    /// How long their leader would have known the seal, and nobody has shown one.
    doubt: LeaderLag,
}

struct FormerHeartbeat {
    acceptor: u16,
    heard: Nanos,
    promised: Ballot,
    /// The acceptor had accepted nothing from this instance on.
    top: u64,
    /// How many voters its epoch has.
    voters: usize,
}

impl FormerEpoch {
    pub(super) fn hears_acceptor(&mut self, now: Nanos, acceptor: u16, body: &JoinAnswer, voters: usize) {
        self.heartbeats.retain(|said| said.acceptor != acceptor);
        if self.heartbeats.is_full() {
            self.heartbeats.remove(0);
        }
        let (promised, top) = (body.ballot.get(), body.top.get().max(body.complete_until.get()));
        let _ = self.heartbeats.push(FormerHeartbeat { acceptor, heard: now, promised, top, voters }); // there is room
    }

    pub(super) fn hears_members(&mut self, list: &[u8]) {
        if self.doubt.has_begun() && MemberList::parse(list).is_some_and(|list| list.ends.is_some()) {
            self.end_doubt();
        }
    }

    pub(super) fn end_doubt(&mut self) {
        self.doubt.end();
    }

    /// Takes the watermark of a leader in an earlier epoch, which has outlasted any deposed one `since` this
    /// time. Returns whether its log has lost the change of members.
    pub(super) fn is_set_back(
        &mut self,
        now: Nanos,
        watermark: &Watermark,
        since: Nanos,
        suspect: Nanos,
    ) -> bool {
        let follows =
            |said: &&FormerHeartbeat| said.heard >= since && said.promised == watermark.ballot.get();
        let count = self.heartbeats.iter().filter(follows).count();
        let is_decided =
            |said: &FormerHeartbeat| 2 * count > said.voters && said.top <= watermark.decided_until.get();
        let would_know_seal = count > 0 && self.heartbeats.iter().filter(follows).all(is_decided);
        // Under load the acceptors soon accept more, which changes nothing about the seal.
        (would_know_seal || self.doubt.has_begun()) && self.doubt.note(now, 0, suspect).is_some()
    }
}
