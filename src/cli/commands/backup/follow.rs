//! `paxos backup --follow`: the sockets, files and clocks for an [`Archiver`].
//!
//! A full backup is due after `--full-every`, after a quarter of `--keep-size`, and when a restore of the
//! end would not be complete. The segments pause while the archiver syncs a full backup, and while it
//! refetches the kept log after a gap or damage.
//!
//! At its start the archiver reads all that a restore of the end needs. It also rereads all files at up to
//! 2 MiB/s, with ten minutes between two rounds. It leaves a damaged file in place until that expires, so
//! you can replace it from a copy.

use super::archive::archive_error;
use super::transfers::Transfers;
use super::{TURN_MAX, file_error, metrics, options};
use crate::commands::error::{CommandError, ExitStatus};
use crate::commands::log_reader::{LogReader, spare_id};
use crate::interrupt;
use crate::points::{self, Age};
use clap::Args;
use indicatif::HumanBytes;
use paxos_admin::procedures::archive::{
    ArchiveSource, Archiver, ArchiverAction, ArchiverEnd, ArchiverOptions, Catalog, DeletionCause, Intervals,
    Now, Retention,
};
use paxos_broadcast::internal::state::{ArchiveFiles, SnapshotDirectory};
use paxos_engine::clock::nanos;
use paxos_engine::conf::{self, Conf};
use paxos_engine::reactor::ReactorOwner;
use paxos_engine::text;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};
use wire::MemberList;
use wire::status::LearnerTask;

/// Holds the last member list, because all hosts that the configuration names may be gone at the next start.
const MEMBERS: &str = "members";

/// The last member list that an archiver has seen.
pub fn stored_members(path: &Path) -> Option<MemberList> {
    MemberList::parse(&fs::read(path.join(MEMBERS)).ok()?)
}
const METRICS_PERIOD: Duration = Duration::from_secs(1);
/// Reading this much takes about as long as a turn of a busy learner.
const STEP_BYTES: u64 = 256 << 10;

#[derive(Args, Debug)]
pub struct FollowArgs {
    /// Keep running, and write full backups and the log between them into the directory FILE
    #[arg(long, conflicts_with_all = ["data", "force", "verify"])]
    pub follow: bool,
    /// With --follow: delete what is needed only to go further back than this, or `all` to keep
    /// everything [default: as in the last run, at first 7d]
    #[arg(long, value_name = "TIME", value_parser = points::age_or_all, requires = "follow")]
    keep_for: Option<Age>,
    /// With --follow: delete the oldest part beyond this size, but never the last full backup
    /// [default: as in the last run, at first all]
    #[arg(long, value_name = "SIZE", value_parser = conf::keep, requires = "follow")]
    keep_size: Option<u64>,
    /// With --follow: take a full backup this often, and at least once within --keep-for
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = points::age, requires = "follow")]
    full_every: Duration,
    /// With --follow: keep Prometheus metrics in this file, for the node exporter's textfile collector
    #[arg(long, value_name = "FILE", requires = "follow")]
    metrics: Option<PathBuf>,
}

struct ArchiverHost<'a> {
    args: &'a FollowArgs,
    path: &'a Path,
    archiver: Archiver<SnapshotDirectory, ArchiveFiles>,
    conf: Conf,
    members: Option<MemberList>,
    /// Passes that hear nobody alternate between the hosts of the list and those of the file.
    ignores_members: bool,
    /// This run has reached the end of the log, so its command line fits the cluster.
    has_caught_up: bool,
    has_hung_up: Arc<AtomicBool>,
    steady: (u64, Instant),
    /// When the metrics were written last, and whether that worked.
    reported: (Instant, bool),
    last_error: metrics::LastError,
}

pub fn run(args: &FollowArgs, conf: Conf, path: &Path, log_only: bool) -> Result<(), CommandError> {
    let has_hung_up = Arc::default();
    interrupt::catch(&[SIGINT, SIGTERM])?;
    signal_hook::flag::register(SIGHUP, Arc::clone(&has_hung_up))
        .map_err(|error| format!("cannot catch SIGHUP: {error}"))?;
    let directory = lock(path).map_err(file_error(path))?;
    let mut files = ArchiveFiles::open(path).map_err(file_error(path))?;
    let retention = args.retention(path, &mut files)?;
    let full = nanos(args.full_every.min(Duration::from_millis(retention.age)));
    let options = ArchiverOptions {
        backup: options(&conf, log_only),
        retention,
        intervals: Intervals { full, ..Intervals::default() },
        keep: conf.keep,
        keeps_only_copy: !conf.has_line("keep"),
        step_bytes: STEP_BYTES,
    };
    let mut host = ArchiverHost {
        args,
        path,
        archiver: Archiver::new(options, directory, files),
        conf,
        members: stored_members(path),
        ignores_members: false,
        has_caught_up: false,
        has_hung_up,
        steady: (0, Instant::now()),
        reported: (Instant::now(), true),
        last_error: metrics::LastError::default(),
    };
    let mut outcome = Ok(());
    while outcome.is_ok() && !interrupt::is_interrupted() {
        outcome = host.pass();
    }
    let now = host.now();
    if !host.archiver.close(now) {
        outcome?;
        return Err(
            format!("{}: the last values could not be written; check the disk", path.display()).into()
        );
    }
    outcome
}

impl FollowArgs {
    /// The limits of the options, or else those that the archive remembers.
    fn retention(&self, path: &Path, files: &mut ArchiveFiles) -> Result<Retention, CommandError> {
        let file = path.join(Retention::FILE);
        let stored = fs::read_to_string(&file).ok().and_then(|text| Retention::parse(&text));
        let is_damaged = stored.is_none() && file.exists();
        if is_damaged && self.keep_for.is_none() {
            log::warn!(
                target: "paxos",
                "{} is damaged, so the archive now keeps all times; give --keep-for and --keep-size again",
                file.display()
            );
        }
        let former = match stored {
            Some(stored) => stored,
            None if is_damaged => Retention { age: u64::MAX, ..Retention::DEFAULT },
            None => Retention::presumed(&Catalog::new(files.list().map_err(file_error(path))?)),
        };
        let milliseconds = |age: Age| age.length.as_millis().try_into().unwrap_or(u64::MAX);
        let retention = former.with(self.keep_for.map(milliseconds), self.keep_size);
        let (path, age) = (path.display(), describe_age(retention.age));
        if let Some(Age { length, has_bare_m: true }) = self.keep_for {
            let doubt = format!(
                "`m` means minutes, so --keep-for is {age}. Write `min` for minutes, or days for months, as in 180d"
            );
            if stored.is_some() && length < Duration::from_millis(former.age) {
                let former = describe_age(former.age);
                return Err(CommandError::configuration(format!(
                    "{path}: nothing was deleted. This archive is kept for {former}, and {doubt}"
                )));
            }
            log::warn!(target: "paxos", "{doubt}");
        }
        if !file.exists() && self.keep_for.is_none() && former.age > Retention::DEFAULT.age {
            log::warn!(
                target: "paxos",
                "{path} does not record its limits, and reaches {age} back, so it stays that long; give --keep-for \
                 to change that"
            );
        }
        let size = if retention.bytes == u64::MAX { "all".into() } else { text::bytes(retention.bytes) };
        log::info!(target: "paxos", "keeping {path} with --keep-for {age} and --keep-size {size}");
        Ok(retention)
    }
}

fn describe_age(milliseconds: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
    match units.into_iter().find(|(unit, _)| milliseconds.is_multiple_of(*unit)) {
        _ if milliseconds == u64::MAX => "all".into(),
        Some((unit, name)) => format!("{}{name}", milliseconds / unit),
        None => format!("{milliseconds}ms"),
    }
}

fn lock(path: &Path) -> io::Result<SnapshotDirectory> {
    if path == Path::new("-") || path.is_file() {
        return Err(io::Error::other("--follow writes many files; name a directory"));
    }
    if ["cluster.conf", "snapshot"].iter().any(|name| path.join(name).exists()) {
        return Err(io::Error::other(
            "this directory belongs to a node or a replica; give the archive its own",
        ));
    }
    SnapshotDirectory::lock(path).map_err(|error| match error.kind() {
        ErrorKind::ResourceBusy => io::Error::other("another process writes to this directory"),
        _ => error,
    })
}

impl ArchiverHost<'_> {
    fn pass(&mut self) -> Result<(), CommandError> {
        self.reload();
        let now = self.now();
        self.archiver.begin_pass(now).map_err(|end| self.explain(end))?;
        let members = self.members.as_ref().filter(|_| !self.ignores_members);
        let conf = members.map_or_else(|| self.conf.clone(), |list| self.conf.with_members(list));
        // The signal handlers outlive each reactor, so they are this command's own.
        let mut reader =
            LogReader::open(&conf, spare_id(), ReactorOwner::Embedder, |setup| self.archiver.learner(setup))?;
        reader.timeout = Duration::MAX;
        self.follow(&conf, &mut reader).inspect_err(|_| reader.reactor.note_failure())
    }

    /// Archives what the reader delivers, until the pass ends.
    fn follow(&mut self, conf: &Conf, reader: &mut LogReader) -> Result<(), CommandError> {
        let (mut transfers, idle_wait) = (Transfers::new(conf), reader.wait);
        while !interrupt::is_interrupted() {
            if self.has_caught_up {
                reader.reactor.report_failures(LearnerTask::Archiving);
            }
            if self.has_hung_up.swap(false, Ordering::Relaxed) {
                let _ = reader.reactor.reload_keys(); // it logs a failure
            }
            reader.wait = if self.archiver.is_busy() { Duration::ZERO } else { idle_wait };
            let (turn, now) = (reader.turn(), self.now());
            if reader.is_overtaken {
                self.archiver.overtaken(now);
                break;
            }
            turn.map_err(|error| match error.status {
                ExitStatus::OrderOver => CommandError {
                    sentence: format!(
                        "{}\nKeep this archive, and begin another one in a new directory.",
                        error.sentence
                    ),
                    ..error
                },
                _ => error,
            })?;
            self.report();
            if !self.act(now, reader, &mut transfers)? {
                self.ignores_members = reader.learner().log_id() == 0 && !self.ignores_members;
                break;
            }
            self.remember_members(reader);
            self.has_caught_up |= reader.learner().has_read_to_end();
        }
        Ok(())
    }

    fn reload(&mut self) {
        // A file that is being edited must not end the archiver.
        self.conf = Conf::load(&self.conf.path).unwrap_or_else(|_| self.conf.clone());
        self.archiver.options.backup = options(&self.conf, self.archiver.options.backup.log_only);
        self.archiver.options.keep = self.conf.keep;
        self.archiver.options.keeps_only_copy = !self.conf.has_line("keep");
    }

    /// Returns whether the pass goes on.
    fn act(
        &mut self,
        now: Now,
        reader: &mut LogReader,
        transfers: &mut Transfers,
    ) -> Result<bool, CommandError> {
        for (transfer, event) in transfers.take_events() {
            self.archiver.transferred(now, transfer, event);
        }
        while let Some(action) =
            self.archiver.poll(now, reader.learner_mut()).map_err(|end| self.explain(end))?
        {
            match action {
                ArchiverAction::Fetch { transfer, peer } => transfers.fetch(transfer, peer, reader.poller()),
                ArchiverAction::Cancel(transfer) => transfers.cancel(transfer),
                ArchiverAction::CancelAll => transfers.cancel_all(),
                ArchiverAction::Reopen => return Ok(false),
                ArchiverAction::Warn(warning) => {
                    log::warn!(target: "paxos", "{}: {warning}", self.path.display())
                }
                ArchiverAction::Announce(file) => {
                    log::info!(target: "paxos", "wrote the full backup {file} ({})", HumanBytes(file.bytes));
                    self.reload();
                }
                // There are hundreds in a few minutes, and they take no value with them.
                ArchiverAction::Deleted(file, DeletionCause::Merged) => {
                    log::debug!(target: "paxos", "deleted {file}, because a longer segment has its values");
                }
                ArchiverAction::Deleted(file, DeletionCause::Age) => {
                    log::info!(target: "paxos", "deleted {file}, because it is older than --keep-for needs");
                }
                ArchiverAction::Deleted(file, DeletionCause::Size) => {
                    log::info!(target: "paxos", "deleted {file}, because the archive exceeds --keep-size");
                }
            }
        }
        Ok(true)
    }

    fn remember_members(&mut self, reader: &LogReader) {
        let Some(list) = reader.learner().members().filter(|list| self.members.as_ref() != Some(*list))
        else {
            return;
        };
        self.members = Some(list.clone());
        let (draft, bytes) = (self.path.join("unfinished-members"), list.to_bytes().unwrap_or_default());
        if let Err(error) =
            fs::write(&draft, bytes).and_then(|()| fs::rename(&draft, self.path.join(MEMBERS)))
        {
            log::warn!(
                target: "paxos",
                "cannot store the members, so the next start needs a current configuration: {error}"
            );
        }
    }

    fn report(&mut self) {
        let Some(file) = self.args.metrics.as_ref().filter(|_| self.reported.0.elapsed() >= METRICS_PERIOD)
        else {
            return;
        };
        let written = metrics::write(file, self.path, self.archiver.health(), &mut self.last_error);
        if let (Err(error), true) = (&written, self.reported.1) {
            log::warn!(target: "paxos", "cannot write the metrics to {}: {error}", file.display());
        }
        self.reported = (Instant::now(), written.is_ok());
    }

    fn now(&mut self) -> Now {
        let (now, (steady, before)) = (Instant::now(), self.steady);
        self.steady = (steady + nanos((now - before).min(TURN_MAX)), now);
        Now { steady: self.steady.0, wall: nanos(UNIX_EPOCH.elapsed().unwrap_or_default()) }
    }

    fn explain(&self, end: ArchiverEnd) -> CommandError {
        let status = match end {
            ArchiverEnd::Unreadable(error) => return archive_error(self.path)(*error),
            ArchiverEnd::OtherLog { .. } => ExitStatus::OrderOver,
            ArchiverEnd::Moved => ExitStatus::Trimmed,
        };
        CommandError { status, sentence: format!("{}: {end}", self.path.display()) }
    }
}
