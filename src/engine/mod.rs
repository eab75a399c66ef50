//! Everything that touches the outside world: sockets, files, clocks, timers, stdin, stdout and
//! signals.
//!
//! The engine knows nothing about ballots or quorums.

mod alarm;
mod authenticator;
pub mod batch;
pub mod clock;
mod direct_file;
pub mod endpoints;
pub mod files;
pub mod guard;
pub mod heap;
mod hearing;
pub mod interface;
pub mod lookup;
mod notices;
pub mod probe_sockets;
pub mod reactor;
mod read_policy;
mod refusals;
mod relay;
pub mod roster;
pub mod segment_allocator;
pub mod sockets;
mod sources;
pub mod stats;
pub mod status;
pub mod stdin;
pub mod stdout;
pub mod storage;
pub mod supervisor;
pub mod trace;
