//! A disk that does what real ones do at their worst.

use super::chance::Chance;
use super::file_faults::{DataFile, FileFault};
use paxos_core::journal::{Features, Medium, SECTOR, SegmentSource, Trim, owner_of};
use paxos_core::protocol::Nanos;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::rc::Rc;

/// A disk spoils what lies together in so many bytes.
const PAGE: u64 = 4096;

/// What a write that was not synced has overwritten.
#[derive(Clone, Copy, Debug)]
struct Overwritten {
    segment: u64,
    at: usize,
    length: usize,
    /// Where in [`Disk::before`] the bytes are.
    before: usize,
    /// A sync of it failed: the kernel has forgotten that it was to be written, whatever a later
    /// sync says (Rebello et al., *Can applications recover from fsync failures?*, 2020).
    forgotten: bool,
}

/// Bytes that were made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synced {
    pub segment: u64,
    pub at: u64,
    pub length: u64,
}

/// An acceptor's disk. It outlives the processes that write to it.
#[derive(Clone, Debug)]
pub struct Disk {
    segment_len: u64,
    /// As they are read, whether synced or not.
    segments: BTreeMap<u64, Vec<u8>>,
    unsynced: Vec<Overwritten>,
    /// What stood where something was written and not synced.
    before: Vec<u8>,
    /// Segments whose deletion a crash may still interrupt. Nobody can read them any more.
    deleted: BTreeMap<u64, Vec<u8>>,
    /// The last request to delete segments.
    trim: Trim,
    /// Segments that had another number before, with what they held then.
    reused: BTreeMap<u64, Rc<[u8]>>,
    /// Every read of this segment fails.
    unreadable: Option<u64>,
    /// It has the file that names the format, or the one that says that it has held a log.
    has_marker: bool,
    /// What happened to those since somebody last asked, for the coverage.
    events: Vec<&'static str>,
    /// For how many segments deletions have made space, although the disk is `full`.
    freed: usize,
    /// The last segment for which it has promised space. That holds even if it is full by now.
    prepared: Option<u64>,
    /// What was made durable since this was last asked.
    synced: Vec<Synced>,
    /// What was synced last and is not zeros: those cut off what was torn.
    newest: Option<Synced>,
    /// Its physical sectors are pages.
    pub has_large_sectors: bool,
    /// There is no space for another segment.
    pub full: bool,
    /// Writes and syncs that succeed before one fails, once; `None`: all.
    pub fails_after: Option<u64>,
    /// The process dies before its next sync.
    pub dies_before_sync: bool,
    /// How long a sync takes.
    pub slow: Nanos,
    /// How long all syncs took since somebody last asked.
    took: Nanos,
    /// All bytes that were written, including zeros.
    pub written: u64,
}

impl Disk {
    /// An empty disk, with segments of this many bytes.
    pub fn new(segment_len: u64) -> Disk {
        assert!(segment_len.is_multiple_of(SECTOR as u64));
        Disk {
            segment_len,
            segments: BTreeMap::new(),
            unsynced: Vec::new(),
            before: Vec::new(),
            deleted: BTreeMap::new(),
            trim: Trim::default(),
            reused: BTreeMap::new(),
            unreadable: None,
            has_marker: false,
            events: Vec::new(),
            freed: 0,
            prepared: None,
            synced: Vec::new(),
            newest: None,
            has_large_sectors: false,
            full: false,
            fails_after: None,
            dies_before_sync: false,
            slow: 0,
            took: 0,
            written: 0,
        }
    }

    /// Whether nothing was ever written to it.
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// What was made durable, or may have been, since this was last asked: where, and the bytes from
    /// there to the end of the segment. A frame may be readable though only a part of it was written.
    pub fn take_synced(&mut self, mut each: impl FnMut(Synced, &[u8])) {
        for synced in self.synced.drain(..) {
            if let Some(bytes) = self.segments.get(&synced.segment).or(self.deleted.get(&synced.segment)) {
                each(synced, &bytes[synced.at as usize..]);
            }
        }
    }

    /// What happened to reused segments since this was last asked.
    pub fn take_events(&mut self) -> Vec<&'static str> {
        core::mem::take(&mut self.events)
    }

    /// Whether the log ends in a reused segment, or will continue in one.
    pub fn reuses_segments(&self) -> bool {
        self.newest.is_some_and(|newest| self.reused.keys().next_back() >= Some(&newest.segment))
    }

    /// The time that syncs took since this was last asked.
    pub fn take_time(&mut self) -> Nanos {
        core::mem::take(&mut self.took)
    }

    /// The process that wrote to it ends. The next one looks at the disk and not at what the system
    /// still remembers of it, as the engine does: what failed to be written is not there.
    pub fn forget_failed(&mut self) {
        self.dies_before_sync = false;
        if self.unsynced.iter().any(|overwritten| overwritten.forgotten) {
            self.undo(|_| false);
        }
    }

    /// The process ends while it deletes segments, the lowest first. It got to none, some or all.
    pub fn interrupt_deletion(&mut self, chance: &mut Chance) {
        if !self.deleted.is_empty() {
            (0..chance.below(self.deleted.len() as u64 + 1)).for_each(|_| self.delete_lowest());
            self.erase_lowest();
            self.segments.append(&mut self.deleted);
        }
    }

    /// Takes the first step towards reusing the lowest trimmed segment. Returns the number that it will get.
    fn erase_lowest(&mut self) -> Option<u64> {
        let (segment, bytes) = self.deleted.pop_first()?;
        self.segments.insert(segment, bytes);
        let (trim, free) = (self.trim, if self.full { 0 } else { u64::MAX });
        let reuse = trim.reuse(self, segment, free).expect("it is in memory");
        let bytes = self.deleted.entry(segment).or_insert(self.segments.remove(&segment)?);
        let reuse = reuse?;
        bytes[reuse.erase.start as usize..reuse.erase.end as usize].fill(0);
        self.written += reuse.erase.end - reuse.erase.start;
        Some(reuse.number)
    }

    /// Deletes the lowest trimmed segment for good, or makes a spare of it.
    fn delete_lowest(&mut self) {
        if let (Some(number), Some((_, bytes))) = (self.erase_lowest(), self.deleted.pop_first()) {
            self.reused = self.reused.split_off(&self.segments.keys().next().map_or(0, |first| *first));
            self.reused.insert(number, bytes[..].into());
            self.segments.insert(number, bytes);
            self.freed = self.freed.saturating_sub(1);
            self.events.push("segment reused");
        }
    }

    /// The power fails. Each sector that was written but not synced has its old or its new
    /// contents.
    pub fn lose_power(&mut self, chance: &mut Chance) {
        // All, none, or any mixture.
        let survives = chance.pick(&[0, 20, 50, 80, 100]);
        self.undo(|forgotten| !forgotten && chance.percent(survives));
    }

    /// Undoes all writes that were not synced, except in the sectors that survive. Those are
    /// durable then.
    fn undo(&mut self, mut survives: impl FnMut(bool) -> bool) {
        for overwritten in self.unsynced.drain(..).rev() {
            let Overwritten { segment, at, length, before, forgotten } = overwritten;
            let Some(bytes) = self.segments.get_mut(&segment) else { continue };
            let mut undone = 0;
            for sector in (at..at + length).step_by(SECTOR) {
                if !survives(forgotten) {
                    let end = (sector + SECTOR).min(at + length);
                    let old = before + sector - at..before + end - at;
                    bytes[sector..end].copy_from_slice(&self.before[old]);
                    undone += end - sector;
                }
            }
            if (1..length).contains(&undone) && self.reused.contains_key(&segment) {
                self.events.push("reused segment torn");
            }
            self.synced.push(Synced { segment, at: at as u64, length: length as u64 });
        }
        self.before.clear();
        (self.fails_after, self.dies_before_sync) = (None, false);
    }

    /// Flips bits in what was written: anywhere, or all of them in one page, as a disk spoils them
    /// that fails to write it. Hundreds of bits may stand for worse damage.
    pub fn rot(&mut self, bits: u64, chance: &mut Chance) {
        if self.segments.is_empty() {
            return;
        }
        if bits >= SECTOR as u64 / 2 && chance.percent(50) {
            return if chance.percent(40) { self.spoil_headers() } else { self.lose_segment(chance) };
        }
        let mut one_page = chance.percent(50);
        let (mut segment, mut at) = self.somewhere(chance);
        // All that a new segment holds may lie in one page.
        if let Some(new) = self.newest.filter(|newest| newest.at + newest.length <= PAGE)
            && self.segments.contains_key(&new.segment)
            && chance.percent(50)
        {
            (one_page, segment, at) = (true, new.segment, 0);
        }
        if self.reused.contains_key(&segment) {
            let is_spare = self.newest.is_some_and(|newest| newest.segment < segment);
            self.events.push(if is_spare { "spare segment damaged" } else { "reused segment damaged" });
        }
        for _ in 0..bits {
            let bytes = self.segments.get_mut(&segment).expect("it was chosen among them");
            if let Some(byte) = bytes.get_mut(at as usize) {
                *byte ^= 1 << chance.below(8);
            }
            if one_page {
                at = at / PAGE * PAGE + chance.below(PAGE.min(self.segment_len));
            } else {
                (segment, at) = self.somewhere(chance);
            }
        }
    }

    /// Damages the start of each sector in the latest segment, so that no header in it is left.
    fn spoil_headers(&mut self) {
        let Some(bytes) = self.newest.and_then(|newest| self.segments.get_mut(&newest.segment)) else {
            return;
        };
        for sector in bytes.chunks_mut(SECTOR).filter(|sector| **sector != [0; SECTOR]) {
            sector[..16].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }

    /// Removes any segment, or its end, or zeroes its beginning or all of it.
    fn lose_segment(&mut self, chance: &mut Chance) {
        let numbers: Vec<u64> = self.segments.keys().copied().collect();
        // Nothing would be left to show that the directory had a log.
        if numbers == [1] && !self.has_marker {
            return;
        }
        let newest = self.newest.map(|newest| newest.segment).filter(|newest| numbers.contains(newest));
        let number = newest.filter(|_| chance.percent(50)).unwrap_or_else(|| chance.pick(&numbers));
        let mut bytes = self.segments.remove(&number).expect("it was chosen among them");
        self.synced.retain(|synced| synced.segment != number);
        let part = bytes.len().min(SECTOR * chance.below(self.segment_len / SECTOR as u64) as usize);
        match chance.below(4) {
            // Without a marker, the last file is all that shows a log. A later segment shows it even if empty.
            0 if numbers.len() > 1 || self.has_marker => return,
            1 => bytes.truncate(part),
            2 => bytes[..part].fill(0),
            _ => bytes.fill(0),
        }
        self.segments.insert(number, bytes);
    }

    /// Damages one segment. Returns whether the disk has such a file.
    pub fn spoil(&mut self, file: DataFile, fault: FileFault, chance: &mut Chance) -> bool {
        let is_used = |(number, bytes): &(&u64, &Vec<u8>)| owner_of(bytes, **number).is_some();
        let used: Vec<u64> = self.segments.iter().filter(is_used).map(|(number, _)| *number).collect();
        let number = match (file, &used[..]) {
            (DataFile::OldestSegment, [oldest, _, ..]) => *oldest,
            (DataFile::MiddleSegment, [_, _, _, ..]) => used[used.len() / 2],
            (DataFile::NewestSegment, [.., newest]) => *newest,
            // This disk makes a new spare only when it is needed.
            (DataFile::Spare, [.., newest]) if self.create(newest + 1).is_ok_and(|exists| exists) => {
                newest + 1
            }
            _ => return false,
        };
        let bytes = self.segments.remove(&number).expect("it was chosen among them");
        let (former, block) = (self.reused.get(&number).cloned(), self.physical_sector() as usize);
        self.events.push(if former.is_some() { "reused file spoiled" } else { "fresh file spoiled" });
        let former = former.filter(|_| file != DataFile::Spare).unwrap_or_default();
        self.segments.extend(fault.apply(bytes, &former, block, chance).map(|left| (number, left)));
        self.unreadable = (fault == FileFault::Unreadable).then_some(number);
        true
    }

    /// Does what the error of an unreadable file advises. Returns whether there was one.
    pub fn move_unreadable_away(&mut self) -> bool {
        self.unreadable.take().is_some_and(|number| self.segments.remove(&number).is_some())
    }

    pub fn has_unreadable_file(&self) -> bool {
        self.unreadable.is_some()
    }

    /// Draws a segment and an offset in it. One in four lies where damage hurts most: in what was
    /// synced last.
    fn somewhere(&self, chance: &mut Chance) -> (u64, u64) {
        let newest = self.newest.filter(|newest| self.segments.contains_key(&newest.segment));
        if let Some(newest) = newest.filter(|_| chance.percent(25)) {
            return (newest.segment, newest.at + chance.below(newest.length));
        }
        let numbers: Vec<u64> = self.segments.keys().copied().collect();
        let segment = chance.pick(&numbers);
        let last = self.segments[&segment].chunks(SECTOR).rposition(|sector| sector != [0; SECTOR]);
        // Most frames are short. Their records stand at the beginning of a sector.
        let within = chance.pick(&[160, SECTOR as u64]);
        (segment, chance.below(last.unwrap_or(0) as u64 + 1) * SECTOR as u64 + chance.below(within))
    }

    /// An empty disk in its place.
    pub fn replaced(&self) -> Disk {
        Disk { slow: self.slow, ..Disk::new(self.segment_len) }
    }

    fn is_whole(&self, segment: u64) -> bool {
        self.segments.get(&segment).is_some_and(|bytes| bytes.len() as u64 == self.segment_len)
    }

    /// Counts an operation, or fails it.
    fn operate(&mut self) -> io::Result<()> {
        match &mut self.fails_after {
            Some(0) => {
                self.fails_after = None;
                return Err(io::Error::other("the disk fails"));
            }
            Some(left) => *left -= 1,
            None => {}
        }
        Ok(())
    }
}

impl SegmentSource for Disk {
    fn segments(&mut self) -> io::Result<Vec<u64>> {
        Ok(self.segments.keys().copied().collect())
    }

    fn length(&mut self, segment: u64) -> io::Result<u64> {
        self.segments
            .get(&segment)
            .map(|bytes| bytes.len() as u64)
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        if self.unreadable == Some(segment) {
            return Err(io::Error::other("the disk cannot read the file"));
        }
        let there = self.segments.get(&segment).ok_or(io::ErrorKind::NotFound)?;
        there.get(offset as usize..).unwrap_or_default().read_exact(bytes)
    }

    fn has_held_log(&mut self) -> bool {
        self.has_marker
    }
}

impl Medium for Disk {
    fn is_full(&self) -> bool {
        self.full
    }

    fn segment_len(&self) -> u64 {
        self.segment_len
    }

    fn physical_sector(&self) -> u64 {
        if self.has_large_sectors { PAGE } else { SECTOR as u64 }
    }

    fn require(&mut self, _: Features) -> io::Result<()> {
        self.has_marker = true;
        Ok(())
    }

    fn prepare(&mut self, segment: u64) -> bool {
        let has_space = self.is_whole(segment) || !self.full || self.freed > 0;
        self.prepared = has_space.then_some(segment).or(self.prepared);
        has_space
    }

    fn create(&mut self, segment: u64) -> io::Result<bool> {
        if self.is_whole(segment) {
            return Ok(true);
        }
        if self.full && self.freed == 0 && self.prepared != Some(segment) {
            return Ok(false);
        }
        self.freed = self.freed.saturating_sub(1);
        self.reused.remove(&segment);
        self.segments.insert(segment, vec![0; self.segment_len as usize]);
        self.written += self.segment_len;
        Ok(true)
    }

    /// A write that fails leaves the first half of its sectors.
    fn write(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let result = self.operate();
        let at = offset as usize;
        let length = if result.is_ok() { bytes.len() } else { bytes.len() / 2 / SECTOR * SECTOR };
        let Some(there) = self.segments.get_mut(&segment) else { return Err(io::ErrorKind::NotFound.into()) };
        self.unsynced.push(Overwritten { segment, at, length, before: self.before.len(), forgotten: false });
        self.before.extend_from_slice(&there[at..at + length]);
        there[at..at + length].copy_from_slice(&bytes[..length]);
        self.written += length as u64;
        result
    }

    fn sync(&mut self, segment: u64) -> io::Result<()> {
        if self.dies_before_sync {
            return Err(io::Error::other("nobody is there any more"));
        }
        let result = self.operate();
        self.took += self.slow;
        if result.is_err() {
            self.unsynced.iter_mut().for_each(|overwritten| overwritten.forgotten = true);
            return result;
        }
        let (synced, newest, segments) = (&mut self.synced, &mut self.newest, &self.segments);
        self.unsynced.retain(|overwritten| {
            let done = overwritten.segment == segment && !overwritten.forgotten;
            if done {
                let (at, length) = (overwritten.at as u64, overwritten.length as u64);
                synced.push(Synced { segment, at, length });
                let bytes = &segments[&segment][overwritten.at..][..overwritten.length];
                // A closing mark comes after the header of the next segment.
                if bytes.iter().any(|byte| *byte != 0)
                    && newest.is_none_or(|newest| newest.segment <= segment)
                {
                    *newest = synced.last().copied();
                }
            }
            !done
        });
        if self.unsynced.is_empty() {
            self.before.clear();
        }
        self.delete_lowest(); // time passes
        Ok(())
    }

    fn delete(&mut self, trim: Trim) {
        self.trim = trim;
        let kept = self.segments.split_off(&trim.below);
        if self.full {
            self.freed += self.segments.len();
        }
        self.deleted.append(&mut core::mem::replace(&mut self.segments, kept));
    }

    fn set_aside(&mut self, below: u64) -> io::Result<()> {
        self.operate()?;
        self.has_marker = true;
        self.segments = self.segments.split_off(&below);
        self.deleted.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn deleted_segments_are_gone_at_once_and_a_crash_brings_back_only_the_last_ones() {
        let mut outcomes = BTreeSet::new();
        for seed in 0..20 {
            let mut disk = Disk::new(4096);
            (1..=3).for_each(|segment| assert!(disk.create(segment).unwrap()));
            disk.full = true;
            disk.delete(Trim { below: 3, current: 3, ..Trim::default() });
            assert!(disk.read(2).is_err() && disk.prepare(4));
            disk.interrupt_deletion(&mut Chance::new(seed));
            outcomes.insert(disk.segments().unwrap());
        }
        assert_eq!(Vec::from_iter(outcomes), [&[1, 2, 3][..], &[2, 3], &[3]]);
    }

    /// A disk with one segment of eight sectors, the first of which holds ones, durably.
    fn disk() -> Disk {
        let mut disk = Disk::new(8 * SECTOR as u64);
        assert!(disk.create(1).unwrap());
        disk.write(1, 0, &[1; SECTOR]).unwrap();
        disk.sync(1).unwrap();
        disk
    }

    #[test]
    fn what_was_synced_survives_and_what_was_not_is_torn_by_the_sector() {
        let mut seen = [0; 5];
        for seed in 0..200 {
            let (mut disk, mut chance) = (disk(), Chance::new(seed));
            disk.write(1, SECTOR as u64, &[2; 4 * SECTOR]).unwrap();
            assert_eq!(disk.read(1).unwrap()[SECTOR], 2, "a read sees what was written");
            disk.lose_power(&mut chance);
            let bytes = disk.read(1).unwrap();
            assert!(bytes[..SECTOR].iter().all(|byte| *byte == 1));
            let mut survived = 0;
            for sector in bytes[SECTOR..5 * SECTOR].chunks(SECTOR) {
                assert!(sector.iter().all(|byte| *byte == sector[0]), "a sector is written whole");
                survived += usize::from(sector[0] == 2);
            }
            seen[survived] += 1;
        }
        assert!(seen.iter().all(|times| *times > 5), "{seen:?}");
    }

    #[test]
    fn a_process_that_dies_before_it_syncs_loses_nothing_of_what_it_wrote() {
        let mut disk = disk();
        disk.write(1, SECTOR as u64, &[2; SECTOR]).unwrap();
        disk.dies_before_sync = true;
        assert!(disk.sync(1).is_err());
        disk.forget_failed();
        assert!(disk.sync(1).is_ok());
        disk.lose_power(&mut Chance::new(1));
        assert_eq!(disk.read(1).unwrap()[SECTOR], 2);
    }

    #[test]
    fn a_write_that_fails_is_half_there() {
        let mut disk = disk();
        disk.fails_after = Some(0);
        assert!(disk.write(1, SECTOR as u64, &[2; 4 * SECTOR]).is_err());
        let bytes = disk.read(1).unwrap();
        assert_eq!((bytes[3 * SECTOR - 1], bytes[3 * SECTOR]), (2, 0));
    }

    #[test]
    fn what_a_sync_failed_to_write_no_later_sync_writes() {
        let mut disk = disk();
        disk.take_synced(|_, _| ());
        disk.write(1, SECTOR as u64, &[2; SECTOR]).unwrap();
        disk.fails_after = Some(0);
        assert!(disk.sync(1).is_err() && disk.sync(1).is_ok());
        disk.take_synced(|synced, _| panic!("{synced:?}"));
        disk.forget_failed();
        disk.take_synced(|synced, bytes| assert_eq!(bytes[..synced.length as usize], [0; SECTOR]));
        assert_eq!(disk.read(1).unwrap()[SECTOR], 0);
    }

    #[test]
    fn what_is_durable_is_told_once() {
        let mut disk = disk();
        let mut told = Vec::new();
        disk.take_synced(|synced, _| told.push(synced));
        disk.take_synced(|synced, _| told.push(synced));
        let length = SECTOR as u64;
        assert_eq!(told, [Synced { segment: 1, at: 0, length }]);
    }

    #[test]
    fn whatever_was_written_may_rot() {
        let mut disk = disk();
        disk.write(1, SECTOR as u64, &[2; SECTOR]).unwrap();
        disk.sync(1).unwrap();
        disk.rot(100, &mut Chance::new(1));
        let bytes = disk.read(1).unwrap();
        assert!(bytes[..SECTOR].iter().any(|byte| *byte != 1));
        assert!(bytes[SECTOR..2 * SECTOR].iter().any(|byte| *byte != 2));
    }

    #[test]
    fn a_full_disk_makes_no_segment() {
        let mut disk = disk();
        disk.full = true;
        assert!(!disk.prepare(2) && !disk.create(2).unwrap() && disk.create(1).unwrap());
        disk.full = false;
        assert!(disk.prepare(2) && disk.create(2).unwrap());
    }
}
