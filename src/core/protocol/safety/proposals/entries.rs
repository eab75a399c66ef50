//! How the entries of clients get into the batches of a leader.

use super::super::sessions::{Session, tail};
use super::{EntryLog, Proposals};
use wire::{Entry, EntryHeader, MIGRATION};
use zerocopy::IntoBytes;

impl EntryLog for Proposals {
    fn session(&self, client: u16) -> &Session {
        self.state.sessions.get(client)
    }

    /// Appends an entry to the batch that is being filled.
    fn append(&mut self, entry: Entry<'_>) -> bool {
        if !self.takes_new() {
            return false;
        }
        let (header, tail) = (EntryHeader::of(&entry), tail(&entry));
        for _ in 0..2 {
            if self.holds_clients && !self.is_exempt(entry.client) {
                return false;
            }
            if !self.open {
                if !self.may_open(self.proposed_until) {
                    return false;
                }
                self.window.open(self.proposed_until, self.ballots.own());
                self.open = true;
            }
            if self.window.append(self.proposed_until, [header.as_bytes(), entry.piece], tail) {
                return true;
            }
            self.close_batch();
        }
        unreachable!("an entry of a packet fits an empty batch");
    }
}

impl Proposals {
    /// Whether this client may add to the present batch although the log is at its bound.
    #[cold]
    fn is_exempt(&self, client: u16) -> bool {
        let saved = &self.state.sessions.saved;
        let is_awaited = |service| {
            saved.of(service).any(|(replica, _)| replica == client)
                && saved.of(service).all(|(_, until)| until <= saved.newest())
        };
        client == MIGRATION
            || self.exempt_instance == Some(self.proposed_until) && saved.services().any(is_awaited)
    }
}
