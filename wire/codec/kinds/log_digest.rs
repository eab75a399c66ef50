//! Digest: two acceptors compare the ends of their decided logs.

use super::{alone, demand};
use crate::layout::body;
use crate::{Packet, Range, Refusal, flags};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

body! {
    KindInfo {
        name: "digest",
        senders: &[Role::Acceptor],
        group: None,
        flags: flags::ASK | flags::WAITING,
        names_log: true,
        topic: Topic::Membership,
    }
    /// Voter → a voter that has greeted with level 6, after either has started. With the flag ASK the
    /// sender offers the decided instances that it can compare. The answer has the digest of the last
    /// ones that both hold, and the flag WAITING if no majority has confirmed its sender's log yet.
    pub struct LogDigest: 40 bytes {
        /// The end of the instances that the question offers.
        pub asked: U64,
        /// The first instance that is offered, or that the digest covers.
        pub first: U64,
        /// One past the last such instance. It equals `first` if the two logs share none.
        pub until: U64,
        /// The digest of those instances; 0 in a question.
        pub digest: U64 as Hex,
        /// One past the highest instance that the sender may have accepted; 0 in a question.
        pub top: U64,
    }
}

impl LogDigest {
    /// The question that offers these instances.
    pub fn question(offered: Range) -> LogDigest {
        let (first, until) = (offered.first.into(), offered.until.into());
        LogDigest { asked: until, first, until, digest: 0.into(), top: 0.into() }
    }

    /// The instances that are offered, or that the digest covers.
    pub fn range(&self) -> Range {
        Range::new(self.first.get(), self.until.get())
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&LogDigest, Refusal> {
        let body = alone::<LogDigest>(bytes, "digest")?;
        demand(body.first <= body.until && body.until <= body.asked, "a digest of instances in no place")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, packet: &Packet) -> fmt::Result {
        write!(f, " [{}..{})", self.first, self.until)?;
        if !packet.has(flags::ASK) {
            write!(f, " is {:016x} asked<{} top {}", self.digest.get(), self.asked, self.top)?;
        }
        Ok(())
    }
}
