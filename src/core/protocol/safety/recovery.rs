//! What `paxos recover` and `paxos restore` write into the journal of one stopped acceptor.
//!
//! Both make a [fork](super::lineage): they end the log with an entry that names its former id, and
//! let the acceptor found it anew, together with acceptors that start empty. The new id keeps the
//! processes of the former log out. One frame does all that, so it happens whole or not at all.

use alloc::vec::Vec;

use super::checkpoint::{CheckpointFinder, CheckpointPlace, Piece};
use super::memory::{Memory, Remains};
use super::succession::Fork;
use crate::journal::{Frame, Journal, LogCheckpoint, LogMembership, Medium};
use crate::limits::{CHECKPOINTS_KEPT, READ_INSTANCES};
use crate::pure_std::io;
use wire::{Ballot, Batch, Control, ListedNode, MemberList, Range, RecoveryRecord, level};

/// The ballot of restored batches. No leader and no recovery uses it, so it marks a restored log.
pub(crate) const RESTORED: Ballot = Ballot::new(1, 0, 1);
/// A restore commits this share of a segment at a time.
const FRAMES_PER_SEGMENT: u64 = 16;

/// The log that an acceptor is to found.
#[derive(Clone, Debug)]
pub struct Founding {
    /// Random and odd, as every log id.
    pub log_id: u32,
    /// The acceptors of the configuration. They are the members of the new log.
    pub nodes: Vec<ListedNode>,
    /// The configuration says that they are not the founders of the cluster.
    pub have_changed: bool,
    /// The former nodes that are not among them. Their replicas no longer hold the log.
    pub retired: Vec<u16>,
}

/// What one acceptor can bring back after a majority has lost its memory.
#[derive(Clone, Debug)]
pub struct Recovery {
    pub remains: Remains,
    /// The first instance that the acceptor keeps.
    pub first: u64,
    /// The acceptor had lost its memory before, and was to fetch the log below this instance.
    pub blind_until: u64,
    /// The last member list that the acceptor knows. `None`: the cluster has its founders.
    pub members: Option<MemberList>,
    /// The newest ballot in which it has accepted an instance that it does not know to be decided.
    pub doubtful_ballot: Option<Ballot>,
    /// What the member list of the new log shall say about this recovery.
    pub record: Option<RecoveryRecord>,
    /// Undecided pieces of checkpoints that describe instances which are lost.
    void_pieces: Vec<u64>,
    /// The pieces of a checkpoint that takes the place of all that the acceptor holds. Usually empty.
    substitute: Vec<Vec<u8>>,
}

/// Why there is nothing to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoRecovery {
    /// The acceptor was never a member of a log.
    NoLog,
    /// It was recovered or restored already, and will found this log with these instances.
    Done { log_id: u32, until: u64 },
}

impl Recovery {
    /// Examines an acceptor's journal, from which `memory` was recalled. Changes nothing.
    pub fn plan<M: Medium>(memory: &Memory, journal: &mut Journal<M>) -> Result<Recovery, NoRecovery> {
        let remains = memory.remains();
        match memory.summary.membership.as_ref().map_or(0, |membership| membership.founds) {
            0 if remains.log == 0 => Err(NoRecovery::NoLog),
            0 => Ok(Recovery::of_log(remains.log, memory, journal)),
            log_id => Err(NoRecovery::Done { log_id, until: remains.until }),
        }
    }

    /// The same for the log with this id. That of [`NoRecovery::Done`] can be forked again before it has begun.
    pub fn of_log<M: Medium>(log: u32, memory: &Memory, journal: &mut Journal<M>) -> Recovery {
        let mut remains = Remains { log, ..memory.remains() };
        remains.missing.splice(0..0, journal.missing(memory.only_on_disk()));
        let blind_until = memory.summary.membership.as_ref().map_or(0, |membership| membership.blind_until);
        let members = memory.summary.membership.as_ref().and_then(|membership| membership.members.clone());
        let first = memory.only_on_disk().first;
        let mut recovery = Recovery {
            remains,
            first,
            blind_until,
            members,
            doubtful_ballot: None,
            record: None,
            void_pieces: Vec::new(),
            substitute: Vec::new(),
        };
        let shared_until = recovery.shared_until();
        let is_void = |instance: &u64| {
            let held = memory.store.get(*instance).filter(|held| !held.decided);
            held.and_then(|held| Piece::of(held.bytes)).is_some_and(|piece| piece.at > shared_until)
        };
        let doubtful = recovery.remains.decided_until..recovery.remains.until;
        let accepted = doubtful.clone().filter_map(|instance| memory.store.get(instance));
        recovery.doubtful_ballot = accepted.map(|held| held.ballot).max();
        recovery.void_pieces = doubtful.filter(is_void).collect();
        recovery
    }

    /// Drops all instances, and begins the log at `at` with the pieces of a checkpoint. Its lineage must say
    /// how much of the former log it stands for.
    pub fn substitute(&mut self, at: u64, pieces: Vec<Vec<u8>>) {
        assert!(at >= self.remains.until, "a decided instance is never written again");
        let until = at + pieces.len() as u64;
        self.remains = Remains { decided_until: until, until, missing: Vec::new(), ..self.remains };
        (self.first, self.blind_until, self.void_pieces, self.substitute) = (at, 0, Vec::new(), pieces);
    }

    fn substitute_batches(&self) -> impl Iterator<Item = (u64, Batch<'_>)> {
        (self.first..).zip(self.substitute.iter().map(|piece| Batch::parse(piece).expect("it is one entry")))
    }

    /// Below this instance the recovered log is certain to equal the former one.
    pub fn shared_until(&self) -> u64 {
        self.remains.missing.first().map_or(u64::MAX, |first| *first).min(self.remains.decided_until)
    }

    /// Hands out each instance of the recovered log with its batch, in order.
    pub fn read<M: Medium>(
        &self,
        memory: &Memory,
        journal: &mut Journal<M>,
        mut each: impl FnMut(u64, Batch<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.substitute.is_empty() {
            return self.substitute_batches().try_for_each(|(instance, batch)| each(instance, batch));
        }
        let on_disk = memory.only_on_disk();
        for instance in self.first..self.remains.until {
            if on_disk.contains(instance) && (instance - self.first).is_multiple_of(READ_INSTANCES) {
                journal.read(Range::new(instance, on_disk.until.min(instance + READ_INSTANCES)));
            }
            let bytes = match on_disk.contains(instance) {
                true => journal.last_read().get(instance).map(|(_, bytes)| bytes),
                false => memory.store.get(instance).map(|held| held.bytes),
            };
            let bytes = bytes.filter(|_| self.void_pieces.binary_search(&instance).is_err());
            if bytes.is_none() && instance < self.shared_until() {
                return Err(io::Error::other("the disk can no longer read data that it read a moment ago"));
            }
            each(instance, bytes.and_then(Batch::parse).unwrap_or(Batch::NOOP))?;
        }
        Ok(())
    }

    /// The first member list of the new log, if it needs one.
    pub fn first_list(&self, founding: &Founding) -> Option<MemberList> {
        let list = founding.members(self.ballot())?;
        let Some(record) = self.record.clone() else { return Some(list) };
        // A new node with the id of a former one would pass for its twin.
        let known = self.members.iter().map(|former| former.last_id);
        let last_id = founding.retired.iter().copied().chain(known).max().unwrap_or(0);
        Some(MemberList { last_id, recovery: Some(record), ..list })
    }

    /// Only a higher ballot replaces an accepted batch.
    fn ballot(&self) -> Ballot {
        Ballot::new((self.remains.promised.round() + 1).clamp(RESTORED.round() + 1, Ballot::ROUND_MAX), 0, 1)
    }

    /// Fills the gaps with no-ops, appends `controls`, declares everything decided, and forks the log.
    pub fn commit<M: Medium>(
        &self,
        journal: &mut Journal<M>,
        founding: Founding,
        controls: &[Control],
    ) -> io::Result<()> {
        let ballot = self.ballot();
        let mut frame = Frame::default();
        for instance in self.remains.missing.iter().chain(&self.void_pieces) {
            frame.accepted(*instance, ballot, true, Batch::NOOP);
        }
        if !self.substitute.is_empty() {
            let (at, until, volume) = (self.first, self.remains.until, journal.volume());
            frame.promised(ballot);
            frame.trimmed(at);
            self.substitute_batches()
                .for_each(|(instance, batch)| frame.accepted(instance, ballot, true, batch));
            frame.checkpoint(&LogCheckpoint { at, first: at, until, volume, trims: true });
        }
        let fork = Fork::new(self.remains.log, self.shared_until());
        let members = self.first_list(&founding);
        founding.append(&mut frame, (controls, fork, members), self.remains.until, ballot);
        if frame.length() as u64 > journal.medium.segment_len() / 2 {
            return Err(io::Error::other("too many instances are lost; recover another acceptor"));
        }
        journal.commit(&mut frame)
    }
}

impl Founding {
    fn append(
        &self,
        frame: &mut Frame,
        (controls, fork, members): (&[Control], Fork, Option<MemberList>),
        first: u64,
        ballot: Ballot,
    ) {
        let batches = controls.iter().map(|control| control.to_batch().to_vec()).chain([fork.to_batch()]);
        let mut batches: Vec<_> = batches.collect();
        if let Some(list) = members.as_ref().and_then(MemberList::to_batch) {
            batches.extend([Control::Raise { level: level::stored::MEMBERS }.to_batch().to_vec(), list]);
        }
        for (instance, batch) in (first..).zip(&batches) {
            frame.accepted(instance, ballot, true, Batch::parse(batch).expect("it is one entry"));
        }
        frame.decided(first + batches.len() as u64);
        frame.standing(&LogMembership { founds: self.log_id, members, ..self.blank() });
    }

    /// The fork forgets the members of the former log. The new one needs a list of its own if its acceptors
    /// are not the founders, or if the batches that it takes over have ballots of a later epoch.
    fn members(&self, highest: Ballot) -> Option<MemberList> {
        let (log, epoch, nodes) = (self.log_id, highest.epoch() + 1, self.nodes.clone());
        let list = MemberList { log, version: 1, epoch, nodes, ..MemberList::default() };
        (list.to_bytes().is_some() && (self.have_changed || highest.epoch() > 0)).then_some(list)
    }

    fn blank(&self) -> LogMembership {
        let none = heapless::Vec::from_iter(self.nodes.iter().map(|_| 0));
        LogMembership { lives: none.clone(), helped: none, ..LogMembership::default() }
    }
}

/// Writes the batches of a backup into an empty journal. No acceptor may use that journal before
/// [`Restoration::finish`].
pub struct Restoration {
    founding: Founding,
    frame: Frame,
    next: u64,
    finder: CheckpointFinder,
    first: u64,
    /// Instances between two checkpoints to which the acceptor may trim, so that it remembers all.
    spacing: u64,
    next_trim_point: u64,
}

impl Restoration {
    /// The backup holds these instances. It begins at 0 or at a checkpoint.
    pub fn new(instances: core::ops::Range<u64>, founding: Founding) -> Restoration {
        let (first, mut frame) = (instances.start, Frame::default());
        frame.promised(RESTORED);
        frame.standing(&founding.blank());
        if first > 0 {
            frame.trimmed(first);
        }
        let spacing = (instances.end - first) / (CHECKPOINTS_KEPT as u64 / 2) + 1;
        let finder = CheckpointFinder::default();
        Restoration { founding, frame, next: first, finder, first, spacing, next_trim_point: first }
    }

    /// Takes the batch of the next instance.
    pub fn push<M: Medium>(&mut self, journal: &mut Journal<M>, batch: Batch<'_>) -> io::Result<()> {
        self.frame.accepted(self.next, RESTORED, true, batch);
        let found = Piece::of(batch.as_bytes()).and_then(|piece| self.finder.piece(self.next, &piece));
        self.next += 1;
        if let Some(CheckpointPlace { at, first, until }) = found.filter(|place| place.at >= self.first) {
            let trims = at >= self.next_trim_point;
            if trims {
                self.next_trim_point = at.saturating_add(self.spacing);
            }
            let volume = journal.volume() + self.frame.length() as u64;
            self.frame.checkpoint(&LogCheckpoint { at, first, until, volume, trims });
        }
        if self.frame.length() as u64 >= journal.medium.segment_len() / FRAMES_PER_SEGMENT {
            self.frame.decided(self.next);
            journal.commit(&mut self.frame)?;
            self.frame.clear();
        }
        Ok(())
    }

    /// Appends `controls`, and forks the log.
    pub fn finish<M: Medium>(
        mut self,
        journal: &mut Journal<M>,
        fork: Fork,
        controls: &[Control],
    ) -> io::Result<()> {
        let members = self.founding.members(RESTORED);
        self.founding.append(&mut self.frame, (controls, fork, members), self.next, RESTORED);
        journal.commit(&mut self.frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Owner;
    use crate::journal::tests::memory_disk::MemoryDisk;
    use crate::protocol::tests::{LOG, batch};

    fn founding() -> Founding {
        let nodes = (1..=3).map(|id| crate::protocol::members::founder(id, "db".into(), [0; 2])).collect();
        Founding { log_id: 9, nodes, have_changed: false, retired: Vec::new() }
    }

    fn open(disk: MemoryDisk) -> (Memory, Journal<MemoryDisk>) {
        let mut memory = Memory::default();
        let (journal, _) = Journal::open(disk, Owner { cluster: 5, acceptor: 1 }, 77, &mut memory).unwrap();
        (memory, journal)
    }

    /// Instances 0 and 1 are decided, 2 and 40 are doubtful, and those in between are lost.
    fn survivor() -> MemoryDisk {
        let (_, mut journal) = open(MemoryDisk::new(1 << 16));
        let mut frame = Frame::default();
        frame.standing(&LogMembership { log: LOG, life: 1, ..founding().blank() });
        for instance in [0, 1, 2, 40] {
            frame.accepted(instance, Ballot::new(3, 1, 1), false, Batch::parse(&batch("a\n")).unwrap());
        }
        frame.decided(2);
        journal.commit(&mut frame).unwrap();
        journal.into_medium()
    }

    #[test]
    fn a_recovery_that_loses_power_is_repeated_with_the_same_result() {
        for surviving_sectors in 0..8 {
            let (memory, mut journal) = open(survivor());
            let recovery = Recovery::plan(&memory, &mut journal).unwrap();
            journal.medium.fails_after = Some(1);
            recovery.commit(&mut journal, founding(), &[]).unwrap_err();
            let mut disk = journal.into_medium();
            disk.lose_power(|sector| sector < surviving_sectors);
            disk.fails_after = None;
            let (memory, mut journal) = open(disk);
            if let Ok(again) = Recovery::plan(&memory, &mut journal) {
                again.commit(&mut journal, founding(), &[]).unwrap();
            }
            let (memory, mut journal) = open(journal.into_medium());
            let done = NoRecovery::Done { log_id: founding().log_id, until: 42 };
            assert_eq!(Recovery::plan(&memory, &mut journal).unwrap_err(), done);
            assert_eq!(memory.store.get(41).unwrap().bytes, Fork::new(LOG, 2).to_batch());
        }
    }

    #[test]
    fn a_restored_journal_holds_every_instance_of_a_trimmed_log() {
        let (_, mut journal) = open(MemoryDisk::new(1 << 16));
        let mut restoration = Restoration::new(500..900, founding());
        for _ in 500..900 {
            restoration.push(&mut journal, Batch::parse(&batch(&"a".repeat(999))).unwrap()).unwrap();
        }
        restoration.finish(&mut journal, Fork::new(LOG, 900), &[]).unwrap();
        let (memory, mut journal) = open(journal.into_medium());
        assert_eq!((memory.only_on_disk().first, memory.remains().decided_until), (500, 901));
        assert_eq!(journal.missing(wire::Range::new(500, 901)), [0; 0]);
    }
}
