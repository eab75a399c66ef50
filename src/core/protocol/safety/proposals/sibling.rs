//! What a proposer and the learner of its node do only once: count votes, and apply instances.
//!
//! The caller makes sure that both follow the same log.

use super::super::ballots::Stage;
use super::super::learned_log::LearnedLog;
use super::super::succession::LogPhase;
use super::Proposals;
use core::ops::Range;
use wire::{Ballot, CHECKPOINT, MIGRATION};

/// The most clients whose sessions are copied at once.
const CLIENTS_MAX: usize = 16;

type Clients = heapless::Vec<u16, CLIENTS_MAX>;

/// The watermark that a leader will announce once it has applied all that its votes decide.
#[derive(Clone, Copy, Debug)]
pub struct VoteCount {
    pub(in super::super) ballot: Ballot,
    pub(in super::super) decided_until: u64,
}

impl Proposals {
    /// What the votes amount to. `None` unless this proposer leads, as for [`Proposals::own_watermark`].
    #[inline]
    pub fn vote_count(&mut self) -> Option<VoteCount> {
        if self.stage() != Stage::Leading {
            return None;
        }
        let (ballot, mut decided_until) = (self.ballot(), self.window.frontier());
        while decided_until < self.proposed_until {
            let chosen_until = self.window.tally.chosen_until(ballot, decided_until);
            if core::mem::replace(&mut decided_until, chosen_until) == chosen_until {
                break;
            }
        }
        Some(VoteCount { ballot, decided_until })
    }

    /// Advances as far as the learner has, and copies what those instances have changed instead of applying
    /// them again. [`LogState`](super::LogState) is a function of the log alone, so the result is the same.
    ///
    /// Returns the clients with entries in those instances. `None`: this is not the usual case, and
    /// [`Proposals::advance`] must do the work.
    pub fn copy_applied(&mut self, learned: &LearnedLog) -> Option<Clients> {
        let (first, until) = (self.applied, learned.delivered_until());
        if until <= first || self.window.frontier() != first || self.reader.is_some() {
            return None;
        }
        let (theirs, interval) = (learned.sessions(), self.state.digest.interval());
        let is_open = matches!((&self.state.sessions.phase, &theirs.phase), (LogPhase::Open, LogPhase::Open));
        // A leader needs the state at the checkpoint's own instance.
        let passes_checkpoint =
            self.stage() == Stage::Leading && first.checked_div(interval) != until.checked_div(interval);
        if !is_open || passes_checkpoint || self.conflict().or(learned.conflict()).is_some() {
            return None;
        }
        let clients = self.continued_sessions(first..until, learned)?;
        for &client in &clients {
            self.state.sessions.resume(client, *theirs.get(client));
            self.state.unfinished.set(client, learned.unfinished(client));
            self.state.sessions.end = theirs.end;
        }
        for instance in first..until {
            self.state.digest.instance(self.window.get(instance).expect("what was decided is held").1);
            self.trail.push(&self.state.digest);
        }
        self.applied = until;
        self.window.go_to(until);
        Some(clients)
    }

    /// The clients with entries in these instances. `None` unless this proposer's own window decides them
    /// all, and they change nothing but sessions that were open before and still are.
    fn continued_sessions(&mut self, instances: Range<u64>, learned: &LearnedLog) -> Option<Clients> {
        let mut clients = Clients::new();
        for instance in instances {
            if !self.window.decide(instance) {
                return None;
            }
            self.check_decided(instance);
            for entry in self.window.get(instance)?.1.entries() {
                if entry.incarnation == CHECKPOINT || entry.client == MIGRATION {
                    return None; // control entries and member lists have that session too
                }
                if clients.contains(&entry.client) {
                    continue;
                }
                let (before, after) = (self.state.sessions.get(entry.client), learned.session(entry.client));
                // A learner that prints lines may keep an unfinished value in its output instead.
                let has_unfinished = learned.unfinished(entry.client).len() == after.partial as usize;
                let goes_on =
                    [before.incarnation, after.incarnation] == [entry.incarnation; 2] && !after.ended;
                if !(goes_on && has_unfinished) {
                    return None;
                }
                clients.push(entry.client).ok()?;
            }
        }
        Some(clients)
    }
}

#[cfg(test)]
impl Proposals {
    pub fn state(&self) -> &super::LogState {
        &self.state
    }
}
