//! The saved positions of replicas, as a function of the log alone.

use crate::limits::REPLICAS;
use alloc::vec::Vec;
use zerocopy::byteorder::big_endian::{U16, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The first instance that each replica needs after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedPositions {
    /// The newest position comes first.
    records: heapless::Vec<SavedRecord, REPLICAS>,
    /// One past the last instance that recorded a position.
    changed_until: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct SavedRecord {
    replica: U16,
    until: U64,
}

impl SavedPositions {
    /// Each replica with its position, the newest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (u16, u64)> {
        self.records.iter().map(|record| (record.replica.get(), record.until.get()))
    }

    /// No acceptor may trim past this instance.
    pub fn newest(&self) -> u64 {
        self.iter().next().map_or(u64::MAX, |(_, until)| until)
    }

    /// The log from this instance on survives the loss of one replica's disk.
    pub fn second(&self) -> u64 {
        self.iter().nth(1).map_or(self.newest(), |(_, until)| until)
    }

    /// Whether recording this position would change anything. A full table keeps the newest ones.
    pub fn lacks(&self, replica: u16, until: u64) -> bool {
        match self.iter().find(|(known, _)| *known == replica) {
            Some((_, recorded)) => recorded != until,
            None => self.iter().nth(REPLICAS - 1).is_none_or(|(_, oldest)| oldest < until),
        }
    }

    /// Whether there are positions, and all of them were recorded below this instance.
    pub fn are_older(&self, instance: u64) -> bool {
        !self.records.is_empty() && self.changed_until <= instance
    }

    /// Records a position in `instance`. It may fall, because a replica may have lost its disk.
    pub(super) fn record(&mut self, replica: u16, until: u64, instance: u64) {
        self.records.retain(|record| record.replica != replica);
        self.records.truncate(REPLICAS - 1);
        let at = self.records.partition_point(|record| record.until.get() >= until);
        let record = SavedRecord { replica: replica.into(), until: until.into() };
        self.records.insert(at, record).expect("room was made");
        self.changed_until = instance + 1;
    }

    /// The positions in a log that continues this one. Each replica needs all of that log.
    pub(super) fn in_successor(&self) -> SavedPositions {
        let records = self.records.iter().map(|record| SavedRecord { until: 0.into(), ..*record });
        SavedPositions { records: records.collect(), changed_until: 0 }
    }

    /// Appends a copy for a checkpoint.
    pub(super) fn copy_to(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.changed_until.to_be_bytes());
        bytes.extend_from_slice(&(self.records.len() as u16).to_be_bytes());
        bytes.extend_from_slice(self.records.as_bytes());
    }

    /// Reads a copy, and returns the bytes after it.
    pub(super) fn from_prefix(bytes: &[u8]) -> Option<(SavedPositions, &[u8])> {
        let (changed_until, rest) = U64::ref_from_prefix(bytes).ok()?;
        let (count, rest) = U16::ref_from_prefix(rest).ok()?;
        let (records, rest) = <[SavedRecord]>::ref_from_prefix_with_elems(rest, count.get().into()).ok()?;
        let saved = SavedPositions { records: records.try_into().ok()?, changed_until: changed_until.get() };
        records.is_sorted_by(|a, b| a.until >= b.until).then_some((saved, rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_two_newest_positions_count_and_a_lost_disk_takes_its_position_back() {
        let mut saved = SavedPositions::default();
        assert_eq!((saved.newest(), saved.second()), (u64::MAX, u64::MAX));
        let reports = [(1, 5, (5, 5)), (2, 9, (9, 5)), (3, 7, (9, 7)), (2, 0, (7, 5))];
        for (replica, until, expected) in reports {
            saved.record(replica, until, 10);
            assert_eq!((saved.newest(), saved.second()), expected);
        }
        assert!(saved.are_older(11) && !saved.are_older(10));
        assert_eq!(saved.in_successor().newest(), 0);
    }

    #[test]
    fn a_full_table_drops_the_oldest_position_and_survives_a_checkpoint() {
        let mut saved = SavedPositions::default();
        (0..=REPLICAS as u16).for_each(|replica| saved.record(replica, replica.into(), 999));
        assert_eq!(saved.iter().last(), Some((1, 1)));
        assert!(!saved.lacks(0, 0), "or that replica would ask for ever");
        assert!(saved.lacks(0, 2));
        let mut bytes = Vec::new();
        saved.copy_to(&mut bytes);
        assert_eq!(SavedPositions::from_prefix(&bytes), Some((saved, &[][..])));
    }
}
