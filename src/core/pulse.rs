//! The signs of life of a replica's thread.
//!
//! A replica that is stuck or has failed cannot report that. So its thread only leaves a [`Pulse`], and
//! another thread judges its age: the caller of `status()`, or the reactor that sends the status.

use crate::limits::MS;
use crate::protocol::{Nanos, Outbox, To};
use alloc::string::String;
use wire::{ReplicaCondition, ReplicaHealth, Role};

/// A replica takes a turn every 100 ms. It counts as stuck when it has taken none for this long.
pub const STUCK_AFTER: Nanos = 5_000 * MS;
/// A reason is cut to this many bytes, so that it fits the shortest packet.
const REASON_MAX: usize = 320;

#[derive(Clone, Debug, Default)]
pub struct Pulse {
    /// When the last turn was. `None`: the replica is still loading its state.
    beat: Option<Nanos>,
    /// The program has closed the replica, which is no news for watchers.
    pub is_closed: bool,
    /// Why the replica has ended otherwise.
    pub failure: Option<String>,
    /// Why it cannot listen for peers that need its state.
    pub transfer_error: Option<String>,
}

impl Pulse {
    /// The replica takes a turn.
    #[inline]
    pub fn beat(&mut self, now: Nanos) {
        self.beat = Some(now);
    }

    pub fn condition(&self, now: Nanos) -> ReplicaCondition {
        match self.beat {
            _ if self.failure.is_some() => ReplicaCondition::Failed,
            None => ReplicaCondition::Starting,
            Some(_) if self.age(now) >= STUCK_AFTER => ReplicaCondition::Stuck,
            Some(_) => ReplicaCondition::Running,
        }
    }

    pub fn has_ended(&self) -> bool {
        self.is_closed || self.failure.is_some()
    }

    /// Reports to the watchers.
    pub fn send(&self, now: Nanos, out: &mut Outbox) {
        if self.is_closed && self.failure.is_none() {
            return;
        }
        let health = ReplicaHealth {
            age_ms: u32::try_from(self.age(now) / MS).unwrap_or(u32::MAX).into(),
            condition: self.condition(now) as u8,
            refuses_transfers: self.transfer_error.is_some().into(),
        };
        let reason = self.failure.as_ref().or(self.transfer_error.as_ref()).map_or(&[][..], String::as_bytes);
        out.send(To::Group(Role::Proposer), &health, &[&reason[..reason.len().min(REASON_MAX)]]);
    }

    fn age(&self, now: Nanos) -> Nanos {
        self.beat.map_or(0, |beat| now.saturating_sub(beat))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_stuck_until_its_next_turn_and_has_failed_for_good() {
        let mut pulse = Pulse::default();
        assert_eq!(pulse.condition(2 * STUCK_AFTER), ReplicaCondition::Starting);
        pulse.beat(MS);
        assert_eq!(pulse.condition(STUCK_AFTER), ReplicaCondition::Running);
        assert_eq!(pulse.condition(STUCK_AFTER + MS), ReplicaCondition::Stuck);
        pulse.beat(2 * STUCK_AFTER);
        assert_eq!(pulse.condition(2 * STUCK_AFTER), ReplicaCondition::Running);
        pulse.failure = Some("no number".into());
        pulse.beat(3 * STUCK_AFTER);
        assert_eq!(pulse.condition(3 * STUCK_AFTER), ReplicaCondition::Failed);
    }
}
