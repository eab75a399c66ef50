//! Runs of batches that lie once in a node, in the memory of its acceptor.
//!
//! The acceptor stores a run back to back, and [shares](super::batch_memory::BatchMemory::share) those
//! bytes. The windows of the proposer and the learner then point into them. Shared bytes are immutable and
//! reference-counted, so a window keeps its batches whatever the acceptor trims, replaces or forgets.
//!
//! Sharing says nothing about a batch. Each role still applies its own rules to each packet.

use alloc::vec::Vec;
use bytes::Bytes;
use core::num::NonZeroU16;
use wire::{Ballot, Body, Packet};

/// The batches of consecutive instances in one ballot, back to back.
#[derive(Clone, Default)]
pub struct SharedRun {
    ballot: Ballot,
    first: u64,
    /// The length of each batch but the last.
    stride: usize,
    bytes: Bytes,
}

impl SharedRun {
    /// Describes a [run](crate::protocol::run::PacketRun) of proposals. `share` gets the length of all their
    /// batches, and returns exactly those bytes. `None`: it does not, or the run is irregular.
    pub(crate) fn of(
        packets: &[Packet<'_>],
        share: impl FnOnce(usize) -> Option<Bytes>,
    ) -> Option<SharedRun> {
        let Packet { body: Body::Phase2a(head, batch), sender, .. } = *packets.first()? else { return None };
        let (first, stride, mut length) = (head.instance.get(), batch.as_bytes().len(), 0);
        for (index, packet) in packets.iter().enumerate() {
            let Body::Phase2a(body, batch) = packet.body else { return None };
            if body.instance.get().checked_sub(first) != Some(index as u64) || length != index * stride {
                return None;
            }
            length += batch.as_bytes().len();
        }
        Some(SharedRun { ballot: head.ballot(sender), first, stride, bytes: share(length)? })
    }

    /// A run of one batch, which is put together from these pieces.
    pub(super) fn copy_of(instance: u64, ballot: Ballot, pieces: &[&[u8]]) -> SharedRun {
        SharedRun { ballot, first: instance, stride: 0, bytes: pieces.concat().into() }
    }

    /// The bytes of all its batches.
    #[inline]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The batch of this instance, which has this length. `None`: the run does not reach so far.
    #[inline]
    pub fn batch(&self, instance: u64, length: usize) -> Option<&[u8]> {
        let begin = (instance.checked_sub(self.first)? as usize).checked_mul(self.stride)?;
        self.bytes.get(begin..)?.get(..length)
    }
}

/// The place of a run in a [`RunTable`], counted from 1.
pub type RunId = NonZeroU16;

/// The runs that the slots of one window point into. It counts those slots itself, so that a run costs
/// two atomic operations however many batches it has.
pub struct RunTable {
    /// Each with the number of its users. A place without users holds an empty run.
    runs: Vec<(SharedRun, u16)>,
    free: Vec<RunId>,
    /// The run whose packets the window is getting. That counts as one user.
    offered: Option<RunId>,
}

impl RunTable {
    /// For a window with this many slots.
    pub fn new(slots: usize) -> RunTable {
        let places = slots + 2; // with the offered run, and one that is about to replace another
        assert!(places <= u16::MAX.into());
        RunTable { runs: Vec::with_capacity(places), free: Vec::with_capacity(places), offered: None }
    }

    pub fn clear(&mut self) {
        self.runs.clear();
        self.free.clear();
        self.offered = None;
    }

    /// The next packets are those of this run.
    pub fn offer(&mut self, run: Option<&SharedRun>) {
        if let Some(former) = self.offered.take() {
            self.release(former);
        }
        self.offered = run.map(|run| self.insert(run.clone()));
    }

    /// Adds a run with one user.
    pub fn insert(&mut self, run: SharedRun) -> RunId {
        let id = self.free.pop().unwrap_or_else(|| {
            self.runs.push(Default::default());
            RunId::new(self.runs.len() as u16).expect("the places were counted")
        });
        self.runs[index(id)] = (run, 1);
        id
    }

    /// If the offered run has this batch, adds a user to that run.
    #[inline]
    pub fn acquire(&mut self, instance: u64, ballot: Ballot, batch: &[u8]) -> Option<RunId> {
        let id = self.offered?;
        let (run, users) = &mut self.runs[index(id)];
        let shared = run.batch(instance, batch.len()).filter(|_| run.ballot == ballot)?;
        debug_assert!(shared == batch, "the run was made of the same packets");
        *users += 1;
        Some(id)
    }

    #[inline]
    pub fn release(&mut self, id: RunId) {
        let (run, users) = &mut self.runs[index(id)];
        *users -= 1;
        if *users == 0 {
            *run = SharedRun::default();
            self.free.push(id);
        }
    }

    #[inline]
    pub fn get(&self, id: RunId) -> &SharedRun {
        &self.runs[index(id)].0
    }
}

#[inline]
fn index(id: RunId) -> usize {
    usize::from(id.get()) - 1
}
