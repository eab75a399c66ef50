//! Total-order broadcast for a LAN. This is [`paxos_broadcast`] under its short name.

#[doc(inline)]
pub use paxos_broadcast::*;
