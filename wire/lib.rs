//! The packets of the paxos engine. This is `paxos_wire` under its short name.

pub use paxos_wire::*;
