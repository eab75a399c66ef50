//! A learner for the commands that read a log for their own use.

use super::error::{CommandError, ExitStatus};
use paxos_core::limits::AUTO_IDS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::{Process, Setup, Stop};

use paxos_engine::conf::Conf;
use paxos_engine::poller::{Events, Poller};
use paxos_engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::Role;

/// How long a cluster may leave a command without progress.
pub const TIMEOUT: Duration = Duration::from_secs(20);

pub struct LogReader {
    /// Without this the reader stays at the end of a log that has moved.
    pub follows_migration: bool,
    /// A turn fails when the rest of the log has not come for this long.
    pub timeout: Duration,
    /// The longest wait of one turn.
    pub wait: Duration,
    /// The acceptors have trimmed what the reader needed next.
    pub is_overtaken: bool,
    pub reactor: Reactor,
    events: Events,
    /// How far the log was read, and when the reader got there or last had nothing to wait for.
    progress: (u64, Instant),
    /// That of the configuration.
    path: PathBuf,
}

/// A learner id that is unlikely to be in use, so that several commands can read at once.
pub fn spare_id() -> u16 {
    paxos_engine::reactor::auto_id()
}

impl LogReader {
    pub fn open(
        conf: &Conf,
        id: u16,
        owner: ReactorOwner,
        learner: impl FnOnce(Setup) -> Learner,
    ) -> Result<LogReader, CommandError> {
        let mut reactor = Reactor::open(id, owner)?;
        reactor.add(conf, Role::Learner, |setup| {
            HostedRole::Learner(Some(Box::new(learner(setup).auto(AUTO_IDS.contains(&id)))))
        })?;
        Ok(LogReader {
            follows_migration: false,
            timeout: TIMEOUT,
            wait: Duration::from_millis(20),
            is_overtaken: false,
            reactor,
            events: Events::new(),
            progress: (0, Instant::now()),
            path: conf.path.clone(),
        })
    }

    /// Ask only while no turn has failed.
    pub fn learner(&self) -> &Learner {
        self.reactor.learner().expect("it has not ended")
    }

    pub fn learner_mut(&mut self) -> &mut Learner {
        self.reactor.learner_mut().expect("it has not ended")
    }

    /// Takes one turn. Fails if the rest of the log does not come.
    pub fn turn(&mut self) -> Result<(), CommandError> {
        if self.learner().successor().is_some() && !self.follows_migration {
            return Err(self.error("the order has just moved to another cluster"));
        }
        let turn = self.reactor.step(&mut self.events, self.wait, |_, _| NextTurn::Whenever);
        let end = turn.map_err(|error| self.error(error))?;
        if let Some(learner) = self.reactor.learner()
            && (learner.has_read_to_end() || learner.delivered_until() != self.progress.0)
        {
            self.progress = (learner.delivered_until(), Instant::now());
        }
        let sentence = match end {
            Some(End::Role(Stop::Trimmed { .. })) => {
                self.is_overtaken = true;
                "the acceptors trim the log faster than this command reads it; try again with less load or a larger `keep`"
            }
            Some(End::Role(stop)) => return Err(CommandError::stopped(stop, self.error(stop).sentence)),
            Some(_) => "interrupted",
            None if self.progress.1.elapsed() < self.timeout => return Ok(()),
            None => {
                "the cluster does not answer; start its proposers and acceptors first, and let their answers through the \
                 firewall. If they run, `paxos status` says whether only `paxos recover` helps"
            }
        };
        Err(CommandError { status: ExitStatus::Incomplete, ..self.error(sentence) })
    }

    /// With this another thread ends the wait of a turn.
    pub fn poller(&self) -> Arc<Poller> {
        self.reactor.poller()
    }

    /// An error that names the cluster.
    pub fn error(&self, sentence: impl Display) -> CommandError {
        format!("{}: {sentence}", self.path.display()).into()
    }
}

impl Drop for LogReader {
    fn drop(&mut self) {
        self.reactor.finish(); // its farewell spares the leader a timeout
    }
}
