//! `paxos backup --follow`: keeps an archive current.
//!
//! The archiver works in *passes*. Each pass looks at the directory, and opens a passive learner at a
//! checkpoint before the end of the archive. The batches after that end go into segments. If a full backup is
//! due, an ordinary [`Backup`] shares the learner. A restart, a failed write, a gap and the next full backup
//! all simply begin another pass.
//!
//! The host calls [`Archiver::begin_pass`], and runs [`Archiver::learner`]. After each turn it performs the
//! actions that [`Archiver::poll`] returns.

mod fulls;
mod upkeep;

use super::store::{ArchiveStore, Draft};
use super::{ArchiveFile, ArchiveSource, ArchiverEnd, ArchiverWarning, Flaw, Retention, Timestamp};
use crate::limits::MS;
use crate::procedures::backup::contents::Contents;
use crate::procedures::backup::file::Sighting;
use crate::procedures::backup::{Backup, BackupOptions, TransferId};
use crate::protocol::learner::Learner;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::{Nanos, Setup};
use crate::pure_std::io;
use crate::replica::store::Directory;
use alloc::collections::VecDeque;
use core::net::SocketAddr;
use fulls::FullSchedule;
use wire::Batch;

#[derive(Clone, Debug)]
pub struct ArchiverOptions {
    pub backup: BackupOptions,
    pub retention: Retention,
    pub intervals: Intervals,
    /// The cluster never trims its log, so each full backup must have all of it.
    pub keeps_all: bool,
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
}

/// What the metrics show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiverHealth {
    /// The archive can restore all that was decided before this time.
    pub current: Timestamp,
    pub last_full: Timestamp,
    pub bytes: u64,
    pub gaps: u64,
    pub failures: u64,
}

pub struct Archiver<D: Directory, S> {
    pub options: ArchiverOptions,
    store: ArchiveStore<D>,
    source: S,
    /// What segments say of their log. Its id is 0 while the archive is empty.
    label: Contents,
    pass: Pass,
    full: Option<Backup<Draft<D::File>>>,
    schedule: FullSchedule,
    /// The drafts and the files have all that was decided before this time.
    current: Timestamp,
    /// The same for what a restore can reach.
    restorable: Timestamp,
    /// When the last upkeep was, and how large it left the archive.
    upkeep: (Nanos, u64),
    gaps: u64,
    failures: u64,
    actions: VecDeque<ArchiverAction>,
}

#[derive(Default)]
struct Pass {
    /// The learner may begin at a checkpoint up to this instance.
    from: u64,
    /// An instance near the end of the archive and the checksum of its batch, which the cluster must repeat.
    witness: Option<(u64, u64)>,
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
        let [short, long, full, upkeep, retry, silence] =
            [1, 300, 86_400, 60, 5, 30].map(|seconds| seconds * 1000 * MS);
        Intervals { short, long, full, upkeep, retry, silence }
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
            source,
            label: Contents::default(),
            pass: Pass::default(),
            full: None,
            schedule: FullSchedule::default(),
            current: Timestamp(0),
            restorable: Timestamp(0),
            upkeep: (0, 0),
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
        if self.is_full_due(now) {
            self.begin_full(now);
            self.aim_at_full();
        }
        Ok(())
    }

    /// The learner for the pass that has just begun.
    pub fn learner(&self, setup: Setup) -> Learner {
        Learner::copying(setup).copying_from(self.pass.from).passive(true)
    }

    /// Returns the next thing to do. Call it after every turn, until it returns nothing or reopens.
    pub fn poll(&mut self, now: Now, learner: &mut Learner) -> Result<Option<ArchiverAction>, ArchiverEnd> {
        self.check_log(learner)?;
        for (instance, batch) in learner.take_batches() {
            self.copy(now, instance, batch)?;
        }
        if matches!(learner.phase(), LogPhase::Ended { .. }) {
            return Err(ArchiverEnd::Moved);
        }
        if self.actions.is_empty() {
            match self.pass.retry_at {
                Some(at) => self.actions.extend((now.steady >= at).then_some(ArchiverAction::Reopen)),
                None => self.advance(now, learner).unwrap_or_else(|error| self.fail(now, error)),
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

    pub fn health(&self) -> ArchiverHealth {
        ArchiverHealth {
            current: self.restorable,
            last_full: self.schedule.last.as_ref().map_or(Timestamp(0), |(file, _)| file.time),
            bytes: self.store.bytes,
            gaps: self.gaps,
            failures: self.failures,
        }
    }

    fn check_log(&mut self, learner: &Learner) -> Result<(), ArchiverEnd> {
        // Until then the learner may still go over to another log.
        if learner.delivered_until() > 0 || learner.has_read_to_end() {
            let (own, new) = (self.label.log_id, learner.log_id());
            if own != 0 && own != new {
                return Err(ArchiverEnd::OtherLog { own, new });
            }
            (self.label.log_id, self.label.level) = (new, learner.sessions().level);
        }
        Ok(())
    }

    fn copy(&mut self, now: Now, instance: u64, batch: Batch<'_>) -> Result<(), ArchiverEnd> {
        if self.pass.witness.is_some_and(|(at, sum)| at == instance && sum != checksum(batch)) {
            return Err(ArchiverEnd::Conflict(instance));
        }
        if self.pass.retry_at.is_some() {
            return Ok(());
        }
        self.pass.progressed = now.steady;
        // Only the first batch of a pass can skip instances, so a full backup can begin with it.
        if let Some(next) = self.pass.next.take_if(|next| *next < instance) {
            self.warn(ArchiverWarning::Flaw(Flaw::Trimmed(next..instance)));
            (self.gaps, self.schedule.has_base, self.pass.gap_until) = (self.gaps + 1, false, Some(instance));
            if self.full.is_none() {
                self.begin_full(now);
            }
        }
        if let Some(Err(error)) = self.full.as_mut().map(|full| full.copy(instance, batch)) {
            self.fail_full(now, ArchiverWarning::NoFull(error));
        }
        if self.pass.next == Some(instance) {
            self.pass.next = Some(instance + 1);
            self.schedule.log_bytes += batch.as_bytes().len() as u64;
            let sighting = Sighting { current: self.current.0, seen: now.time().0 };
            self.store
                .append(now.steady, (instance, batch), sighting)
                .unwrap_or_else(|error| self.fail(now, error));
        }
        Ok(())
    }

    fn advance(&mut self, now: Now, learner: &mut Learner) -> io::Result<()> {
        let intervals = self.options.intervals;
        self.advance_full(now, learner)?;
        let was_behind = !self.pass.has_caught_up;
        self.follow_end(now, learner);
        // What was decided between two passes has waited long enough.
        let wait = if was_behind && self.pass.has_caught_up { 0 } else { intervals.short };
        let is_long = self.store.is_long_due(now.steady, intervals.long);
        if is_long || self.store.unsynced_since().is_some_and(|since| now.steady - since >= wait) {
            self.finish_segment(now, is_long)?;
        }
        if self.store.unsynced_since().is_none() && self.schedule.has_base && self.pass.has_caught_up {
            self.restorable = self.current;
        }
        if self.is_upkeep_due(now) {
            self.keep_up(now)?;
        }
        if self.full.is_some() {
            return Ok(()); // it has its own timeouts
        }
        let is_silent = now.steady - self.pass.progressed >= intervals.silence;
        if is_silent {
            self.warn(ArchiverWarning::Silence);
        }
        if is_silent || self.is_full_due(now) {
            self.actions.push_back(ArchiverAction::Reopen);
        }
        Ok(())
    }

    /// Keeps asking the leader where the log ends. Silence alone would not tell an idle cluster from a lost one.
    fn follow_end(&mut self, now: Now, learner: &mut Learner) {
        let delivered = learner.delivered_until();
        if !learner.has_copied_all() {
            return;
        }
        if *self.pass.next.get_or_insert(delivered) == delivered {
            (self.current, self.pass.progressed) = (self.pass.asked.1, now.steady);
            self.pass.has_caught_up = true;
        }
        if now.steady - self.pass.asked.0 >= self.options.intervals.short {
            self.schedule.note_services(learner.sessions(), self.options.backup.log_only);
            self.pass.asked = (now.steady, now.time());
            learner.ask_for_end();
        }
    }

    fn finish_segment(&mut self, now: Now, is_long: bool) -> io::Result<()> {
        self.options.backup.origin.unix_seconds = now.time().0 / 1000;
        self.label.origin = Some(self.options.backup.origin.clone());
        self.store.finish_segment(is_long, &self.label, now.time())
    }

    /// The next pass fetches again what the drafts had.
    fn fail(&mut self, now: Now, error: io::Error) {
        self.drop_full();
        self.store.discard_drafts();
        self.pass.retry_at = Some(now.steady + self.options.intervals.retry);
        (self.current, self.failures) = (self.restorable, self.failures + 1);
        self.warn(ArchiverWarning::Unwritable(error));
    }

    fn warn(&mut self, warning: ArchiverWarning) {
        self.actions.push_back(ArchiverAction::Warn(warning));
    }
}

fn checksum(batch: Batch<'_>) -> u64 {
    wire::checksum(0, batch.as_bytes())
}
