//! Prefix: a learner compares the log that it has delivered with that of a new leader.

use super::{alone, demand};
use crate::layout::body;
use crate::{Ballot, BallotField, Packet, Refusal, flags};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

body! {
    KindInfo {
        name: "prefix",
        senders: &[Role::Learner, Role::Proposer],
        group: Some(Role::Proposer),
        flags: flags::ASK,
        names_log: true,
        topic: Topic::Repair,
    }
    /// Learner → proposers with the flag ASK, level 7: it asks for the digest of the instances that it has
    /// delivered. The leader answers once it has applied them all.
    pub struct Prefix: 40 bytes {
        /// The learner has delivered the instances below this one.
        pub asked: U64,
        /// The digest covers the instances below this one. That is more than were asked for if the leader
        /// has only later digests.
        pub until: U64,
        /// The running digest of the log; 0 in a question.
        pub digest: U64 as Hex,
        /// The ballot of the leader; zero in a question.
        pub ballot: BallotField,
    }
}

impl Prefix {
    /// The question of a learner that has delivered the instances below this one.
    pub fn question(until: u64) -> Prefix {
        Prefix { asked: until.into(), until: until.into(), digest: 0.into(), ballot: Ballot::ZERO.into() }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&Prefix, Refusal> {
        let body = alone::<Prefix>(bytes, "prefix")?;
        demand(body.asked <= body.until, "a digest of fewer instances than were asked for")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, packet: &Packet) -> fmt::Result {
        write!(f, " decided<{}", self.until)?;
        if !packet.has(flags::ASK) {
            write!(f, " is {:016x} in {}", self.digest.get(), self.ballot.get())?;
        }
        Ok(())
    }
}
