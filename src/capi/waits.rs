//! Waits for readiness, leadership, failure, or a condition on the state.

use crate::machine::Machine;
use crate::node::paxos_node;
use crate::outcome::{Fault, guard};
use crate::replica::{paxos_replica, with};
use crate::{arg, patience};
use std::ffi::{c_int, c_void};

/// Waits until the replica is ready, as `paxos_replica_status` would show.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_wait_ready(replica: *const paxos_replica, timeout_ms: i64) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.wait_ready(patience(timeout_ms))) }
}

/// Waits until the replica has ended, and returns the error that says why, or else `PAXOS_TIMED_OUT`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_wait_failure(replica: *const paxos_replica, timeout_ms: i64) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| Err(replica.wait_failure(patience(timeout_ms))?.into_error())) }
}

/// Like `paxos_read`, but calls `holds` again after later commands and timers, until it returns other than 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_wait_until(
    replica: *const paxos_replica,
    timeout_ms: i64,
    holds: Option<extern "C" fn(context: *mut c_void, argument: *mut c_void) -> c_int>,
    argument: *mut c_void,
) -> c_int {
    let Some(holds) = holds else { return guard(|| Err(Fault::null("holds"))) };
    let look = |machine: &Machine| {
        let mut found = None;
        machine.look(|context| found = (holds(context, argument) != 0).then_some(()));
        found
    };
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.wait_until(patience(timeout_ms), look)) }
}

/// Waits until the node leads, or with `is_leader` 0 until it does not. A deposed leader learns of that late,
/// so this gives no mutual exclusion.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_wait_leadership(
    node: *const paxos_node,
    is_leader: c_int,
    timeout_ms: i64,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        node.wait_leadership(is_leader != 0, patience(timeout_ms))
            .map_err(|error| Fault::of(error, node.failure()))
    })
}

/// Waits until the node has ended, and returns the error that says why, or else `PAXOS_TIMED_OUT`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_node_wait_failure(node: *const paxos_node, timeout_ms: i64) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let node = unsafe { &arg(node, "node")?.0 };
        Err(node.wait_failure(patience(timeout_ms)).map_or_else(|error| Fault::of(error, None), Fault::from))
    })
}
