//! The packets of the paxos engine: formats, checks, and the one-line printer.
//!
//! Every packet is a fixed [`Header`] followed by the fixed body of its kind and, for some kinds, a
//! tail of records or bytes. [`Packet::parse`] is the only way in: it checks *everything* once
//! (length, tag, reserved bytes, every record of the tail), so that no accessor behind it can fail
//! or panic. What it refuses, it refuses with a [`Refusal`] that names the reason.
//!
//! The structs are declared so that tools know as much of them as the code does: [`packets`] is the
//! page of all.
//!
//! One file per kind under `kinds`, each in the same order: layout, checks, printing, tests.
//! Numbers are big endian. All sizes are proved at compile time; no struct has padding; reserved
//! bytes are zero.
//!
//! ```text
//!  0       2   3    4       6    7     8    10         16            24        28    32            40
//!  | magic |ver|kind| length|role|flags| id | sequence | incarnation | cluster | log | tag         | body …
//! ```
//!
//! The codec holds no socket, no clock and no role. The feature `judge` checks packets against the
//! rules of the protocol, and `manual` writes the man pages of `wire` and `paxos`. Items that are
//! hidden from this documentation serve the crate `paxos-wire-tool`.

#![warn(missing_docs)]

pub mod address;
mod ballot;
mod batch;
mod control;
pub mod converted;
mod extensions;
mod header;
#[cfg(feature = "judge")]
pub mod judge;
mod key;
mod kinds;
#[doc(hidden)]
pub mod layout;
pub mod level;
#[cfg(feature = "manual")]
pub mod manual;
mod packet;
pub mod pcapng;
mod ranges;
mod reassembly;
mod refusal;
pub mod sealing;
mod service_name;
pub mod syntax;

/// The page of all packets, made from their declarations.
#[cfg_attr(doc, doc = "", doc = include_str!("packets.md"))]
pub mod packets {}

pub use ballot::{Ballot, BallotField};
pub use batch::{
    Batch, CHECKPOINT, DIGESTED, ENTRY_OVERHEAD, Entries, Entry, EntryHeader, LISTED, MIGRATION, Values,
};
pub use control::{CONTROL, Control, is_control, piece_marker};
#[doc(hidden)]
pub use extensions::split_extension;
pub use extensions::{
    Extensible, ExtensionHeader, Extensions, FailedTask, FailureReport, HeldBack, LogLevel, OnlyCopy,
    PathRate, RollDigest, RunningCode, WholeDigest,
};
pub use header::{
    HEADER_LEN, Header, MAGIC, ProcessId, Role, TRAILER_LEN, VERSION, checksum, sequence_field, tag,
};
#[doc(hidden)]
pub use header::{MAGIC_ENCRYPTED, MAGIC_SEALED};
pub use key::{KEY_LEN, KEYS_MAX, Key, Keys, key_hash};
pub use kinds::*;
#[doc(hidden)]
pub use packet::put_tag;
pub use packet::{
    BATCH_AT, Layout, PACKET_MAX, PACKET_MIN, Packet, Stamp, draft, encode, encode_in_place, split,
};
pub use ranges::{RANGES_MAX, Range, RangeRecord};
pub use reassembly::{Reassembly, Route, WholePacket};
pub use refusal::Refusal;
pub use service_name::{ParseServiceNameError, ServiceName};

/// How many acceptors a packet can tell the lives of.
pub const LIVES_MAX: usize = 15;
