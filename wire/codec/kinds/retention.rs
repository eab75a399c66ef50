//! Retention and pressure: how much of the log replicas need, and how much acceptors want to trim.

use super::demand;
use crate::extensions::extended;
use crate::layout::body;
use crate::{Packet, Refusal, level};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U64};

body! {
    KindInfo {
        name: "retention",
        senders: &[Role::Proposer],
        group: None,
        flags: 0,
        names_log: true,
        topic: Topic::Liveness,
    }
    /// Proposer → acceptors and watchers, level 2: what the log says about the saved positions of
    /// replicas. Clients get it while they must wait for a replica to save.
    pub struct Retention: 28 bytes, then EXTENSIONS {
        /// The other fields describe the log below this instance.
        pub as_of: U64,
        /// The newest saved position. No acceptor trims past it. Without replicas it is the highest
        /// number.
        pub newest: U64,
        /// The second newest one, or the newest if there is no other. Acceptors keep up to four times
        /// `keep` for it.
        pub second: U64,
        /// How many replicas have a saved position.
        pub replicas: U16,
        /// The protocol level of the log.
        pub level: u8,
        /// 1 if clients must wait until a replica saves, otherwise 0.
        pub holds_clients: u8,
    }
}

impl crate::Extensible for Retention {}

impl Retention {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Retention, &[u8]), Refusal> {
        let (body, extensions) = extended::<Retention>(bytes, "retention")?;
        demand(body.second <= body.newest, "saved positions out of order")?;
        demand(body.level >= level::stored::CONTROLS && body.holds_clients <= 1, "an impossible retention")?;
        Ok((body, extensions))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        let Retention { as_of, newest, second, replicas, level, holds_clients } = self;
        write!(f, " decided<{as_of} level {level} replicas {replicas}")?;
        if replicas.get() > 0 {
            write!(f, " saved<{newest} and <{second}")?;
        }
        f.write_str(if *holds_clients == 1 { ", clients wait" } else { "" })
    }
}

body! {
    KindInfo {
        name: "pressure",
        senders: &[Role::Acceptor],
        group: Some(Role::Learner),
        flags: 0,
        names_log: true,
        topic: Topic::Liveness,
    }
    /// Acceptor → learners and proposers, level 2: how far it would trim if no replica needed the
    /// log. It sends this only while the log has saved positions.
    pub struct Pressure: 17 bytes, then EXTENSIONS {
        /// `keep` allows trimming to this instance. Replicas that have saved less should save now.
        pub wanted: U64,
        /// The log is beyond its bound unless it is trimmed to this instance. Clients wait if a majority
        /// requires more than any replica has saved.
        pub required: U64,
        /// 1 if the acceptor has no space left, otherwise 0.
        pub is_full: u8,
    }
}

impl Pressure {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Pressure, &[u8]), Refusal> {
        let (body, extensions) = extended::<Pressure>(bytes, "pressure")?;
        demand(body.required <= body.wanted && body.is_full <= 1, "an impossible pressure")?;
        Ok((body, extensions))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        let full = if self.is_full == 1 { ", full" } else { "" };
        write!(f, " wants i{} requires i{}{full}", self.wanted, self.required)
    }
}
