//! An acceptor's disk: the files that hold its journal.

pub mod acceptor_start;
pub mod contradicted;
pub mod conversion;
pub(crate) mod direct_file;
pub mod files;
pub mod founded;
pub mod history;
pub(crate) mod long_wait;
pub mod markers;
pub mod ownership;
pub(crate) mod path_watch;
pub mod recoveries;
pub mod salvage;
pub mod segment_allocator;
mod segment_deleter;
pub mod segment_names;
pub mod stamps;
pub mod stopped;
pub mod storage;
pub mod volume;
