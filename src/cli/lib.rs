//! The program `paxos`: its [`commands`], and the tools behind the larger ones.
//!
//! [`mod@bench`] measures real processes, [`doctor`] examines hosts and their network, and [`watch`]
//! reports on a running cluster. Programs should use the library `paxos-broadcast`; this crate has no
//! stable API.

pub mod bench;
mod cipher;
pub mod commands;
pub mod doctor;
pub mod finding;
pub mod points;
pub mod watch;

pub use paxos_watch::interrupt;
