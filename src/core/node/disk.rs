//! Hands the acceptor's journal to whoever may wait for a disk, and takes it back.

use super::slot::RoleSlot;
use crate::journal::{Frame, Journal, Medium};
use crate::pure_std::io;
use alloc::boxed::Box;
use core::mem;
use wire::Range;

/// One write or read of the acceptor's journal. At most one is out at a time.
pub struct DiskJob<M> {
    storage: Box<Storage<M>>,
    task: Task,
}

pub struct Storage<M> {
    journal: Journal<M>,
    /// During a write, the outbox's frame. Otherwise an empty one, which then takes its place there.
    frame: Frame,
}

enum Task {
    /// With its result, once it has run.
    Write(Option<io::Result<()>>),
    Read(Range),
}

pub enum Disk<M> {
    /// The acceptor is volatile, or its job is out.
    None,
    Idle(Box<Storage<M>>),
}

impl<M: Medium> DiskJob<M> {
    /// Waits for the disk.
    pub fn run(&mut self) {
        let Storage { journal, frame } = &mut *self.storage;
        match &mut self.task {
            Task::Write(result) => *result = Some(journal.commit(frame)),
            Task::Read(instances) => _ = journal.read(*instances),
        }
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.task, Task::Write(Some(Err(_))))
    }

    pub fn is_write(&self) -> bool {
        matches!(self.task, Task::Write(_))
    }

    pub fn medium(&mut self) -> &mut M {
        &mut self.storage.journal.medium
    }

    /// Gives up the job, as a crash does.
    pub fn into_journal(self) -> Journal<M> {
        self.storage.journal
    }
}

impl<M: Medium> Disk<M> {
    pub fn idle(journal: Journal<M>) -> Disk<M> {
        Disk::Idle(Box::new(Storage { journal, frame: Frame::with_capacity(0) }))
    }

    pub fn journal(&mut self) -> Option<&mut Journal<M>> {
        if let Disk::Idle(storage) = self { Some(&mut storage.journal) } else { None }
    }

    pub fn into_journal(self) -> Option<Journal<M>> {
        if let Disk::Idle(storage) = self { Some(storage.journal) } else { None }
    }

    /// The job that makes the role's turn durable, if it needs one.
    #[inline]
    pub fn start_write(&mut self, slot: &mut RoleSlot) -> Option<DiskJob<M>> {
        let frame = slot.driver.out.journal().filter(|frame| frame.wanted())?;
        let mut storage = self.take().expect("a durable acceptor has a journal");
        mem::swap(frame, &mut storage.frame);
        slot.awaits_disk = true;
        Some(DiskJob { storage, task: Task::Write(None) })
    }

    /// The job that reads the old batches which the role has asked for.
    #[inline]
    pub fn start_read(&mut self, slot: &mut RoleSlot) -> Option<DiskJob<M>> {
        let task = Task::Read(slot.driver.out.take_reads()?);
        let storage = self.take()?;
        slot.awaits_disk = true;
        Some(DiskJob { storage, task })
    }

    /// Takes a job back. Returns the result of a write, on which the role's packets depend.
    pub fn finish(
        &mut self,
        DiskJob { mut storage, task }: DiskJob<M>,
        slot: &mut RoleSlot,
    ) -> Option<io::Result<()>> {
        slot.awaits_disk = false;
        let written = match task {
            Task::Write(result) => {
                mem::swap(slot.driver.out.journal().expect("it is durable"), &mut storage.frame);
                Some(result.expect("the job has run"))
            }
            Task::Read(_) => {
                let acceptor = slot.role.process_mut().expect("an acceptor never leaves its slot");
                acceptor.old_batches(storage.journal.last_read(), &mut slot.driver.out);
                slot.wants_turn = true;
                None
            }
        };
        *self = Disk::Idle(storage);
        written
    }

    fn take(&mut self) -> Option<Box<Storage<M>>> {
        if let Disk::Idle(storage) = mem::replace(self, Disk::None) { Some(storage) } else { None }
    }
}
