//! Reach: a proposer tells the others whom it hears.

use crate::extensions::extended;
use crate::layout::body;
use crate::{Packet, Refusal};
use core::fmt;

body! {
    KindInfo {
        name: "reach",
        senders: &[Role::Proposer],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: true,
        topic: Topic::Liveness,
    }
    /// Proposer → proposers, periodically, level 6: whom it hears. The lead goes to a proposer that hears
    /// the most acceptors, and stays with a leader that is merely busy.
    pub struct Reach: 33 bytes, then EXTENSIONS {
        /// How many acceptors the sender has heard within twice the suspicion time.
        pub acceptors: u8,
        /// The clients and learners whose requests it hears, if it leads and keeps deciding. The bit of a
        /// client is its id modulo 256, and that of a learner is its id plus 128, modulo 256.
        pub askers: [u8; 32] as Set,
    }
}

impl Reach {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Reach, &[u8]), Refusal> {
        extended(bytes, "reach")
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        let askers: u32 = self.askers.iter().map(|byte| byte.count_ones()).sum();
        write!(f, " acceptors {} askers {askers}", self.acceptors)
    }
}
