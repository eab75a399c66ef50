//! What control entries do to the state of the log.

use super::super::succession::LogPhase;
use super::{EntryVerdict, Sessions, slot};
use wire::{Control, level};

impl Sessions {
    /// Whether this control entry would change anything if it were decided now.
    pub fn is_changed_by(&self, control: Control) -> bool {
        match control {
            // The successor begins with the state at the end, so that state must stay as it is.
            _ if matches!(self.phase, LogPhase::Ended { .. }) => false,
            Control::Raise { level } => level > self.level,
            _ if self.level < level::stored::CONTROLS => false,
            Control::ServiceSaved { .. } if self.level < level::stored::MEMBERS => false,
            Control::Saved { replica, until } | Control::ServiceSaved { replica, until, .. } => {
                self.saved.lacks(control.service(), replica, until)
            }
            Control::Release { before } | Control::ServiceRelease { before, .. } => {
                self.saved.are_older(control.service(), before)
            }
            Control::Expire { client, session, next } => {
                let latest = self.get(client);
                (latest.incarnation, latest.next) == (session, next) && latest.partial > 0
            }
        }
    }

    /// Of the values that this table has seen, those from this instance on have at least this
    /// level.
    pub fn level_begins(&self, level: u8) -> u64 {
        if self.level < level { u64::MAX } else { self.raised_at[usize::from(level)] }
    }

    /// The first instance with a value that no saved state holds, or else the highest number. Below level 7, any
    /// save stands for all values.
    pub fn only_copy_from(&self) -> u64 {
        match self.level >= level::HISTORY {
            true => self.unsaved.first(),
            false if self.saved.iter().len() == 0 && !self.is_unused() => 0,
            false => u64::MAX,
        }
    }

    /// Bytes of all unfinished values.
    pub fn unfinished_bytes(&self) -> usize {
        self.partial
    }

    #[cold]
    pub(super) fn apply_control(&mut self, control: Control) -> EntryVerdict {
        match control {
            _ if !self.is_changed_by(control) => {}
            Control::Raise { level } => {
                if level >= level::HISTORY && self.only_copy_from() == 0 {
                    self.unsaved.0 = 0..self.instance + 1;
                }
                self.raised_at[usize::from(self.level) + 1..=level.into()].fill(self.instance);
                self.level = level;
            }
            Control::Saved { replica, until } | Control::ServiceSaved { replica, until, .. } => {
                self.saved.record(control.service(), replica, until, self.instance);
                self.unsaved.apply(control);
            }
            Control::Release { .. } | Control::ServiceRelease { .. } => {
                self.saved.release(control.service());
                self.unsaved.apply(control);
            }
            Control::Expire { client, .. } => {
                let session = &mut self.table[slot(client)];
                self.partial -= session.partial as usize;
                (session.ended, session.partial) = (true, 0);
                return EntryVerdict::Expires { client };
            }
        }
        EntryVerdict::Control
    }
}
