//! Counts the votes in a capture, to find out when a quorum has accepted an instance.

use wire::judge::instances::{Stance, Vote, together};
use wire::{LIVES_MAX, ProcessId};
use zerocopy::byteorder::big_endian::U64;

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

    /// The most acceptors that any voter knows. `None` if nobody has voted.
    pub fn acceptors(&self) -> Option<usize> {
        self.0.iter().map(|stance| stance.lives.len()).max().filter(|count| *count > 0)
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
