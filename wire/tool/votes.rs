//! Counts the votes in a capture, to find out when a quorum has accepted an instance.

use std::collections::BTreeMap;
use wire::judge::instances::{Stance, Vote, together};
use wire::{Ballot, LIVES_MAX, ProcessId, RangeRecord};
use zerocopy::byteorder::big_endian::U64;

/// How many instances are counted at once. Acceptors repeat their votes until an instance is
/// decided, so only the newest instances matter.
pub const INSTANCES_MAX: usize = 1 << 14;

/// Counts distinct acceptors per instance and ballot. Of more than [`INSTANCES_MAX`] instances it
/// forgets the lowest.
#[derive(Default)]
pub struct VoteCounter {
    watched: BTreeMap<u64, InstanceVotes>,
    /// Votes for instances below are ignored.
    floor: u64,
    /// The acceptors that voted, and the number of acceptors according to the packets.
    acceptors: Vec<u16>,
    told: usize,
}

/// The votes for one instance.
#[derive(Clone, Copy, Default)]
struct InstanceVotes {
    ballot: Ballot,
    /// Bit i stands for `VoteCounter::acceptors[i]`.
    voters: u32,
    chosen: bool,
}

/// A vote that no earlier packet contained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewVote {
    pub instance: u64,
    /// It is the first vote for the instance in this ballot.
    pub first: bool,
    /// It completes the first quorum for the instance.
    pub chosen: bool,
}

impl VoteCounter {
    /// The size of a majority. If more acceptors voted than packets mention, those that voted
    /// count.
    pub fn quorum(&self) -> usize {
        self.told.max(self.acceptors.len()) / 2 + 1
    }

    /// Counts a 2b that names the lives of `lives` acceptors. Returns its new votes.
    pub fn hear(
        &mut self,
        acceptor: u16,
        ballot: Ballot,
        lives: usize,
        ranges: &[RangeRecord],
    ) -> Vec<NewVote> {
        self.told = self.told.max(lives.min(LIVES_MAX));
        let mut votes = Vec::new();
        let Some(bit) = self.number(acceptor) else { return votes };
        let quorum = self.quorum() as u32;
        // A range can name billions of instances, so a packet is read only as far as can be
        // counted.
        let mut budget = INSTANCES_MAX as u64;
        for range in RangeRecord::all(ranges) {
            let from = range.first.max(self.floor);
            let until = range.until.min(from.saturating_add(budget));
            budget -= until.saturating_sub(from);
            for instance in from..until {
                let count = self.watched.entry(instance).or_default();
                if ballot > count.ballot {
                    (count.ballot, count.voters) = (ballot, 0);
                }
                if ballot < count.ballot || count.voters & 1 << bit != 0 {
                    continue;
                }
                let first = count.voters == 0;
                count.voters |= 1 << bit;
                let chosen = !count.chosen && count.voters.count_ones() >= quorum;
                count.chosen |= chosen;
                votes.push(NewVote { instance, first, chosen });
            }
            while self.watched.len() > INSTANCES_MAX {
                if let Some((instance, _)) = self.watched.pop_first() {
                    self.floor = instance + 1;
                }
            }
        }
        votes
    }

    /// The index of an acceptor, unless there are more than [`LIVES_MAX`].
    fn number(&mut self, acceptor: u16) -> Option<usize> {
        let known = self.acceptors.iter().position(|known| *known == acceptor);
        if known.is_none() && self.acceptors.len() < LIVES_MAX {
            self.acceptors.push(acceptor);
            return Some(self.acceptors.len() - 1);
        }
        known
    }
}

/// How many stances are told apart. The votes of further ones are not counted.
const STANCES_MAX: usize = 4096;

/// What the acceptors were when they voted. It counts votes as `wire check` does: a vote of a life that another
/// voter knows to be over adds nothing.
#[derive(Default)]
pub struct Stances(Vec<Stance>);

impl Stances {
    /// The index of the stance from which a 2b speaks.
    pub fn note(&mut self, sender: ProcessId, life: u64, lives: &[U64]) -> Option<u16> {
        let stance = Stance {
            acceptor: sender.id,
            incarnation: sender.incarnation,
            life,
            lives: lives.iter().take(LIVES_MAX).map(|life| life.get()).collect(),
            index: lives.iter().position(|known| known.get() == life),
        };
        let at = self.0.iter().rposition(|known| *known == stance).unwrap_or(self.0.len());
        if at == self.0.len() && at < STANCES_MAX {
            self.0.push(stance);
        }
        (at < STANCES_MAX).then_some(at as u16)
    }

    /// The acceptor that has taken a stance, and its life.
    pub fn voter(&self, stance: u16) -> (u16, u64) {
        let stance = &self.0[usize::from(stance)];
        (stance.acceptor, stance.life)
    }

    /// The majority among the votes for one proposal, if there is one.
    pub fn majority(&self, votes: &[u16]) -> Option<Majority> {
        let stance = |at: &u16| &self.0[usize::from(*at)];
        // Only a voter that finds itself in its list of lives shows how many acceptors there are.
        let counted = || votes.iter().filter(|at| stance(at).index.is_some());
        let acceptors = counted().map(|at| stance(at).lives.len()).max()?;
        if votes.len() <= acceptors / 2 {
            return None;
        }
        let votes: Vec<Vote> = counted().map(|at| Vote::new(*at, 0)).collect();
        let mut voters = together(&votes, &self.0);
        voters.sort_unstable();
        (voters.len() > acceptors / 2).then_some(Majority { voters, acceptors })
    }
}

/// The acceptors that have chosen a proposal, and how many acceptors there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Majority {
    pub voters: heapless::Vec<u16, 12>,
    pub acceptors: usize,
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::Range;

    fn hear(votes: &mut VoteCounter, acceptor: u16, ballot: u64, range: Range) -> Vec<NewVote> {
        votes.hear(acceptor, Ballot::new(ballot, 1, 1), 3, &[RangeRecord::new(range)])
    }

    #[test]
    fn a_majority_of_distinct_acceptors_in_one_ballot_chooses_once() {
        let mut votes = VoteCounter::default();
        let seven = Range::new(7, 8);
        let vote = |first, chosen| [NewVote { instance: 7, first, chosen }];
        assert_eq!(hear(&mut votes, 1, 1, seven), vote(true, false));
        assert_eq!(hear(&mut votes, 1, 1, seven), [], "it says so again");
        assert_eq!(hear(&mut votes, 2, 2, seven), vote(true, false), "another ballot");
        assert_eq!(hear(&mut votes, 3, 1, seven), [], "an old ballot");
        assert_eq!(hear(&mut votes, 3, 2, seven), vote(false, true));
        assert_eq!(hear(&mut votes, 1, 2, seven), vote(false, false));
        assert_eq!(votes.quorum(), 2);
    }

    #[test]
    fn no_range_makes_it_grow_without_end() {
        let mut votes = VoteCounter::default();
        hear(&mut votes, 1, 1, Range::new(0, u64::MAX - 1));
        hear(&mut votes, 2, 1, Range::new(u64::MAX - 70_000, u64::MAX - 1));
        hear(&mut votes, 3, 1, Range::new(u64::MAX - 2, u64::MAX - 1));
        assert!(votes.watched.len() <= INSTANCES_MAX);
    }
}
