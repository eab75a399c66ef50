//! The sequential specification of one key, for the linearizability checker porcupine-rs.

use porcupine_rs::{Model, Operation};

pub const KEYS: usize = 3;

/// A missing key has the value 0 and the revision 0.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    Get {
        value: i64,
        revision: u64,
    },
    /// Without a `revision`, the key did not have the `expected` one.
    Put {
        value: i64,
        expected: Option<u64>,
        revision: Option<u64>,
    },
}

#[derive(Clone, Debug)]
pub struct Key;

impl Model for Key {
    type State = (i64, u64);
    type Op = (usize, Access);
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        (0..KEYS).map(|key| history.iter().filter(|each| each.op.0 == key).cloned().collect()).collect()
    }

    fn init() -> (i64, u64) {
        (0, 0)
    }

    fn step(&state: &(i64, u64), &(_, access): &(usize, Access)) -> (bool, (i64, u64)) {
        let matches = |expected: Option<u64>| expected.is_none_or(|expected| expected == state.1);
        match access {
            Access::Get { value, revision } => ((value, revision) == state, state),
            Access::Put { value, expected, revision: Some(new) } => {
                (matches(expected) && new > state.1, (value, new))
            }
            Access::Put { expected, .. } => (!matches(expected), state),
        }
    }
}
