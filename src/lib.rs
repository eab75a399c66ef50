//! Total-order broadcast for a LAN: Multi-Paxos over UDP/IP multicast.
//!
//! A [`Client`] submits values, and every [`Learner`] receives the same values in the same order. A
//! [`Replica`] applies them to your [`StateMachine`]. All three join the cluster that a [`Config`]
//! describes. [`embed`] has an example.
//!
//! The default feature `cli` adds the program `paxos`. A library user can turn it off. The feature
//! `testing` adds a simulator for your state machine.

#[warn(missing_docs)]
pub mod embed;
#[cfg(feature = "testing")]
#[warn(missing_docs)]
pub mod testing;

pub use embed::{
    Agreement, CallError, Client, Config, ConfigBuilder, Error, Failure, FailureKind, Learner, NoPosition,
    Node, ParseRequestIdError, PendingCall, Position, Replica, ReplicaStatus, RequestId, Snapshot,
    StateMachine, Ticket, Timers, Value, request_id,
};

// The rest serves the command line, the tests and the benchmarks.

#[doc(hidden)]
pub use embed::Origin;
#[doc(hidden)]
pub use paxos_core::{journal, limits, protocol};
#[doc(hidden)]
pub use paxos_engine::{conf, text};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use paxos_sim as sim;

#[doc(hidden)]
pub mod engine {
    pub use paxos_engine::{disk::*, net::*, stdio::*, *};
}

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod bench;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod doctor;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod finding;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod interrupt;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod keygen;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod watch;
