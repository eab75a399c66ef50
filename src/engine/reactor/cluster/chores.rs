//! The work that a busy node does twice a millisecond, and not in every turn.
//!
//! Chores follow changes of the host, look at the muted sockets, decide which to mute, and log. A solo role
//! and an idle node do them in every turn.

use super::ClusterRuntime;
use crate::reactor::Urgency;
use paxos_core::limits::{ACK_DELAY, MS, US};
use paxos_core::protocol::{Nanos, Process};
use std::io;
use wire::Role;

/// While values flow, sockets whose packets can wait are *muted*: they do not wake the process. That
/// ends after this time without a decision, because looking at them would then cost more.
const ACTIVE_FOR: Nanos = 10 * MS;
/// A turn does the chores if this time has passed since the last ones.
const APART: Nanos = 500 * US;

#[derive(Default)]
pub struct Chores {
    done: Nanos,
    /// Earlier turns leave them out.
    next: Nanos,
    /// When the process wakes for them.
    deadline: Nanos,
    /// The most that any turn has waited for since the last chores. So a loop of calls does not mute and
    /// unmute sockets for each call.
    urgency: Option<Urgency>,
    are_votes_muted: bool,
    are_acks_muted: bool,
}

impl Chores {
    #[inline]
    pub fn are_due(&self, now: Nanos) -> bool {
        now >= self.next
    }

    #[inline]
    pub fn deadline(&self) -> Nanos {
        self.deadline
    }

    /// Makes the next turn do them.
    pub fn hasten(&mut self) {
        self.next = 0;
    }
}

impl ClusterRuntime {
    /// Ends a turn without chores, unless they cannot wait. Returns whether they can.
    pub fn put_chores_off(&mut self, urgency: Urgency) -> bool {
        let chores = &mut self.chores;
        chores.urgency = Some(urgency.or(chores.urgency));
        chores.deadline = chores.deadline.min(chores.done + ACK_DELAY);
        let vote_delay = || self.node.read_delay(Role::Proposer, Role::Learner, urgency.awaits_values);
        !(self.node.has_stopped_role()
            || chores.are_acks_muted && urgency.ack_delay < ACK_DELAY
            || chores.are_votes_muted && vote_delay() < ACK_DELAY)
    }

    /// Decides which sockets wake the process, logs what is due, and plans the next chores.
    pub fn end_chores(&mut self, now: Nanos, urgency: Urgency) -> io::Result<()> {
        let (node, urgency) = (&self.node, urgency.or(self.chores.urgency));
        let solo = self.solo.and_then(|role| node.role(role)?.process());
        let progress = solo.map_or_else(|| node.progress(), Process::decided_until);
        if progress != self.advanced.0 {
            self.advanced = (progress, now);
        }
        // A solo role mutes from the first packet on, so that the first value after a pause is not slower.
        let is_active = now < if solo.is_some() { self.heard } else { self.advanced.1 } + ACTIVE_FOR;
        // Several roles share one look, so shorter delays cannot be kept and longer ones gain nothing.
        let shared = |delay| if delay >= ACK_DELAY { ACK_DELAY } else { 0 };
        let delay = |role, group| match (solo, role) {
            _ if !is_active => 0,
            (Some(process), _) => process.read_delay(group),
            (None, Role::Client) => shared(urgency.ack_delay),
            (None, Role::Learner) => 0, // the leader waits until it has read its proposals
            (None, _) => shared(node.read_delay(role, group, urgency.awaits_values)),
        };
        let mut deadline = Nanos::MAX;
        for sockets in self.io.sockets.iter_mut().flatten() {
            let role = sockets.me.role;
            let look = self.looked.saturating_add(sockets.mute(now, |group| delay(role, group))?);
            let report = sockets.reporter.due().filter(|due| *due < deadline && !node.is_busy(role));
            deadline = report.unwrap_or(deadline).min(look).min(sockets.refresh_due().unwrap_or(Nanos::MAX));
            sockets.log_network(now);
        }
        let is_lean = is_active && self.solo.is_none();
        self.chores = Chores {
            done: now,
            next: if is_lean { deadline.min(now + APART) } else { 0 },
            deadline,
            urgency: None,
            are_votes_muted: is_lean && delay(Role::Proposer, Role::Learner) > 0,
            are_acks_muted: is_lean && delay(Role::Client, Role::Client) > 0,
        };
        Ok(())
    }
}

impl Urgency {
    fn or(self, other: Option<Urgency>) -> Urgency {
        let other = other.unwrap_or(self);
        Urgency {
            awaits_values: self.awaits_values || other.awaits_values,
            ack_delay: self.ack_delay.min(other.ack_delay),
        }
    }
}
