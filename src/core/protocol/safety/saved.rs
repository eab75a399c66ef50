//! The saved positions of replicas, as a function of the log alone.
//!
//! A replica can continue from the state of any replica of its own service. So each service needs the log
//! from its newest position on, and the acceptors keep it from the oldest of those.

use crate::limits::REPLICAS;
use alloc::vec::Vec;
use wire::ServiceName;
use zerocopy::byteorder::big_endian::{U16, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Set in the count of a copy: an [`OwnerRecord`] for each position follows. Level 2 has none.
const HAS_NAMES: u16 = 1 << 15;

/// The first instance that each replica needs after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedPositions {
    /// The newest position comes first.
    records: heapless::Vec<(SavedRecord, OwnerRecord), REPLICAS>,
    /// One past the last instance that recorded a position of the unnamed service.
    changed_until: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct SavedRecord {
    replica: U16,
    until: U64,
}

/// All zeros for the unnamed service.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned,
)]
#[repr(C)]
struct OwnerRecord {
    service: ServiceName,
    /// One past the instance that recorded the position.
    changed_until: U64,
}

impl SavedPositions {
    /// Each replica of any service with its position, the newest first.
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (u16, u64)> {
        self.records.iter().map(|(record, _)| (record.replica.get(), record.until.get()))
    }

    /// The same for one service.
    #[inline]
    pub fn of(&self, service: ServiceName) -> impl Iterator<Item = (u16, u64)> {
        let all = self.iter().zip(&self.records);
        all.filter(move |(_, (_, owner))| owner.service == service).map(|(saved, _)| saved)
    }

    /// Each service that has a position, once.
    #[inline]
    pub fn services(&self) -> impl Iterator<Item = ServiceName> {
        (0..self.records.len()).filter(|at| self.is_newest(*at)).map(|at| self.records[at].1.service)
    }

    /// No acceptor may trim past this instance.
    pub fn newest(&self) -> u64 {
        self.least(|_, newest| newest)
    }

    /// The log from this instance on survives the loss of one replica's disk.
    pub fn second(&self) -> u64 {
        self.least(|service, newest| self.of(service).nth(1).map_or(newest, |(_, until)| until))
    }

    /// What [`SavedPositions::newest`] would be if this service needed nothing below `until`.
    pub fn newest_with(&self, service: ServiceName, until: u64) -> u64 {
        self.least(|other, newest| if other == service { newest.max(until) } else { newest })
    }

    /// Whether recording this position would change anything. A full table keeps the newest ones.
    pub fn lacks(&self, service: ServiceName, replica: u16, until: u64) -> bool {
        match self.records.iter().find(|(record, _)| record.replica == replica) {
            Some((record, owner)) => (owner.service, record.until.get()) != (service, until),
            None if !self.records.is_full() => true,
            None => self.spare().is_some_and(|spare| {
                self.records[spare].0.until.get() < until
                    || self.of(service).next().is_none_or(|(_, newest)| newest < until)
            }),
        }
    }

    /// Whether a service has positions, and all of them were recorded below this instance.
    pub fn are_older(&self, service: ServiceName, instance: u64) -> bool {
        let owners = self.records.iter().filter(|(_, owner)| owner.service == service);
        let changed = |owner: &OwnerRecord| match service {
            ServiceName::NONE => self.changed_until,
            _ => owner.changed_until.get(),
        };
        owners.map(|(_, owner)| changed(owner)).max().is_some_and(|changed| changed <= instance)
    }

    /// Records a position that the table lacks, in `instance`. It may fall, because a replica may have lost
    /// its disk.
    pub(super) fn record(&mut self, service: ServiceName, replica: u16, until: u64, instance: u64) {
        self.records.retain(|(record, _)| record.replica != replica);
        if self.records.is_full() {
            self.records.remove(self.spare().expect("`lacks` has found one"));
        }
        let owner = if service.is_named() {
            OwnerRecord { service, changed_until: (instance + 1).into() }
        } else {
            self.changed_until = instance + 1;
            OwnerRecord::default()
        };
        let at = self.records.partition_point(|(record, _)| record.until.get() >= until);
        let record = SavedRecord { replica: replica.into(), until: until.into() };
        self.records.insert(at, (record, owner)).expect("room was made");
    }

    /// Forgets the position of a replica whose node leaves the cluster, unless its service has no other.
    pub(super) fn retire(&mut self, replica: u16) {
        let at = self.records.iter().position(|(record, _)| record.replica == replica);
        if let Some(at) = at.filter(|at| self.of(self.records[*at].1.service).count() > 1) {
            self.records.remove(at);
        }
    }

    /// Forgets the positions of a service.
    pub(super) fn release(&mut self, service: ServiceName) {
        self.records.retain(|(_, owner)| owner.service != service);
        if !service.is_named() {
            self.changed_until = 0;
        }
    }

    /// The positions in a log that continues this one. Each replica needs all of that log.
    pub(super) fn in_successor(&self) -> SavedPositions {
        let records = self.records.iter().map(|(record, owner)| {
            (SavedRecord { until: 0.into(), ..*record }, OwnerRecord { changed_until: 0.into(), ..*owner })
        });
        SavedPositions { records: records.collect(), changed_until: 0 }
    }

    /// Appends a copy for a checkpoint.
    pub(super) fn copy_to(&self, bytes: &mut Vec<u8>) {
        let has_names = self.records.iter().any(|(_, owner)| owner.service.is_named());
        let count = self.records.len() as u16 | if has_names { HAS_NAMES } else { 0 };
        bytes.extend_from_slice(&self.changed_until.to_be_bytes());
        bytes.extend_from_slice(&count.to_be_bytes());
        bytes.extend(self.records.iter().flat_map(|(record, _)| record.as_bytes()));
        if has_names {
            bytes.extend(self.records.iter().flat_map(|(_, owner)| owner.as_bytes()));
        }
    }

    /// Reads a copy, and returns the bytes after it.
    pub(super) fn from_prefix(bytes: &[u8]) -> Option<(SavedPositions, &[u8])> {
        let (changed_until, rest) = U64::ref_from_prefix(bytes).ok()?;
        let (count, rest) = U16::ref_from_prefix(rest).ok()?;
        let (has_names, count) = (count.get() & HAS_NAMES != 0, usize::from(count.get() & !HAS_NAMES));
        let (records, rest) = <[SavedRecord]>::ref_from_prefix_with_elems(rest, count).ok()?;
        let (owners, rest) =
            <[OwnerRecord]>::ref_from_prefix_with_elems(rest, if has_names { count } else { 0 }).ok()?;
        let mut saved = SavedPositions { changed_until: changed_until.get(), ..SavedPositions::default() };
        for (at, record) in records.iter().enumerate() {
            saved.records.push((*record, owners.get(at).copied().unwrap_or_default())).ok()?;
        }
        records.is_sorted_by(|a, b| a.until >= b.until).then_some((saved, rest))
    }

    /// The least of what `need` returns for each service and its newest position.
    fn least(&self, need: impl Fn(ServiceName, u64) -> u64) -> u64 {
        let newest = self.records.iter().enumerate().filter(|(at, _)| self.is_newest(*at));
        newest.map(|(_, (record, owner))| need(owner.service, record.until.get())).min().unwrap_or(u64::MAX)
    }

    /// Whether the record at this index is the newest of its service.
    fn is_newest(&self, at: usize) -> bool {
        self.records[..at].iter().all(|(_, owner)| owner.service != self.records[at].1.service)
    }

    /// The index of the oldest record that its service can do without.
    fn spare(&self) -> Option<usize> {
        (0..self.records.len()).rfind(|at| !self.is_newest(*at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: ServiceName = ServiceName::NONE;

    #[test]
    fn the_two_newest_positions_count_and_a_lost_disk_takes_its_position_back() {
        let mut saved = SavedPositions::default();
        assert_eq!((saved.newest(), saved.second()), (u64::MAX, u64::MAX));
        let reports = [(1, 5, (5, 5)), (2, 9, (9, 5)), (3, 7, (9, 7)), (2, 0, (7, 5))];
        for (replica, until, expected) in reports {
            saved.record(NONE, replica, until, 10);
            assert_eq!((saved.newest(), saved.second()), expected);
        }
        assert!(saved.are_older(NONE, 11) && !saved.are_older(NONE, 10));
        assert_eq!(saved.in_successor().newest(), 0);
    }

    #[test]
    fn a_full_table_drops_the_oldest_position_and_survives_a_checkpoint() {
        let mut saved = SavedPositions::default();
        (0..=REPLICAS as u16).for_each(|replica| saved.record(NONE, replica, replica.into(), 999));
        assert_eq!(saved.iter().last(), Some((1, 1)));
        assert!(!saved.lacks(NONE, 0, 0), "or that replica would ask for ever");
        assert!(saved.lacks(NONE, 0, 2));
        let mut bytes = Vec::new();
        saved.copy_to(&mut bytes);
        assert_eq!(SavedPositions::from_prefix(&bytes), Some((saved, &[][..])));
    }

    #[test]
    fn the_service_that_has_saved_least_holds_the_log_however_many_replicas_the_others_have() {
        let (mut saved, name) = (SavedPositions::default(), "orders".parse().unwrap());
        saved.record(name, 900, 5, 10);
        (1..=REPLICAS as u16).for_each(|id| saved.record(NONE, id, 100 + u64::from(id), 200));
        assert_eq!((saved.newest(), saved.second(), saved.newest_with(name, 7)), (5, 5, 7));
        assert_eq!(saved.newest_with(NONE, 999), 5);
        assert!(saved.are_older(name, 11) && !saved.are_older(name, 10) && !saved.are_older(NONE, 11));
        let mut bytes = Vec::new();
        saved.copy_to(&mut bytes);
        assert_eq!(SavedPositions::from_prefix(&bytes), Some((saved.clone(), &[][..])));
        assert!(saved.in_successor().services().any(|service| service == name));
        saved.release(name);
        assert_eq!((saved.newest(), saved.second()), (164, 163));
    }
}
