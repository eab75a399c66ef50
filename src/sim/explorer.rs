//! Runs of an adversary, some of which branch off from earlier ones.
//!
//! States that are hard to reach are seldom reached twice by chance. So a run that reaches a new
//! state is remembered up to there, and later runs go on from that state in other ways. The seeds
//! are parted into families, and only runs of one family branch off from each other. So a seed still
//! gives one run, whatever was run before it.

use super::adversary::Adversary;
use super::chance::Chance;
use super::failure;
use super::layout::Scope;
use super::script::Script;
use super::{Explored, SimulatedRun, Story, Watch, World};

use std::collections::BTreeSet;

/// Seeds of a family.
pub const FAMILY: u64 = 16;
/// Branches that a family remembers.
const BRANCHES: usize = 12;
/// No run branches off after more events, so that runs stay short.
const LATEST: u64 = 10_000;

/// Where later runs may branch off.
struct Branch {
    /// The world's.
    seed: u64,
    /// What happened until then.
    script: Script,
    adversary: Adversary,
}

/// Explores one seed after the other.
#[derive(Default)]
pub struct Explorer {
    scope: Scope,
    /// The next seed of the family.
    next: u64,
    branches: Vec<Branch>,
    /// States that the family has reached.
    reached: BTreeSet<u64>,
}

impl Explorer {
    /// An explorer that draws only these layouts.
    pub fn new(scope: Scope) -> Explorer {
        Explorer { scope, ..Explorer::default() }
    }

    /// Lets the adversary of this seed act on a new world. The runs before it in its family are made
    /// first if the last call was not for the seed before.
    pub fn explore(&mut self, seed: u64, story: Story, watch: Watch) -> Explored {
        let first = seed - seed % FAMILY;
        if self.next != seed || seed == first {
            *self = Explorer { next: first, ..Explorer::new(self.scope) };
        }
        while self.next < seed {
            self.run(Story::Untold, Watch::default());
        }
        self.run(story, watch)
    }

    fn run(&mut self, story: Story, watch: Watch) -> Explored {
        let seed = self.next;
        self.next += 1;
        let mut chance = Chance::new(!seed);
        let branch = match self.branches.len() as u64 {
            some @ 1.. if chance.percent(30) => Some(&self.branches[chance.below(some) as usize]),
            _ => None,
        };
        let (world_seed, mut script, mut adversary) = match branch {
            Some(Branch { seed, script, adversary }) => (*seed, script.clone(), adversary.turn(chance)),
            None => (seed, Script::default(), Adversary::new(chance, self.scope)),
        };
        let mut world = World::new(world_seed, story);
        world.watch(watch);
        let mut branches = Vec::new();
        let result = failure::catch(|| {
            world.run(&script)?;
            loop {
                if world.counts().events < LATEST
                    && !self.scope.is_life_cycle // a branch would draw other episodes
                    && adversary.may_turn()
                    && self.reached.insert(world.state())
                {
                    branches.push((script.sentences.len(), adversary.clone()));
                }
                let Some(text) = adversary.next(&world) else { return Ok(()) };
                let sentence = Script::parse(&text)?;
                script.sentences.extend(sentence.sentences.iter().cloned());
                world.run(&sentence)?;
            }
        });
        adversary.coverage.end(&world);
        // The latest are the hardest to reach.
        for (length, adversary) in branches.into_iter().rev().take(BRANCHES / 3) {
            let script = Script { sentences: script.sentences[..length].to_vec() };
            self.branches.push(Branch { seed: world_seed, script, adversary });
        }
        let old = self.branches.len().saturating_sub(BRANCHES);
        self.branches.drain(..old);
        Explored {
            seed: world_seed,
            script,
            run: SimulatedRun { world, result },
            coverage: adversary.coverage,
        }
    }
}
