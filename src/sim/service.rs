//! The parts of a simulated service that need no network: its state machine, its callers, its
//! snapshot directory, and the plain [`model`] with which all of them are compared.
//!
//! The state machine is the built-in [`probe`], or a user's: see [`examine`].

pub(crate) mod callers;
pub(crate) mod directory;
pub(crate) mod events;
pub(crate) mod failing;
pub(crate) mod model;
pub(crate) mod probe;
mod replay;
pub(crate) mod storage;
pub(crate) mod subject;
pub(crate) mod typed;

pub use model::DIFFERENCE;
pub use replay::Transcript;
pub use subject::{Release, Snapshot, Subject, Workload};

use crate::adversary::Adversary;
use crate::{Chance, Failure, Script, Story, World, failure};
use std::rc::Rc;

/// Runs three nodes with a user's state machine through their faults, and replays their order.
///
/// # Errors
/// When the same command has different effects, or the run fails in any other way.
pub fn examine(seed: u64, workload: Rc<dyn Workload>) -> Result<Transcript, Failure> {
    let mut world = World::new(seed, Story::Untold);
    world.service.workload = Some(workload);
    let mut adversary = Adversary::of_user(Chance::new(!seed));
    failure::catch(|| {
        while let Some(text) = adversary.next(&world) {
            world.run(&Script::parse(&text)?)?;
        }
        Ok(())
    })?;
    let transcript = Transcript(world.service.model);
    transcript.replay().map(|()| transcript)
}
