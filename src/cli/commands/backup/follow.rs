//! `paxos backup --follow`: the sockets, files and clocks for an [`Archiver`].

use super::archive::archive_error;
use super::transfers::Transfers;
use super::{TURN_MAX, file_error, metrics, options};
use crate::commands::error::{CommandError, ExitStatus};
use crate::commands::log_reader::{LogReader, spare_id};
use crate::{interrupt, points};
use clap::Args;
use indicatif::HumanBytes;
use paxos_broadcast::embed::state::{ArchiveFiles, SnapshotDirectory};
use paxos_core::procedures::archive::{
    Archiver, ArchiverAction, ArchiverEnd, ArchiverOptions, Intervals, Now, Retention,
};
use paxos_engine::clock::nanos;
use paxos_engine::conf::{self, Conf};
use paxos_engine::reactor::ReactorOwner;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};
use wire::MemberList;

/// Holds the last member list, because all hosts that the configuration names may be gone at the next start.
const MEMBERS: &str = "members";
const METRICS_PERIOD: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub struct FollowArgs {
    /// Keep running, and write full backups and the log between them into the directory FILE
    #[arg(long, conflicts_with_all = ["data", "force", "verify"])]
    pub follow: bool,
    /// With --follow: delete what is needed only to go further back than this
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = points::age, requires = "follow")]
    keep_for: Duration,
    /// With --follow: delete the oldest part beyond this size, but never the last full backup
    #[arg(long, value_name = "SIZE", default_value = "all", value_parser = conf::keep, requires = "follow")]
    keep_size: u64,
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
    has_hung_up: Arc<AtomicBool>,
    steady: (u64, Instant),
    /// When the metrics were written last, and whether that worked.
    reported: (Instant, bool),
}

pub fn run(args: &FollowArgs, conf: Conf, path: &Path, log_only: bool) -> Result<(), CommandError> {
    let has_hung_up = Arc::default();
    interrupt::catch(&[SIGINT, SIGTERM])?;
    signal_hook::flag::register(SIGHUP, Arc::clone(&has_hung_up))
        .map_err(|error| format!("cannot catch SIGHUP: {error}"))?;
    let options = ArchiverOptions {
        backup: options(&conf, log_only),
        retention: Retention { age: args.keep_for.as_millis() as u64, bytes: args.keep_size },
        intervals: Intervals { full: nanos(args.full_every.min(args.keep_for)), ..Intervals::default() },
        keeps_all: conf.keep == u64::MAX,
    };
    let directory = lock(path).map_err(file_error(path))?;
    let mut host = ArchiverHost {
        args,
        path,
        archiver: Archiver::new(options, directory, ArchiveFiles::open(path).map_err(file_error(path))?),
        conf,
        members: fs::read(path.join(MEMBERS)).ok().and_then(|bytes| MemberList::parse(&bytes)),
        ignores_members: false,
        has_hung_up,
        steady: (0, Instant::now()),
        reported: (Instant::now(), true),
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
        // A file that is being edited must not end the archiver.
        self.conf = Conf::load(&self.conf.path).unwrap_or_else(|_| self.conf.clone());
        self.archiver.options.backup = options(&self.conf, self.archiver.options.backup.log_only);
        let now = self.now();
        self.archiver.begin_pass(now).map_err(|end| self.explain(end))?;
        let members = self.members.as_ref().filter(|_| !self.ignores_members);
        let conf = members.map_or_else(|| self.conf.clone(), |list| self.conf.with_members(list));
        // The signal handlers outlive each reactor, so they are this command's own.
        let mut reader =
            LogReader::open(&conf, spare_id(), ReactorOwner::Embedder, |setup| self.archiver.learner(setup))?;
        reader.timeout = Duration::MAX;
        let mut transfers = Transfers::new(&conf);
        while !interrupt::is_interrupted() {
            if self.has_hung_up.swap(false, Ordering::Relaxed) {
                let _ = reader.reactor.reload_keys(); // it logs a failure
            }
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
            if !self.act(now, &mut reader, &mut transfers)? {
                self.ignores_members = reader.learner().log_id() == 0 && !self.ignores_members;
                break;
            }
            self.remember_members(&reader);
        }
        Ok(())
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
        let written = metrics::write(file, self.path, self.archiver.health());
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
            ArchiverEnd::OtherLog { .. } | ArchiverEnd::Conflict(_) => ExitStatus::OrderOver,
            ArchiverEnd::Moved => ExitStatus::Trimmed,
        };
        CommandError { status, sentence: format!("{}: {end}", self.path.display()) }
    }
}
