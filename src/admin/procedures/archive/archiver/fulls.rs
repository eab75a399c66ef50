//! When an archiver takes a full backup, and where the log for it comes from.
//!
//! While the files hold the kept log, a full backup begins at their latest checkpoint. It *copies*
//! the log from them, so the segments go on meanwhile. Otherwise it *fetches* all that the nodes
//! keep, in a pass of its own.

use super::audit::Verdict;
use super::{Archiver, ArchiverAction, Now};
use crate::limits::MS;
use crate::procedures::archive::store::Draft;
use crate::procedures::archive::walk::BatchCursor;
use crate::procedures::archive::{ArchiveFile, ArchiveSource, ArchiverWarning, FileKind, Shortfall};
use crate::procedures::backup::contents::Contents;
use crate::procedures::backup::file::lacks_part;
use crate::procedures::backup::{Action, Backup, BackupError, TransferEvent, TransferId};
use crate::procedures::replay::FirstCheckpoint;
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io;
use crate::replica::store::Directory;
use alloc::vec::Vec;
use wire::{Batch, ServiceName, level};

/// A pause doubles this often, because each attempt may make a replica take a snapshot.
const DOUBLINGS_MAX: u32 = 6;
/// Retention deletes from one full backup to the next, so a limited size must hold several.
const FULLS_PER_LIMIT: u64 = 4;
/// A log that grows slowly is kept in many small segments. Once a restore needs this many files, and
/// they are this small on average, the next full backup takes all of their log.
const SCATTERED_FILES: u64 = 4096;
const SCATTERED_BYTES: u64 = 1 << 20;

#[derive(Default)]
pub(super) struct FullSchedule {
    /// The next pass fetches a full backup.
    fetch: Option<Fetch>,
    /// The nodes have trimmed their log below this instance.
    trimmed_until: u64,
    /// Trimming was faster than a pass that began at the oldest checkpoint.
    skips_ahead: bool,
    failures: u32,
    /// How many full backups were written since the archive was last complete.
    repeats: u32,
    retry_at: Nanos,
}

/// Why a full backup is fetched.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fetch {
    /// No full backup leads to the end of the log.
    Base,
    /// The nodes may have more of the log below this instance.
    LogBelow(u64),
}

pub(super) struct Full<F, R> {
    backup: Backup<Draft<F>>,
    /// `Some` while it copies the log from the files. Afterwards it shares the learner's batches.
    backlog: Option<Backlog<R>>,
    /// `None`: it is fetched, and needs the states that an ordinary backup needs.
    needs: Option<StateNeeds>,
}

struct Backlog<R> {
    cursor: BatchCursor<R>,
    /// `None` once it is read, or if the backup begins at instance 0.
    checkpoint: Option<FirstCheckpoint>,
    trimmed_end: Position,
}

/// How the services stood in the archive when a full backup began.
struct StateNeeds {
    /// The archive can start these without a new state.
    covered: Vec<ServiceName>,
    /// These cannot do without one, even if the log is whole.
    switched: Vec<ServiceName>,
}

impl<F, R> Full<F, R> {
    pub(super) fn is_copying(&self) -> bool {
        self.backlog.is_some()
    }
}

impl<D: Directory, S: ArchiveSource> Archiver<D, S> {
    /// Takes what a transfer has brought.
    pub fn transferred(&mut self, now: Now, id: TransferId, event: TransferEvent) {
        if let Some(Err(error)) =
            self.full.as_mut().map(|full| full.backup.transferred(now.steady, id, event))
        {
            self.fail_full(now, ArchiverWarning::NoFull(error));
        }
    }

    /// The acceptors have trimmed what the learner needed next. Begin another pass.
    pub fn overtaken(&mut self, now: Now) {
        self.schedule.skips_ahead |= self.pass.fetch == Some(Fetch::Base) || self.pass.next.is_none();
        if self.pass.next.is_none() {
            self.schedule.fetch = Some(Fetch::Base);
        } else if self.full.is_some() {
            self.fail_full(now, ArchiverWarning::NoFull(BackupError::Overtaken));
        }
    }

    /// What keeps the archive from being current. No archive can have more of the log than the nodes
    /// keep, or than its size allows.
    pub(super) fn shortfall(&self, verdict: &Verdict) -> Option<Shortfall> {
        let attainable = self.schedule.trimmed_until.max(self.options.retention.log_from);
        let is_excused = verdict.selection.base.file.first <= attainable;
        // A fetch also brings the states, so the log comes first.
        verdict.shortfalls.iter().copied().rfind(|shortfall| shortfall.service().is_some() || !is_excused)
    }

    /// Lets the pass that begins now fetch a full backup, if one is wanted.
    pub(super) fn aim_pass(&mut self, now: Now) {
        let has_none = self.archive.catalog.fulls().is_empty() && now.steady >= self.schedule.retry_at;
        self.pass.fetch = self.schedule.fetch.take().or(has_none.then_some(Fetch::Base));
        if let Some(fetch) = self.pass.fetch {
            let skips_ahead = fetch == Fetch::Base && core::mem::take(&mut self.schedule.skips_ahead);
            self.pass.from = if skips_ahead { u64::MAX } else { 0 };
            self.begin_full(now, None);
        }
    }

    /// The learner of this pass has begun with this instance.
    pub(super) fn note_beginning(&mut self, now: Now, instance: u64) {
        // It goes beyond the instance that it was asked for only if the nodes have no earlier one.
        if instance > self.pass.from {
            self.schedule.trimmed_until = self.schedule.trimmed_until.max(instance);
        }
        if self.pass.next.is_none() && self.pass.gap_until.is_some() {
            self.pass.fetch = Some(Fetch::Base);
            if self.full.is_none() {
                self.begin_full(now, None);
            }
        } else if matches!(self.pass.fetch, Some(Fetch::LogBelow(first)) if first <= instance) {
            self.drop_full();
            self.actions.push_back(ArchiverAction::Reopen);
        }
    }

    pub(super) fn copy_to_full(&mut self, now: Now, instance: u64, batch: Batch<'_>) {
        let full = self.full.as_mut().filter(|full| !full.is_copying());
        if let Some(Err(error)) = full.map(|full| full.backup.copy(instance, batch)) {
            self.fail_full(now, ArchiverWarning::NoFull(error));
        }
    }

    /// Begins a full backup if one is due.
    pub(super) fn schedule_full(&mut self, now: Now) {
        if now.steady < self.schedule.retry_at || !self.audit.is_settled {
            return;
        }
        let end = self.store.end.max(self.pass.gap_until);
        let Some(verdict) = self.audit.verdict.as_ref().filter(|verdict| Some(verdict.until) >= end) else {
            return self.fetch(Fetch::Base);
        };
        let shortfall = self.shortfall(verdict);
        match shortfall {
            Some(Shortfall::Log(_)) => return self.fetch(Fetch::LogBelow(verdict.selection.base.file.first)),
            Some(_) => {}
            None => self.schedule.repeats = 0,
        }
        // The next attempt looks at the catalog again, which is too much for every turn.
        self.schedule.retry_at = now.steady + self.options.intervals.short / 4;
        let is_due = shortfall.is_some() || verdict.has_former_name() || self.is_last_full_outdated(now);
        if self.pass.has_caught_up && is_due {
            let copy = (self.backlog(verdict), StateNeeds::of(verdict));
            if let Some(shortfall) = shortfall.filter(|_| self.schedule.repeats > 1) {
                self.warn(ArchiverWarning::Shortfall(shortfall));
            }
            self.begin_full(now, Some(copy));
        }
    }

    pub(super) fn advance_full(&mut self, now: Now, learner: &mut Learner, budget: u64) -> io::Result<()> {
        self.copy_backlog(now, budget)?;
        while let Some(full) = self.full.as_mut().filter(|full| !full.is_copying())
            && let Some(action) = full.backup.poll(now.steady, learner).transpose()
        {
            match action {
                Ok(Action::Fetch { transfer, peer }) => {
                    self.actions.push_back(ArchiverAction::Fetch { transfer, peer })
                }
                Ok(Action::Cancel(transfer)) => self.actions.push_back(ArchiverAction::Cancel(transfer)),
                Ok(Action::Warn(warning)) => self.warn(ArchiverWarning::Backup(warning)),
                Ok(Action::Finish(contents)) => self.finish_full(now, learner, &contents)?,
                Err(error) => self.fail_full(now, ArchiverWarning::NoFull(error)),
            }
        }
        Ok(())
    }

    pub(super) fn drop_full(&mut self) {
        self.actions.extend(self.full.take().map(|_| ArchiverAction::CancelAll));
        self.pass.fetch = None;
    }

    fn fetch(&mut self, fetch: Fetch) {
        self.schedule.fetch = Some(fetch);
        self.actions.push_back(ArchiverAction::Reopen);
    }

    fn is_last_full_outdated(&self, now: Now) -> bool {
        let Some(last) = self.archive.catalog.fulls().pop() else { return true };
        let (_, log_bytes) = self.archive.catalog.weigh(last.until);
        // A clock that was far ahead once must not put the next one off.
        let is_old = now.time().0.abs_diff(last.time.0) >= self.options.intervals.full / MS;
        let is_newer = |file: ArchiveFile| (file.until, file.time) > (last.until, last.time);
        is_old && log_bytes > 0
            || log_bytes > last.bytes.max(self.options.retention.bytes / FULLS_PER_LIMIT)
            || self.archive.unusable().any(|file| file.kind == FileKind::Full && is_newer(file))
    }

    fn backlog(&self, Verdict { selection, services, checkpoint, .. }: &Verdict) -> Backlog<S::Reader> {
        let (files, bytes) = self.archive.catalog.weigh(selection.base.file.first);
        let is_scattered = files >= SCATTERED_FILES && bytes < files * SCATTERED_BYTES;
        // Level 1 does not record replicas, and some replicas never give a state. Both need all values.
        let needs_all = selection.base.is_whole
            && (self.label.level < level::stored::CONTROLS
                || !services.is_empty() && selection.states.is_empty());
        let first = if is_scattered || needs_all { selection.base.file.first } else { *checkpoint };
        Backlog {
            cursor: BatchCursor::at(first),
            checkpoint: (first > 0).then(|| FirstCheckpoint::new(first)),
            trimmed_end: Position::START,
        }
    }

    fn begin_full(&mut self, now: Now, copy: Option<(Backlog<S::Reader>, StateNeeds)>) {
        let mut options = self.options.backup.clone();
        options.origin.unix_seconds = now.time().0 / 1000;
        let (draft, (backlog, needs)) = (self.store.begin_full().map_err(BackupError::Sink), copy.unzip());
        match draft.and_then(|draft| Backup::new(options, draft)) {
            Ok(backup) => self.full = Some(Full { backup, backlog, needs }),
            Err(error) => self.fail_full(now, ArchiverWarning::NoFull(error)),
        }
    }

    /// Copies about `budget` bytes from the files. Their end is followed by the drafts, which are
    /// finished and copied in one go, so that the backup meets the learner even under load.
    fn copy_backlog(&mut self, now: Now, budget: u64) -> io::Result<()> {
        let mut copied = self.copy_files(budget);
        if matches!(copied, Ok(true)) {
            self.finish_segment(now, false)?;
            copied = self.copy_files(u64::MAX);
        }
        match (copied, &mut self.full) {
            (Ok(true), Some(full)) => {
                let backlog = full.backlog.take().expect("it has just copied");
                full.backup.continue_after(backlog.trimmed_end);
            }
            (Err(error), _) => self.fail_full(now, ArchiverWarning::NoFull(error)),
            _ => {}
        }
        Ok(())
    }

    /// Returns whether a full backup is copying, and has reached the end of the files.
    fn copy_files(&mut self, mut budget: u64) -> Result<bool, BackupError> {
        let Some(Full { backup, backlog: Some(backlog), .. }) = &mut self.full else { return Ok(false) };
        while Some(backlog.cursor.next) < self.store.end {
            if !self.archive.approach(&mut backlog.cursor, &mut budget) {
                return Ok(false);
            }
            let instance = backlog.cursor.next;
            let batch = self.archive.next_batch(&mut backlog.cursor).ok_or_else(lacks_part)?;
            if let Some(state) = backlog.checkpoint.as_mut().and_then(|pieces| pieces.push(instance, batch)) {
                (backlog.checkpoint, backlog.trimmed_end) = (None, state.sessions.end);
            }
            budget = budget.saturating_sub(batch.as_bytes().len() as u64 + 1);
            backup.copy(instance, batch)?;
        }
        if backlog.checkpoint.is_some() { Err(lacks_part().into()) } else { Ok(true) }
    }

    fn fail_full(&mut self, now: Now, warning: ArchiverWarning) {
        self.drop_full();
        self.store.discard_full();
        let pause = self.options.intervals.retry << self.schedule.failures.min(DOUBLINGS_MAX);
        self.schedule.retry_at = now.steady + pause;
        self.schedule.failures += 1;
        self.failures += 1;
        self.warn(warning);
    }

    fn finish_full(&mut self, now: Now, learner: &Learner, contents: &Contents) -> io::Result<()> {
        let mut absent = Vec::from_iter(learner.sessions().saved.services());
        absent.retain(|service| {
            !self.options.backup.log_only && contents.states.iter().all(|state| state.name != *service)
        });
        let needs = self.full.as_ref().and_then(|full| full.needs.as_ref());
        let refusal = match needs.and_then(|needs| needs.unmet(contents, &absent)) {
            Some(service) => Some(ArchiverWarning::NoState(service)),
            // Nothing would keep restored acceptors from trimming the log that follows the state.
            None => (contents.level < level::stored::CONTROLS && !contents.states.is_empty())
                .then_some(ArchiverWarning::NeedsUpgrade),
        };
        if let Some(warning) = refusal {
            self.fail_full(now, warning);
            return Ok(());
        }
        // After a crash the segments resume at the end of all files, and would lack these times.
        self.finish_segment(now, true)?;
        let draft = self.full.take().expect("it has just finished").backup.into_sink();
        self.pass.fetch = None;
        self.actions.push_back(ArchiverAction::CancelAll);
        let file = self.store.finish_full(draft, ArchiveFile::of(FileKind::Full, contents, now.time()))?;
        self.add(file);
        (self.audit.verdict, self.upkeep.has_news) = (None, true);
        self.actions.push_back(ArchiverAction::Announce(file));
        for service in absent.into_iter().filter(|_| !contents.is_whole) {
            self.warn(ArchiverWarning::OldState(service));
        }
        // Begin the segments after this file, unless they have begun. Reopen only if the learner has already
        // passed its end, because a new pass reads the log again from a checkpoint.
        self.pass.next = self.pass.next.or((learner.delivered_until() == file.until).then_some(file.until));
        if self.pass.next.is_none() {
            self.actions.push_back(ArchiverAction::Reopen);
        }
        let schedule = &mut self.schedule;
        schedule.retry_at =
            now.steady + (self.options.intervals.short << schedule.repeats.min(DOUBLINGS_MAX));
        (schedule.failures, schedule.repeats, schedule.skips_ahead) = (0, schedule.repeats + 1, false);
        Ok(())
    }
}

impl StateNeeds {
    fn of(Verdict { services, shortfalls, .. }: &Verdict) -> StateNeeds {
        let is_covered = |name: &ServiceName| shortfalls.iter().all(|lack| lack.service() != Some(*name));
        let switches = shortfalls.iter().filter(|shortfall| matches!(shortfall, Shortfall::Switch(..)));
        StateNeeds {
            covered: services.iter().copied().filter(is_covered).collect(),
            switched: switches.filter_map(|shortfall| shortfall.service()).collect(),
        }
    }

    /// A service that is `absent` from a backup, and without which that backup is not worth keeping.
    /// One service that is down must not stop the backups of the others.
    fn unmet(&self, contents: &Contents, absent: &[ServiceName]) -> Option<ServiceName> {
        absent.iter().copied().find(|service| match contents.is_whole {
            true => self.switched.contains(service),
            false => !self.covered.contains(service) || contents.states.is_empty(),
        })
    }
}
