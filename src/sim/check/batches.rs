//! What leaders proposed, as bytes: the judge knows only which ballot chose an instance.

use super::Checked;
use super::bounds::{self, Pace};
use crate::failure::hold;
use paxos_core::protocol::Nanos;
use std::collections::BTreeMap;
use wire::{Ballot, Batch, Packet, Phase2a};

/// What was proposed for an instance in one ballot.
#[derive(Clone, Debug)]
struct CheckedBatch {
    ballot: Ballot,
    batch: core::ops::Range<usize>,
    sends: Pace,
}

/// All batches that were ever proposed in one log.
#[derive(Default)]
pub struct Batches {
    /// By instance.
    proposals: Vec<Vec<CheckedBatch>>,
    bytes: Vec<u8>,
    /// By instance: the ballot that chose it first.
    chosen: Vec<Ballot>,
    /// By ballot: its first proposal that none of its watermarks has covered.
    unconfirmed: BTreeMap<Ballot, u64>,
}

/// No leader proposes so far beyond what is chosen. Such a proposal is a bug, and would take all memory here.
const FAR: u64 = 1 << 20;

impl Batches {
    /// What was proposed for an instance in a ballot.
    pub fn get(&self, instance: u64, ballot: Ballot) -> Option<&[u8]> {
        let proposals = self.proposals.get(instance as usize)?;
        let proposal = proposals.iter().find(|proposal| proposal.ballot == ballot)?;
        Some(&self.bytes[proposal.batch.clone()])
    }

    /// Notes that the next instance is chosen in this ballot, and returns its batch.
    pub fn choose(&mut self, ballot: Ballot) -> &[u8] {
        self.chosen.push(ballot);
        self.get(self.chosen.len() as u64 - 1, ballot).expect("what is chosen was proposed")
    }

    /// Notes that the next instance was taken over from another log.
    pub fn inherit(&mut self, ballot: Ballot, bytes: &[u8]) {
        let batch = self.bytes.len()..self.bytes.len() + bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.proposals.push(vec![CheckedBatch { ballot, batch, sends: Pace::default() }]);
        self.chosen.push(ballot);
    }

    /// The ballot that chose an instance, if all instances before it are chosen, too.
    pub fn chosen_in(&self, instance: u64) -> Option<Ballot> {
        self.chosen.get(instance as usize).copied()
    }

    /// The batch of such an instance.
    pub fn chosen(&self, instance: u64) -> Option<&[u8]> {
        self.get(instance, self.chosen_in(instance)?)
    }

    /// The highest ballot below `before` that proposed this batch for an instance; zero if none did.
    pub fn last_proposal(&self, instance: u64, batch: &[u8], before: Ballot) -> Ballot {
        let proposals = self.proposals.get(instance as usize).into_iter().flatten();
        let same =
            proposals.filter(|other| other.ballot < before && self.bytes[other.batch.clone()] == *batch);
        same.map(|other| other.ballot).max().unwrap_or_default()
    }

    /// Checks a leader's watermark: others take its proposals below `until` for decided.
    ///
    /// # Errors
    /// When another batch was chosen for one of them.
    pub fn check_watermark(&mut self, packet: &Packet<'_>, ballot: Ballot, until: u64) -> Checked {
        let Some(from) = self.unconfirmed.get_mut(&ballot) else { return Ok(()) };
        for instance in core::mem::replace(from, until.max(*from))..until {
            let is_chosen = self.get(instance, ballot).is_none_or(|own| Some(own) == self.chosen(instance));
            hold!(is_chosen, TotalOrder, "{packet}: its own proposal for instance {instance} was not chosen");
        }
        Ok(())
    }

    /// A leader proposes. `frontier`: instances below are chosen.
    ///
    /// # Errors
    /// When that breaks a bound.
    pub fn propose(
        &mut self,
        now: Nanos,
        packet: &Packet<'_>,
        body: &Phase2a,
        batch: Batch<'_>,
        frontier: u64,
    ) -> Checked {
        bounds::proposal(packet, body)?;
        let (instance, ballot) = (body.instance.get(), body.ballot(packet.sender));
        hold!(instance < frontier + FAR, Bounds, "{packet}: far beyond all that is chosen");
        self.unconfirmed.entry(ballot).or_insert(instance);
        let at = instance as usize;
        if self.proposals.len() <= at {
            self.proposals.resize_with(at + 1, Vec::new);
        }
        let proposals = &mut self.proposals[at];
        if let Some(again) = proposals.iter_mut().find(|proposal| proposal.ballot == ballot) {
            return again.sends.send(now, packet);
        }
        let (begin, mut sends) = (self.bytes.len(), Pace::default());
        sends.send(now, packet)?;
        self.bytes.extend_from_slice(batch.as_bytes());
        proposals.push(CheckedBatch { ballot, batch: begin..self.bytes.len(), sends });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::forge::{ballot, batch, broken, proposal, proposer, seen};
    use super::*;
    use crate::failure::Rule;
    use wire::Body;

    fn proposes(batches: &mut Batches, round: u64, instance: u64, text: &str) -> Checked {
        seen(&proposal(proposer(1), round, instance, instance, text), |packet| {
            let Body::Phase2a(body, batch) = packet.body else { unreachable!() };
            batches.propose(0, packet, body, batch, 0)
        })
    }

    #[test]
    fn each_ballot_has_its_own_batch_for_an_instance() {
        let mut batches = Batches::default();
        proposes(&mut batches, 1, 2, "a").unwrap();
        proposes(&mut batches, 3, 2, "b").unwrap();
        assert_eq!(batches.get(2, ballot(1, 1)), Some(&batch(2, "a")[..]));
        assert_eq!(batches.get(2, ballot(3, 1)), Some(&batch(2, "b")[..]));
        assert_eq!((batches.get(2, ballot(2, 1)), batches.get(1, ballot(1, 1))), (None, None));
    }

    #[test]
    fn a_proposal_beyond_all_bounds_is_a_violation() {
        assert_eq!(broken(proposes(&mut Batches::default(), 1, 1 << 40, "a")), Rule::Bounds);
    }
}
