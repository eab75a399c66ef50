//! The few types that only `std` has. None of them can reach the system.

extern crate std;

pub use std::hash::DefaultHasher;

pub mod io {
    extern crate std;

    pub use std::io::{Error, ErrorKind, Read, Result, Seek, SeekFrom, Write, copy};
}
