//! What the replicas of a typed service compare.

use super::{StateDigest, demand};
use crate::extensions::extended;
use crate::extensions::level6::WHOLE;
use crate::layout::{body, record};
use crate::{Packet, Refusal, ServiceName};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

record! {
    /// The latest hashes of one kind.
    pub struct RecentDigests: 80 bytes {
        /// Only hashes of the same scheme are compared.
        pub scheme: U64 as Hex,
        /// The latest hash.
        pub newest: StateDigest,
        /// The one before.
        pub second: StateDigest,
        /// The one before that.
        pub third: StateDigest,
    }
}

body! {
    KindInfo {
        name: "comparison",
        senders: &[Role::Learner],
        group: None,
        flags: 0,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// Replica of a typed service → watchers and learners with each `service`, level 4: its shape and its
    /// hashes. Once the log has recorded a shape, the digests travel only here. At level 6 a release with
    /// new fields puts its whole digest into `outcomes.third`.
    pub struct ComparisonReport: 201 bytes, then EXTENSIONS {
        /// The name of the service, padded with zeros.
        pub service: ServiceName as Bytes,
        /// A hash of the shape of its own release.
        pub shape: U64 as Hex,
        /// 1 if it has peers and its state was not compared for over a minute, otherwise 0.
        pub is_uncompared: u8,
        /// Digests of its state.
        pub states: RecentDigests,
        /// Running hashes of which commands took effect.
        pub outcomes: RecentDigests,
    }
}

impl RecentDigests {
    /// The hashes, the newest first.
    pub fn digests(&self) -> impl Iterator<Item = StateDigest> + use<> {
        let is_usual = |digest: &StateDigest| digest.after.log.get() != 0 && digest.after.index.get() < WHOLE;
        [self.newest, self.second, self.third].into_iter().filter(is_usual)
    }
}

impl ComparisonReport {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&ComparisonReport, &[u8]), Refusal> {
        let (body, extensions) = extended::<ComparisonReport>(bytes, "comparison")?;
        demand(body.is_uncompared <= 1, "an impossible state of a replica")?;
        Ok((body, extensions))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        write!(f, " {:?} shape {:016x}", self.service, self.shape.get())?;
        for (name, recent) in [("state", &self.states), ("outcomes", &self.outcomes)] {
            if let Some(StateDigest { after, digest }) = recent.digests().next() {
                write!(f, " {name} {:016x} after {after}", digest.get())?;
            }
        }
        if self.is_uncompared == 1 { f.write_str(" (uncompared)") } else { Ok(()) }
    }
}
