//! What a process adds to its status: the condition of its replica, and the keys that it holds.

use super::{demand, fixed, records};
use crate::layout::{body, record};
use crate::{KEYS_MAX, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::U32;

body! {
    KindInfo {
        name: "health",
        senders: &[Role::Proposer, Role::Client],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// A node's proposer, or a replica's client → watchers with each status, level 3: the condition of
    /// the replica with the sender's id. Another thread sends it, because a replica that is stuck or
    /// has failed cannot speak for itself.
    pub struct ReplicaHealth: 6 bytes, then REASON {
        /// Time since the replica's thread last took a turn, ms.
        pub age_ms: U32,
        /// 0: it runs; 1: it loads its stored state; 2: it is stuck; 3: it has failed.
        pub condition: u8,
        /// 1 if it cannot listen for peers that need its state, otherwise 0.
        pub refuses_transfers: u8,
    }
}

/// Whether a replica's thread does its work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicaCondition {
    /// It takes turns.
    #[default]
    Running,
    /// It loads its stored state.
    Starting,
    /// The state machine has not returned for seconds.
    Stuck,
    /// It has ended with an error.
    Failed,
}

impl ReplicaCondition {
    const ALL: [ReplicaCondition; 4] = [Self::Running, Self::Starting, Self::Stuck, Self::Failed];
}

impl fmt::Display for ReplicaCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(["running", "starting", "stuck", "failed"][*self as usize])
    }
}

impl ReplicaHealth {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&ReplicaHealth, &[u8]), Refusal> {
        let (body, reason) = fixed::<ReplicaHealth>(bytes, "health")?;
        let is_known = usize::from(body.condition) < ReplicaCondition::ALL.len();
        demand(is_known && body.refuses_transfers <= 1, "an impossible condition of a replica")?;
        Ok((body, reason))
    }

    /// Decodes the field `condition`.
    pub fn condition(&self) -> ReplicaCondition {
        ReplicaCondition::ALL.get(usize::from(self.condition)).copied().unwrap_or_default()
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        let transfers = if self.refuses_transfers == 1 { " (no transfers)" } else { "" };
        write!(f, " {} age {} ms{transfers}", self.condition(), self.age_ms)
    }
}

record! {
    /// A key that a process holds.
    pub struct HeldKey: 5 bytes {
        /// Its id.
        pub id: u8,
        /// Derived from the key with HKDF. It tells two keys with one id apart, and reveals neither.
        pub fingerprint: U32 as Hex,
    }
}

impl PartialEq for HeldKey {
    fn eq(&self, other: &HeldKey) -> bool {
        (self.id, self.fingerprint) == (other.id, other.fingerprint)
    }
}

body! {
    KindInfo {
        name: "keys",
        senders: &Role::GROUPS,
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// Every process → watchers with each status, while it holds more than one key. Releases below
    /// level 3 refuse it, which does no harm.
    pub struct KeyList: 5 bytes, then ACCEPTED {
        /// The key that it seals with.
        pub sealing: HeldKey,
    }
}

impl KeyList {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&KeyList, &[HeldKey]), Refusal> {
        let (body, tail) = fixed::<KeyList>(bytes, "keys")?;
        let accepted = records::<HeldKey>(tail, "keys")?;
        demand(accepted.len() < KEYS_MAX, "more keys than a file holds")?;
        Ok((body, accepted))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, accepted: &[HeldKey]) -> fmt::Result {
        let mut all = [&self.sealing].into_iter().chain(accepted);
        all.try_for_each(|key| write!(f, " {}:{:08x}", key.id, key.fingerprint.get()))
    }
}
