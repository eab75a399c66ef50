//! Why no backup is written, and what its operator should know of one that is.

use crate::procedures::replay::has_earlier_values;
use crate::procedures::saves::is_registered;
use crate::protocol::safety::sessions::Sessions;
use crate::pure_std::io;
use crate::text::grouped;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::net::SocketAddr;
use wire::{ServiceName, level};

#[derive(Debug)]
pub enum BackupError {
    /// The backup cannot be written.
    Sink(io::Error),
    /// The log has stopped coming. `is_heard`: some process of the cluster was heard.
    Silence {
        is_heard: bool,
    },
    /// The acceptors have trimmed the log under every attempt.
    Overtaken,
    /// The cluster exists to continue another one, and does not hold its order yet.
    AwaitsMigration,
    Moved,
    /// The log has ended, and is trimmed so far that it cannot start a cluster.
    NothingLeft,
    /// A service cannot be restored from the log alone.
    NoState {
        service: ServiceName,
        need: Need,
    },
    /// The same for a stopped node, none of whose snapshots fits its log.
    NoSnapshot {
        service: ServiceName,
        need: Need,
    },
    /// The backup that this one would replace belongs to this log, which the cluster does not continue.
    Unrelated {
        log_id: u32,
    },
    /// That backup has values from before a migration, and this one would not.
    Predecessor,
    /// The stopped acceptor lacks this decided instance.
    Hole {
        instance: u64,
    },
}

/// Why the log alone is less than its operator expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Trimmed,
    TrimmedAtLevel1,
    Migrated,
    /// The same, and the log names no replica.
    MigratedWithoutReplicas,
    /// The log is trimmed, and a learner that may have a replica could not be asked.
    Unreachable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// This peer's state is of no use, for this reason.
    Peer(SocketAddr, String),
    /// The log of this service is whole, so the backup does without its state.
    NoState(ServiceName),
    /// The cluster decides nothing. A majority may have accepted this many instances that the backup lacks.
    Undecided(u64),
}

impl Need {
    /// Why this service needs its state, if it does.
    pub(in crate::procedures) fn of(service: ServiceName, log: &Sessions, is_trimmed: bool) -> Option<Need> {
        let has_replicas = is_registered(log, service);
        let may_have_replicas = has_replicas || log.level < level::stored::CONTROLS;
        match is_trimmed {
            true if has_replicas => Some(Need::Trimmed),
            true => may_have_replicas.then_some(Need::TrimmedAtLevel1),
            false if !has_earlier_values(log) => None,
            false if may_have_replicas => Some(Need::Migrated),
            false => Some(Need::MigratedWithoutReplicas),
        }
    }
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> BackupError {
        BackupError::Sink(error)
    }
}

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const OTHER_NAME: &str = "Choose another name, or add --force to replace it";
        match self {
            BackupError::Sink(error) => error.fmt(f),
            BackupError::Silence { is_heard: false } => f.write_str(
                "the cluster does not answer; start its proposers and acceptors first, and let their answers \
                 through the firewall. With --data the command reads a stopped node's directory instead",
            ),
            BackupError::Silence { is_heard: true } => f.write_str(
                "the cluster is heard, but does not send its log; `paxos status` says why. With --data the \
                 command reads a stopped node's directory instead",
            ),
            BackupError::Overtaken => f.write_str(
                "the acceptors trim the log faster than this command reads it; try again with less load or a \
                 larger `keep`",
            ),
            BackupError::AwaitsMigration => f.write_str(
                "a migration to this cluster is unfinished, so it holds no order yet. Back up the old cluster, \
                 or run `paxos migrate` first",
            ),
            BackupError::Moved => f.write_str(
                "the order has moved to another cluster. Back up that one, or add --log-only for the values \
                 before the move",
            ),
            BackupError::NothingLeft => {
                f.write_str("the kept log has no complete checkpoint, so no cluster could start from it")
            }
            BackupError::NoState { need: need @ Need::MigratedWithoutReplicas, .. }
            | BackupError::NoSnapshot { need: need @ Need::MigratedWithoutReplicas, .. } => {
                write!(f, "{need}. Back up each of the two clusters with --log-only, and keep both files")
            }
            BackupError::NoState { service, need } => write!(
                f,
                "{need}, and no replica{} gave its state. Start a replica and let TCP through to it, or add \
                 --log-only to back up the kept log alone",
                of_service(*service)
            ),
            BackupError::NoSnapshot { service, need } => write!(
                f,
                "{need}, and it continues no snapshot{} that was found. Name the directory of a replica with \
                 --state, or add --log-only to back up the kept log alone",
                of_service(*service)
            ),
            BackupError::Unrelated { log_id } => write!(
                f,
                "the file is a backup of log {log_id:08x}, which this cluster does not continue. If the cluster \
                 has lost its disks, that file may be the last copy. {OTHER_NAME}"
            ),
            BackupError::Predecessor => write!(
                f,
                "the file holds values from before the migration, which the new backup would lack. {OTHER_NAME}"
            ),
            BackupError::Hole { instance } => write!(
                f,
                "this acceptor lacks instance {}, because its log is damaged or it had not caught up. Use the \
                 directory of another one",
                grouped(*instance)
            ),
        }
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Need::Trimmed => "the log of this service is trimmed",
            Need::TrimmedAtLevel1 => {
                "the log is trimmed, at protocol level 1 it does not record whether it has replicas"
            }
            Need::Migrated | Need::MigratedWithoutReplicas => {
                "the values before the migration are in the old cluster"
            }
            Need::Unreachable => "the log is trimmed, a learner could not be asked",
        })
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Peer(peer, reason) => write!(f, "no state from the learner at {peer}: {reason}"),
            Warning::NoState(service) => write!(
                f,
                "no replica{} gave its state, so the backup holds only the log, which is whole",
                of_service(*service)
            ),
            Warning::Undecided(0) => f.write_str(
                "the cluster decides nothing, perhaps because its disks are full; see `paxos status`",
            ),
            Warning::Undecided(instances) => write!(
                f,
                "the cluster decides nothing, perhaps because its disks are full; see `paxos status`. The backup \
                 leaves out {} instances that no acceptor knows to be decided",
                grouped(*instances)
            ),
        }
    }
}

fn of_service(name: ServiceName) -> String {
    if name.is_named() { format!(" of the service `{name}`") } else { String::new() }
}
