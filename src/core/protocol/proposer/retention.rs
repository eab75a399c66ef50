//! Tells acceptors what replicas have saved, and holds clients back while the log is at its bound.

use super::super::notice::Notice;
use super::super::outbox::{Outbox, To};
use super::{Nanos, Proposer};
use crate::limits::{ACCEPTORS_MAX, MS};
use wire::{Control, Pressure, Role};

/// A log at its bound still takes one batch in this time from each replica of the service that holds it. Its
/// state may be one that cannot be saved, and only a command or the votes on a failure can repair that.
const EXEMPTION_INTERVAL: Nanos = 1000 * MS;

#[derive(Default)]
pub(super) struct Pressures {
    /// What each acceptor said last, and when.
    heard: [Option<(Pressure, Nanos)>; ACCEPTORS_MAX],
    next_exemption: Nanos,
}

impl Proposer {
    pub(super) fn on_pressure(&mut self, now: Nanos, id: u16, pressure: &Pressure, out: &mut Outbox) {
        if let Some(acceptor) = self.acceptors.set.index(id) {
            self.pressures.heard[acceptor] = Some((*pressure, now));
            self.update_backpressure(now, out);
        }
    }

    /// Holds clients back unless a majority of the acceptors that are heard can stay within its bound.
    pub(super) fn update_backpressure(&mut self, now: Nanos, out: &mut Outbox) {
        let saved = self.proposals.sessions().saved.newest();
        let beyond = self.recent_pressures(now).filter(|pressure| pressure.required.get() > saved).count();
        let heard = self.acceptors.count_within(now, self.setup.suspect);
        let holds = beyond > heard.saturating_sub(self.acceptors.set.majority());
        if holds != core::mem::replace(&mut self.proposals.holds_clients, holds) && self.leads() {
            out.notice(if holds { Notice::AwaitsSave } else { Notice::SaveArrived });
            self.tell_retention(Role::Client, out);
        }
    }

    /// A leader does this periodically while it holds clients back.
    pub(super) fn await_save(&mut self, now: Nanos, out: &mut Outbox) {
        self.tell_retention(Role::Learner, out); // replicas may not hear the acceptors
        if now >= self.pressures.next_exemption {
            self.pressures.next_exemption = now + EXEMPTION_INTERVAL;
            self.proposals.exempted.clear();
        }
    }

    /// Sends the saved positions to a group, if the log's level has them.
    pub(super) fn tell_retention(&self, group: Role, out: &mut Outbox) {
        // The rest of a recovered or restored log lowers the positions, so its middle must not be trusted.
        let is_behind = !self.leads() && self.proposals.window().known() > self.decided_until();
        if let Some((retention, extensions)) =
            self.proposals.retention(None).filter(|_| !is_behind || group != Role::Acceptor)
        {
            out.send_report(To::Group(group), retention, &extensions, retention.level);
        }
    }

    /// Full acceptors cannot decide the entry that would let them trim, so they hear of it beforehand.
    pub(super) fn relieve_full_acceptors(&self, now: Nanos, request: Control, out: &mut Outbox) {
        if self.recent_pressures(now).any(|pressure| pressure.is_full == 1)
            && let Some((retention, extensions)) = self.proposals.retention(Some(request))
        {
            out.send_report(To::Group(Role::Acceptor), retention, &extensions, retention.level);
        }
    }

    /// Acceptors repeat themselves with each heartbeat. A few lost packets must not let clients through.
    pub(super) fn recent_pressures(&self, now: Nanos) -> impl Iterator<Item = &Pressure> {
        let since = now.saturating_sub(4 * self.setup.suspect);
        self.pressures
            .heard
            .iter()
            .flatten()
            .filter(move |(_, at)| *at >= since)
            .map(|(pressure, _)| pressure)
    }
}
