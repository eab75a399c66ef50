//! Everything that touches the outside world: sockets, files, clocks, timers, stdin, stdout and
//! signals.
//!
//! The engine knows nothing about ballots or quorums.

mod alarm;
pub mod clock;
pub mod conf;
pub mod disk;
mod event_loop;
pub mod heap;
pub mod keygen;
pub mod logging;
pub mod members;
pub mod net;
mod notices;
pub mod poller;
pub mod reactor;
mod role_sockets;
pub mod signals;
pub mod stats;
pub mod status;
pub mod stdio;
pub mod supervisor;
pub mod system;
pub mod trace;

pub use paxos_core::text;
