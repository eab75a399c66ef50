//! The failure tolerance: how many more nodes may fail (invariant 25).
//!
//! Watchers compute it from the status of each process, and the leader from the answers to its questions. So
//! `paxos status`, `paxos ready --spare`, promotions and the guards of member changes apply one rule.

use alloc::vec::Vec;
use wire::{Agreement, ReplicaReport, ServiceName};

/// How many more may fail, whichever they are. `None`: too many have failed already.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tolerance {
    /// Nodes, before the cluster stops deciding.
    pub voters: Option<usize>,
    /// Replicas of each service, before none answers.
    pub services: Vec<(ServiceName, Option<usize>)>,
}

/// The majorities that can form among one set of voters.
#[derive(Clone, Debug)]
pub struct Quorums {
    voters: Vec<u16>,
    /// Bit i: the i-th voter runs, has caught up, and has space.
    sound: u16,
    candidates: Vec<Candidate>,
}

/// A proposer that could lead. Both fields have a bit for each voter.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    /// The voter that it fails with; 0 for a separate process.
    node: u16,
    hears: u16,
}

impl Quorums {
    /// Takes the id of each voter, and whether it runs, has caught up, and has space.
    pub fn new(voters: impl IntoIterator<Item = (u16, bool)>) -> Quorums {
        let (voters, sound): (Vec<u16>, Vec<bool>) = voters.into_iter().unzip();
        Quorums { voters, sound: mask(sound), candidates: Vec::new() }
    }

    /// Adds a proposer that could lead. `node` is the voter whose process it shares. A process believes only
    /// senders that answer it, so hearing a voter proves a link in both directions.
    pub fn add_candidate(&mut self, node: Option<u16>, hears: impl Fn(u16) -> bool) {
        self.candidates.push(Candidate { node: self.those(|id| Some(id) == node), hears: self.those(hears) });
    }

    /// Whether this voter runs, has caught up, and has space.
    pub fn counts(&self, voter: u16) -> bool {
        self.sound & self.those(|id| id == voter) != 0
    }

    /// Whether the cluster still decides without these voters.
    pub fn survives(&self, failed: &[u16]) -> bool {
        self.leaders(self.those(|id| failed.contains(&id))).next().is_some()
    }

    /// One less than the fewest failures that stop the cluster. A separate proposer counts as one.
    pub fn tolerance(&self) -> Option<usize> {
        let most = best(self.voters.len()) + 1;
        let sets = (0..=self.those(|_| true)).filter(|failed| failed.count_ones() as usize <= most);
        // Whoever could still lead must fail too.
        sets.map(|failed| failed.count_ones() as usize + self.leaders(failed).count()).min()?.checked_sub(1)
    }

    fn leaders(&self, failed: u16) -> impl Iterator<Item = &Candidate> {
        self.candidates.iter().filter(move |candidate| {
            let votes = (candidate.hears & self.sound & !failed).count_ones() as usize;
            candidate.node & failed == 0 && 2 * votes > self.voters.len()
        })
    }

    fn those(&self, holds: impl Fn(u16) -> bool) -> u16 {
        mask(self.voters.iter().map(|id| holds(*id)))
    }
}

/// The tolerance of so many healthy voters.
pub fn best(voters: usize) -> usize {
    voters.saturating_sub(1) / 2
}

/// The tolerance of a service, from the recent reports of its replicas. A recorded save does not count, because
/// its disk may be gone.
pub fn of_service<'a>(reports: impl IntoIterator<Item = &'a ReplicaReport>) -> Option<usize> {
    let answers = |report: &&ReplicaReport| report.is_ready == 1 && report.agreement() != Agreement::Diverged;
    reports.into_iter().filter(answers).count().checked_sub(1)
}

/// Sets bit i if the i-th item is true.
pub(crate) fn mask(items: impl IntoIterator<Item = bool>) -> u16 {
    items.into_iter().enumerate().fold(0, |bits, (at, is_set)| bits | u16::from(is_set) << at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: u16, unsound: &[u16], cuts: &[[u16; 2]]) -> Quorums {
        let mut quorums = Quorums::new((1..=count).map(|id| (id, !unsound.contains(&id))));
        for id in 1..=count {
            quorums.add_candidate(Some(id), |other| !cuts.contains(&[id.min(other), id.max(other)]));
        }
        quorums
    }

    #[test]
    fn each_faulty_voter_costs_one() {
        for count in 1..=15 {
            assert_eq!(nodes(count, &[], &[]).tolerance(), Some(best(count.into())));
            assert_eq!(nodes(count, &[1], &[]).tolerance(), best(count.into()).checked_sub(1));
        }
    }

    #[test]
    fn a_voter_that_reaches_only_one_node_makes_that_node_indispensable() {
        let quorums = nodes(4, &[], &[[2, 4], [3, 4]]);
        assert_eq!(
            (quorums.tolerance(), quorums.survives(&[1]), quorums.survives(&[2])),
            (Some(0), false, true)
        );
        assert_eq!(nodes(4, &[], &[[3, 4]]).tolerance(), Some(1));
    }

    #[test]
    fn separate_proposers_may_fail_too() {
        let mut quorums = Quorums::new((1..=3).map(|id| (id, true)));
        for expected in [None, Some(0), Some(1), Some(1)] {
            assert_eq!((quorums.tolerance(), quorums.survives(&[1])), (expected, expected.is_some()));
            quorums.add_candidate(None, |_| true);
        }
    }
}
