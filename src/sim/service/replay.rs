//! Applies the order of a finished run again, and compares replays and restored snapshots with it.

use super::model::Model;
use super::subject::{Image, Live, written};
use crate::{Failure, failure};
use paxos_core::protocol::safety::value_list::ValueOrigin;

/// A snapshot is restored after every so many values, and then continues for as many.
const STRIDE: usize = 7;

/// The values of a run, and what each has done.
pub struct Transcript(pub(super) Model);

impl Transcript {
    /// The order as it would be in a real cluster, with the workload's commands in it.
    pub fn values(&self) -> Vec<(ValueOrigin, Vec<u8>)> {
        (0..self.0.len()).map(|at| self.0.translated(at)).collect()
    }

    /// # Errors
    /// When a state machine does not do what it did in the run.
    pub fn replay(&self) -> Result<(), Failure> {
        failure::catch(|| {
            replay(&self.0);
            Ok(())
        })
    }
}

fn replay(model: &Model) {
    // `lagging` keeps whatever a stride of values has left in it, as a replica does before a transfer.
    let (mut replayed, mut lagging) = (Live::new(model), Live::new(model));
    for from in (0..model.len()).step_by(STRIDE) {
        let (image, view) = (replayed.image(model.state_after(from)), replayed.snapshot());
        let stride = from..model.len().min(from + STRIDE);
        stride.clone().for_each(|at| model.reapply(&mut replayed, at, "a replay"));
        if from == 0 {
            continue;
        }
        let mut fresh = Live::new(model);
        model.restore(&mut fresh, &image, "a new state machine that has restored a snapshot");
        stride
            .clone()
            .for_each(|at| model.reapply(&mut fresh, at, "a state machine that has restored a snapshot"));
        let late = Image { machine: written(view), ..image.clone() };
        model.restore(&mut Live::new(model), &late, "a snapshot that was written while `apply` went on");
        if from.is_multiple_of(3 * STRIDE) {
            model.restore(&mut lagging, &image, "a used state machine that has restored a snapshot");
            stride.for_each(|at| model.reapply(&mut lagging, at, "a used state machine after `restore`"));
        }
    }
}
