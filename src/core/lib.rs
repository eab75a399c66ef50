//! Everything that decides: the roles of the [`protocol`], the [`driver`] that runs their turns, and
//! the format of the [`journal`].
//!
//! The crate is `no_std`, so the compiler keeps sockets, clocks, threads and files out of it. The
//! engine and the simulator supply them.

#![cfg_attr(not(test), no_std)]

#[cfg(not(all(any(target_os = "linux", target_os = "macos"), target_pointer_width = "64")))]
compile_error!("paxos supports only 64-bit Linux and macOS");

extern crate alloc;

pub mod driver;
pub mod health;
pub mod journal;
pub mod limits;
pub mod members;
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
