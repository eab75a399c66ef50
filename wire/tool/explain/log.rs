//! What the capture shows of one log: its proposals, the votes for them, and so its decisions.

use super::roster::Progress;
use super::step::{Decision, EarlierVote, Evidence, Step};
use super::values::Contents;
use crate::dump::SenderId;
use crate::facts::EntryId;
use crate::outline::Outline;
use crate::votes::Stances;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use wire::{Ballot, Kind, Range, Role, Run, flags};

/// How many instances are kept. A leader has at most half as many in flight.
const INSTANCES_MAX: usize = 4096;
/// How many ballots of one instance are told apart. Beyond that, the lowest is forgotten.
const BALLOTS_MAX: usize = 8;
/// How many runs of a campaign's promises are kept.
const REPORTS_MAX: usize = 1024;
/// Of how many acceptors the latest 2b is kept.
const VOTERS_MAX: usize = 64;

/// A batch that the capture holds.
#[derive(Clone)]
pub struct SeenBatch {
    pub contents: Rc<Contents>,
    /// Its entries, and how many values end in them. Both are unknown if the capture has cut it.
    pub entries: Rc<[EntryId]>,
    pub values: Option<u64>,
    /// A hash of its bytes, unless the capture has cut them.
    pub digest: Option<u64>,
    /// It passes the filter for clients.
    pub is_wanted: bool,
}

impl SeenBatch {
    /// Its entries, unless the capture has cut them.
    pub fn known_entries(&self) -> Option<&[EntryId]> {
        self.digest.map(|_| &*self.entries)
    }
}

/// What one ballot has proposed for an instance.
struct Proposal {
    ballot: Ballot,
    /// `None` while the capture has only votes for it.
    batch: Option<SeenBatch>,
    /// Indices of [`Stances`].
    votes: heapless::Vec<u16, 24>,
}

#[derive(Default)]
struct Instance {
    number: u64,
    /// Empty while the place is unused.
    proposals: Vec<Proposal>,
    /// The ballot of the latest decision that was announced.
    decided_in: Option<Ballot>,
}

/// The votes of a 2b.
pub struct Votes {
    /// The sender's index in [`Stances`].
    pub stance: u16,
    pub ballot: Ballot,
    pub ranges: Vec<Range>,
}

/// What a vote has changed.
pub enum VoteEffect {
    /// The acceptor's vote for this instance is new.
    Accepted(u64),
    Decided(Decision),
}

/// The highest ballot whose owner was seen to lead.
#[derive(Default)]
pub struct Leadership {
    pub ballot: Ballot,
    /// The number of the first packet that showed it.
    pub sequence: u64,
    /// When its proposer last sent anything.
    pub heard_ns: i128,
    /// When it last offered the lead to another proposer.
    pub offered_ns: Option<i128>,
    pub has_resigned: bool,
    /// Its latest ack says that it does not lead. Unlike a resignation, that may pass within the ballot.
    pub denies_leading: bool,
}

impl Leadership {
    pub fn process(&self) -> SenderId {
        SenderId { role: Role::Proposer, id: self.ballot.proposer() }
    }

    pub fn hear(&mut self, outline: &Outline, time_ns: i128) {
        const OFFER: u8 = flags::LEADING | flags::WAITING;
        if (outline.sender.role, outline.sender.id) == (Role::Proposer, self.ballot.proposer()) {
            self.heard_ns = time_ns;
            if outline.kind == Kind::Heartbeat && outline.header.flags & OFFER == OFFER {
                self.offered_ns = Some(time_ns);
            } else if outline.kind == Kind::Ack {
                self.denies_leading = outline.header.flags & flags::LEADING == 0;
            }
        }
    }
}

#[derive(Default)]
pub struct Log {
    pub id: u32,
    pub leader: Leadership,
    /// The highest watermark, or start of a phase 1. An election now concerns only the instances from there on.
    pub horizon: u64,
    /// The highest ballot of a 1a.
    pub prepared: Ballot,
    pub stances: Stances,
    /// By learner.
    pub learners: BTreeMap<u16, Progress>,
    /// The first instance without a decision, and since when it is the first.
    pub first_undecided: Option<(u64, i128)>,
    /// A ring of the latest [`INSTANCES_MAX`] instances. Those below `floor` take no more votes.
    instances: Vec<Instance>,
    floor: u64,
    undecided: BTreeSet<u64>,
    /// By acceptor. Most of a 2b repeats the one before.
    latest_votes: BTreeMap<u16, Votes>,
    /// The highest ballot that was promised, and what each acceptor has reported to it.
    promised: Ballot,
    reports: Vec<(u16, Run)>,
    reported_until: u64,
}

impl Log {
    pub fn new(id: u32) -> Log {
        Log { id, ..Log::default() }
    }

    /// What this ballot has proposed for an instance, if the capture has shown it.
    pub fn batch(&self, instance: u64, ballot: Ballot) -> Option<&SeenBatch> {
        let mut proposals = self.proposals(instance).iter();
        proposals.find(|proposal| proposal.ballot == ballot)?.batch.as_ref()
    }

    pub fn holds(&self, instance: u64) -> bool {
        !self.proposals(instance).is_empty()
    }

    fn proposals(&self, instance: u64) -> &[Proposal] {
        let slot = self.instances.get(place(instance)).filter(|slot| slot.number == instance);
        slot.map_or(&[], |slot| &slot.proposals)
    }

    /// The instances that have a proposal or a vote, but no decision.
    pub fn undecided(&self) -> impl Iterator<Item = u64> {
        self.undecided.range(self.horizon..).copied()
    }

    /// Restarts the clock of [`Log::first_undecided`] if the latest packet has changed that instance.
    pub fn note_time(&mut self, time_ns: i128) {
        let first = self.undecided().next();
        if first != self.first_undecided.map(|(instance, _)| instance) {
            self.first_undecided = first.map(|instance| (instance, time_ns));
        }
    }

    /// The highest ballot that the capture shows for an instance, and the acceptors that have voted in it.
    pub fn latest_votes_for(&self, instance: u64) -> Option<(Ballot, BTreeSet<u16>)> {
        let proposal = self.proposals(instance).last()?;
        Some((proposal.ballot, proposal.votes.iter().map(|stance| self.stances.voter(*stance).0).collect()))
    }

    pub fn propose(&mut self, instance: u64, ballot: Ballot, batch: SeenBatch) {
        if self.hold(instance) {
            proposal_of(&mut self.instances[place(instance)].proposals, ballot).batch = Some(batch);
        }
    }

    /// Counts the votes of a 2b that earlier packets did not have.
    pub fn vote(&mut self, acceptor: u16, votes: Votes) -> Vec<VoteEffect> {
        let before = self.latest_votes.remove(&acceptor);
        let before = before.filter(|before| (before.stance, before.ballot) == (votes.stance, votes.ballot));
        let known = before.as_ref().map_or(&[][..], |before| &before.ranges);
        // A range can name billions of instances, so a packet is read only as far as can be counted.
        let (mut effects, mut budget) = (Vec::new(), INSTANCES_MAX);
        for range in &votes.ranges {
            let mut instance = range.first.max(self.floor);
            while instance < range.until && budget > 0 {
                let next = known.get(known.partition_point(|known| known.until <= instance));
                if let Some(known) = next.filter(|known| known.contains(instance)) {
                    instance = known.until;
                } else {
                    self.count(instance, &votes, &mut effects);
                    (instance, budget) = (instance + 1, budget - 1);
                }
            }
        }
        if self.latest_votes.len() < VOTERS_MAX {
            self.latest_votes.insert(acceptor, votes);
        }
        effects
    }

    fn count(&mut self, instance: u64, votes: &Votes, effects: &mut Vec<VoteEffect>) {
        let Votes { stance, ballot, .. } = *votes;
        if !self.hold(instance) {
            return;
        }
        let slot = &mut self.instances[place(instance)];
        let proposal = proposal_of(&mut slot.proposals, ballot);
        let is_repeated =
            proposal.votes.iter().any(|other| self.stances.voter(*other) == self.stances.voter(stance));
        if proposal.votes.contains(&stance) || proposal.votes.push(stance).is_err() {
            return;
        }
        if !is_repeated {
            effects.push(VoteEffect::Accepted(instance));
        }
        if slot.decided_in.is_none_or(|earlier| earlier < ballot)
            && let Some(majority) = self.stances.majority(&proposal.votes)
        {
            let evidence = Evidence::Votes { majority: Some(majority), is_repeat: slot.decided_in.is_some() };
            effects.push(VoteEffect::Decided(Decision { instance, ballot, evidence }));
            slot.decided_in = Some(ballot);
            self.undecided.remove(&instance);
        }
    }

    /// Returns the next decision that a leader's watermark reveals.
    pub fn decide_below(&mut self, ballot: Ballot, until: u64) -> Option<Decision> {
        let instance = self.undecided.first().copied().filter(|instance| *instance < until)?;
        self.undecided.pop_first();
        self.instances[place(instance)].decided_in = Some(ballot);
        Some(Decision { instance, ballot, evidence: Evidence::Watermark { leader: ballot.proposer() } })
    }

    /// Notes what an acceptor has reported with its promise.
    pub fn report(&mut self, acceptor: u16, promised: Ballot, runs: &[Run]) {
        if promised > self.promised {
            (self.promised, self.reported_until) = (promised, 0);
            self.reports.clear();
        }
        for run in runs.iter().filter(|_| promised == self.promised) {
            let is_known = |(id, known): &(u16, Run)| *id == acceptor && known.range() == run.range();
            if self.reports.len() < REPORTS_MAX && !self.reports.iter().any(is_known) {
                self.reports.push((acceptor, *run));
                self.reported_until = self.reported_until.max(run.range().until);
            }
        }
    }

    /// The vote with the highest ballot that the promises of `ballot` have reported for this instance.
    pub fn earlier_vote(&self, instance: u64, ballot: Ballot) -> Option<EarlierVote> {
        if ballot != self.promised || instance >= self.reported_until {
            return None;
        }
        let reports = || self.reports.iter().filter(|(_, run)| run.range().contains(instance));
        let highest = reports().map(|(_, run)| run.ballot.get()).max().filter(|highest| *highest < ballot)?;
        let acceptors = reports().filter(|(_, run)| run.ballot.get() == highest).map(|(id, _)| *id).collect();
        let digest = |ballot| self.batch(instance, ballot)?.digest;
        let is_same = digest(highest).zip(digest(ballot)).map(|(earlier, now)| earlier == now);
        Some(EarlierVote { acceptors, ballot: highest, is_same })
    }

    /// The votes of lower ballots for other batches than the one that `ballot` has decided.
    pub fn abandoned(&self, instance: u64, ballot: Ballot) -> Vec<Step> {
        let abandoned = |proposal: &Proposal| {
            let (batch, decided) = (proposal.batch.as_ref()?, self.batch(instance, ballot)?);
            let voters = proposal.votes.iter().map(|stance| self.stances.voter(*stance).0);
            (batch.digest? != decided.digest? && !proposal.votes.is_empty()).then(|| Step::Abandoned {
                instance,
                ballot: proposal.ballot,
                acceptors: voters.collect(),
                contents: batch.contents.clone(),
            })
        };
        self.proposals(instance)
            .iter()
            .filter(|proposal| proposal.ballot < ballot)
            .filter_map(abandoned)
            .collect()
    }

    /// Gives an instance its place in the ring, where it begins undecided. Returns false if it is forgotten.
    fn hold(&mut self, instance: u64) -> bool {
        self.instances.resize_with(self.instances.len().max(place(instance) + 1), Instance::default);
        let slot = &mut self.instances[place(instance)];
        if instance < self.floor {
            return false;
        }
        if slot.number < instance && !slot.proposals.is_empty() {
            self.undecided.remove(&slot.number);
            self.floor = self.floor.max(slot.number + 1);
            slot.proposals.clear();
        }
        if slot.proposals.is_empty() {
            (slot.number, slot.decided_in) = (instance, None);
            self.undecided.insert(instance);
        }
        slot.number == instance
    }
}

fn place(instance: u64) -> usize {
    instance as usize % INSTANCES_MAX
}

/// The entry of a ballot among an instance's proposals, which ascend.
fn proposal_of(proposals: &mut Vec<Proposal>, ballot: Ballot) -> &mut Proposal {
    if proposals.iter().all(|proposal| proposal.ballot != ballot) {
        if proposals.len() == BALLOTS_MAX {
            proposals.remove(0);
        }
        proposals.reserve_exact(1);
        proposals.push(Proposal { ballot, batch: None, votes: heapless::Vec::new() });
        proposals.sort_unstable_by_key(|proposal| proposal.ballot);
    }
    let at = proposals.partition_point(|proposal| proposal.ballot < ballot);
    &mut proposals[at]
}
