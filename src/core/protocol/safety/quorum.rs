//! Quorums: which acceptors voted for what, in which ballot.
//!
//! A quorum counts distinct acceptors of the configured set, never packets. Of each acceptor it
//! counts only what it said in a life that nobody knows to be over [DISC17 §3]. Votes are ranges,
//! so a vote for two hundred instances costs as much as a vote for one.

use alloc::boxed::Box;
use alloc::vec;

use crate::limits::{ACCEPTORS_MAX, VOTES_CROWDED};
use wire::{Ballot, MemberList, RANGES_MAX, Range};
use zerocopy::byteorder::big_endian::U64;

/// The acceptors that vote in one [epoch](super::epochs).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Acceptors {
    ids: heapless::Vec<u16, ACCEPTORS_MAX>,
    epoch: u16,
}

impl Acceptors {
    /// Those of the first epoch.
    ///
    /// # Panics
    /// When there are none, more than [`ACCEPTORS_MAX`], or they do not ascend: the configuration
    /// checks that.
    pub fn new(ids: &[u16]) -> Acceptors {
        assert!(!ids.is_empty() && ids.is_sorted_by(|a, b| a < b));
        Acceptors {
            ids: heapless::Vec::from_slice(ids).expect("no more acceptors than the maximum"),
            epoch: 0,
        }
    }

    /// The voters of a list.
    #[inline]
    pub fn of(list: &MemberList) -> Acceptors {
        Acceptors { ids: list.voters().map(|node| node.id).collect(), epoch: list.epoch }
    }

    pub fn epoch(&self) -> u16 {
        self.epoch
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Any two majorities share an acceptor.
    #[inline]
    pub fn majority(&self) -> usize {
        self.ids.len() / 2 + 1
    }

    /// The place of an acceptor in the set; `None` for a stranger.
    #[inline]
    pub fn index(&self, id: u16) -> Option<usize> {
        self.ids.iter().position(|own| *own == id)
    }

    /// How many of the *others* must help an acceptor that lost its memory. That many include a
    /// member of every quorum that the acceptor was part of.
    pub fn helpers(&self) -> usize {
        self.ids.len().saturating_sub(1) / 2 + 1
    }

    /// How many of the *others* must confirm that they never helped a later life of an acceptor
    /// that remembers an earlier one. That many include a member of every set of helpers.
    pub fn witnesses(&self) -> usize {
        self.ids.len() - self.helpers().min(self.ids.len())
    }

    pub fn ids(&self) -> &[u16] {
        &self.ids
    }
}

/// The latest known life of each acceptor. A life is a memory without a gap. An acceptor that lost
/// its memory begins another life, with a larger number.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lives(heapless::Vec<u64, ACCEPTORS_MAX>);

impl Lives {
    /// No life is known yet.
    pub fn new(acceptors: &Acceptors) -> Lives {
        Lives(acceptors.ids().iter().map(|_| 0).collect())
    }

    #[inline]
    pub fn of(&self, acceptor: usize) -> u64 {
        self.0[acceptor]
    }

    pub fn all(&self) -> &[u64] {
        &self.0
    }

    /// Whether this life of an acceptor is known to be over.
    #[inline]
    pub fn over(&self, acceptor: usize, life: u64) -> bool {
        life < self.0[acceptor]
    }

    /// Somebody knows of this life of an acceptor. Returns whether it is news.
    #[inline]
    pub fn learn(&mut self, acceptor: usize, life: u64) -> bool {
        let news = life > self.0[acceptor];
        self.0[acceptor] = self.0[acceptor].max(life);
        news
    }

    /// Learns all lives that an acceptor knows. A list of another length says nothing.
    pub fn learn_all(&mut self, told: impl ExactSizeIterator<Item = u64>) -> bool {
        let fits = told.len() == self.0.len();
        told.enumerate().filter(|_| fits).fold(false, |news, (at, life)| self.learn(at, life) | news)
    }

    /// As a packet carries them.
    #[inline]
    pub fn records(&self) -> heapless::Vec<U64, ACCEPTORS_MAX> {
        self.0.iter().map(|life| U64::new(*life)).collect()
    }
}

/// The lives in a packet.
#[inline]
pub fn lives(told: &[U64]) -> impl ExactSizeIterator<Item = u64> + '_ {
    told.iter().map(|life| life.get())
}

/// Before, between and behind the ranges of a 2b.
const GAPS_MAX: usize = RANGES_MAX + 1;

/// What one acceptor said in its latest 2b.
#[derive(Clone, Debug, Default)]
struct LatestVotes {
    life: u64,
    incarnation: u64,
    sequence: u64,
    heard: bool,
    ballot: Ballot,
    ranges: heapless::Vec<Range, RANGES_MAX>,
}

impl LatestVotes {
    #[inline]
    fn range_at(&self, ballot: Ballot, instance: u64) -> Option<Range> {
        if self.ballot != ballot {
            return None;
        }
        let at = self.ranges.partition_point(|range| range.until <= instance);
        self.ranges.get(at).copied().filter(|range| range.contains(instance))
    }

    #[inline]
    fn top(&self, ballot: Ballot) -> u64 {
        if self.ballot == ballot { self.ranges.last().map_or(0, |range| range.until) } else { 0 }
    }
}

/// The latest votes of every acceptor.
pub struct VoteTally {
    epoch: u16,
    majority: usize,
    votes: Box<[LatestVotes]>,
    lives: Lives,
    /// A range that was found chosen in this ballot. Acceptors take no vote back, so it stays
    /// chosen.
    chosen: (Ballot, Range),
}

impl VoteTally {
    pub fn new(acceptors: &Acceptors) -> VoteTally {
        VoteTally {
            epoch: acceptors.epoch(),
            majority: acceptors.majority(),
            votes: vec![LatestVotes::default(); acceptors.len()].into_boxed_slice(),
            lives: Lives::new(acceptors),
            chosen: (Ballot::ZERO, Range::default()),
        }
    }

    /// Only ballots of this epoch may be counted.
    pub fn epoch(&self) -> u16 {
        self.epoch
    }

    #[inline]
    pub fn lives(&self) -> &Lives {
        &self.lives
    }

    /// Learns which lives an acceptor knows of, and drops the votes of lives that are over. What a
    /// majority accepted before any of its members knew better stays chosen. An acceptor whose own
    /// life is over still tells the truth about the lives of others. Returns whether its own life
    /// goes on.
    pub fn live(&mut self, acceptor: usize, life: u64, told: impl ExactSizeIterator<Item = u64>) -> bool {
        let news = self.lives.learn(acceptor, life);
        if self.lives.learn_all(told) || news {
            for (at, votes) in self.votes.iter_mut().enumerate() {
                if self.lives.over(at, votes.life) {
                    *votes = LatestVotes::default();
                }
            }
        }
        !self.lives.over(acceptor, life)
    }

    /// Takes a 2b: in `ballot`, this acceptor accepted all of `ranges`. A packet that is older than
    /// the latest, or of a lower ballot, changes nothing. Returns whether it was news.
    pub fn vote(
        &mut self,
        acceptor: usize,
        (incarnation, sequence): (u64, u64),
        ballot: Ballot,
        ranges: impl Iterator<Item = Range>,
    ) -> bool {
        let life = self.lives.of(acceptor);
        let votes = &mut self.votes[acceptor];
        let older = votes.heard && incarnation == votes.incarnation && sequence <= votes.sequence;
        if older || ballot < votes.ballot {
            return false;
        }
        (votes.heard, votes.life, votes.incarnation, votes.sequence, votes.ballot) =
            (true, life, incarnation, sequence, ballot);
        votes.ranges.clear();
        votes.ranges.extend(ranges.take(RANGES_MAX));
        true
    }

    /// The end of the range, beginning with `instance`, that a majority accepted in `ballot`. All
    /// of that range is chosen [Lamport01 §2.2]. Returns `instance` itself if it is not chosen.
    #[inline]
    pub fn chosen_until(&mut self, ballot: Ballot, instance: u64) -> u64 {
        if self.chosen.0 == ballot && self.chosen.1.contains(instance) {
            return self.chosen.1.until;
        }
        self.find_chosen(ballot, instance)
    }

    fn find_chosen(&mut self, ballot: Ballot, instance: u64) -> u64 {
        let (mut ends, mut count) = ([0; ACCEPTORS_MAX], 0);
        for range in self.votes.iter().filter_map(|votes| votes.range_at(ballot, instance)) {
            ends[count] = range.until;
            count += 1;
        }
        let ends = &mut ends[..count];
        if ends.len() < self.majority {
            return instance;
        }
        ends.sort_unstable_by(|a, b| b.cmp(a));
        let until = ends[self.majority - 1];
        self.chosen = (ballot, Range::new(instance, until));
        until
    }

    /// How many acceptors accepted this instance in this ballot.
    pub fn count(&self, ballot: Ballot, instance: u64) -> usize {
        self.votes.iter().filter(|votes| votes.range_at(ballot, instance).is_some()).count()
    }

    pub fn has_vote(&self, acceptor: usize, ballot: Ballot, instance: u64) -> bool {
        self.votes[acceptor].range_at(ballot, instance).is_some()
    }

    /// The instances of `of` that an acceptor has not voted for in this ballot, ascending. Empty if
    /// its latest vote is of another ballot.
    pub fn left_out(&self, acceptor: usize, ballot: Ballot, of: Range) -> heapless::Vec<Range, GAPS_MAX> {
        let votes = &self.votes[acceptor];
        let mut gaps = heapless::Vec::new();
        if votes.ballot != ballot {
            return gaps;
        }
        let mut first = of.first;
        for range in votes.ranges.iter().filter(|range| range.until > of.first) {
            let until = range.first.min(of.until);
            if first < until {
                let _ = gaps.push(Range::new(first, until)); // there is room: no more than ranges, and the end
            }
            first = range.until;
        }
        if first < of.until {
            let _ = gaps.push(Range::new(first, of.until));
        }
        gaps
    }

    /// Whether a majority of the acceptors cannot take much more. An acceptor can tell only of so
    /// many ranges, so its votes must have few gaps.
    pub fn crowded(&self, ballot: Ballot) -> bool {
        let crowded =
            self.votes.iter().filter(|votes| votes.ballot == ballot && votes.ranges.len() >= VOTES_CROWDED);
        crowded.count() > self.votes.len() - self.majority
    }

    /// One past the highest instance that any acceptor voted for in this ballot.
    #[inline]
    pub fn top(&self, ballot: Ballot) -> u64 {
        self.votes.iter().map(|votes| votes.top(ballot)).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const B1: Ballot = Ballot::new(1, 1, 1);
    const B2: Ballot = Ballot::new(2, 2, 2);

    fn tally() -> VoteTally {
        VoteTally::new(&Acceptors::new(&[1, 2, 3]))
    }

    fn range(first: u64, until: u64) -> impl Iterator<Item = Range> {
        core::iter::once(Range::new(first, until))
    }

    #[test]
    fn a_majority_of_three_is_two_and_of_five_three() {
        assert_eq!(Acceptors::new(&[1]).majority(), 1);
        assert_eq!(Acceptors::new(&[1, 2]).majority(), 2);
        assert_eq!(Acceptors::new(&[1, 2, 3]).majority(), 2);
        assert_eq!(Acceptors::new(&[0, 1, 2, 3, 4]).majority(), 3);
    }

    #[test]
    fn one_acceptor_voting_twice_is_one_vote() {
        let mut tally = tally();
        tally.vote(0, (7, 1), B1, range(0, 5));
        tally.vote(0, (7, 2), B1, range(0, 5));
        assert_eq!(tally.chosen_until(B1, 0), 0);
        tally.vote(1, (7, 1), B1, range(0, 3));
        assert_eq!(tally.chosen_until(B1, 0), 3, "as far as both go");
        tally.vote(2, (7, 1), B1, range(2, 9));
        assert_eq!(tally.chosen_until(B1, 3), 5);
        assert_eq!(tally.chosen_until(B1, 5), 5, "only one went so far");
    }

    #[test]
    fn a_vote_of_a_life_that_another_voter_knows_to_be_over_does_not_count() {
        let mut tally = tally();
        assert!(tally.live(0, 5, [5, 5, 5].into_iter()));
        tally.vote(0, (1, 1), B1, range(0, 9));
        assert!(tally.live(1, 5, [7, 5, 5].into_iter()), "acceptor 0 has begun another life");
        tally.vote(1, (1, 1), B1, range(0, 9));
        assert_eq!(tally.chosen_until(B1, 0), 0);
        assert!(!tally.live(0, 5, [5, 5, 6].into_iter()), "a delayed packet of the former life");
        assert!(
            !tally.live(2, 5, [7, 5, 5].into_iter()),
            "what it knew of another's life holds all the same"
        );
        assert!(tally.live(0, 7, [7, 5, 5].into_iter()));
        tally.vote(0, (2, 1), B1, range(3, 4));
        assert_eq!((tally.chosen_until(B1, 0), tally.chosen_until(B1, 3)), (0, 4));
    }

    #[test]
    fn what_was_chosen_before_anybody_knew_stays_chosen() {
        let mut tally = tally();
        for acceptor in [0, 1] {
            tally.live(acceptor, 5, [5, 5, 5].into_iter());
            tally.vote(acceptor, (1, 1), B1, range(0, 9));
        }
        assert_eq!(tally.chosen_until(B1, 0), 9);
        tally.live(2, 5, [7, 5, 5].into_iter());
        assert_eq!(tally.chosen_until(B1, 0), 9);
    }

    #[test]
    fn lives_of_another_set_of_acceptors_say_nothing() {
        let mut lives = Lives::new(&Acceptors::new(&[1, 2, 3]));
        assert!(!lives.learn_all([9, 9].into_iter()) && lives.all() == [0, 0, 0]);
        assert!(lives.learn_all([0, 9, 0].into_iter()) && lives.over(1, 8) && !lives.over(1, 9));
    }

    #[test]
    fn helpers_meet_every_quorum_of_whom_they_help() {
        for count in 2..=ACCEPTORS_MAX {
            let ids: Vec<u16> = (0..count as u16).collect();
            let acceptors = Acceptors::new(&ids);
            // Its fellow voters, and its helpers, among the others.
            assert!(acceptors.majority() - 1 + acceptors.helpers() > count - 1);
            assert!(acceptors.helpers() < count, "the others can help");
            assert!(acceptors.witnesses() + acceptors.helpers() > count - 1, "witnesses meet all helpers");
        }
    }

    #[test]
    fn votes_of_different_ballots_do_not_add_up() {
        let mut tally = tally();
        tally.vote(0, (7, 1), B1, range(0, 5));
        tally.vote(1, (7, 1), B2, range(0, 5));
        assert_eq!(tally.chosen_until(B1, 0), 0);
        assert_eq!(tally.chosen_until(B2, 0), 0);
        tally.vote(2, (7, 1), B2, range(0, 1));
        assert_eq!(tally.chosen_until(B2, 0), 1);
    }

    #[test]
    fn an_older_packet_or_ballot_changes_nothing() {
        let mut tally = tally();
        assert!(tally.vote(0, (7, 5), B2, range(0, 5)));
        assert!(!tally.vote(0, (7, 5), B2, range(0, 9)), "a duplicate");
        assert!(!tally.vote(0, (7, 4), B2, range(0, 9)), "delayed");
        assert!(!tally.vote(0, (7, 6), B1, range(0, 9)), "of a lower ballot");
        assert_eq!(tally.count(B2, 6), 0);
    }

    #[test]
    fn acceptors_are_crowded_when_no_majority_can_tell_of_many_more_gaps() {
        let gaps = |count: u64| (0..count).map(|at| Range::new(2 * at, 2 * at + 1));
        let mut tally = tally();
        tally.vote(0, (7, 1), B1, gaps(VOTES_CROWDED as u64));
        tally.vote(1, (7, 1), B1, gaps(VOTES_CROWDED as u64 - 1));
        assert!(!tally.crowded(B1), "two of three can");
        tally.vote(1, (7, 2), B1, gaps(VOTES_CROWDED as u64));
        assert!(tally.crowded(B1) && !tally.crowded(B2));
        tally.vote(0, (7, 2), B1, range(0, 500));
        assert!(!tally.crowded(B1), "what was missed has come");
    }

    #[test]
    fn a_vote_leaves_out_what_lies_before_between_and_behind_its_ranges() {
        let mut tally = tally();
        let left_out = |tally: &VoteTally, ballot, first, until| {
            let gaps = tally.left_out(0, ballot, Range::new(first, until));
            gaps.iter().map(|gap| (gap.first, gap.until)).collect::<Vec<_>>()
        };
        tally.vote(0, (7, 1), B1, [Range::new(2, 4), Range::new(5, 6)].into_iter());
        assert_eq!(left_out(&tally, B1, 0, 9), [(0, 2), (4, 5), (6, 9)]);
        assert_eq!(left_out(&tally, B1, 3, 5), [(4, 5)]);
        assert_eq!(left_out(&tally, B1, 1, 2), [(1, 2)]);
        assert_eq!(left_out(&tally, B1, 5, 6), []);
        assert_eq!(left_out(&tally, B1, 8, 8), []);
        assert_eq!(left_out(&tally, B2, 0, 9), [], "of that ballot it says nothing");
        let every_other = (0..RANGES_MAX as u64).map(|at| Range::new(2 * at + 1, 2 * at + 2));
        tally.vote(0, (7, 2), B1, every_other);
        assert_eq!(left_out(&tally, B1, 0, 1000).len(), GAPS_MAX);
        tally.vote(0, (7, 3), B1, [Range::new(2, 4), Range::new(5, 6)].into_iter());
        assert_eq!((tally.top(B1), tally.top(B2)), (6, 0));
    }
}
