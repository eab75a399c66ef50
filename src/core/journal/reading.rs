//! Reads old batches from the log: those that the acceptor does not hold in memory any more.

use alloc::vec::Vec;

use super::frame::FrameHeader;
use super::medium::Medium;
use super::{Journal, LogRecord, SECTOR};
use crate::limits::READ_INSTANCES;
use wire::{Ballot, Range};

/// What the log holds of some instances, all of them decided.
#[derive(Debug, Default)]
pub struct OldBatches {
    range: Range,
    /// By instance of the range.
    found: Vec<Found>,
    bytes: Vec<u8>,
}

/// What was read of an instance so far.
#[derive(Clone, Copy, Debug, Default)]
struct Found {
    /// The highest ballot of a whole record; zero if there is none.
    ballot: Ballot,
    /// Where its batch begins in [`OldBatches::bytes`], and its length.
    at: usize,
    length: usize,
    /// The record says that the batch is decided.
    decided: bool,
    /// A record that cannot be read may be of this ballot.
    unreadable: Ballot,
}

/// No ballot is higher.
const ANY: Ballot = Ballot::new(Ballot::ROUND_MAX, u16::MAX, u64::MAX);

impl OldBatches {
    /// The instances that were looked for.
    pub fn range(&self) -> Range {
        self.range
    }

    /// The length of all batches that were found.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The ballot and the batch that an instance decided. `None`: the log does not hold it any more,
    /// because of damage.
    ///
    /// What was accepted in the highest ballot is what was decided. If that may be what cannot be
    /// read, nothing is known: the rest may have been outvoted.
    pub fn get(&self, instance: u64) -> Option<(Ballot, &[u8])> {
        let found = self.found.get(instance.checked_sub(self.range.first)? as usize)?;
        let sure = found.decided || found.ballot >= found.unreadable;
        (sure && !found.ballot.is_zero()).then(|| (found.ballot, &self.bytes[found.at..][..found.length]))
    }

    fn begin(&mut self, range: Range) {
        self.range = range;
        self.found.clear();
        self.found.resize(range.len() as usize, Found::default());
        self.bytes.clear();
    }

    fn of(&mut self, instance: u64) -> Option<&mut Found> {
        let at = instance.checked_sub(self.range.first)?;
        self.found.get_mut(usize::try_from(at).ok()?)
    }

    fn take(&mut self, record: &LogRecord<'_>) {
        match *record {
            LogRecord::Accepted { instance, ballot, decided, batch } => {
                let at = self.bytes.len();
                let Some(found) = self.of(instance) else { return };
                if (decided, ballot) > (found.decided, found.ballot) {
                    let bytes = batch.as_bytes();
                    *found = Found { ballot, at, length: bytes.len(), decided, ..*found };
                    self.bytes.extend_from_slice(bytes);
                }
            }
            LogRecord::Damaged { instance, ballot, .. } => {
                if let Some(found) = self.of(instance) {
                    found.unreadable = found.unreadable.max(ballot);
                }
            }
            _ => {}
        }
    }
}

impl<M: Medium> Journal<M> {
    /// Returns those of these decided instances that the log does not hold any more, because of
    /// damage.
    pub fn missing(&mut self, range: Range) -> Vec<u64> {
        let mut missing = Vec::new();
        for first in (range.first..range.until).step_by(READ_INSTANCES as usize) {
            let part = Range::new(first, range.until.min(first + READ_INSTANCES));
            let old = self.read(part);
            missing.extend((part.first..part.until).filter(|instance| old.get(*instance).is_none()));
        }
        missing
    }

    /// Reads what these instances decided. All of them must be decided, and no longer be written to
    /// in another ballot.
    pub fn read(&mut self, range: Range) -> &OldBatches {
        let Journal { medium, index, old, block, epoch, .. } = self;
        old.begin(range);
        for (segment, part) in index.blocks(range) {
            block.resize(part.length.get() as usize, 0);
            let mut whole = medium.read_at(segment, part.offset.get().into(), block).is_ok();
            let mut at = if whole { 0 } else { block.len() };
            while at < block.len() {
                let found = FrameHeader::find(&block[at..], *epoch);
                let Some(header) = found.filter(|header| header.stamp.fits(segment)) else {
                    whole = false;
                    at += SECTOR;
                    continue;
                };
                whole &= header.records(&block[at..], |_, record| old.take(&record)).is_ok();
                at += header.length.get() as usize;
            }
            if !whole {
                for (instance, found) in (range.first..).zip(&mut old.found) {
                    if part.contents.meets(Range::new(instance, instance + 1)) {
                        found.unreadable = ANY;
                    }
                }
            }
        }
        old
    }

    /// What [`Journal::read`] returned last.
    pub fn last_read(&self) -> &OldBatches {
        &self.old
    }
}
