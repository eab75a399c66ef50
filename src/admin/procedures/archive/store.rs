//! The order of writes that keeps an archive intact through a power cut.
//!
//! A file is written as a draft, and gets its name once it is durable. Each batch goes into two drafts.
//! The *short* one becomes a segment every second, which bounds the loss. The *long* one takes the place of
//! hundreds of those, which bounds the number of files without reading any of them again.

use super::{ArchiveFile, FileKind, Retention, Timestamp};
use crate::procedures::backup::contents::Contents;
use crate::procedures::backup::file::{BackupWriter, Sighting, Sink};
use crate::protocol::Nanos;
use crate::pure_std::io::{self, Write};
use crate::replica::store::Directory;
use alloc::string::ToString;
use wire::Batch;

const FULL: &str = "unfinished-full";
const SHORT: &str = "unfinished-short";
const LONG: &str = "unfinished-long";
const LIMITS: &str = "unfinished-limits";
/// Syncing more at once would delay the next short segment.
const SEGMENT_BYTES: u64 = 32 << 20;

pub(super) struct ArchiveStore<D: Directory> {
    directory: D,
    short: Option<SegmentDraft<D::File>>,
    long: Option<SegmentDraft<D::File>>,
    /// One past the last durable instance.
    pub end: Option<u64>,
}

pub(super) struct Draft<F>(F);

struct SegmentDraft<F> {
    writer: BackupWriter<Draft<F>>,
    begun: Nanos,
}

impl<D: Directory> ArchiveStore<D> {
    pub(super) fn new(directory: D) -> ArchiveStore<D> {
        ArchiveStore { directory, short: None, long: None, end: None }
    }

    pub(super) fn append(
        &mut self,
        now: Nanos,
        (instance, batch): (u64, Batch<'_>),
        sighting: Sighting,
    ) -> io::Result<()> {
        for (name, draft) in [(SHORT, &mut self.short), (LONG, &mut self.long)] {
            let draft = match draft {
                Some(draft) => draft,
                None => {
                    let writer = BackupWriter::new(Draft(self.directory.create(name)?))?;
                    draft.insert(SegmentDraft { writer, begun: now })
                }
            };
            draft.writer.timed_batch(instance, batch, sighting)?;
        }
        Ok(())
    }

    /// Since when a batch waits to become durable.
    pub(super) fn unsynced_since(&self) -> Option<Nanos> {
        self.short.as_ref().map(|draft| draft.begun)
    }

    pub(super) fn is_long_due(&self, now: Nanos, interval: Nanos) -> bool {
        self.long
            .as_ref()
            .is_some_and(|long| now - long.begun >= interval || long.writer.written >= SEGMENT_BYTES)
    }

    /// Makes all batches durable, in the long segment or the short one. `label` describes their log, as far as
    /// it was read.
    pub(super) fn finish_segment(
        &mut self,
        is_long: bool,
        label: &Contents,
        time: Timestamp,
    ) -> io::Result<Option<ArchiveFile>> {
        let short = self.short.take();
        let (name, draft) = if is_long { (LONG, self.long.take()) } else { (SHORT, short) };
        let Some(SegmentDraft { mut writer, .. }) = draft else { return Ok(None) };
        let Contents { instances, longest_batch, .. } = writer.contents.clone();
        let digest = label.digest.filter(|_| label.decided_until == instances.end);
        let contents =
            Contents { decided_until: instances.end, instances, digest, longest_batch, ..label.clone() };
        writer.finish(&contents)?;
        self.publish(name, writer.into_sink(), ArchiveFile::of(FileKind::Segment, &contents, time)).map(Some)
    }

    pub(super) fn begin_full(&mut self) -> io::Result<Draft<D::File>> {
        self.directory.create(FULL).map(Draft)
    }

    pub(super) fn finish_full(
        &mut self,
        draft: Draft<D::File>,
        file: ArchiveFile,
    ) -> io::Result<ArchiveFile> {
        self.publish(FULL, draft, file)
    }

    pub(super) fn discard_full(&mut self) {
        let _ = self.directory.remove(FULL); // the next draft replaces it in any case
    }

    pub(super) fn discard_drafts(&mut self) {
        (self.short, self.long) = (None, None);
        for name in [FULL, SHORT, LONG, LIMITS] {
            let _ = self.directory.remove(name); // as above
        }
    }

    /// Makes the names of all files durable.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.directory.sync()
    }

    pub(super) fn delete(&mut self, file: ArchiveFile) -> io::Result<()> {
        match self.directory.remove(&file.to_string()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub(super) fn store_limits(&mut self, retention: Retention) -> io::Result<()> {
        let mut draft = self.directory.create(LIMITS)?;
        draft.write_all(retention.text().as_bytes())?;
        self.directory.sync_file(draft)?;
        self.directory.rename(LIMITS, Retention::FILE)?;
        self.directory.sync()
    }

    fn publish(&mut self, name: &str, draft: Draft<D::File>, file: ArchiveFile) -> io::Result<ArchiveFile> {
        let bytes = self.directory.sync_file(draft.0)?;
        if let Some(first) = self.end.filter(|end| *end < file.first) {
            let gap = ArchiveFile { kind: FileKind::Gap, first, until: file.first, ..file };
            self.directory.create(&gap.to_string())?;
            self.directory.sync()?;
        }
        self.directory.rename(name, &file.to_string())?;
        self.directory.sync()?;
        self.end = self.end.max(Some(file.until));
        Ok(ArchiveFile { bytes, ..file })
    }
}

impl<F: Write> Write for Draft<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<F: Write> Sink for Draft<F> {
    fn clear(&mut self) -> io::Result<bool> {
        Ok(false)
    }
}
