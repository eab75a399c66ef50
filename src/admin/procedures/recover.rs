//! `paxos recover`: continues the order from one acceptor, after a majority has lost its memory.
//!
//! A dry run opens a [`StoppedLog`](super::stopped::StoppedLog), which cannot write. So does a real run,
//! before it opens the journal for [`Survey::commit`]: a start would set a damaged log aside.

mod from_state;
mod record;

pub use from_state::SavedState;
pub use record::RecoveryRun;

use super::replay::{LogReplay, ReplayedLog};
use super::saves::lowered;
use crate::journal::{Journal, Medium, OpenError};
use crate::protocol::safety::memory::Memory;
use crate::protocol::safety::recovery::{Founding, NoRecovery, Recovery};
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io;

/// What a recovery from one acceptor would keep.
pub struct Survey {
    pub recovery: Recovery,
    /// What the recovered log amounts to. `None`: its first checkpoint is damaged.
    pub log: Option<ReplayedLog>,
    /// The last command of the state at which the log begins: see [`Survey::begin_at`].
    pub start: Option<Position>,
}

/// Why an acceptor's directory is of no use.
#[derive(Debug)]
pub enum RecoverError {
    Open(OpenError),
    /// Damage hides what the acceptor has promised or accepted.
    Damaged,
    Nothing(NoRecovery),
}

impl From<OpenError> for RecoverError {
    fn from(error: OpenError) -> RecoverError {
        RecoverError::Open(error)
    }
}

impl Survey {
    /// Reads all of a journal, from which `memory` was recalled.
    pub fn of<M: Medium>(memory: &Memory, journal: &mut Journal<M>) -> Result<Survey, RecoverError> {
        let recovery = Recovery::plan(memory, journal).map_err(RecoverError::Nothing)?;
        Survey::of_plan(recovery, memory, journal)
    }

    /// The same for a plan that was made from this journal.
    pub fn of_plan<M: Medium>(
        recovery: Recovery,
        memory: &Memory,
        journal: &mut Journal<M>,
    ) -> Result<Survey, RecoverError> {
        let mut replay = LogReplay::new(recovery.first);
        let read = recovery.read(memory, journal, |_, batch| {
            replay.push(batch);
            Ok(())
        });
        read.map_err(OpenError::Io)?;
        Ok(Survey { recovery, log: replay.finish(), start: None })
    }

    /// Whether the order has moved from this log to another cluster.
    pub fn has_moved(&self) -> bool {
        self.log.as_ref().is_some_and(|log| matches!(log.sessions.phase, LogPhase::Ended { .. }))
    }

    /// Makes the acceptor the founder of a new log. That happens whole or not at all.
    pub fn commit<M: Medium>(&self, journal: &mut Journal<M>, founding: Founding) -> io::Result<()> {
        // Nobody knows yet which replicas have survived, so all that is left of the log stays.
        let saves =
            self.log.as_ref().map(|log| lowered(&log.sessions, &founding.retired, |_| self.recovery.first));
        self.recovery.commit(journal, founding, &saves.unwrap_or_default())
    }
}
