//! What a replica says about itself.

use super::shared::Shared;
use crate::embed::{Error, FailureKind, Position, lock};
use std::time::Duration;
use wire::{Agreement, ReplicaCondition};

/// How a replica fares. `paxos status`, `paxos top` and the exporter show the same, and its gateway's
/// metrics show its work.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaStatus {
    /// It has caught up since its start, answers calls, and hears a leader and a majority of the
    /// acceptors. If it has started beside running peers, they have confirmed its state, or it has waited for
    /// that in vain. Use this for a load balancer's health check.
    pub is_ready: bool,
    /// Its state machine has not returned for 5 s. It is not ready then, and the fields below are as old.
    pub is_stuck: bool,
    /// Why it has ended, if it has.
    pub failure: Option<String>,
    /// Why it cannot hand its state to new replicas and backups, if it cannot. It keeps trying.
    pub transfer_error: Option<String>,
    /// The last command that it has applied.
    pub applied: Option<Position>,
    /// The last command that is known to be durable here.
    pub saved: Option<Position>,
    /// Decided instances that it has heard of and not applied.
    pub lag: u64,
    /// The id of the proposer that leads, if it was heard within `suspect`.
    pub leader: Option<u16>,
    /// Why the last save failed, if it did.
    pub snapshot_error: Option<String>,
    /// How its digests compare with those of the other replicas.
    pub agreement: Agreement,
    /// It has timers, and no majority of the acceptors' clocks agrees. Its commands do not advance
    /// cluster time, and timers may fire late.
    pub lacks_time: bool,
    /// The version of the service after the last command that it has applied.
    pub version: u32,
    /// How far cluster time runs ahead of the acceptors' clocks, because those have stepped back.
    pub clock_offset: Duration,
    /// How many calls wait here and are not submitted yet. It grows in an overload, and without a majority.
    pub queued: usize,
    /// How long it has applied commands and timers since its start. It is saturated if this grows by nearly a
    /// second in each second.
    pub apply_time: Duration,
    /// How long calls have waited while the last save copied the state.
    pub save_pause: Duration,
    /// The length of the last snapshot that it has written since its start.
    pub save_bytes: u64,
    /// How many commands and timers it has undone since its start, because they have failed or have rejected late.
    pub undone: u64,
    /// How many timers are set.
    pub timers: u64,
    /// The least age of the oldest event after which a subscriber can resume here, in whole seconds.
    pub oldest_event_age: Option<Duration>,
}

impl ReplicaStatus {
    /// `None`: the replica belongs to another process.
    pub(super) fn of(shared: Option<&Shared>) -> ReplicaStatus {
        let status = shared.map(|shared| shared.callers.lock().calls.status()).unwrap_or_default();
        let failure = shared.and_then(|shared| shared.failure.get()).map(|failure| failure.kind());
        let is_stuck = failure.is_none()
            && shared.is_some_and(|shared| shared.pulse.condition() == ReplicaCondition::Stuck);
        ReplicaStatus {
            is_ready: status.is_ready && failure.is_none() && !is_stuck,
            is_stuck,
            failure: shared.and_then(|shared| shared.failure.get()).map(ToString::to_string),
            transfer_error: shared.and_then(|shared| shared.pulse.lock().transfer_error.clone()),
            applied: status.applied,
            saved: status.saved,
            lag: status.lag,
            leader: status.leader,
            snapshot_error: shared.and_then(|shared| lock(&shared.save_error).as_ref().map(Error::to_string)),
            agreement: if failure == Some(FailureKind::Diverged) {
                Agreement::Diverged
            } else {
                status.agreement
            },
            lacks_time: status.lacks_time,
            version: status.version,
            clock_offset: Duration::from_nanos(status.clock_offset),
            queued: shared.map_or(0, |shared| shared.callers.lock().calls.queue_length()),
            apply_time: Duration::from_nanos(status.work.apply_time),
            save_pause: Duration::from_nanos(status.work.save_pause),
            save_bytes: status.work.save_bytes,
            undone: status.work.undone,
            timers: status.work.timers,
            oldest_event_age: shared.and_then(|shared| shared.events.oldest_age()),
        }
    }
}
