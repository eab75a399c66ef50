//! What the operator's commands decide, without I/O.
//!
//! A command supplies files, sockets and a clock. The simulator supplies its own, runs the same code
//! under faults, and kills it at any step.
//!
//! - A procedure that talks to a cluster is a state machine. Its host calls `poll` with the time, and
//!   performs the action that comes back: see [`backup::Backup`].
//! - A procedure that only uses disks is a function over a trait for them: see [`restore::restore`].

pub mod archive;
pub mod backup;
pub mod migrate;
pub mod recover;
pub mod replay;
pub mod restore;
mod saves;
pub mod stopped;

#[cfg(test)]
mod tests;
