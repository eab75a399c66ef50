//! Where the facts of [`Extensions`] stand at level 6, whose reports cannot grow.
//!
//! Release 0.10 finds them in fields that otherwise mean something else. Old traces have them there
//! too, so [`unfold`] outlasts the level.

use super::{Extensible, Extensions, FailedTask, FailureReport, OnlyCopy, PathRate, WholeDigest};
use crate::{
    Body, ComparisonReport, Join, Packet, PositionField, ProcessStatus, Role, ServiceReport, StateDigest,
    level,
};

/// The bits in the index of a position that mark a [`WholeDigest`]. No command has such an index.
pub(crate) const WHOLE: u32 = 1 << 31;
const IS_TRIAL: u32 = 1 << 30;
const WANTS_TRIAL: u32 = 1 << 29;
const DIFFERS: u32 = 1 << 28;
/// The flags of a [`FailureReport`], above the id of the awaited replica.
const IS_RECENT: u32 = 1 << 16;
const IS_WAITING: u32 = 1 << 17;
/// Stands in [`Join::holds`] for a lost log. No log has an even id.
const LOST_LOG: u32 = 2;

/// Leaders, clients and learners write no log, so their `sync_total_us` is free.
impl Extensible for ProcessStatus {
    fn fold(&mut self, extensions: &Extensions) {
        let task = extensions.failed_task.map(|failed| u64::from(failed.task).into());
        let rate = extensions.path_rate.map(|rate| rate.bytes_per_second);
        self.sync_total_us = rate.or(task).unwrap_or(self.sync_total_us);
    }
}

/// The failures take the place of the oldest digest, and name no log there.
impl Extensible for ServiceReport {
    fn fold(&mut self, extensions: &Extensions) {
        let Some(FailureReport { commands, timers, is_recent, is_waiting, awaited }) = extensions.failures
        else {
            return;
        };
        let index = bit(IS_RECENT, is_recent) | bit(IS_WAITING, is_waiting) | u32::from(awaited.get());
        let after = PositionField { log: 0.into(), instance: commands, index: index.into() };
        self.replica.third = StateDigest { after, digest: timers };
    }
}

/// The whole digest takes the place of the oldest hash of outcomes.
impl Extensible for ComparisonReport {
    fn fold(&mut self, extensions: &Extensions) {
        let Some(WholeDigest { after, digest, is_trial, wants_trial, differs }) = extensions.whole_digest
        else {
            return;
        };
        let marks = WHOLE | bit(IS_TRIAL, is_trial) | bit(WANTS_TRIAL, wants_trial) | bit(DIFFERS, differs);
        let after = PositionField { index: after.index | marks, ..after };
        self.outcomes.third = StateDigest { after, digest };
    }
}

/// Reads the facts of a report without extensions.
pub(super) fn unfold(packet: &Packet<'_>) -> Extensions {
    let mut extensions = Extensions::default();
    match (packet.body, packet.sender.role) {
        (Body::ProcessStatus(status, _), Role::Proposer | Role::Client) => {
            extensions.path_rate = Some(PathRate { bytes_per_second: status.sync_total_us });
        }
        (Body::ProcessStatus(status, _), Role::Learner) => {
            let task = u8::try_from(status.sync_total_us.get()).ok().filter(|task| *task > 0);
            extensions.failed_task = task.map(|task| FailedTask { task });
        }
        (Body::ServiceReport(report, _), _) => {
            let StateDigest { after, digest } = report.replica.third;
            extensions.failures = (after.log == 0).then(|| FailureReport {
                commands: after.instance,
                timers: digest,
                is_recent: flag(after, IS_RECENT),
                is_waiting: flag(after, IS_WAITING),
                awaited: (after.index.get() as u16).into(),
            });
        }
        // Any save releases the log.
        (Body::Retention(report, _), _) => {
            let first = if report.replicas == 0 { 0 } else { u64::MAX };
            extensions.only_copy = Some(OnlyCopy { first: first.into() });
        }
        (Body::ComparisonReport(report, _), _) => {
            let StateDigest { after, digest } = report.outcomes.third;
            extensions.whole_digest = (flag(after, WHOLE) == 1).then(|| WholeDigest {
                after: PositionField { index: after.index % DIFFERS, ..after },
                digest,
                is_trial: flag(after, IS_TRIAL),
                wants_trial: flag(after, WANTS_TRIAL),
                differs: flag(after, DIFFERS),
            });
        }
        _ => {}
    }
    extensions
}

impl Join {
    /// Says that the acceptor has lost a log of this level.
    #[must_use]
    pub fn after_loss(self, level: u8) -> Join {
        if level >= level::HISTORY {
            Join { has_lost: 1, ..self }
        } else {
            Join { holds: LOST_LOG.into(), ..self }
        }
    }

    /// Whether the acceptor holds nothing, but knows that it has had a log.
    pub fn has_lost_log(&self) -> bool {
        self.has_lost == 1 || self.holds == LOST_LOG
    }
}

fn bit(bit: u32, flag: u8) -> u32 {
    if flag == 1 { bit } else { 0 }
}

fn flag(after: PositionField, bit: u32) -> u8 {
    u8::from(after.index.get() & bit != 0)
}
