//! What an archiver learns from its directory, and what it deletes there.

use super::{Archiver, Now, checksum};
use crate::limits::MS;
use crate::procedures::archive::{
    ArchiveError, ArchiveFile, ArchiveSource, ArchiverWarning, Catalog, FileKind, FileSource, Flaw, Timestamp,
};
use crate::pure_std::io;
use crate::replica::store::Directory;
use alloc::string::ToString;

/// The archive grows by at most this share of its limit between two upkeeps.
const UPKEEPS_PER_LIMIT: u64 = 16;

impl<D: Directory, S: ArchiveSource> Archiver<D, S> {
    /// Finds where the pass must go on.
    pub(super) fn resume(&mut self, now: Now) -> Result<(), ArchiveError> {
        let mut catalog = Catalog::new(self.source.list()?);
        self.label.log_id = catalog.log_id()?.unwrap_or(0);
        while let Some((last, _)) = catalog.end().and_then(|end| catalog.holder(end.checked_sub(1)?))
            && let Err(error) = self.read_tail(last)
        {
            self.report_damage(last, &error);
            catalog.files.retain(|file| *file != last);
        }
        (self.store.end, self.pass.next) = (catalog.end(), catalog.end());
        self.pass.from = self.pass.witness.map(|(instance, _)| instance).or(catalog.end()).unwrap_or(0);
        self.schedule.last = catalog.fulls().pop().and_then(|file| {
            let contents = FileSource(&mut self.source, file).contents();
            Some((file, contents.map_err(|error| self.report_damage(file, &error)).ok()?))
        });
        let mut until = self.schedule.last.as_ref().map_or(0, |(file, _)| file.until);
        let mut log_bytes = 0;
        for segment in catalog.of_kind(FileKind::Segment) {
            if segment.until > until {
                (until, log_bytes) = (segment.until, log_bytes + segment.bytes);
            }
        }
        self.schedule.log_bytes = log_bytes;
        self.apply_retention(now, catalog).unwrap_or_else(|error| self.fail(now, error));
        Ok(())
    }

    pub(super) fn is_upkeep_due(&self, now: Now) -> bool {
        let (time, bytes) = self.upkeep;
        now.steady - time >= self.options.intervals.upkeep
            || self.store.bytes - bytes > self.options.retention.bytes / UPKEEPS_PER_LIMIT
    }

    pub(super) fn keep_up(&mut self, now: Now) -> io::Result<()> {
        let mut catalog = Catalog::new(self.source.list()?);
        catalog.files.retain(|file| file.log_id == self.label.log_id);
        self.apply_retention(now, catalog)
    }

    fn apply_retention(&mut self, now: Now, mut catalog: Catalog) -> io::Result<()> {
        // Somebody may have removed a file. Then the next full backup is due.
        self.schedule.has_base = self.schedule.last.as_ref().is_some_and(|(last, _)| {
            catalog.files.contains(last)
                && Some(catalog.reach(last.first)) >= self.store.end.max(self.pass.gap_until)
        });
        let is_intact = |file| FileSource(&mut self.source, file).contents().is_ok();
        let grace = self.options.intervals.long / MS;
        let expired = self.options.retention.expire(&mut catalog, (now.time(), grace), is_intact);
        self.store.bytes = catalog.bytes();
        self.upkeep = (now.steady, self.store.bytes);
        self.store.delete(&expired)
    }

    fn read_tail(&mut self, file: ArchiveFile) -> io::Result<()> {
        let mut source = FileSource(&mut self.source, file);
        let (contents, mut reader, mut witness) = (source.contents()?, source.reader()?, None);
        for instance in file.first..file.until {
            let batch = reader.next_batch(&contents)?.filter(|batch| !batch.is_noop());
            witness = batch.map(|batch| (instance, checksum(batch))).or(witness);
        }
        self.pass.witness = witness;
        if self.current == Timestamp(0) {
            self.current = Timestamp(reader.sighting().map_or(0, |sighting| sighting.current));
        }
        Ok(())
    }

    fn report_damage(&mut self, file: ArchiveFile, error: &io::Error) {
        self.warn(ArchiverWarning::Flaw(Flaw::Damaged { file: Some(file), reason: error.to_string() }));
    }
}
