//! `paxos migrate`: the order goes on in another cluster.
//!
//! [`crate::protocol::safety::succession`] explains what happens to the two logs.

use super::{CommandError, complain, load};
use crate::conf::Conf;
use crate::embed::{Client, Config, Error, Learner, Position};
use crate::protocol::learner::Lack;
use crate::protocol::safety::succession::{Command, LogPhase, SUCCESSOR_MAX};
use crate::text::counted;
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use wire::MIGRATION;

#[derive(Args, Debug)]
pub struct MigrateArgs {
    /// Configuration file of the cluster that runs now
    old: PathBuf,
    /// Configuration file of the cluster that shall go on, whose proposers and acceptors run already
    new: PathBuf,
}

/// How long a cluster may take to answer.
const PATIENCE: Duration = Duration::from_secs(20);
/// How often this command looks whether a cluster does what it shall.
const LOOK: Duration = Duration::from_millis(5);

pub fn run(args: &MigrateArgs) -> Result<ExitCode, CommandError> {
    let (old, new) = (load(&args.old)?, load(&args.new)?);
    let successor = successor(&old, &new)?;
    let (mut here, mut there) = (MigrationSide::open(old)?, MigrationSide::open(new)?);
    let (left, goal) = (here.phase()?, there.phase()?);
    let moves_there = left == LogPhase::Ended { successor: successor.clone() };
    let sessions = there.learner.role().sessions();
    match (&left, &goal) {
        (LogPhase::Reserved, _) => {
            return Err(here.failed("another cluster is moving there; finish that first").into());
        }
        (LogPhase::Ended { .. }, _) if !moves_there => {
            return Err(here.failed("the cluster has moved elsewhere already").into());
        }
        (_, LogPhase::Reserved) => {}
        (_, LogPhase::Open) if sessions.is_unused() && sessions.origin.is_none() => {
            there.submit(Command::Reserve)?;
            there.until("reserve its log", |phase| *phase == LogPhase::Reserved)?;
        }
        (LogPhase::Ended { .. }, LogPhase::Open) if sessions.origin.is_some() => {
            complain("The order goes on there already.");
            return Ok(ExitCode::SUCCESS);
        }
        _ => {
            let sentence = "the cluster has an order of its own; start its acceptors anew, without memory";
            return Err(there.failed(sentence).into());
        }
    }
    if left == LogPhase::Open {
        here.submit(Command::End { successor: &successor })?;
    }
    here.until("end its log", |phase| matches!(phase, LogPhase::Ended { .. }))?;
    if *here.learner.role().phase() != (LogPhase::Ended { successor }) {
        return Err(here.failed("the cluster has just moved elsewhere").into());
    }
    let (origin, state) = here.learner.role().take_state();
    let mut bytes = Vec::new();
    state.copy_to(&mut bytes);
    there.submit(Command::Begin { origin, state: &bytes })?;
    there.until("go on with the order", |phase| *phase == LogPhase::Open)?;
    let sessions = state.sessions.opened().filter(|(client, _)| *client != MIGRATION).count();
    let (old, new) = (args.old.display(), args.new.display());
    complain(&format!(
        "The order goes on in the cluster of {new}, with the sessions of {}. Clients and learners that run go there by \
         themselves. Stop the old proposers and acceptors once `paxos status {old}` shows no clients and learners. Start \
         everything with the new file from now on.",
        counted(sessions as u64, "client", "clients")
    ));
    Ok(ExitCode::SUCCESS)
}

/// The text of the new configuration, as the old cluster tells it to clients.
fn successor(old: &Conf, new: &Conf) -> Result<String, CommandError> {
    if old.layout().cluster == new.layout().cluster {
        return Err(CommandError::configuration(format!(
            "{}: that is the same cluster. To give a process another host or address, stop it and start it there",
            new.path.display()
        )));
    }
    let text = new.text();
    if text.len() > SUCCESSOR_MAX {
        return Err(CommandError::configuration(format!(
            "{}: {} bytes without comments, and {SUCCESSOR_MAX} fit a packet; shorten the names of hosts, or \
             leave out what is a default",
            new.path.display(),
            text.len()
        )));
    }
    Ok(text)
}

/// One of the two clusters.
struct MigrationSide {
    path: PathBuf,
    client: Client,
    learner: Learner,
}

impl MigrationSide {
    fn open(conf: Conf) -> Result<MigrationSide, String> {
        let path = conf.path.clone();
        let config = Config::of(conf);
        let failed = |error: Error| failed(&path, &error.to_string());
        let client = Client::start(&config, MIGRATION).map_err(failed)?;
        // It prints nothing, so it needs only the latest checkpoint, and what comes behind it.
        let end = Position { instance: u64::MAX, ..Position::START };
        let learner = Learner::open(&config, MIGRATION, end).map_err(failed)?;
        Ok(MigrationSide { client, learner, path })
    }

    fn failed(&self, sentence: &str) -> String {
        failed(&self.path, sentence)
    }

    /// Whether the log takes what clients submit, as soon as all of it is known.
    fn phase(&mut self) -> Result<LogPhase, String> {
        self.follow(
            "answer; start its proposers and acceptors first, and let their answers through the firewall",
            |learner| {
                let role = learner.role();
                let is_over = matches!(role.phase(), LogPhase::Ended { .. });
                (is_over || role.lacks() == Lack::Nothing).then(|| role.phase().clone())
            },
        )
    }

    /// Waits until the log is in such a phase.
    fn until(&mut self, what: &str, is: impl Fn(&LogPhase) -> bool) -> Result<(), String> {
        self.follow(what, |learner| is(learner.role().phase()).then_some(()))
    }

    fn follow<T>(&mut self, what: &str, look: impl Fn(&mut Learner) -> Option<T>) -> Result<T, String> {
        let begun = Instant::now();
        loop {
            if let Some(seen) = look(&mut self.learner) {
                return Ok(seen);
            }
            if begun.elapsed() >= PATIENCE {
                return Err(self.failed(&format!("the cluster does not {what}")));
            }
            self.learner.turn(Some(LOOK)).map_err(|error| failed(&self.path, &error.to_string()))?;
        }
    }

    fn submit(&self, command: Command<'_>) -> Result<(), String> {
        self.client
            .submit_long(&command.to_value(), PATIENCE)
            .map_err(|error| self.failed(&error.to_string()))
    }
}

fn failed(path: &Path, sentence: &str) -> String {
    format!("{}: {sentence}", path.display())
}
