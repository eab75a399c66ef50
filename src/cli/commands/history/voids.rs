//! Finds the commands that the log declares void.

use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_replica::Note;
use paxos_replica::service::{Step, ValueId};
use std::collections::VecDeque;

/// A verdict is recognized if at most this many values lie between it and its command.
const VALUES_KEPT: usize = 250_000;

/// The latest values that no verdict has named yet.
#[derive(Default)]
pub struct RecentValues(VecDeque<(ValueId, Position)>);

impl RecentValues {
    /// Takes the next value, and returns the position of the command that it declares void.
    pub fn find_void(&mut self, origin: &ValueOrigin, value: &[u8]) -> Option<Position> {
        if self.0.len() == VALUES_KEPT {
            self.0.pop_front();
        }
        self.0.push_back((origin.into(), origin.position));
        let note = Note::read_any(origin, value)?;
        let (Note::Void { step, .. } | Note::Passed(step)) = note else { return None };
        let mut values = self.0.iter();
        let at = (step.number == Step::COMMAND).then(|| values.rposition(|(id, _)| *id == step.value))??;
        let (_, position) = self.0.remove(at)?; // Only the first verdict holds.
        matches!(note, Note::Void { .. }).then_some(position)
    }
}
