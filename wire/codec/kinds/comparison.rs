//! What the replicas of a typed service compare.

use super::{PositionField, StateDigest, alone, demand};
use crate::layout::{body, record};
use crate::{Packet, Refusal, ServiceName};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

/// The bits in the index of a position that mark a [`WholeDigest`]. No command has such an index, so
/// releases before 0.8 compare it with nothing.
const WHOLE: u32 = 1 << 31;
const IS_TRIAL: u32 = 1 << 30;
const WANTS_TRIAL: u32 = 1 << 29;
const DIFFERS: u32 = 1 << 28;

/// A digest that also covers the fields which the recorded shape lacks.
#[derive(Clone, Copy, Debug)]
pub struct WholeDigest {
    /// The last command in the state.
    pub after: PositionField,
    /// The digest.
    pub digest: u64,
    /// The replica has upgraded a copy of its state first.
    pub is_trial: bool,
    /// It asks its peers to do that.
    pub wants_trial: bool,
    /// Its new fields differ from those of a peer.
    pub differs: bool,
}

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
    /// hashes. Once the log has recorded a shape, the digests travel only here. If bit 31 of
    /// `outcomes.third.after.index` is set, that hash is a digest of the whole state of a release with new
    /// fields. Bit 30 then says that the replica has upgraded a copy first, bit 29 asks its peers to do so, and
    /// bit 28 says that its new fields differ from those of a peer.
    pub struct ComparisonReport: 201 bytes {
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
    /// Puts this digest in the place of the oldest hash of outcomes.
    #[must_use]
    pub fn with_whole_digest(mut self, whole: WholeDigest) -> ComparisonReport {
        let bit = |bit, is_set| if is_set { bit } else { 0 };
        let marks = WHOLE
            | bit(IS_TRIAL, whole.is_trial)
            | bit(WANTS_TRIAL, whole.wants_trial)
            | bit(DIFFERS, whole.differs);
        let after = PositionField { index: (whole.after.index.get() | marks).into(), ..whole.after };
        self.outcomes.third = StateDigest { after, digest: whole.digest.into() };
        self
    }

    /// Only a release with new fields sends one.
    pub fn whole_digest(&self) -> Option<WholeDigest> {
        let StateDigest { after, digest } = self.outcomes.third;
        let has = |bit: u32| after.index.get() & bit != 0;
        has(WHOLE).then(|| WholeDigest {
            after: PositionField { index: (after.index.get() % DIFFERS).into(), ..after },
            digest: digest.get(),
            is_trial: has(IS_TRIAL),
            wants_trial: has(WANTS_TRIAL),
            differs: has(DIFFERS),
        })
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&ComparisonReport, Refusal> {
        let body = alone::<ComparisonReport>(bytes, "comparison")?;
        demand(body.is_uncompared <= 1, "an impossible state of a replica")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet) -> fmt::Result {
        write!(f, " {:?} shape {:016x}", self.service, self.shape.get())?;
        for (name, recent) in [("state", &self.states), ("outcomes", &self.outcomes)] {
            if let Some(StateDigest { after, digest }) = recent.digests().next() {
                write!(f, " {name} {:016x} after {after}", digest.get())?;
            }
        }
        if let Some(WholeDigest { after, digest, is_trial, .. }) = self.whole_digest() {
            write!(f, " {} {digest:016x} after {after}", if is_trial { "trial" } else { "whole" })?;
        }
        if self.is_uncompared == 1 { f.write_str(" (uncompared)") } else { Ok(()) }
    }
}
