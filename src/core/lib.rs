//! Everything that decides: the roles of the [`protocol`], and the format of the [`journal`].
//!
//! The crate is `no_std`, so the compiler keeps sockets, clocks, threads and files out of it. The
//! engine and the simulator supply them.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod journal;
pub mod limits;
pub mod protocol;

/// The few types that only `std` has. None of them can reach the system.
mod pure_std {
    extern crate std;

    pub use std::hash::DefaultHasher;

    pub mod io {
        pub use super::std::io::{Error, ErrorKind, Result, Write};
    }
}
