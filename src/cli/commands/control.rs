//! `paxos upgrade` and `paxos release`: commands that get a control entry decided.

use super::log_reader::LogReader;
use super::{CommandError, complain, load};
use crate::watch::listen::StatusListener;
use clap::Args;
use paxos_core::protocol::learner::{Lack, Learner};
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::succession::LogPhase;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::conf::Conf;
use paxos_engine::reactor::ReactorOwner;
use paxos_engine::text::{grouped, list};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use wire::syntax::shell::quoted;
use wire::{Control, MIGRATION, Role, ServiceName, level};

#[derive(Args, Debug)]
pub struct ReleaseArgs {
    /// Configuration file of the cluster
    conf: PathBuf,
    /// The service that is retired [default: the one without a name]
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// Release the log; without this flag the command only lists the saved positions
    #[arg(long)]
    yes: bool,
}

/// How long a cluster may take to answer, beyond one failover.
const TIMEOUT: Duration = Duration::from_secs(10);

pub fn upgrade(path: &Path) -> Result<ExitCode, CommandError> {
    let (conf, level) = (load(path)?, level::HIGHEST);
    let mut log = LogHead::open(&conf)?;
    if log.learner().sessions().level >= level {
        complain(&format!("The log has protocol level {level} already."));
        return Ok(ExitCode::SUCCESS);
    }
    check_releases(&conf, &mut log)?;
    log.decide(Control::Raise { level })?;
    complain(&format!("The log has protocol level {level} now. Older releases can no longer read it."));
    Ok(ExitCode::SUCCESS)
}

pub fn release(args: &ReleaseArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    let mut log = LogHead::open(&conf)?;
    let role = log.learner();
    let (service, positions) = (args.service.unwrap_or_default(), &role.sessions().saved);
    let describe = |(replica, until)| format!("replica {replica} from instance {}", grouped(until));
    let saved: Vec<String> = positions.of(service).map(describe).collect();
    let others: Vec<String> =
        positions.services().filter(|other| *other != service).map(ServiceName::describe).collect();
    if saved.is_empty() && others.is_empty() {
        complain("No replica holds the log.");
        return Ok(ExitCode::SUCCESS);
    }
    if saved.is_empty() {
        return Err(format!(
            "{} does not hold the log, but the acceptors keep it for {}. Nothing has changed; name the retired \
             service with --service, or omit that flag for the unnamed one",
            service.describe(),
            list(&others)
        )
        .into());
    }
    if !args.yes {
        return Err(format!(
            "the acceptors keep the log for {}. After a release they trim it, and the service may never start again. \
             Nothing has changed; add --yes if the service is retired for good",
            list(&saved)
        )
        .into());
    }
    // The entry is void if a replica records a position from here on.
    let before = role.delivered_until();
    check_stopped(&conf, &mut log, service)?;
    log.decide(Control::release(service, before))?;
    // A replica that was not heard, or has just started, reports its position again at once.
    log.follow(Duration::from_secs(1), |role| role.sessions().saved.of(service).next().is_some())?;
    if let Some((replica, _)) = log.learner().sessions().saved.of(service).next() {
        return Err(format!("replica {replica} still runs and holds the log; stop all replicas first").into());
    }
    match others.is_empty() {
        true => complain("The acceptors no longer keep the log for replicas."),
        false => complain(&format!("The acceptors keep the log only for {} now.", list(&others))),
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails if a replica of this service runs. Without its position the acceptors could trim what it has not saved.
fn check_stopped(conf: &Conf, log: &mut LogHead, service: ServiceName) -> Result<(), CommandError> {
    let listener = listen(conf, log)?;
    let is_heard =
        |id: u16| listener.cluster.live(Role::Learner, listener.now()).any(|one| one.sender.id == id);
    match log.learner().sessions().saved.of(service).find(|(replica, _)| is_heard(*replica)) {
        Some((replica, _)) => Err(format!(
            "replica {replica} still runs and holds the log; stop all replicas first. Nothing has changed"
        )
        .into()),
        None => Ok(()),
    }
}

/// Listens until every process that runs has reported.
fn listen(conf: &Conf, log: &mut LogHead) -> Result<StatusListener, CommandError> {
    let mut listener = StatusListener::open(conf)?;
    while !listener.cluster.is_warm(listener.now()) {
        // The learner keeps reading, or the leader would wait for it.
        log.follow(Duration::from_millis(5), |_| false)?;
        listener.listen(Duration::ZERO, None)?;
    }
    Ok(listener)
}

/// Fails unless all acceptors run, and every process that is heard supports the highest level.
fn check_releases(conf: &Conf, log: &mut LogHead) -> Result<(), CommandError> {
    let listener = listen(conf, log)?;
    let (cluster, now) = (&listener.cluster, listener.now());
    let older = cluster.below_level(level::HIGHEST, now);
    let older: Vec<String> = older
        .map(|one| format!("{} at {} (release {})", one.sender, cluster.place(one), one.version()))
        .collect();
    if !older.is_empty() {
        return Err(format!(
            "the level is held back by {}; restart each with this release first",
            list(&older)
        )
        .into());
    }
    let is_heard = |id: u16| cluster.live(Role::Acceptor, now).any(|one| one.sender.id == id);
    match conf.acceptor_ids.iter().find(|id| !is_heard(**id)) {
        Some(id) => {
            Err(format!("acceptor {id} is not heard, so its release is unknown; start it first").into())
        }
        None => Ok(()),
    }
}

/// A learner that follows the end of the log and delivers nothing.
struct LogHead {
    reader: LogReader,
    /// The configuration file, as a word of a command.
    path: String,
    timeout: Duration,
}

impl LogHead {
    fn open(conf: &Conf) -> Result<LogHead, CommandError> {
        let learner = |setup| Learner::new(setup, ValueFormat::Value, Some(HEAD));
        let mut reader = LogReader::open(conf, MIGRATION, ReactorOwner::Embedder, learner)?;
        // With full disks nobody leads, and the acceptors' word on the end of the log must do.
        reader.timeout = Duration::MAX;
        let mut log = LogHead { reader, path: quoted(conf.path.display()), timeout: TIMEOUT + conf.suspect };
        let is_current = log.follow(log.timeout, |learner| learner.lacks() == Lack::Nothing)?;
        if is_current || log.learner().lacks() == Lack::Leader && log.learner().delivered_until() > 0 {
            return Ok(log);
        }
        Err(format!("the cluster does not answer; `paxos status {}` says why", log.path).into())
    }

    fn learner(&self) -> &Learner {
        self.reader.learner()
    }

    fn decide(&mut self, control: Control) -> Result<(), CommandError> {
        self.reader.learner_mut().request(control);
        if self.follow(self.timeout, |learner| !learner.sessions().is_changed_by(control))? {
            return Ok(());
        }
        Err(format!(
            "no decision came in time; see `paxos status {}`, then run this command again",
            self.path
        )
        .into())
    }

    /// Follows the log until the condition holds. Returns `false` after `timeout`.
    fn follow(&mut self, timeout: Duration, holds: impl Fn(&Learner) -> bool) -> Result<bool, CommandError> {
        let begun = Instant::now();
        loop {
            if matches!(self.learner().phase(), LogPhase::Ended { .. }) {
                return Err(self.reader.error("this log has ended; use the file of the new cluster"));
            }
            if holds(self.learner()) {
                return Ok(true);
            }
            if begun.elapsed() >= timeout {
                return Ok(false);
            }
            self.reader.turn()?;
        }
    }
}
