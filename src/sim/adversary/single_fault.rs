//! Short storms with a single kind of fault. They show that the adversary can cause each kind in each layout.

use super::{Adversary, ClusterShape, Episode, FAULTS, is_possible};
use crate::{Chance, Layout, Script, Story, World, failure};

/// How many clusters may decline a fault.
const TRIES: u64 = 100;

/// The names of the faults that should be possible in this layout, and that never happen in it.
///
/// # Panics
/// When a run fails. The message has the command that replays it.
pub fn unreached_faults(layout: Layout) -> Vec<&'static str> {
    let is_reached = |kind: usize| (0..TRIES).any(|run| strikes(TRIES * kind as u64 + run, kind, layout));
    let kinds = (0..FAULTS.len()).filter(|kind| is_possible(*kind, layout) && !is_reached(*kind));
    kinds.map(|kind| FAULTS[kind].0).collect()
}

/// Runs one short storm with a single kind of fault. Returns whether the cluster let it happen.
fn strikes(seed: u64, kind: usize, layout: Layout) -> bool {
    let (mut chance, focus) = (Chance::new(seed), Some(FAULTS[kind].1));
    let mut adversary = Adversary::of(ClusterShape::new(&mut chance, focus, layout), focus, chance);
    adversary.faults = (0..FAULTS.len()).map(|other| u64::from(other == kind)).collect();
    (adversary.takeovers, adversary.episodes) = (false, vec![Episode::Storm(2)]);
    let (mut adversary, mut world, mut said) =
        (adversary.begun(), World::new(seed, Story::Untold), Vec::new());
    let mut run = || {
        while let Some(text) = adversary.next(&world) {
            let sentence = Script::parse(&text)?;
            said.push(text);
            world.run(&sentence)?;
        }
        Ok(())
    };
    let result = failure::catch(&mut run);
    assert_eq!(result, Ok(()), "paxos sim --seed {seed} --script \"{}\"", said.join("; "));
    adversary.coverage.faults(kind, layout) > 0
}
