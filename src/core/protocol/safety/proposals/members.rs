//! How a proposer follows the member list, and proposes the next one. See [`super::super::epochs`].

use super::super::epochs::SealTally;
use super::super::phase1::Phase1;
use super::super::quorum::{Acceptors, VoteTally};
use super::Proposals;
use wire::{MemberList, Packet};

impl Proposals {
    /// The newest list that this proposer knows to be decided. It may be ahead of what it has applied.
    pub fn members(&self) -> Option<&MemberList> {
        self.members.as_ref()
    }

    #[inline]
    pub fn epoch(&self) -> u16 {
        self.window.tally.epoch()
    }

    /// The list in the applied part of this log, if it is news.
    pub fn newly_decided_members(&self, log_id: u32) -> Option<&MemberList> {
        let known = self.members().map_or(0, |list| list.version);
        self.sessions().members.as_ref().filter(|list| list.log == log_id && list.version > known)
    }

    /// Counts an acceptor's report. Returns the list after the seal, once its epoch may begin.
    pub fn pass_seal(&mut self, packet: &Packet<'_>) -> Option<MemberList> {
        let list = self.members.as_ref()?;
        self.holders.count(list, packet);
        self.holders.next_list(list)
    }

    /// Takes a newer list. Returns its voters if it begins another epoch, which ends this proposer's ballot.
    pub fn adopt(&mut self, list: MemberList) -> Option<Acceptors> {
        let voters = (list.epoch != self.epoch()).then(|| Acceptors::of(&list));
        if let Some(voters) = &voters {
            self.step_down();
            self.ballots.enter(list.epoch);
            self.phase1 = Phase1::new(voters, self.pipeline);
            self.window.tally = VoteTally::new(voters);
        }
        (self.members, self.holders) = (Some(list), SealTally::default());
        voters
    }

    /// Proposes a list in a batch of its own. `seals`: the next epoch begins a pipeline after it.
    ///
    /// # Panics
    /// Unless [`Proposals::takes_control`].
    pub fn propose_members(&mut self, mut list: MemberList, seals: bool) {
        assert!(self.takes_control(), "only a leader with room proposes");
        self.close_batch();
        list.ends = seals.then_some(self.proposed_until + self.pipeline);
        // A list that is too long, or has run out of epochs, is never asked for.
        let Some(batch) = list.to_batch() else { return };
        self.window.open(self.proposed_until, self.ballot());
        let fits = self.window.append(self.proposed_until, [&batch, &[]], 0);
        assert!(fits, "a member list fits an empty batch");
        self.proposed_until += 1;
    }

    /// This proposer may propose the instances from here on.
    pub(super) fn epoch_start(&self) -> u64 {
        self.members().map_or(0, |list| list.begins)
    }

    /// It may propose the instances below.
    #[inline]
    pub(super) fn epoch_end(&self) -> u64 {
        self.sessions().epoch_end(self.epoch())
    }

    /// Whether it may begin a batch for this instance.
    #[inline]
    pub(super) fn may_open(&self, instance: u64) -> bool {
        instance < self.window.frontier() + self.pipeline && instance < self.epoch_end()
    }
}
