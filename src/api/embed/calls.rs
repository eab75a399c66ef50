//! Calls in flight, between their callers and a replica. Nothing here knows the state machine.

mod callers;
mod group;
mod pending;
mod wake_list;

pub use callers::{Admitted, CallerState, Callers, Look};
pub use group::Replies;
pub use pending::{PendingCall, PendingCalls};
