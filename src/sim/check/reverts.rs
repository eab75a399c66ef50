//! After disks have gone back to snapshots, values may be lost, but one order remains (invariant 34).
//!
//! The other checkers assume that an instance is chosen once, so this one compares the disks. They
//! also tell which learners have seen values that are lost, and so must stop (invariant 40).

use super::Checked;
use crate::disk::Disk;
use crate::failure::hold;
use paxos_core::journal::{Journal, Owner};
use paxos_core::protocol::safety::memory::Memory;
use std::collections::BTreeMap;
use wire::{Kind, Packet, ProcessId, Range};

/// The batches that one disk holds as decided, by instance.
#[derive(Clone, Default)]
pub struct DecidedLog(BTreeMap<u64, Vec<u8>>);

impl DecidedLog {
    /// Reads a copy of a disk, as a start would.
    pub fn read(mut disk: Disk, owner: Owner) -> DecidedLog {
        (disk.full, disk.fails_after) = (false, None);
        let mut memory = Memory::default();
        let Ok((mut journal, _)) = Journal::open(disk, owner, 0, &mut memory) else {
            return DecidedLog::default();
        };
        let old = journal.read(memory.only_on_disk());
        let decided = Range::new(old.range().first, memory.remains().decided_until.max(old.range().until));
        let batch = |instance| Some((instance, old.get(instance).or(memory.held(instance))?.1.to_vec()));
        DecidedLog((decided.first..decided.until).filter_map(batch).collect())
    }

    /// The last instance for which both hold a batch, and not the same one.
    pub fn difference(&self, other: &DecidedLog) -> Option<u64> {
        self.0.iter().rfind(|(at, own)| other.0.get(at).is_some_and(|batch| batch != *own)).map(|(at, _)| *at)
    }

    /// Adds the batches that it lacks.
    pub fn merge(&mut self, mut other: DecidedLog) {
        other.0.append(&mut self.0);
        *self = other;
    }

    /// Checks a learner that follows this log, and had seen the `former` one below an instance.
    ///
    /// # Errors
    /// When the two differ there, so that the learner has skipped a batch of this one.
    pub fn check_continues(&self, former: &DecidedLog, learner: ProcessId, seen_until: u64) -> Checked {
        let differs = |(at, own): &(&u64, &Vec<u8>)| former.0.get(at).is_some_and(|batch| batch != *own);
        let skipped = self.0.range(..seen_until).find(differs).map(|(at, _)| at);
        hold!(skipped.is_none(), SeenLog, "{learner} goes on, and has skipped the new instance {skipped:?}");
        Ok(())
    }

    /// Whether it begins at instance 0.
    pub fn is_whole(&self) -> bool {
        self.0.contains_key(&0)
    }
}

/// The runs of acceptors that began with another order than a running majority held, each with an
/// instance at which that shows.
#[derive(Default)]
pub struct Dissenters(pub Vec<(ProcessId, u64)>);

impl Dissenters {
    /// Peers that have trimmed the difference cannot contradict it. `kept_from` tells how far any has.
    ///
    /// # Errors
    /// When one of them votes, or serves its log.
    pub fn check(&self, packet: &Packet<'_>, kept_from: impl Fn() -> u64) -> Checked {
        let serves = matches!(packet.kind, Kind::Phase1b | Kind::Phase2b | Kind::Repair | Kind::ReadIndex);
        hold!(
            !serves || self.0.iter().all(|(who, at)| *who != packet.sender || *at < kept_from()),
            PeersOrder,
            "{packet}: a majority holds another order"
        );
        Ok(())
    }
}
