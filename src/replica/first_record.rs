//! A service's first saved position holds the log only once the acceptors know of it.
//!
//! Until then they may trim up to any checkpoint, also past that position. So the first answer waits until the
//! service has a snapshot from the last checkpoint before its first record, or from later.

use super::Replica;
use super::saving::Persistence;
use crate::protocol::learner::Learner;
use crate::protocol::safety::value_list::Position;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstRecord {
    Unread,
    Absent,
    /// The acceptors may have trimmed up to here.
    Behind(Position),
    Sufficient,
}

impl Replica {
    /// Whether its snapshot is still too old. The requested save may have come before the state reached the checkpoint.
    pub(super) fn needs_later_snapshot(&self) -> bool {
        matches!(self.first_record, FirstRecord::Behind(_))
            && self.saves.persistence == Persistence::Snapshots
    }

    /// Whether trimming may have overtaken all snapshots of the service. It then asks for a new one.
    pub(super) fn may_be_overtaken(&mut self, learner: &Learner) -> bool {
        let (former, log_id) = (self.first_record, learner.log_id());
        if former == FirstRecord::Sufficient || !self.keeps_up(learner) || self.prefix.until.is_none() {
            return matches!(former, FirstRecord::Behind(_));
        }
        let newest = learner.sessions().saved.of(self.needs.identity.name).next().map(|(_, until)| until);
        let checkpoint = match (former, newest) {
            (FirstRecord::Behind(checkpoint), _) if checkpoint.log_id == log_id => checkpoint.instance,
            (_, None) => {
                self.first_record = FirstRecord::Absent;
                return false;
            }
            // The record is from an earlier run.
            (FirstRecord::Unread, _) if self.stored.is_some() => 0,
            _ => learner.last_checkpoint(),
        };
        let own = self.saves.saved.filter(|saved| saved.log_id == log_id).map(|saved| saved.instance);
        // A database restarts from its last commit, whatever its record says.
        if own.max(newest) >= Some(checkpoint) || self.saves.persistence == Persistence::Database {
            self.first_record = FirstRecord::Sufficient;
            return false;
        }
        self.first_record = FirstRecord::Behind(Position::new(log_id, checkpoint, 0));
        if self.first_record != former {
            self.saves.request();
        }
        true
    }
}
