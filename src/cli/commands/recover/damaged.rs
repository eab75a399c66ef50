//! Finds the intact beginning of a damaged log, also after a start has set that log aside.

use super::stopped::StoppedAcceptor;
use crate::commands::error::CommandError;
use paxos_admin::procedures::recover::RecoverError;
use paxos_admin::procedures::stopped::StoppedLog;
use paxos_core::journal::{Frame, Journal, LogPosition, LogPrefix};
use paxos_core::protocol::safety::memory::Memory;
use paxos_engine::disk::files::Files;
use paxos_engine::disk::salvage;
use paxos_engine::disk::stopped::StoppedSegments;
use std::path::PathBuf;

pub struct IntactBeginning {
    /// Holds the segments of the damaged log.
    pub folder: PathBuf,
    pub log: StoppedLog<LogPrefix<StoppedSegments>>,
}

impl IntactBeginning {
    /// Returns `None` if the acceptor has a whole log, or nothing of a damaged one is usable.
    pub fn find(acceptor: &StoppedAcceptor<'_>) -> Result<Option<IntactBeginning>, CommandError> {
        let folder = match salvage::interrupted(&acceptor.directory) {
            Some(folder) => Some(folder),
            None => match StoppedLog::open(acceptor.segments()?, acceptor.owner()) {
                Err(RecoverError::Damaged) => Some(acceptor.directory.clone()),
                Ok(log) if log.memory.log_id() == 0 && log.memory.remains().until == 0 => {
                    salvage::last_aside(&acceptor.directory)
                }
                _ => None,
            },
        };
        let Some(folder) = folder else { return Ok(None) };
        let segments = StoppedSegments::open(&folder).map_err(|error| acceptor.explain(error.into()))?;
        let log = StoppedLog::open_beginning(segments, acceptor.owner())
            .map_err(|error| acceptor.explain(error))?;
        Ok(log.map(|log| IntactBeginning { folder, log }))
    }

    /// The first lines of the report.
    pub fn describe(&self) -> String {
        format!("The log in {} is damaged. All that follows {} is lost.\n", self.folder.display(), self.end())
    }

    /// Makes it the acceptor's journal. The acceptor cannot start before [`salvage::finish`].
    pub fn install(self, acceptor: &StoppedAcceptor<'_>) -> Result<Journal<Files>, CommandError> {
        let (end, first) = (self.end(), self.log.memory.only_on_disk().first);
        drop(self.log); // with its lock
        salvage::install(&acceptor.directory, &self.folder, end)
            .map_err(|error| acceptor.explain_io(error))?;
        let mut memory = Memory::default();
        let mut journal = acceptor.open(&mut memory)?;
        if memory.only_on_disk().first < first {
            let mut frame = Frame::default();
            frame.trimmed(first);
            journal.commit(&mut frame).map_err(|error| acceptor.explain_io(error))?;
        }
        Ok(journal)
    }

    fn end(&self) -> LogPosition {
        self.log.journal.medium.source.end
    }
}
