//! When a log rises to the highest protocol level by itself.
//!
//! The raise is final, so it waits until the time for a rollback has passed. Proposers store nothing, so
//! each [voter counts](crate::protocol::acceptor) that time by its own clock, and the lowest count applies.
//! The leader tells the voters when to begin, because only proposers hear the greetings of all servers.

use super::{Nanos, Proposer};
use crate::limits::{ACCEPTORS_MAX, GUEST_LEASE, MS};
use crate::protocol::outbox::{Outbox, To};
use wire::{Role, Upgrade, flags};

#[derive(Default)]
pub(super) struct UpgradeCount {
    /// The latest answer of each voter.
    answers: heapless::Vec<Answer, ACCEPTORS_MAX>,
    /// When the log will rise, in seconds since 1970.
    rises_at_s: Option<u64>,
    /// The time has come.
    pub is_due: bool,
}

struct Answer {
    id: u16,
    heard: Nanos,
    age_s: Option<u32>,
}

impl UpgradeCount {
    pub(super) fn on_answer(&mut self, now: Nanos, id: u16, answer: &Upgrade) {
        self.answers.retain(|known| known.id != id);
        let _ = self.answers.push(Answer { id, heard: now, age_s: answer.age() }); // Only voters are asked.
    }
}

impl Proposer {
    /// Judges the voters' answers, and asks them again. Call it with each heartbeat.
    pub(super) fn count_upgrade(&mut self, now: Nanos, out: &mut Outbox) {
        let (level, suspect, leads) = (out.host().level, self.setup.suspect, self.leads());
        let (voters, count) = (self.acceptors.set.ids(), &mut self.upgrade);
        (count.rises_at_s, count.is_due) = (None, false);
        if !leads || !(out.host().lowest_level..level).contains(&self.proposals.sessions().level) {
            return;
        }
        count.answers.retain(|answer| voters.contains(&answer.id) && now < answer.heard + 2 * suspect);
        let hears_older = self.levels.server_below(level, now.saturating_sub(suspect)).is_some();
        let ages = || count.answers.iter().map(|answer| answer.age_s);
        let has_all = !hears_older && count.answers.len() == voters.len();
        let question = Upgrade {
            hears_older: hears_older.into(),
            ..Upgrade::new(has_all.then(|| ages().flatten().min().unwrap_or(0)))
        };
        if let Some(age) = ages().min().flatten().filter(|_| has_all) {
            let left = out.host().rollback_seconds.saturating_sub(age);
            count.rises_at_s = Some(out.host().epoch.saturating_add(now) / (1000 * MS) + u64::from(left));
            // An idle guest greets rarely, and this proposer must have had the time to hear it.
            let led_since = self.stage.tenure().map(|tenure| tenure.since);
            let since = now.checked_sub(GUEST_LEASE.max(suspect)).filter(|since| led_since <= Some(*since));
            let lower = out.host().lowest_level..level;
            count.is_due = left == 0 && since.is_some_and(|since| !self.levels.has_any_of(lower, since));
        }
        for at in (0..voters.len()).filter(|at| self.levels.supports(*at, level)) {
            if let Some(said) = self.acceptors.get(at) {
                out.send_flagged(To::Peer(said.address), flags::ASK, &question, &[]);
            }
        }
    }

    /// Tells the watchers when the log will rise.
    pub(super) fn tell_upgrade(&self, out: &mut Outbox) {
        let age = self.upgrade.answers.iter().map(|answer| answer.age_s).min().flatten();
        if let Some(at) = self.upgrade.rises_at_s {
            out.send(To::Group(Role::Proposer), &Upgrade { rises_at_s: at.into(), ..Upgrade::new(age) }, &[]);
        }
    }
}
