//! Total-order broadcast for a LAN. This is [`paxos_broadcast`] under its short name.
//!
//! The default feature `cli` adds the program `paxos`. It includes the feature `gateway`, which
//! serves a replica over HTTP. A library user can turn both off.

#[doc(inline)]
pub use paxos_broadcast::*;
#[cfg(feature = "gateway")]
#[doc(inline)]
pub use paxos_gateway as gateway;

// Releases have these paths to the internals. Our own code names the crate that has the item.

#[cfg(feature = "cli")]
#[doc(hidden)]
pub use paxos_cli::{bench, commands as cli, doctor, finding, interrupt, keygen, watch};
#[doc(hidden)]
pub use paxos_core::{journal, limits, protocol};
#[doc(hidden)]
pub use paxos_engine::{conf, text};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use paxos_sim as sim;

#[doc(hidden)]
pub mod engine {
    pub use paxos_core::driver::{guard, roster};
    pub use paxos_engine::{disk::*, net::*, stdio::*, *};
}
