//! Everything that decides: the roles of Multi-Paxos, the code that runs their turns, and the format of
//! what they store.
//!
//! The crate is `no_std`, so the compiler keeps sockets, clocks, threads and files out of it. The
//! engine and the simulator supply them.
//!
//! # Where to begin
//!
//! 1. [`protocol`] follows one value from a client to the learners.
//! 2. [`protocol::safety`] has the rules that the order depends on.
//! 3. [`driver`] runs a turn of one role, and [`node`] joins several roles in one process.
//!
//! # The modules
//!
//! Each module imports only those that are listed before it, and a test checks that. The first five know no
//! role, so [`protocol`] is the lowest layer that takes part in a cluster.
//!
//! | module | what it holds |
//! |---|---|
//! | [`limits`] | the main bounds of buffers, tables, windows and queues |
//! | [`text`] | numbers as a person reads them |
//! | [`timer_wheel`] | the timers of one node |
//! | [`tolerance`] | how many more nodes may fail |
//! | [`journal`] | an acceptor's log as bytes: records, frames, segments and their recovery |
//! | [`protocol`] | the four roles, as functions of (state, input, now) to (state, outbox) |
//! | [`driver`] | the turns of one role: which packets it believes, and where its own go |
//! | [`node`] | the roles of one process, and the work that they share |
//! | [`replica`] | the decisions of a replicated state machine, on top of a learner and a client |
//! | [`procedures`] | what the operator's commands decide: backup, restore, recovery and migration |
//! | [`health`] | the verdicts of `paxos status`, from what all processes report |

#![cfg_attr(not(test), no_std)]

#[cfg(not(all(any(target_os = "linux", target_os = "macos"), target_pointer_width = "64")))]
compile_error!("paxos supports only 64-bit Linux and macOS");

extern crate alloc;

pub mod driver;
pub mod health;
pub mod journal;
pub mod limits;
pub mod node;
pub mod procedures;
pub mod protocol;
pub mod replica;
pub mod text;
pub mod timer_wheel;
pub mod tolerance;

/// The few types that only `std` has. None of them can reach the system.
mod pure_std {
    extern crate std;

    pub use std::hash::DefaultHasher;

    pub mod io {
        pub use super::std::io::{Error, ErrorKind, Read, Result, Seek, SeekFrom, Write, copy};
    }
}

#[cfg(test)]
mod tests;
