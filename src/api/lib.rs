//! Total-order broadcast for a LAN: Multi-Paxos over UDP/IP multicast.
//!
//! A [`Client`] submits values, and every [`Learner`] receives the same values in the same order. A
//! [`Replica`] applies them to your [`Service`] or [`StateMachine`]. All three join the cluster that a [`Config`]
//! describes. [`embed`] has an example.
//!
//! The default feature `testing` adds a simulator for your state machine.

#[warn(missing_docs)]
pub mod embed;
#[cfg(feature = "testing")]
#[warn(missing_docs)]
pub mod testing;

pub use embed::{
    Agreement, CallError, Client, Config, ConfigBuilder, Context, Error, Failure, FailureKind, Learner,
    LearnerOptions, Member, MemberList, Members, NoPosition, Node, ParseRequestIdError, PendingCall,
    PendingCalls, PendingReply, Position, Rejection, Replay, ReplayPoint, Replayed, Replica, ReplicaStatus,
    Replies, RequestId, Service, Snapshot, StateMachine, Ticket, Timers, Typed, Value, request_id,
};

// For the Python binding.
#[doc(hidden)]
pub use embed::{DigestJob, Origin, Recorded, Shape};
