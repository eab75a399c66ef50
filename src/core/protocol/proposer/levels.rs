//! Which protocol levels other processes support, as their greetings say.

use super::super::Nanos;
use wire::{ProcessId, level};

/// How many older processes a proposer remembers. One is enough to hold the level back.
const OLDER_MAX: usize = 32;

/// The last greeting of a process below the highest level.
struct OlderPeer {
    process: ProcessId,
    level: u8,
    greeted: Nanos,
}

#[derive(Default)]
pub(super) struct PeerLevels {
    older: heapless::Vec<OlderPeer, OLDER_MAX>,
    /// The level in the last greeting of each acceptor, by index, or 0 before its first one.
    acceptors: [u8; u16::BITS as usize],
    /// This proposer has led the log before any client used it.
    pub saw_unused_log: bool,
    /// `paxos migrate` was heard. A migration keeps the level of the old log, whose learners follow it.
    pub saw_migration: bool,
    /// The lowest level that ever greeted. Only an operator may end the chance to roll back to it.
    lowest: Option<u8>,
}

impl PeerLevels {
    /// Takes a greeting. `acceptor` is the sender's index, if it is one.
    pub fn greeted(&mut self, now: Nanos, sender: ProcessId, acceptor: Option<usize>, level: u8) {
        self.forget(sender);
        if let Some(at) = acceptor {
            self.acceptors[at] = level;
        }
        if level >= level::HIGHEST {
            return;
        }
        self.lowest = Some(self.lowest.map_or(level, |lowest| lowest.min(level)));
        if self.older.is_full() {
            // A crowd of newer processes must not push out the one that holds the level back most.
            let newest = self.older.iter().map(|older| older.level).max();
            let oldest_of_them = self.older.iter().position(|older| Some(older.level) == newest);
            self.older.remove(oldest_of_them.unwrap_or(0));
        }
        let _ = self.older.push(OlderPeer { process: sender, level, greeted: now }); // there is room
    }

    /// Forgets the process with the role and id of this one.
    pub fn forget(&mut self, sender: ProcessId) {
        self.older.retain(|older| (older.process.role, older.process.id) != (sender.role, sender.id));
    }

    /// Whether the last greeting of this process had a level below `level`.
    pub fn is_below(&self, sender: ProcessId, level: u8) -> bool {
        self.older.iter().any(|older| older.process == sender && older.level < level)
    }

    /// Whether a proposer or acceptor that knows no admissions greeted after `since`.
    pub fn has_older_server(&self, since: Nanos) -> bool {
        self.older.iter().any(|older| {
            older.level < level::MEMBERS && !older.process.role.is_guest() && older.greeted >= since
        })
    }

    /// Whether the last greeting of the acceptor with this index had at least this level.
    pub fn supports(&self, acceptor: usize, level: u8) -> bool {
        self.acceptors[acceptor] >= level
    }

    /// Whether one of these acceptors has never greeted.
    pub fn lacks_greeting(&self, acceptors: u16) -> bool {
        self.acceptors.iter().enumerate().any(|(at, level)| acceptors & 1 << at != 0 && *level == 0)
    }

    /// Whether these acceptors support the level, and no process below it greeted after `since`.
    pub fn allow_raise(&self, level: u8, acceptors: u16, since: Nanos) -> bool {
        (0..self.acceptors.len()).all(|at| acceptors & 1 << at == 0 || self.supports(at, level))
            && self.older.iter().all(|older| older.level >= level || older.greeted < since)
    }

    /// The level that a new log takes without `paxos upgrade`: the highest that all its processes share.
    /// `own` is the level of this process.
    pub fn of_new_log(&self, own: u8) -> u8 {
        if self.saw_unused_log && !self.saw_migration {
            own.min(self.lowest.unwrap_or(own))
        } else {
            level::BASE
        }
    }
}
