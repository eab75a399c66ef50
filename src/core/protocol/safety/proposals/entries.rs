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
        if !self.takes_new() || self.holds_clients && entry.client != MIGRATION {
            return false;
        }
        let (header, tail) = (EntryHeader::of(&entry), tail(&entry));
        for _ in 0..2 {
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
