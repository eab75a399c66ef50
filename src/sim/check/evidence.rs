//! A process acts only on evidence that it has received (invariants 1 and 5).
//!
//! A leader that proposes without a proper quorum usually gets away with it: the order breaks only
//! if the missing acceptor knew better. These rules find the mistake even then.

use super::Checked;
use super::batches::Batches;
use crate::failure::hold;
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::quorum::lives;
use std::collections::BTreeMap;
use wire::{Ballot, Body, MemberList, Packet, ProcessId, Range, flags};
use zerocopy::byteorder::big_endian::U64;

/// The answers of acceptors that one process has received.
pub struct Evidence {
    acceptors: Vec<u16>,
    /// The latest ballot of this proposer for which promises came.
    campaign: Ballot,
    pages: Vec<PromisePage>,
    helpers: Vec<HelperAnswer>,
    /// Each witness with the life that it has confirmed.
    witnesses: Vec<(usize, u64)>,
    /// What the voters of each later epoch have answered.
    later: BTreeMap<u16, Evidence>,
}

/// The acceptor that gave an answer.
#[derive(PartialEq)]
struct Respondent {
    /// Its place in the set.
    at: usize,
    life: u64,
    /// The latest life that it knew of each acceptor.
    lives: Vec<u64>,
}

/// A 1b.
#[derive(PartialEq)]
struct PromisePage {
    from: Respondent,
    covers: Range,
    top: u64,
    blind_until: u64,
    accepted: Vec<(Range, Ballot)>,
}

/// A promise of a fence.
#[derive(PartialEq)]
struct HelperAnswer {
    from: Respondent,
    log_id: u32,
    fence: Ballot,
    top: u64,
}

impl Evidence {
    pub fn new(acceptors: &[u16]) -> Evidence {
        Evidence {
            acceptors: acceptors.to_vec(),
            campaign: Ballot::ZERO,
            pages: Vec::new(),
            helpers: Vec::new(),
            witnesses: Vec::new(),
            later: BTreeMap::new(),
        }
    }

    /// The answers of one epoch. Those of the first if there are none, which then prove nothing.
    pub fn of(&self, epoch: u16) -> &Evidence {
        self.later.get(&epoch).unwrap_or(self)
    }

    /// Like [`Evidence::note`]. `list`: that of the packet's epoch, unless it is the first.
    pub fn note_in(&mut self, list: Option<&MemberList>, own: Ballot, packet: &Packet<'_>) {
        let Some(list) = list else { return self.note(own, packet) };
        let new = || Evidence::new(&list.voters().map(|node| node.id).collect::<Vec<_>>());
        self.later.entry(list.epoch).or_insert_with(new).note(own, packet);
    }

    /// Notes a packet that the process has received. `own`: its latest ballot, if it is a proposer.
    pub fn note(&mut self, own: Ballot, packet: &Packet<'_>) {
        let Some(at) = self.acceptors.iter().position(|id| *id == packet.sender.id) else { return };
        let respondent =
            |life: U64, told: &[U64]| Respondent { at, life: life.get(), lives: lives(told).collect() };
        let log_id = packet.header.log.get();
        match packet.body {
            Body::Phase1b(body, told, runs) if body.ballot.get() == own => {
                if core::mem::replace(&mut self.campaign, own) != own {
                    self.pages.clear();
                }
                let page = PromisePage {
                    from: respondent(body.life, told),
                    covers: Range::new(body.from.get(), body.until.get()),
                    top: body.top.get(),
                    blind_until: body.blind_until.get(),
                    accepted: runs.iter().map(|run| (run.range(), run.ballot.get())).collect(),
                };
                add(&mut self.pages, page);
            }
            Body::JoinAnswer(body, told) if body.joiner.get() != 0 && !packet.has(flags::ASK) => {
                let (from, fence, top) = (respondent(body.life, told), body.ballot.get(), body.top.get());
                add(&mut self.helpers, HelperAnswer { from, log_id, fence, top });
            }
            Body::Witness(body, _) => add(&mut self.witnesses, (at, body.joiner.get())),
            _ => {}
        }
    }

    /// Checks a proposal against phase 1 [Lamport01 §2.2, P2c].
    ///
    /// # Errors
    /// When no majority has shown that lower ballots cannot choose another batch.
    pub fn allows_proposal(&self, packet: &Packet<'_>, batches: &Batches) -> Checked {
        let Body::Phase2a(body, batch) = packet.body else { return Ok(()) };
        let (instance, ballot) = (body.instance.get(), body.ballot(packet.sender));
        if batches.get(instance, ballot).is_some() || batches.chosen(instance) == Some(batch.as_bytes()) {
            return Ok(());
        }
        let inherited = batches.last_proposal(instance, batch.as_bytes(), ballot);
        let allows =
            |page: &&PromisePage| page.accepted_in(instance).is_some_and(|accepted| accepted <= inherited);
        let told = self.pages.iter().filter(allows).map(|page| &page.from);
        let (promised, count) = (self.pages.iter().map(|page| &page.from), self.acceptors.len());
        hold!(
            self.campaign == ballot
                && is_quorum(promised, count / 2 + 1)
                && is_quorum(told, count.div_ceil(2)),
            TotalOrder,
            "{packet}: no majority has made promises that allow this batch"
        );
        Ok(())
    }

    /// Checks an acceptor that has just joined without memory. `forgot`: it was a member before.
    ///
    /// # Errors
    /// When too few have helped, or the acceptor has not taken over what they said.
    pub fn allows_joining(&self, who: ProcessId, acceptor: &Acceptor, forgot: bool) -> Checked {
        let known = acceptor.state().membership().lives().all();
        let sees_from = acceptor.blind_until().max(acceptor.complete_until());
        let is_heeded = |answer: &&HelperAnswer| {
            (answer.log_id, answer.fence.incarnation()) == (acceptor.log_id(), acceptor.life())
                && answer.fence <= acceptor.promised()
                && (answer.top <= sees_from || !forgot)
                && answer.from.lives.iter().zip(known).all(|(told, known)| told <= known)
        };
        let heeded = || self.helpers.iter().filter(is_heeded);
        let is_promised = |fence| {
            let helpers = heeded().filter(|answer| answer.fence == fence).map(|answer| &answer.from);
            is_quorum(helpers, self.acceptors.len().div_ceil(2))
        };
        hold!(
            heeded().any(|answer| is_promised(answer.fence)),
            Quorums,
            "{who} joins, but has not taken over the fence, the lives and the top of enough helpers"
        );
        Ok(())
    }

    /// Checks an acceptor that goes on with its memory in a new life.
    ///
    /// # Errors
    /// When too few have confirmed that.
    pub fn allows_resuming(&self, who: ProcessId, life: u64) -> Checked {
        let witnesses = self.witnesses.iter().filter(|(_, confirmed)| *confirmed == life).count();
        hold!(
            witnesses >= self.acceptors.len() / 2,
            Quorums,
            "{who} trusts its memory with {witnesses} witnesses"
        );
        Ok(())
    }
}

impl PromisePage {
    /// The ballot in which the instance was accepted, or zero. `None`: the page does not tell.
    fn accepted_in(&self, instance: u64) -> Option<Ballot> {
        let tells = instance >= self.blind_until && (instance >= self.top || self.covers.contains(instance));
        let run = || self.accepted.iter().find(|(range, _)| range.contains(instance));
        tells.then(|| run().map_or(Ballot::ZERO, |(_, ballot)| *ballot))
    }
}

impl Respondent {
    /// Whether the two are different acceptors, and neither knew that the other's life was over.
    fn counts_beside(&self, other: &Respondent) -> bool {
        self.at != other.at
            && self.lives.get(other.at) <= Some(&other.life)
            && other.lives.get(self.at) <= Some(&self.life)
    }
}

/// Whether `size` of the respondents count beside each other [DISC17 §3].
fn is_quorum<'a>(respondents: impl Iterator<Item = &'a Respondent>, size: usize) -> bool {
    fn search(candidates: &[&Respondent], size: usize) -> bool {
        size == 0
            || candidates.iter().enumerate().any(|(at, first)| {
                let rest = candidates[at + 1..].iter().copied().filter(|other| first.counts_beside(other));
                search(&rest.collect::<Vec<_>>(), size - 1)
            })
    }
    let mut distinct = Vec::new();
    respondents.for_each(|respondent| add(&mut distinct, respondent));
    search(&distinct, size)
}

fn add<T: PartialEq>(set: &mut Vec<T>, item: T) {
    if !set.contains(&item) {
        set.push(item);
    }
}

#[cfg(test)]
mod tests {
    use super::super::forge::{self, acceptor, ballot, broken, promise, proposal, proposer};
    use super::*;
    use crate::Rule;
    use wire::Run;

    /// Checks a new batch for instance 0 in ballot 2, after these promises.
    fn propose_after(promises: &[Vec<u8>]) -> Checked {
        let mut evidence = Evidence::new(&[1, 2, 3]);
        for bytes in promises {
            evidence.note(ballot(2, 1), &Packet::parse(bytes).unwrap());
        }
        forge::seen(&proposal(proposer(1), 2, 0, 0, "new\n"), |packet| {
            evidence.allows_proposal(packet, &Batches::default())
        })
    }

    #[test]
    fn a_new_batch_needs_a_majority_that_is_sure_to_have_accepted_nothing() {
        let page = |id, blind_until, runs: &[Run]| promise(acceptor(id), ballot(2, 1), 1, blind_until, runs);
        assert_eq!(propose_after(&[page(1, 0, &[]), page(2, 0, &[])]), Ok(()));
        let accepted = [Run::new(Range::new(0, 1), ballot(1, 2))];
        for second in [page(1, 0, &[]), page(2, 1, &[]), page(2, 0, &accepted)] {
            assert_eq!(broken(propose_after(&[page(1, 0, &[]), second])), Rule::TotalOrder);
        }
    }

    #[test]
    fn an_answer_does_not_count_beside_one_that_knows_its_life_to_be_over() {
        let respondent = |at, lives: [u64; 3]| Respondent { at, life: lives[at], lives: lives.into() };
        let all = [respondent(0, [1, 1, 1]), respondent(1, [2, 1, 1]), respondent(2, [2, 1, 1])];
        assert!(!is_quorum(all[..2].iter(), 2));
        assert!(is_quorum(all.iter(), 2));
    }
}
