//! Turns a panic or an error of the state machine into a failure that names the callback.

use crate::embed::{Failure, FailureKind};
use paxos_replica::Service;
use paxos_replica::service::Machine;
use std::panic::{self, AssertUnwindSafe};

pub fn run<T>(name: &str, callback: impl FnOnce() -> T) -> Result<T, Failure> {
    panic::catch_unwind(AssertUnwindSafe(callback)).map_err(|_| failed(name, ""))
}

pub fn end_batch(service: &mut Service<impl Machine>) -> Result<(), Failure> {
    let name = "on_batch_end";
    run(name, || service.end_batch())?.map_err(|error| failed(name, &format!(": {error}")))
}

fn failed(name: &str, reason: &str) -> Failure {
    Failure::new(FailureKind::StateMachine, format!("the state machine failed in `{name}`{reason}"))
}
