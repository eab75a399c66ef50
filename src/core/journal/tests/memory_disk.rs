//! A disk in memory. It does the worst that real disks do. The fuzzer and `paxos-admin` test with it, too.

use super::{Frame, Journal, Medium, SECTOR, SegmentSource, Trim};
use std::collections::BTreeMap;
use std::io::{self, Read};

/// A [`Medium`] in memory. It forgets what was not synced, tears writes between sectors and flips
/// bits. It fails on request, and fills up.
#[derive(Clone, Debug)]
pub struct MemoryDisk {
    segment_len: u64,
    segments: BTreeMap<u64, StoredSegment>,
    /// The segments that were set aside, each time.
    pub aside: Vec<Vec<(u64, Vec<u8>)>>,
    /// See [`Medium::physical_sector`].
    pub physical_sector: u64,
    /// Whether a segment is only ready when somebody waits for it.
    pub slow: bool,
    /// Whether there is no space for another segment.
    pub full: bool,
    /// The number of writes and syncs that succeed before one fails. `None`: all succeed.
    pub fails_after: Option<u64>,
    /// The number of writes and syncs so far.
    pub operations: u64,
}

#[derive(Clone, Debug)]
struct StoredSegment {
    /// The bytes that a power cut leaves.
    durable: Vec<u8>,
    /// The bytes that a read returns.
    cached: Vec<u8>,
    /// Sectors that were written and not synced.
    pending: Vec<usize>,
}

impl MemoryDisk {
    /// Makes an empty disk. Its segments have `segment_len` bytes.
    pub fn new(segment_len: u64) -> MemoryDisk {
        assert!(segment_len.is_multiple_of(SECTOR as u64));
        MemoryDisk {
            segment_len,
            segments: BTreeMap::new(),
            aside: Vec::new(),
            physical_sector: SECTOR as u64,
            slow: false,
            full: false,
            fails_after: None,
            operations: 0,
        }
    }

    /// The number of sectors that were written and not synced.
    pub fn pending(&self) -> usize {
        self.segments.values().map(|cells| cells.pending.len()).sum()
    }

    /// Cuts the power. Sectors that were not synced are counted in order, and `survives` decides
    /// about each. The disk works again afterwards.
    pub fn lose_power(&mut self, mut survives: impl FnMut(usize) -> bool) {
        let mut count = 0;
        for cells in self.segments.values_mut() {
            for sector in core::mem::take(&mut cells.pending) {
                if survives(count) {
                    cells.keep(sector);
                }
                count += 1;
            }
            cells.cached.copy_from_slice(&cells.durable);
        }
        self.fails_after = None;
    }

    /// Flips the bits of `mask` in a byte, durably.
    ///
    /// # Panics
    /// When the byte does not exist.
    pub fn flip(&mut self, segment: u64, offset: u64, mask: u8) {
        let cells = self.segments.get_mut(&segment).expect("a segment that exists");
        for bytes in [&mut cells.durable, &mut cells.cached] {
            bytes[offset as usize] ^= mask;
        }
    }

    /// The bytes of a segment, durable or not.
    pub fn bytes(&self, segment: u64) -> Option<&[u8]> {
        self.segments.get(&segment).map(|cells| &cells.cached[..])
    }

    /// Adds a segment, durably.
    pub fn put(&mut self, segment: u64, bytes: Vec<u8>) {
        self.segments
            .insert(segment, StoredSegment { cached: bytes.clone(), durable: bytes, pending: Vec::new() });
    }

    /// Removes a segment.
    pub fn remove(&mut self, segment: u64) -> Option<Vec<u8>> {
        self.segments.remove(&segment).map(|cells| cells.cached)
    }

    /// Returns whether a segment exists in its full length.
    fn is_whole(&self, segment: u64) -> bool {
        self.bytes(segment).is_some_and(|bytes| bytes.len() as u64 >= self.segment_len)
    }

    /// Counts an operation, or makes it fail.
    fn operate(&mut self) -> io::Result<()> {
        if let Some(left) = &mut self.fails_after {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("the disk fails"))?;
        }
        self.operations += 1;
        Ok(())
    }

    fn cells(&mut self, segment: u64) -> io::Result<&mut StoredSegment> {
        self.segments.get_mut(&segment).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// Raises a log to level 4, and fills and trims it several times. Afterwards it is at the beginning of
/// a reused segment, and has spares full of old frames.
pub(crate) fn wear(journal: &mut Journal<&mut MemoryDisk>) {
    let (raise, length) = (wire::Control::Raise { level: 4 }.to_batch(), journal.medium.segment_len);
    let batch = wire::Batch::parse(&raise).expect("it is a batch");
    for (segment, records) in [(5, 1), (8, 9), (10, 1), (11, 9)] {
        while journal.volume() <= segment * length {
            let mut frame = Frame::with_capacity(0);
            let ballot = wire::Ballot::new(journal.volume(), 9, 9);
            (0..records).for_each(|instance| frame.accepted(instance, ballot, true, batch));
            journal.commit(&mut frame).expect("the disk works");
        }
        let mut frame = Frame::with_capacity(0);
        frame.trimmed(9);
        journal.commit(&mut frame).expect("the disk works");
    }
}

impl StoredSegment {
    fn keep(&mut self, sector: usize) {
        let bytes = sector * SECTOR..((sector + 1) * SECTOR).min(self.cached.len());
        self.durable[bytes.clone()].copy_from_slice(&self.cached[bytes]);
    }
}

impl SegmentSource for MemoryDisk {
    fn segments(&mut self) -> io::Result<Vec<u64>> {
        Ok(self.segments.keys().copied().collect())
    }

    fn length(&mut self, segment: u64) -> io::Result<u64> {
        Ok(self.cells(segment)?.cached.len() as u64)
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let there = self.bytes(segment).ok_or(io::ErrorKind::NotFound)?;
        there.get(offset as usize..).unwrap_or_default().read_exact(bytes)
    }
}

impl Medium for MemoryDisk {
    fn segment_len(&self) -> u64 {
        self.segment_len
    }

    fn physical_sector(&self) -> u64 {
        self.physical_sector
    }

    fn is_full(&self) -> bool {
        self.full
    }

    fn prepare(&mut self, segment: u64) -> bool {
        self.is_whole(segment) || !self.full && !self.slow
    }

    fn create(&mut self, segment: u64) -> io::Result<bool> {
        if self.is_whole(segment) {
            return Ok(true);
        }
        if self.full {
            return Ok(false);
        }
        // Extend a segment that is too short.
        let mut bytes = self.remove(segment).unwrap_or_default();
        bytes.truncate(self.segment_len as usize);
        bytes.extend(vec![0; self.segment_len as usize - bytes.len()]); // unoptimized, `resize` is slow
        self.put(segment, bytes);
        Ok(true)
    }

    /// A failed write leaves the first half of its sectors.
    fn write(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let result = self.operate();
        let written = if result.is_ok() { bytes.len() } else { bytes.len() / 2 / SECTOR * SECTOR };
        let cells = self.cells(segment)?;
        let at = offset as usize;
        cells.cached[at..at + written].copy_from_slice(&bytes[..written]);
        for sector in at / SECTOR..(at + written).div_ceil(SECTOR) {
            if !cells.pending.contains(&sector) {
                cells.pending.push(sector);
            }
        }
        result
    }

    fn sync(&mut self, segment: u64) -> io::Result<()> {
        self.operate()?;
        let cells = self.cells(segment)?;
        for sector in core::mem::take(&mut cells.pending) {
            cells.keep(sector);
        }
        Ok(())
    }

    fn delete(&mut self, trim: Trim) {
        for segment in Vec::from_iter(self.segments.range(..trim.below).map(|(number, _)| *number)) {
            let free = if self.full { 0 } else { u64::MAX };
            let reuse = trim.reuse(self, segment, free).expect("it is in memory");
            if let Some((reuse, mut bytes)) = reuse.zip(self.remove(segment)) {
                bytes[reuse.erase.start as usize..reuse.erase.end as usize].fill(0);
                self.put(reuse.number, bytes);
            }
        }
    }

    fn set_aside(&mut self, below: u64) -> io::Result<()> {
        self.operate()?;
        let kept = self.segments.split_off(&below);
        let segments = core::mem::replace(&mut self.segments, kept);
        self.aside.push(segments.into_iter().map(|(number, cells)| (number, cells.cached)).collect());
        Ok(())
    }
}

// A journal can borrow the disk, so that a test has it back afterwards.

impl SegmentSource for &mut MemoryDisk {
    fn segments(&mut self) -> io::Result<Vec<u64>> {
        (**self).segments()
    }

    fn length(&mut self, segment: u64) -> io::Result<u64> {
        (**self).length(segment)
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        (**self).read_at(segment, offset, bytes)
    }
}

impl Medium for &mut MemoryDisk {
    fn segment_len(&self) -> u64 {
        (**self).segment_len()
    }

    fn physical_sector(&self) -> u64 {
        (**self).physical_sector()
    }

    fn is_full(&self) -> bool {
        (**self).is_full()
    }

    fn prepare(&mut self, segment: u64) -> bool {
        (**self).prepare(segment)
    }

    fn create(&mut self, segment: u64) -> io::Result<bool> {
        (**self).create(segment)
    }

    fn write(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        (**self).write(segment, offset, bytes)
    }

    fn sync(&mut self, segment: u64) -> io::Result<()> {
        (**self).sync(segment)
    }

    fn delete(&mut self, trim: Trim) {
        (**self).delete(trim);
    }

    fn set_aside(&mut self, below: u64) -> io::Result<()> {
        (**self).set_aside(below)
    }
}
