//! Which protocol levels other processes support, as their greetings say.

use super::Nanos;
use super::kinship::are_siblings;
use core::ops::Range;
use wire::{ProcessId, level};

/// How many older processes a server remembers. One is enough to hold the level back.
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
}

impl PeerLevels {
    /// Takes a greeting. `acceptor` is the sender's index, if it is one.
    pub(super) fn greeted(&mut self, now: Nanos, sender: ProcessId, acceptor: Option<usize>, level: u8) {
        self.forget(sender);
        if let Some(at) = acceptor {
            self.acceptors[at] = level;
        }
        if level >= level::HIGHEST {
            return;
        }
        if self.older.is_full() {
            // A crowd of newer processes must not push out the one that holds the level back most.
            let newest = self.older.iter().map(|older| older.level).max();
            let oldest_of_them = self.older.iter().position(|older| Some(older.level) == newest);
            self.older.remove(oldest_of_them.unwrap_or(0));
        }
        let _ = self.older.push(OlderPeer { process: sender, level, greeted: now }); // there is room
    }

    /// Forgets the process with the role and id of this one.
    pub(super) fn forget(&mut self, sender: ProcessId) {
        self.older.retain(|older| (older.process.role, older.process.id) != (sender.role, sender.id));
    }

    /// Whether this process, or a server of its node, has last greeted with a level below `level`.
    pub(super) fn is_below(&self, sender: ProcessId, level: u8) -> bool {
        let speaks_for =
            |other: ProcessId| other == sender || !other.role.is_guest() && are_siblings(other, sender);
        self.older.iter().any(|older| speaks_for(older.process) && older.level < level)
    }

    /// A proposer or acceptor below this level, if one greeted after `since`.
    pub(super) fn server_below(&self, level: u8, since: Nanos) -> Option<ProcessId> {
        let mut servers = self.older.iter().filter(|older| !older.process.role.is_guest());
        servers.find(|older| older.level < level && older.greeted >= since).map(|older| older.process)
    }

    /// Whether a process greeted with one of these levels after `since`.
    pub(super) fn has_any_of(&self, levels: Range<u8>, since: Nanos) -> bool {
        self.older.iter().any(|older| levels.contains(&older.level) && older.greeted >= since)
    }

    /// Whether the last greeting of the acceptor with this index had at least this level.
    pub(super) fn supports(&self, acceptor: usize, level: u8) -> bool {
        self.acceptors[acceptor] >= level
    }

    /// The same for all acceptors in this mask.
    pub(super) fn all_support(&self, acceptors: u16, level: u8) -> bool {
        (0..self.acceptors.len()).all(|at| acceptors & 1 << at == 0 || self.supports(at, level))
    }
}
