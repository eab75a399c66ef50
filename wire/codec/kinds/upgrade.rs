//! Upgrade: the servers count the time until their log rises to the next protocol level.

use super::{alone, demand};
use crate::layout::body;
use crate::{Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::{U32, U64};

body! {
    KindInfo {
        name: "upgrade",
        senders: &[Role::Proposer, Role::Acceptor],
        group: None,
        flags: flags::ASK,
        names_log: true,
        topic: Topic::Liveness,
    }
    /// Leader → each voter that has greeted with a higher level than the log has, with every heartbeat and
    /// the flag ASK. The voter answers with its own count. While all voters count, the leader also tells the
    /// watchers.
    pub struct Upgrade: 14 bytes {
        /// For how long all servers have supported that level, s.
        pub age_s: U32,
        /// 1 if the sender knows that age, otherwise 0.
        pub is_counting: u8,
        /// 1 if the leader hears a server that lacks the level, otherwise 0. The count then begins anew.
        pub hears_older: u8,
        /// To watchers: when the log will rise, s since 1970. Otherwise 0.
        pub rises_at_s: U64,
    }
}

impl Upgrade {
    /// The packet of a sender that has counted this many seconds, if it counts.
    pub fn new(age_s: Option<u32>) -> Upgrade {
        let (is_counting, age_s) = (age_s.is_some().into(), age_s.unwrap_or(0).into());
        Upgrade { age_s, is_counting, hears_older: 0, rises_at_s: 0.into() }
    }

    /// The sender's count in seconds.
    pub fn age(&self) -> Option<u32> {
        (self.is_counting == 1).then_some(self.age_s.get())
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&Upgrade, Refusal> {
        let body = alone::<Upgrade>(bytes, "upgrade")?;
        demand(body.is_counting <= 1 && body.hears_older <= 1, "an impossible state of an upgrade")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet) -> fmt::Result {
        match self.age() {
            _ if self.hears_older == 1 => f.write_str(" held back by an older server"),
            Some(age) => write!(f, " possible for {age} s"),
            None => f.write_str(" not counted yet"),
        }
    }
}
