//! An acceptor's disk: the files that hold its journal.

pub(crate) mod direct_file;
pub mod files;
pub mod segment_allocator;
pub mod storage;
