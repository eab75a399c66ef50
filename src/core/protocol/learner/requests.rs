//! When a learner asks for control entries: the saved position of its replica, or a tool's command.

use super::LearnerTimer;
use crate::limits::MS;
use crate::protocol::safety::epochs::Listing;
use crate::protocol::safety::learned_log::LearnedLog;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use crate::protocol::{Nanos, Outbox, To};
use wire::{Control, Request, Role, ServiceName};

/// How often a learner repeats a request.
const REPEAT: Nanos = 50 * MS;

pub(super) struct Requests {
    id: u16,
    /// The durable position of the replica that this learner feeds.
    pub saved: Option<Position>,
    /// The service of that replica.
    pub service: ServiceName,
    /// How the acceptor of this learner's node knows that node, if there is one.
    pub listing: Option<Listing>,
    /// What a tool wants decided.
    pub command: Option<Control>,
    /// The log of which an acceptor spoke last, and how far acceptors want to trim it.
    wanted: (u32, u64),
    /// No request leaves earlier. That also bounds the entries of a replica that saves all the time.
    next_at: Nanos,
}

impl Requests {
    pub(super) fn new(id: u16) -> Requests {
        Requests {
            id,
            saved: None,
            service: ServiceName::NONE,
            listing: None,
            command: None,
            wanted: (0, 0),
            next_at: 0,
        }
    }

    /// What is left after a migration.
    pub(super) fn in_successor(&self, id: u16) -> Requests {
        Requests { saved: self.saved, service: self.service, ..Requests::new(id) }
    }

    /// The cluster wants replicas to save up to this instance.
    pub(super) fn hears(&mut self, log_id: u32, wanted: u64) {
        let before = if self.wanted.0 == log_id { self.wanted.1 } else { 0 };
        self.wanted = (log_id, before.max(wanted));
    }

    /// The first instance of this log that the replica needs after a restart.
    pub(super) fn saved_until(&self, log_id: u32) -> Option<u64> {
        self.saved.map(|saved| if saved.log_id == log_id { saved.instance } else { 0 })
    }

    /// The instance up to which the replica should save, if it has saved less.
    pub(super) fn wanted(&self, log_id: u32) -> Option<u64> {
        let (wanted_of, wanted) = self.wanted;
        (wanted_of == log_id && self.saved_until(log_id)? < wanted).then_some(wanted)
    }

    /// The entry that would record the saved position, unless the log has it or cannot take it.
    pub(super) fn unrecorded(&self, log: &LearnedLog) -> Option<Control> {
        let report = Control::saved(self.service, self.id, self.saved_until(log.log_id())?);
        // The state of a node that has left is lost to the cluster, so acceptors must not trim up to it.
        let has_left =
            || self.listing.is_some_and(|listing| log.sessions().has_dropped(log.log_id(), self.id, listing));
        (log.sessions().is_changed_by(report) && !has_left()).then_some(report)
    }

    /// Sends the request that is due, and arms a timer for the next one. `needs_live_level`: a replica has
    /// read the log to its end, and submits nothing below that level.
    pub(super) fn turn(&mut self, now: Nanos, log: &LearnedLog, needs_live_level: bool, out: &mut Outbox) {
        self.command.take_if(|command| !log.sessions().is_changed_by(*command));
        // A replica that cannot continue in this log must not hold it back.
        let report = self.unrecorded(log).filter(|_| log.has_arrived() && *log.phase() == LogPhase::Open);
        // A leader of release 0.9 raises a log only on request. The report comes first, because full
        // acceptors may need it before they can take the raise.
        let raise = Some(Control::Raise { level: wire::level::LOWEST }).filter(|raise| {
            needs_live_level && log.delivered_until() > 0 && log.sessions().is_changed_by(*raise)
        });
        let Some(control) = self.command.or(report).or(raise) else { return };
        if now >= self.next_at {
            self.next_at = now + REPEAT;
            let request = Request { applied_until: log.delivered_until().into() };
            out.send(To::Group(Role::Proposer), &request, &[&control.to_batch()]);
        }
        out.arm(LearnerTimer::Request, self.next_at);
    }
}
