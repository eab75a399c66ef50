//! Clients, learners and replicas inside a program.
//!
//! A [`Client`] submits values, and a [`Learner`] gets all values of the cluster in their order. A
//! [`Replica`] does both for a [`StateMachine`], and returns what that replies. They touch neither the
//! signals of the program nor its stdin and stdout, and log through the crate `log` with the target
//! `paxos`.
//!
//! ```no_run
//! # use paxos_broadcast as paxos;
//! use paxos::{Client, Config, Learner, Position};
//! use std::time::Duration;
//!
//! # fn main() -> Result<(), paxos::Error> {
//! let config = Config::load("paxos.conf")?;
//! let client = Client::open(&config, 1)?;
//! let mut learner = Learner::open(&config, 1, Position::START)?;
//! let ticket = client.submit(b"any bytes")?;
//! client.wait(ticket, Duration::from_secs(10))?;
//! let value = learner.receive(Duration::from_secs(10))?;
//! println!("{:?}: {} bytes", value.position, value.bytes.len());
//! # Ok(())
//! # }
//! ```

mod client;
mod config;
mod directory;
mod error;
mod fork;
mod hub;
mod learner;
mod members;
mod node;
mod replay;
mod replica;
mod signal;
#[doc(hidden)]
pub mod state;
mod sync;
mod transfer;
pub(crate) mod typed;

pub use client::{Client, Ticket};
pub use config::{Config, ConfigBuilder};
pub use error::{CallError, Error, Failure, FailureKind};
#[doc(hidden)]
pub use fork::Origin;
pub use learner::{Learner, LearnerOptions, Value};
pub use members::{Member, MemberList, Members};
pub use node::Node;
pub use paxos_core::protocol::safety::value_list::{NoPosition, Position};
pub use replay::{Replay, ReplayPoint, Replayed};
pub(crate) use replica::Hosted;
pub use replica::{
    Agreement, Event, EventId, EventStart, Events, ParseEventIdError, ParseRequestIdError, PendingCall,
    PendingCalls, Replica, ReplicaStatus, Replies, RequestId, Snapshot, StateMachine, Timers, request_id,
};
#[doc(hidden)]
pub use replica::{DigestJob, Emission};
pub use typed::{Codec, Context, PendingOutcome, PendingReply, Rejection, Service, Typed};
#[doc(hidden)]
pub use typed::{Judgement, Recorded, Ruling, Shape};

use paxos_engine::signals::hold_during;
use rustix::process::{Resource, getrlimit};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

/// Starts a thread that may run the program's callbacks. Its name begins with that of this crate.
fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Failure> {
    let thread = thread::Builder::new().name(format!("paxos {name}")).stack_size(stack_size());
    hold_during(|| thread.spawn(work))
        .map_err(|error| Failure::new(FailureKind::System, format!("cannot start a thread: {error}")))
}

/// As much as a thread of C or Python gets, and at least 8 MiB. Rust's default of 2 MiB would crash code
/// that works in the program's own threads.
fn stack_size() -> usize {
    let limit = getrlimit(Resource::Stack).current.and_then(|limit| usize::try_from(limit).ok());
    let asked = std::env::var("RUST_MIN_STACK").ok().and_then(|text| text.parse().ok());
    limit.max(asked).unwrap_or(0).max(8 << 20)
}

/// Locks data that no panic leaves half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
