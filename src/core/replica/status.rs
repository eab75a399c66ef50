//! What a replica tells others: its callers how to submit, and its peers and watchers how it fares.

use super::calls::Refusal;
use super::digests::field;
use super::{Action, Persistence, Phase, Replica};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::value_list::Position;
use wire::{Agreement, ReplicaReport, StateDigest, level};
use zerocopy::FromZeros;

/// How long calls wait at level 1 before they are refused. A new log raises its level by itself.
const RAISE_WAIT: Nanos = 1000 * MS;
/// How long a replica leaves a tick to the one that sent the last. Otherwise all would send each.
const TICK_DEFERENCE: Nanos = 50 * MS;

/// The fields are those of the library's `ReplicaStatus`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub is_ready: bool,
    pub applied: Option<Position>,
    pub saved: Option<Position>,
    pub lag: u64,
    pub leader: Option<u16>,
    pub agreement: Agreement,
    pub lacks_time: bool,
}

/// What [`super::calls::Calls`] needs to know of the replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct Briefing {
    pub status: Status,
    pub(super) gate: Gate,
    /// Every command needs an envelope with the time.
    pub(super) has_timers: bool,
    /// Cluster time less the replica's monotonic time.
    pub(super) offset: Option<Nanos>,
    /// When a tick is due by the replica's clock, and how many timers it has seen.
    pub(super) tick: Option<(Nanos, u64)>,
}

/// What becomes of a command that needs an envelope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Gate {
    #[default]
    Wait,
    Open,
    Refuse(Refusal),
}

impl Replica {
    /// Describes the replica for its callers, and leaves a report for watchers with the learner.
    pub fn brief(&mut self, now: Nanos, learner: &mut Learner) -> Briefing {
        let status = self.update_report(now, learner);
        let (needs, offset) = (self.needs, self.clock.offset);
        let gate = match self.level_since {
            _ if needs.has_position || self.saves.persistence == Persistence::Database => {
                Gate::Refuse(Refusal::Database)
            }
            _ if self.level >= level::CONTROLS => {
                if needs.has_timers && offset.is_none() && !status.lacks_time {
                    Gate::Wait
                } else {
                    Gate::Open
                }
            }
            Some(since) if now - since >= RAISE_WAIT => Gate::Refuse(Refusal::Level),
            _ => Gate::Wait,
        };
        let defers = needs.ticker.is_some_and(|ticker| ticker != learner.id());
        let tick = needs.tick.zip(offset).filter(|_| gate == Gate::Open && self.is_current(learner));
        let tick = tick.map(|((due, seen), offset)| {
            (
                due.saturating_sub(offset).saturating_add(if defers && due > 0 { TICK_DEFERENCE } else { 0 }),
                seen,
            )
        });
        Briefing { status, gate, has_timers: needs.has_timers, offset, tick }
    }

    /// Takes the clock readings and digests that the learner has heard, and has it send what is due.
    pub(super) fn exchange(&mut self, now: Nanos, learner: &mut Learner) -> Option<Action> {
        if self.level > 0 {
            self.level_since.get_or_insert(now);
        }
        let (log_id, link) = (learner.log_id(), learner.link());
        while let Some((index, reading)) = link.readings.pop() {
            self.clock.hears(now, index, link.acceptors(), reading);
        }
        for (peer, report) in link.reports.drain(..) {
            self.digests.hears(now, peer, &report);
        }
        if self.digests.agreement == Agreement::Diverged && self.is_following() {
            (self.phase, self.prefix.until) = (Phase::Diverged, None);
            let last = self.prefix.last.expect("it has a digest");
            return Some(Action::Quarantine { last, differs_after: self.digests.compared });
        }
        self.digests.turn(now, self.settled());
        if self.digests.is_due {
            return Some(Action::Digest);
        }
        if self.needs.has_timers && self.level >= level::CONTROLS && self.clock.asks(now, log_id) {
            link.asks_clocks = Some(now);
            return Some(Action::Turn);
        }
        if self.digests.take_news() {
            link.tells_peers = true;
            self.update_report(now, learner);
            return Some(Action::Turn);
        }
        None
    }

    fn update_report(&mut self, now: Nanos, learner: &mut Learner) -> Status {
        let has_caught_up = self.may_answer() && self.is_current(learner) && learner.has_read_to_end();
        let (lag, link) = (learner.lag(), learner.link());
        let status = Status {
            is_ready: has_caught_up && link.leader.is_some() && link.hears_majority,
            applied: self.prefix.last,
            saved: self.saves.durable,
            lag,
            leader: link.leader,
            agreement: self.digests.agreement,
            lacks_time: self.clock.has_given_up(now),
        };
        let digest = |at: usize| match self.digests.own.get(at) {
            Some(&(after, digest)) => StateDigest { after: field(after), digest: digest.into() },
            None => StateDigest::new_zeroed(),
        };
        link.report = ReplicaReport {
            applied: field(status.applied.unwrap_or_default()),
            saved: field(status.saved.unwrap_or_default()),
            lag: lag.into(),
            is_ready: status.is_ready.into(),
            lacks_time: status.lacks_time.into(),
            agreement: status.agreement as u8,
            newest: digest(0),
            second: digest(1),
            third: digest(2),
        };
        if link.problem != self.save_problem {
            link.problem.clone_from(&self.save_problem);
        }
        status
    }
}
