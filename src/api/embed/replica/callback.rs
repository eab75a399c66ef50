//! Turns a panic of the state machine into a failure that names the callback.

use crate::embed::{Failure, FailureKind};
use std::panic::{self, AssertUnwindSafe};

pub fn run<T>(name: &str, callback: impl FnOnce() -> T) -> Result<T, Failure> {
    panic::catch_unwind(AssertUnwindSafe(callback)).map_err(|_| failed(name))
}

fn failed(name: &str) -> Failure {
    Failure::new(FailureKind::StateMachine, format!("the state machine failed in `{name}`"))
}
