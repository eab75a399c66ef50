//! What many runs went through. It tells a reader how much "no failure" means.

use super::adversary::FAULTS;
use super::world::World;
use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

/// What one run, or a sweep of them, went through.
#[derive(Clone, Debug, Default)]
pub struct SweepCoverage {
    runs: u64,
    /// States of clusters, as [`World::state`] numbers them.
    states: BTreeSet<u64>,
    /// By kind of fault: how often it happened.
    faults: BTreeMap<usize, u64>,
    /// Times that another proposer took the lead: in all runs, and at most in one.
    takeovers: (u64, u64),
    /// Acceptors that lost their memory and became members again.
    rejoined: u64,
    /// Instances of the longest log.
    longest: u64,
    /// Who led when the run was looked at last.
    leader: Option<u16>,
}

impl SweepCoverage {
    /// Looks at a world between two sentences.
    pub(super) fn look(&mut self, world: &World) {
        self.states.insert(world.state());
        let leader = world.leaders().next();
        if leader.is_some() && leader != self.leader {
            self.leader = leader;
            self.takeovers.0 += 1;
            self.takeovers.1 += 1;
        }
        self.longest = self.longest.max(world.frontier());
    }

    /// A fault of this kind, by its place in [`FAULTS`], happens now.
    pub(super) fn fault(&mut self, kind: usize) {
        *self.faults.entry(kind).or_default() += 1;
    }

    /// Of a run that branches off here.
    pub(super) fn go_on(&self) -> SweepCoverage {
        SweepCoverage { leader: self.leader, ..SweepCoverage::default() }
    }

    /// The run is over.
    pub(super) fn end(&mut self, world: &World) {
        self.runs = 1;
        self.rejoined = world.rejoined();
    }

    /// Adds another run.
    pub fn add(&mut self, run: &SweepCoverage) {
        self.states.extend(&run.states);
        self.runs += run.runs;
        run.faults.iter().for_each(|(kind, some)| *self.faults.entry(*kind).or_default() += some);
        self.takeovers = (self.takeovers.0 + run.takeovers.0, self.takeovers.1.max(run.takeovers.1));
        self.rejoined += run.rejoined;
        self.longest = self.longest.max(run.longest);
    }
}

/// A few lines, and a table of the faults.
impl fmt::Display for SweepCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SweepCoverage { runs, states, faults, takeovers, rejoined, longest, .. } = self;
        writeln!(f, "{runs} runs reached {} states of their clusters.", states.len())?;
        writeln!(
            f,
            "Another proposer took the lead {} times, at most {} times in a run.",
            takeovers.0, takeovers.1
        )?;
        writeln!(f, "Acceptors that had lost their memory joined again {rejoined} times.")?;
        writeln!(f, "The longest log had {longest} instances.")?;
        writeln!(f, "Faults while clients submitted:")?;
        for (kind, (name, ..)) in FAULTS.iter().enumerate() {
            let count = faults.get(&kind).copied().unwrap_or(0);
            writeln!(f, "{count:>9}  {name}")?;
        }
        Ok(())
    }
}
