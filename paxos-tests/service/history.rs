//! The sequential specification of the registers, for the linearizability checker porcupine-rs.

use crate::process::TIMEOUT;
use crate::registers::KEYS;
use porcupine_rs::{CheckResult, Model, Operation};
use std::collections::HashSet;
use std::path::Path;

/// A read or a swap of one register. No two swaps write the same value.
#[derive(Clone, Debug)]
pub struct Access {
    pub key: usize,
    /// `None` if no reply came.
    pub seen: Option<u64>,
    pub written: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct Register;

impl Model for Register {
    type State = u64;
    type Op = Access;
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        (0..KEYS).map(|key| history.iter().filter(|each| each.op.key == key).cloned().collect()).collect()
    }

    fn init() -> u64 {
        0
    }

    fn step(value: &u64, access: &Access) -> (bool, u64) {
        (access.seen.is_none_or(|seen| seen == *value), access.written.unwrap_or(*value))
    }
}

/// Panics unless the checker comes to this verdict, and then leaves a picture in `history.html`.
#[track_caller]
pub fn assert_verdict(mut history: Vec<Operation<Register>>, expected: CheckResult) {
    // An unanswered swap whose value nobody saw can always take effect last. Leaving it out does not
    // change the verdict, and halves the search.
    let seen: HashSet<u64> = history.iter().filter_map(|each| each.op.seen).collect();
    history
        .retain(|each| each.op.seen.is_some() || each.op.written.is_some_and(|value| seen.contains(&value)));
    let verdict = porcupine_rs::check_operations_timeout(&history, TIMEOUT);
    if verdict != expected {
        let (_, info) = porcupine_rs::check_operations_info_timeout(&history, TIMEOUT);
        porcupine_rs::visualize_path(&info, Path::new("history.html")).unwrap();
        panic!("the history is {verdict:?}, not {expected:?}; see history.html");
    }
}
