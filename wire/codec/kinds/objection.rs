//! Objection: a voter tells another one that its disk has gone back.

use super::alone;
use crate::layout::body;
use crate::{BallotField, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

body! {
    KindInfo {
        name: "objection",
        senders: &[Role::Acceptor],
        group: None,
        flags: 0,
        names_log: true,
        topic: Topic::Refusal,
    }
    /// Voter → a voter whose start has announced less than an earlier start of the same life. The receiver
    /// has forgotten promises or votes, so it rejoins as after a lost disk.
    pub struct Objection: 32 bytes {
        /// The start that has announced less.
        pub start: U64 as Hex,
        /// The promise that the earlier start has announced.
        pub ballot: BallotField,
        /// One past the highest instance that the earlier start had accepted.
        pub top: U64,
    }
}

impl Objection {
    pub(crate) fn parse(bytes: &[u8]) -> Result<&Objection, Refusal> {
        alone(bytes, "objection")
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet) -> fmt::Result {
        let Objection { start, ballot, top } = self;
        write!(f, " to the start {:016x}: had promised {} top {top}", start.get(), ballot.get())
    }
}
