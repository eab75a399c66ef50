//! The network: interfaces, addresses, sockets, and batches of packets.

pub(crate) mod authenticator;
pub mod batch;
pub mod endpoints;
pub mod guard;
pub(crate) mod hearing;
pub mod interface;
pub mod lookup;
pub mod probe_sockets;
pub(crate) mod read_policy;
pub(crate) mod refusals;
pub(crate) mod relay;
pub mod roster;
pub mod sockets;
pub(crate) mod sources;
