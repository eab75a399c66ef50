//! `paxos backup --follow`: keeps an archive current.
//!
//! The archiver works in *passes*. Each pass looks at the directory, and opens a passive learner at a
//! checkpoint before the end of the archive. The batches after that end go into segments. A restart, a failed
//! write and a gap all simply begin another pass.
//!
//! Between the learner's turns the archiver reads its files back, takes full backups, and deletes
//! what has expired. It does all that in small steps, so that no new value waits for it.
//!
//! The host calls [`Archiver::begin_pass`], and runs [`Archiver::learner`]. After each turn it performs the
//! actions that [`Archiver::poll`] returns.

mod audit;
mod fulls;
mod upkeep;

use super::store::ArchiveStore;
use super::{
    Archive, ArchiveFile, ArchiveSource, ArchiverEnd, ArchiverWarning, DeletionCause, Flaw, Retention,
    Timestamp,
};
use crate::limits::MS;
use crate::procedures::backup::contents::Contents;
use crate::procedures::backup::file::Sighting;
use crate::procedures::backup::{BackupOptions, TransferId};
use crate::protocol::learner::Learner;
use crate::protocol::safety::continuity::EarlierRun;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::{Nanos, Setup};
use crate::pure_std::io;
use crate::replica::store::Directory;
use alloc::collections::VecDeque;
use audit::Audit;
use core::net::SocketAddr;
use fulls::{Fetch, Full, FullSchedule};
use upkeep::Upkeep;
use wire::Batch;

#[derive(Clone, Debug)]
pub struct ArchiverOptions {
    pub backup: BackupOptions,
    pub retention: Retention,
    pub intervals: Intervals,
    /// The nodes keep this many bytes of the log, and so must a restore.
    pub keep: u64,
    /// See [`Archive::keeps_only_copy`].
    pub keeps_only_copy: bool,
    /// Each job reads about this many bytes of the files in one turn.
    pub step_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct Intervals {
    /// Between short segments, and between two questions for the end of the log.
    pub short: Nanos,
    /// Between long segments. The short ones stay for as long again.
    pub long: Nanos,
    pub full: Nanos,
    /// Between two looks at the directory, which apply the retention.
    pub upkeep: Nanos,
    /// Between two rereadings of all files.
    pub reread: Nanos,
    /// The first pause after a failure.
    pub retry: Nanos,
    /// After this long without progress another pass begins, for which the host rereads addresses and keys.
    pub silence: Nanos,
}

/// The two clocks of the host.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    pub steady: Nanos,
    /// Nanoseconds since 1970.
    pub wall: Nanos,
}

/// What the host must do.
#[derive(Debug)]
pub enum ArchiverAction {
    /// Ask a peer for its state, and tell [`Archiver::transferred`] what comes of it.
    Fetch {
        transfer: TransferId,
        peer: SocketAddr,
    },
    Cancel(TransferId),
    CancelAll,
    /// Close the learner, and begin another pass.
    Reopen,
    Warn(ArchiverWarning),
    /// This full backup is durable.
    Announce(ArchiveFile),
    Deleted(ArchiveFile, DeletionCause),
}

/// What the metrics show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiverHealth {
    /// The archive can restore all that was decided before this time.
    pub current: Timestamp,
    /// It can restore the times from this one up to its end.
    pub oldest: Timestamp,
    pub last_full: Timestamp,
    pub bytes: u64,
    pub gaps: u64,
    pub failures: u64,
}

pub struct Archiver<D: Directory, S: ArchiveSource> {
    pub options: ArchiverOptions,
    store: ArchiveStore<D>,
    archive: Archive<S>,
    /// What segments say of their log. Its id is 0 while the archive is empty.
    label: Contents,
    pass: Pass,
    full: Option<Full<D::File, S::Reader>>,
    schedule: FullSchedule,
    audit: Audit<S::Reader>,
    upkeep: Upkeep<S::Reader>,
    /// The drafts and the files have all that was decided before this time.
    fetched: Timestamp,
    /// The same for the files alone.
    durable: Timestamp,
    /// The same for what a restore brings back.
    restorable: Timestamp,
    gaps: u64,
    failures: u64,
    actions: VecDeque<ArchiverAction>,
}

#[derive(Default)]
struct Pass {
    /// The learner may begin at a checkpoint up to this instance.
    from: u64,
    /// The learner has delivered a batch.
    has_begun: bool,
    /// The pass fetches a full backup.
    fetch: Option<Fetch>,
    /// What the archive has of the log. The learner stops if the cluster lacks that.
    archived: EarlierRun,
    /// The next instance for the segments. `None`: they begin once a full backup has the older log.
    next: Option<u64>,
    /// The pass had to skip to this instance.
    gap_until: Option<u64>,
    /// When the learner last got further, or an answer.
    progressed: Nanos,
    /// The last question for the end of the log.
    asked: (Nanos, Timestamp),
    /// The segments have reached an answer, so no gap is left to find.
    has_caught_up: bool,
    /// A write has failed, and the pass only waits for this time.
    retry_at: Option<Nanos>,
}

impl Default for Intervals {
    fn default() -> Intervals {
        let [short, long, full, upkeep, reread, retry, silence] =
            [1, 300, 86_400, 60, 600, 5, 30].map(|seconds| seconds * 1000 * MS);
        Intervals { short, long, full, upkeep, reread, retry, silence }
    }
}

impl Now {
    /// Rounded up, so that nothing counts as seen before it was decided.
    fn time(self) -> Timestamp {
        Timestamp(self.wall.div_ceil(MS))
    }
}

impl<D: Directory, S: ArchiveSource> Archiver<D, S> {
    /// `directory` and `source` are the same files.
    pub fn new(options: ArchiverOptions, directory: D, source: S) -> Archiver<D, S> {
        Archiver {
            options,
            store: ArchiveStore::new(directory),
            archive: Archive::unlisted(source),
            label: Contents::default(),
            pass: Pass::default(),
            full: None,
            schedule: FullSchedule::default(),
            fetched: Timestamp(0),
            durable: Timestamp(0),
            restorable: Timestamp(0),
            audit: Audit::new(),
            upkeep: Upkeep::new(),
            gaps: 0,
            failures: 0,
            actions: VecDeque::new(),
        }
    }

    pub fn begin_pass(&mut self, now: Now) -> Result<(), ArchiverEnd> {
        self.close(now);
        self.actions.retain(|action| !matches!(action, ArchiverAction::Reopen));
        self.pass = Pass { progressed: now.steady, asked: (now.steady, now.time()), ..Pass::default() };
        self.resume(now)?;
        self.aim_pass(now);
        Ok(())
    }

    /// The learner for the pass that has just begun.
    pub fn learner(&self, setup: Setup) -> Learner {
        Learner::copying(setup).copying_from(self.pass.from).continuing(self.pass.archived).passive(true)
    }

    /// Returns the next thing to do. Call it after every turn, until it returns nothing or reopens.
    pub fn poll(&mut self, now: Now, learner: &mut Learner) -> Result<Option<ArchiverAction>, ArchiverEnd> {
        self.check_log(learner)?;
        // Reading must outpace the log, however much of it a turn brings.
        let mut budget = self.options.step_bytes;
        for (instance, batch) in learner.take_batches() {
            budget += 2 * batch.as_bytes().len() as u64;
            self.copy(now, instance, batch);
        }
        (self.label.decided_until, self.label.digest) = (learner.delivered_until(), Some(learner.digest()));
        if matches!(learner.phase(), LogPhase::Ended { .. }) {
            return Err(ArchiverEnd::Moved);
        }
        self.upkeep.is_confirmed |= has_settled(learner) && learner.has_passed_earlier_run();
        if self.actions.is_empty() {
            match self.pass.retry_at {
                Some(at) if now.steady >= at => self.actions.push_back(ArchiverAction::Reopen),
                Some(_) => _ = self.keep_up(now, budget), // the failure is reported already
                None => self.advance(now, learner, budget).unwrap_or_else(|error| self.fail(now, error)),
            }
        }
        Ok(self.actions.pop_front())
    }

    /// Makes all batches durable, and gives up an unfinished full backup. Returns whether the first worked.
    pub fn close(&mut self, now: Now) -> bool {
        self.drop_full();
        self.finish_segment(now, true).unwrap_or_else(|error| self.fail(now, error));
        self.store.discard_drafts();
        self.pass.retry_at.is_none()
    }

    /// Whether it has files to read, so that the host should not wait for packets.
    pub fn is_busy(&self) -> bool {
        !self.audit.is_settled
            || self.upkeep.is_deleting()
            || self.full.as_ref().is_some_and(Full::is_copying)
    }

    /// See [`ArchiverHealth::current`].
    pub fn current(&self) -> Timestamp {
        self.restorable
    }

    pub fn health(&self) -> ArchiverHealth {
        let (fulls, stretch) = (self.archive.catalog.fulls(), self.archive.catalog.stretches().pop());
        let oldest = stretch.and_then(|stretch| fulls.iter().find(|full| full.first >= stretch.start));
        ArchiverHealth {
            current: self.current(),
            oldest: oldest.map_or(Timestamp(0), |file| file.time),
            last_full: fulls.last().map_or(Timestamp(0), |file| file.time),
            bytes: self.upkeep.bytes,
            gaps: self.gaps,
            failures: self.failures,
        }
    }

    fn check_log(&mut self, learner: &Learner) -> Result<(), ArchiverEnd> {
        if has_settled(learner) {
            let (own, new) = (self.label.log_id, learner.log_id());
            if own != 0 && own != new {
                return Err(ArchiverEnd::OtherLog { own, new });
            }
            (self.label.log_id, self.label.level) = (new, learner.sessions().level);
        }
        Ok(())
    }

    fn copy(&mut self, now: Now, instance: u64, batch: Batch<'_>) {
        if self.pass.retry_at.is_some() {
            return;
        }
        self.pass.progressed = now.steady;
        // Only the first batch of a pass can skip instances, so a full backup can begin with it.
        if let Some(next) = self.pass.next.take_if(|next| *next < instance) {
            self.warn(ArchiverWarning::Flaw(Flaw::Trimmed(next..instance)));
            (self.gaps, self.pass.gap_until) = (self.gaps + 1, Some(instance));
        }
        if !core::mem::replace(&mut self.pass.has_begun, true) {
            self.note_beginning(now, instance);
        }
        self.copy_to_full(now, instance, batch);
        if self.pass.next == Some(instance) {
            self.pass.next = Some(instance + 1);
            let sighting = Sighting { current: self.fetched.0, seen: now.time().0 };
            self.store
                .append(now.steady, (instance, batch), sighting)
                .unwrap_or_else(|error| self.fail(now, error));
        }
    }

    fn advance(&mut self, now: Now, learner: &mut Learner, budget: u64) -> io::Result<()> {
        let intervals = self.options.intervals;
        self.advance_full(now, learner, budget)?;
        let was_behind = !self.pass.has_caught_up;
        self.follow_end(now, learner);
        // What was decided between two passes has waited long enough.
        let wait = if was_behind && self.pass.has_caught_up { 0 } else { intervals.short };
        let is_long = self.store.is_long_due(now.steady, intervals.long);
        if is_long || self.store.unsynced_since().is_some_and(|since| now.steady - since >= wait) {
            self.finish_segment(now, is_long)?;
        }
        if self.pass.has_caught_up && self.store.end == self.pass.next {
            self.durable = self.fetched;
        }
        self.keep_up(now, budget)?;
        // The long draft may have the instances of a short segment that is lost.
        if core::mem::take(&mut self.upkeep.has_changed) {
            self.finish_segment(now, true)?;
        }
        // The audit reads each file once, and somebody may have deleted one since.
        if self.restorable != self.durable
            && self.is_complete()
            && self.take_stock(now)?
            && self.is_complete()
        {
            self.restorable = self.durable;
        }
        if self.full.is_some() {
            return Ok(()); // it has its own timeouts
        }
        // A leader that lacks the end of the archive gives no answer, and the learner needs time to
        // judge it.
        let is_silent =
            now.steady - self.pass.progressed >= intervals.silence.max(6 * self.options.backup.suspect);
        if is_silent {
            self.warn(ArchiverWarning::Silence);
        }
        self.schedule_full(now);
        if is_silent && self.full.is_none() {
            self.actions.push_back(ArchiverAction::Reopen);
        }
        Ok(())
    }

    /// Whether a restore of all files would bring back the cluster as it ran at their end.
    fn is_complete(&self) -> bool {
        let verdict = self.audit.verdict.as_ref().filter(|_| self.audit.is_settled);
        verdict
            .is_some_and(|verdict| Some(verdict.until) == self.store.end && self.shortfall(verdict).is_none())
    }

    /// Keeps asking the leader where the log ends. Silence alone would not tell an idle cluster from a lost one.
    fn follow_end(&mut self, now: Now, learner: &mut Learner) {
        let delivered = learner.delivered_until();
        if !learner.has_copied_all() {
            return;
        }
        if *self.pass.next.get_or_insert(delivered) == delivered {
            (self.fetched, self.pass.progressed) = (self.pass.asked.1, now.steady);
            self.pass.has_caught_up = true;
        }
        if now.steady - self.pass.asked.0 >= self.options.intervals.short {
            self.pass.asked = (now.steady, now.time());
            learner.ask_for_end();
        }
    }

    fn finish_segment(&mut self, now: Now, is_long: bool) -> io::Result<()> {
        self.options.backup.origin.unix_seconds = now.time().0 / 1000;
        self.label.origin = Some(self.options.backup.origin.clone());
        let file = self.store.finish_segment(is_long, &self.label, now.time())?;
        file.into_iter().for_each(|file| self.add(file));
        Ok(())
    }

    /// The next pass fetches again what the drafts had.
    fn fail(&mut self, now: Now, error: io::Error) {
        self.drop_full();
        self.store.discard_drafts();
        self.pass.retry_at = Some(now.steady + self.options.intervals.retry);
        (self.fetched, self.failures) = (self.durable, self.failures + 1);
        self.warn(ArchiverWarning::Unwritable(error));
    }

    fn warn(&mut self, warning: ArchiverWarning) {
        self.actions.push_back(ArchiverAction::Warn(warning));
    }
}

/// Until then the learner may still go over to another log.
fn has_settled(learner: &Learner) -> bool {
    learner.delivered_until() > 0 || learner.has_read_to_end()
}
