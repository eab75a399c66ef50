//! The work that a busy node does every few milliseconds, and not in every turn.
//!
//! Chores follow changes of the host, note which statuses are due, and log. A solo role and an idle node do
//! them in every turn.

use super::ClusterRuntime;
use crate::clock::nanos;
use paxos_core::limits::MS;
use paxos_core::protocol::{Nanos, Process};

/// A node counts as busy for this long after a decision.
const ACTIVE_FOR: Nanos = 10 * MS;
/// A turn does the chores if this time has passed since the last ones.
const APART: Nanos = 4 * MS;

#[derive(Default)]
pub struct Chores {
    done: Nanos,
    /// Earlier turns leave them out.
    next: Nanos,
    /// When the process wakes for them.
    deadline: Nanos,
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
    pub fn put_chores_off(&mut self) -> bool {
        self.chores.deadline = self.chores.deadline.min(self.chores.done + ACTIVE_FOR);
        !self.node.has_stopped_role()
    }

    /// Whether the roles have heard of no decision for a heartbeat.
    pub fn is_idle(&self, now: Nanos) -> bool {
        now >= self.advanced.1 + nanos(self.conf.heartbeat)
    }

    /// Logs what is due, and plans the next chores.
    pub fn end_chores(&mut self, now: Nanos) {
        let node = &self.node;
        let solo = self.solo.and_then(|role| node.role(role)?.process());
        let progress = solo.map_or_else(|| node.progress(), Process::decided_until);
        if progress != self.advanced.0 {
            self.advanced = (progress, now);
        }
        let mut deadline = Nanos::MAX;
        for sockets in self.io.sockets.iter_mut().flatten() {
            let report =
                sockets.reporter.due().filter(|due| *due < deadline && !node.is_busy(sockets.me.role));
            deadline = report.unwrap_or(deadline).min(sockets.refresh_due().unwrap_or(Nanos::MAX));
            sockets.log_network(now);
        }
        let is_busy = self.solo.is_none() && now < self.advanced.1 + ACTIVE_FOR;
        self.chores =
            Chores { done: now, next: if is_busy { deadline.min(now + APART) } else { 0 }, deadline };
    }
}
