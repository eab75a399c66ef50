//! What an archiver does with its directory beside writing: it reads the files back, and deletes.

use super::audit::Audit;
use super::{Archiver, ArchiverAction, Now};
use crate::limits::MS;
use crate::procedures::archive::checklist::Checklist;
use crate::procedures::archive::retention::Expiry;
use crate::procedures::archive::{
    ArchiveError, ArchiveFile, ArchiveSource, ArchiverWarning, Catalog, DeletionCause, FileKind, Timestamp,
};
use crate::protocol::Nanos;
use crate::protocol::safety::continuity::EarlierRun;
use crate::protocol::safety::last_batch::BatchChecksum;
use crate::pure_std::io;
use crate::replica::store::Directory;
use alloc::vec::Vec;

/// The archive grows by at most this share of its limit between two looks at the directory.
const LOOKS_PER_LIMIT: u64 = 16;
/// The archiver rereads at most this many bytes in a second.
const REREAD_RATE: u64 = 2 << 20;
/// The pause after a listing, for each file in it. A large archive is thus listed less often.
const PAUSE_PER_FILE: Nanos = MS;

pub(super) struct Upkeep<R> {
    /// The cluster has shown the log of this archive. Until then nothing is deleted.
    pub is_confirmed: bool,
    /// The archiver has started, or has written a full backup, and retention has not judged that yet.
    pub has_news: bool,
    /// Damage, or somebody else, has changed the files.
    pub has_changed: bool,
    /// The size of all files.
    pub bytes: u64,
    /// When the last look at the directory was, and how large the archive was after it.
    looked: (Nanos, u64),
    are_limits_stored: bool,
    /// What is deleted once the list is done.
    deletion: Option<(Expiry, Checklist<R>)>,
    rereading: Checklist<R>,
    rereads_at: Nanos,
    relists_at: Nanos,
}

impl<R: io::Read> Upkeep<R> {
    pub(super) fn new() -> Upkeep<R> {
        Upkeep {
            is_confirmed: false,
            has_news: true,
            has_changed: false,
            bytes: 0,
            looked: (0, 0),
            are_limits_stored: false,
            deletion: None,
            rereading: Checklist::new(Vec::new()),
            rereads_at: 0,
            relists_at: 0,
        }
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.deletion.is_some()
    }
}

impl<D: Directory, S: ArchiveSource> Archiver<D, S> {
    /// Finds where the pass must go on.
    pub(super) fn resume(&mut self, now: Now) -> Result<(), ArchiveError> {
        self.archive.log_id = Catalog::new(self.archive.source.list()?).log_id()?.unwrap_or(0);
        self.label.log_id = self.archive.log_id;
        self.archive.relist()?;
        let mut tail = None;
        while tail.is_none()
            && let Some((last, _)) = self.archive.catalog.last_holder()
        {
            tail = self.read_tail(last);
        }
        self.take_changes();
        let ((seen, current), end) = (tail.unwrap_or_default(), self.archive.catalog.end());
        if self.fetched == Timestamp(0) || end < self.store.end {
            (self.fetched, self.durable) = (current, Timestamp(0));
        }
        (self.store.end, self.pass.next) = (end, end);
        let until = end.unwrap_or(0);
        let digest = seen.digest.filter(|_| seen.until == until);
        self.pass.archived = EarlierRun { log_id: self.archive.log_id, until, digest, ..seen };
        self.pass.from = self.pass.archived.compared_instance().unwrap_or(until);
        // An earlier run may have died before it synced the name of its last file.
        self.store.sync().unwrap_or_else(|error| self.fail(now, error));
        Ok(())
    }

    /// Takes note of a file that this archiver has written.
    pub(super) fn add(&mut self, file: ArchiveFile) {
        self.archive.add(file);
        self.upkeep.bytes += file.bytes;
        self.audit.is_settled = false;
    }

    /// Goes on reading and deleting. That needs no room on the disk, and may make some.
    pub(super) fn keep_up(&mut self, now: Now, budget: u64) -> io::Result<()> {
        (self.archive.keep, self.archive.keeps_only_copy) = (self.options.keep, self.options.keeps_only_copy);
        self.reread(now);
        self.take_changes();
        self.audit.advance(&mut self.archive, self.options.backup.log_only, budget);
        self.take_changes();
        if self.is_look_due(now) {
            self.look(now)?;
        }
        if let Some((_, checklist)) = &mut self.upkeep.deletion {
            checklist.advance(&mut self.archive, budget);
        }
        self.take_changes();
        match self.upkeep.deletion.take_if(|(_, checklist)| checklist.is_done()) {
            Some((expiry, _)) => self.delete(expiry),
            None => Ok(()),
        }
    }

    /// Lists the directory, unless it is too soon for that. Returns whether it has.
    pub(super) fn take_stock(&mut self, now: Now) -> io::Result<bool> {
        if now.steady < self.upkeep.relists_at {
            return Ok(false);
        }
        self.archive.relist()?;
        self.take_changes();
        let pause = self.archive.catalog.files.len() as u64 * PAUSE_PER_FILE;
        self.upkeep.relists_at = now.steady + pause.min(self.options.intervals.upkeep);
        Ok(true)
    }

    /// Draws the conclusions from files that are damaged, or that somebody has added or removed.
    pub(super) fn take_changes(&mut self) {
        let changes = core::mem::take(&mut self.archive.changes);
        if changes.is_empty() {
            return;
        }
        (self.upkeep.deletion, self.upkeep.bytes) = (None, self.archive.bytes());
        (self.audit.is_settled, self.upkeep.has_changed) = (false, true);
        for file in changes {
            if let Some(flaw) = self.archive.flaw_of(file) {
                self.failures += 1;
                self.warn(ArchiverWarning::Flaw(flaw));
            } else if self
                .audit
                .verdict
                .as_ref()
                .is_some_and(|verdict| verdict.selection.fulls().contains(&file))
            {
                self.failures += 1;
                self.warn(ArchiverWarning::Vanished(file));
            }
            if self.audit.rests_on(file) {
                (self.audit, self.restorable) = (Audit::new(), Timestamp(0));
            }
        }
    }

    fn reread(&mut self, now: Now) {
        let upkeep = &mut self.upkeep;
        if now.steady < upkeep.rereads_at {
            return;
        }
        if upkeep.rereading.is_done() {
            let files = self.archive.catalog.files.iter().copied().chain(self.archive.unusable());
            upkeep.rereading = Checklist::new(files.filter(|file| file.kind != FileKind::Gap).collect());
        }
        let bytes = upkeep.rereading.advance(&mut self.archive, self.options.step_bytes);
        let pause = if upkeep.rereading.is_done() { self.options.intervals.reread } else { 0 };
        upkeep.rereads_at = now.steady + pause + bytes * 1000 * MS / REREAD_RATE;
    }

    fn is_look_due(&self, now: Now) -> bool {
        let Upkeep { is_confirmed, has_news, bytes, looked, ref deletion, .. } = self.upkeep;
        let is_due = now.steady - looked.0 >= self.options.intervals.upkeep
            || bytes.saturating_sub(looked.1) > self.options.retention.bytes / LOOKS_PER_LIMIT
            || has_news && self.audit.verdict.is_some();
        is_due && is_confirmed && deletion.is_none()
    }

    /// Lists the directory, and finds what has expired.
    fn look(&mut self, now: Now) -> io::Result<()> {
        self.upkeep.looked = (now.steady, self.upkeep.bytes);
        let had_news = self.audit.verdict.is_some() && core::mem::take(&mut self.upkeep.has_news);
        self.store_limits();
        self.archive.relist()?;
        self.take_changes();
        let services = self.audit.verdict.as_ref().map(|verdict| (&verdict.services[..], verdict.keep));
        let (retention, grace) = (self.options.retention, self.options.intervals.long / MS);
        let mut expiry = self.archive.expiry(retention, (now.time(), grace), services);
        let rest = self.upkeep.bytes.saturating_sub(expiry.files.iter().map(|(file, _)| file.bytes).sum());
        if had_news && rest > retention.bytes {
            self.warn(ArchiverWarning::Oversize(rest));
        }
        let checklist = Checklist::new(core::mem::take(&mut expiry.successors));
        self.upkeep.deletion = (!expiry.files.is_empty()).then_some((expiry, checklist));
        Ok(())
    }

    fn delete(&mut self, Expiry { files, log_from, .. }: Expiry) -> io::Result<()> {
        if let Some(first) = log_from {
            let retention = &mut self.options.retention;
            (retention.log_from, self.upkeep.are_limits_stored) = (retention.log_from.max(first), false);
            self.store_limits();
            self.warn(ArchiverWarning::LogCut);
        }
        // The names of the successors must be durable first.
        self.store.sync()?;
        let mut deleted = Vec::new();
        let outcome = files.iter().try_for_each(|&(file, cause)| {
            self.store.delete(file)?;
            deleted.push(file);
            self.actions.push_back(ArchiverAction::Deleted(file, cause));
            Ok(())
        });
        self.archive.forget(deleted);
        (self.upkeep.bytes, self.upkeep.looked.1) = (self.archive.bytes(), self.archive.bytes());
        self.audit.is_settled = false;
        if let [only] = self.archive.catalog.fulls()[..]
            && files.iter().any(|(_, cause)| *cause == DeletionCause::Size)
        {
            self.warn(ArchiverWarning::SpanCut(only.time));
        }
        outcome
    }

    /// A full disk must not keep retention from making room, so a failure only means another attempt.
    fn store_limits(&mut self) {
        self.upkeep.are_limits_stored =
            self.upkeep.are_limits_stored || self.store.store_limits(self.options.retention).is_ok();
    }

    /// Returns what this file says of its log, and when the archiver was up to date then. A file without a
    /// digest is known by its last batch that is no no-op.
    fn read_tail(&mut self, file: ArchiveFile) -> Option<(EarlierRun, Timestamp)> {
        self.archive.try_file(file, |source| {
            let (contents, mut reader, mut last) = (source.contents()?, source.reader()?, None);
            for instance in file.first..file.until {
                let batch = reader.next_batch(&contents)?.filter(|batch| !batch.is_noop());
                let checksum = batch.map(|batch| BatchChecksum::of(batch.as_bytes()));
                last = checksum.map(|checksum| BatchChecksum { instance, checksum }).or(last);
            }
            let seen = EarlierRun {
                log_id: contents.log_id,
                until: file.until,
                digest: contents.digest,
                last_batch: last,
            };
            Ok((seen, Timestamp(reader.sighting().map_or(0, |sighting| sighting.current))))
        })
    }
}
