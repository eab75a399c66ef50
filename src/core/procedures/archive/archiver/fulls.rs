//! When an archiver takes a full backup, and where in the log that begins.

use super::{Archiver, ArchiverAction, Now};
use crate::limits::MS;
use crate::procedures::archive::{ArchiveFile, ArchiveSource, ArchiverWarning, FileKind};
use crate::procedures::backup::contents::Contents;
use crate::procedures::backup::{Action, Backup, BackupError, TransferEvent, TransferId};
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::sessions::Sessions;
use crate::pure_std::io;
use crate::replica::store::Directory;
use wire::level;

/// The pause after a failure doubles this often, because each attempt may make a replica take a snapshot.
const DOUBLINGS_MAX: u32 = 6;
/// Retention deletes from one full backup to the next, so a limited size must hold several.
const FULLS_PER_LIMIT: u64 = 4;

#[derive(Default)]
pub(super) struct FullSchedule {
    pub last: Option<(ArchiveFile, Contents)>,
    /// The log has no hole from the last one on.
    pub has_base: bool,
    /// The length of the log since then.
    pub log_bytes: u64,
    /// The last one cannot start a service that has replicas now.
    lacks_service: bool,
    /// Trimming was faster than a pass that began at the oldest checkpoint.
    skips_ahead: bool,
    failures: u32,
    retry_at: Nanos,
}

impl FullSchedule {
    pub fn note_services(&mut self, log: &Sessions, log_only: bool) {
        let lacks = |last: &Contents| log.saved.services().any(|service| !last.can_start(service));
        self.lacks_service = !log_only && self.last.as_ref().is_some_and(|(_, last)| lacks(last));
    }
}

impl<D: Directory, S: ArchiveSource> Archiver<D, S> {
    /// Takes what a transfer has brought.
    pub fn transferred(&mut self, now: Now, id: TransferId, event: TransferEvent) {
        if let Some(Err(error)) = self.full.as_mut().map(|full| full.transferred(now.steady, id, event)) {
            self.fail_full(now, ArchiverWarning::NoFull(error));
        }
    }

    /// The acceptors have trimmed what the learner needed next. Begin another pass.
    pub fn overtaken(&mut self, now: Now) {
        if self.pass.next.is_none() {
            self.schedule.skips_ahead = true;
        } else if self.full.is_some() {
            self.fail_full(now, ArchiverWarning::NoFull(BackupError::Overtaken));
        }
    }

    pub(super) fn is_full_due(&self, now: Now) -> bool {
        let FullSchedule { last, has_base, log_bytes, lacks_service, retry_at, .. } = &self.schedule;
        let is_outdated = |(last, _): &(ArchiveFile, _)| {
            // A clock that was far ahead once must not put the next one off.
            let is_old = now.time().0.abs_diff(last.time.0) >= self.options.intervals.full / MS;
            is_old && *log_bytes > 0
                || *log_bytes > last.bytes.max(self.options.retention.bytes / FULLS_PER_LIMIT)
        };
        now.steady >= *retry_at && (!has_base || *lacks_service || last.as_ref().is_none_or(is_outdated))
    }

    /// States stand for the older log, so the latest checkpoint will do. Without states the values are the
    /// data, and a full backup has all that the acceptors keep.
    pub(super) fn aim_at_full(&mut self) {
        let has_states = self.schedule.last.as_ref().is_some_and(|(_, last)| !last.states.is_empty());
        if core::mem::take(&mut self.schedule.skips_ahead) {
            self.pass.from = u64::MAX;
        } else if !has_states || self.options.keeps_all || self.options.backup.log_only {
            self.pass.from = 0;
        }
    }

    pub(super) fn begin_full(&mut self, now: Now) {
        let draft = self.store.begin_full().map_err(BackupError::Sink);
        match draft.and_then(|draft| Backup::new(self.options.backup.clone(), draft)) {
            Ok(full) => self.full = Some(full),
            Err(error) => self.fail_full(now, ArchiverWarning::NoFull(error)),
        }
    }

    pub(super) fn advance_full(&mut self, now: Now, learner: &mut Learner) -> io::Result<()> {
        while let Some(action) =
            self.full.as_mut().and_then(|full| full.poll(now.steady, learner).transpose())
        {
            match action {
                Ok(Action::Fetch { transfer, peer }) => {
                    self.actions.push_back(ArchiverAction::Fetch { transfer, peer })
                }
                Ok(Action::Cancel(transfer)) => self.actions.push_back(ArchiverAction::Cancel(transfer)),
                Ok(Action::Warn(warning)) => self.warn(ArchiverWarning::Backup(warning)),
                // Nothing would keep restored acceptors from trimming the log that follows the state.
                Ok(Action::Finish(contents))
                    if contents.level < level::CONTROLS && !contents.states.is_empty() =>
                {
                    self.fail_full(now, ArchiverWarning::NeedsUpgrade);
                }
                Ok(Action::Finish(contents)) => self.finish_full(now, contents)?,
                Err(error) => self.fail_full(now, ArchiverWarning::NoFull(error)),
            }
        }
        Ok(())
    }

    pub(super) fn fail_full(&mut self, now: Now, warning: ArchiverWarning) {
        self.drop_full();
        self.store.discard_full();
        let pause = self.options.intervals.retry << self.schedule.failures.min(DOUBLINGS_MAX);
        self.schedule.retry_at = now.steady + pause;
        self.schedule.failures += 1;
        self.failures += 1;
        self.warn(warning);
    }

    pub(super) fn drop_full(&mut self) {
        self.actions.extend(self.full.take().map(|_| ArchiverAction::CancelAll));
    }

    fn finish_full(&mut self, now: Now, contents: Contents) -> io::Result<()> {
        // After a crash the segments resume at the end of all files, and would lack these times.
        self.finish_segment(now, true)?;
        let draft = self.full.take().expect("it has just finished").into_sink();
        self.actions.push_back(ArchiverAction::CancelAll);
        let file = self.store.finish_full(draft, ArchiveFile::of(FileKind::Full, &contents, now.time()))?;
        self.actions.push_back(ArchiverAction::Announce(file));
        if self.pass.next.is_none() {
            // The segments have not begun yet. The next pass begins them after this file.
            self.actions.push_back(ArchiverAction::Reopen);
        }
        let retry_at = now.steady + self.options.intervals.short;
        self.schedule = FullSchedule { last: Some((file, contents)), retry_at, ..FullSchedule::default() };
        self.keep_up(now)?;
        if self.store.bytes > self.options.retention.bytes {
            self.warn(ArchiverWarning::Oversize(self.store.bytes));
        }
        Ok(())
    }
}
