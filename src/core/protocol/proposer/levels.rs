//! Which protocol levels other processes support, as their greetings say.

use super::super::Nanos;
use wire::{ProcessId, level};

/// How many older processes a proposer remembers. One is enough to hold the level back.
const OLDER_MAX: usize = 32;

#[derive(Default)]
pub(super) struct PeerLevels {
    /// Processes below the highest level, and when each greeted last.
    older: heapless::Vec<(ProcessId, Nanos), OLDER_MAX>,
    /// Bit i: the last greeting of the i-th acceptor had the highest level.
    current: u16,
    /// This proposer has led the log before any client used it.
    pub saw_unused_log: bool,
    /// `paxos migrate` was heard. A migration keeps the level of the old log, whose learners follow it.
    pub saw_migration: bool,
    /// Once releases were mixed, only an operator may end the chance to roll back.
    was_mixed: bool,
}

impl PeerLevels {
    /// Takes a greeting. `acceptor` is the sender's index, if it is one.
    pub fn greeted(&mut self, now: Nanos, sender: ProcessId, acceptor: Option<usize>, level: u8) {
        let bit = acceptor.map_or(0, |at| 1 << at);
        self.forget(sender);
        if level >= level::HIGHEST {
            self.current |= bit;
            return;
        }
        self.current &= !bit;
        self.was_mixed = true;
        if self.older.is_full() {
            self.older.remove(0);
        }
        let _ = self.older.push((sender, now)); // there is room
    }

    /// Forgets the process with the role and id of this one.
    pub fn forget(&mut self, sender: ProcessId) {
        self.older.retain(|(older, _)| (older.role, older.id) != (sender.role, sender.id));
    }

    pub fn is_older(&self, sender: ProcessId) -> bool {
        self.older.iter().any(|(older, _)| *older == sender)
    }

    /// Whether the last greeting of the acceptor with this index had the highest level.
    pub fn is_current(&self, acceptor: usize) -> bool {
        self.current & 1 << acceptor != 0
    }

    /// Whether these acceptors support the highest level, and no older process greeted after `since`.
    pub fn allow_raise(&self, acceptors: u16, since: Nanos) -> bool {
        acceptors & !self.current == 0 && self.older.iter().all(|(_, greeted)| *greeted < since)
    }

    /// Whether the log is new and has known only this release, so that it needs no `paxos upgrade`.
    pub fn is_new_log(&self) -> bool {
        self.saw_unused_log && !self.was_mixed && !self.saw_migration
    }
}
