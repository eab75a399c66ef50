//! The directories of a stopped node or acceptor, for `backup --data`, `recover` and `restore`.

use crate::commands::acceptor::option_directory;
use crate::commands::error::CommandError;
use paxos_core::journal::{Journal, OpenError, Owner};
use paxos_core::procedures::recover::RecoverError;
use paxos_core::procedures::stopped::{StoppedLog, StoredSnapshot};
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::recovery::{Founding, NoRecovery};
use paxos_core::replica::snapshot::SnapshotReader;
use paxos_core::replica::store::{CURRENT, DIVERGED, PREVIOUS};
use paxos_engine::clock::random;
use paxos_engine::conf::Conf;
use paxos_engine::disk::acceptor_start::log_directory;
use paxos_engine::disk::files::{Files, Segments};
use paxos_engine::disk::markers::check_restored;
use paxos_engine::disk::stopped::StoppedSegments;
use paxos_engine::disk::storage;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use wire::syntax::shell::quoted;

pub struct StoppedAcceptor<'a> {
    conf: &'a Conf,
    pub id: u16,
    /// Holds the folder `replica`, and the log or a folder with it.
    data: PathBuf,
    /// Holds the log.
    pub directory: PathBuf,
}

impl<'a> StoppedAcceptor<'a> {
    /// `data` is the value of `--data`.
    pub fn find(conf: &'a Conf, id: u16, data: Option<&Path>) -> Result<StoppedAcceptor<'a>, CommandError> {
        Err(CommandError::configuration(
            match data.map_or(Ok(conf.data_of(id)), |data| option_directory(data, id))? {
                _ if !conf.is_acceptor(id) => {
                    format!("{}: acceptor {id} is not one of the acceptors", conf.path.display())
                }
                None => format!(
                    "acceptor {id} has no data directory in this configuration; name it with `--data DIR`"
                ),
                Some(data) => {
                    return Ok(StoppedAcceptor { conf, id, directory: log_directory(&data, conf, id), data });
                }
            },
        ))
    }

    /// The acceptor whose log is in this data directory.
    pub fn owning(conf: &'a Conf, data: &Path) -> Result<StoppedAcceptor<'a>, CommandError> {
        let owner = |directory: &Path| Segments::of(directory).owner().map(|owner| owner.acceptor);
        let directory = log_directory(data, conf, owner(data).unwrap_or_default());
        let id = owner(&directory).ok_or_else(|| format!("{}: there is no log here", directory.display()))?;
        Ok(StoppedAcceptor { conf, id, data: data.into(), directory })
    }

    /// Locks the log against its acceptor, without changing anything.
    pub fn segments(&self) -> Result<StoppedSegments, CommandError> {
        check_restored(&self.directory).map_err(|error| CommandError::configuration(error.to_string()))?;
        StoppedSegments::open(&self.directory).map_err(|error| self.explain(error.into()))
    }

    /// Reads the log, without changing anything.
    pub fn look(&self) -> Result<StoppedLog<StoppedSegments>, CommandError> {
        StoppedLog::open(self.segments()?, self.owner()).map_err(|error| self.explain(error))
    }

    /// Opens the log for writing.
    pub fn open(&self, memory: &mut Memory) -> Result<Journal<Files>, String> {
        storage::open(&self.directory, self.owner(), memory).map_err(|error| error.sentence)
    }

    /// The snapshots in the node's own folder and in these directories, unless their heads are damaged.
    pub fn snapshots(&self, more: &[PathBuf]) -> Result<Vec<StoredSnapshot<File>>, CommandError> {
        if let Some(missing) = more.iter().find(|directory| !directory.is_dir()) {
            return Err(format!("{}: no such directory", missing.display()).into());
        }
        let (own, mut snapshots) = (self.data.join("replica"), Vec::new());
        let trusted = more.iter().chain([&own]).filter(|directory| !directory.join(DIVERGED).exists());
        for path in trusted.flat_map(|directory| [CURRENT, PREVIOUS].map(|name| directory.join(name))) {
            let (opened, path) =
                (File::open(&path).and_then(SnapshotReader::new), path.display().to_string());
            match opened {
                Ok(reader) => snapshots.push(StoredSnapshot { path, reader }),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => log::warn!(target: "paxos", "{path} is unusable: {error}"),
            }
        }
        Ok(snapshots)
    }

    /// Draws the id of the new log.
    pub fn founding(&self) -> Founding {
        Founding {
            log_id: random() as u32 | 1,
            nodes: self.conf.nodes(),
            have_changed: !self.conf.founders.is_empty(),
        }
    }

    pub fn owner(&self) -> Owner {
        Owner { cluster: self.conf.layout().cluster, acceptor: self.id }
    }

    pub fn explain(&self, error: RecoverError) -> CommandError {
        let (id, directory) = (self.id, self.directory.display());
        let reason = match error {
            RecoverError::Open(OpenError::Io(error))
                if !self.directory.exists() && error.kind() == ErrorKind::NotFound =>
            {
                "no such directory".into()
            }
            RecoverError::Open(error) => error.to_string(),
            RecoverError::Damaged => format!(
                "damage hides what acceptor {id} has accepted; `paxos log verify {}` shows where. Nothing \
                 was changed. Use the directory of another acceptor, or restore a backup",
                quoted(&directory)
            ),
            RecoverError::Nothing(NoRecovery::NoLog) => format!("acceptor {id} remembers no log"),
            RecoverError::Nothing(NoRecovery::Done { .. }) => {
                format!(
                    "acceptor {id} was recovered or restored, and has not begun its new log; start it first"
                )
            }
        };
        format!("{directory}: {reason}").into()
    }
}

/// How to start the cluster whose log this acceptor holds. `has_state`: a replica's state came with it.
pub fn next_steps(id: u16, log_id: u32, has_state: bool) -> String {
    let replicas = if has_state {
        "Empty replicas fetch the restored state."
    } else {
        "A node's folder `replica` may hold the last copy of the state: copy it into the new directory. Each\n\
         replica continues from its newest snapshot that fits this log, or else from a peer's state."
    };
    format!(
        "Now start acceptor {id}, and every other acceptor with an empty data directory. Do not repeat this\n\
         command for them. If they have old directories, move those aside and keep them. Together they begin\n\
         log {log_id:08x} with the kept values. Then start proposers, learners, replicas and clients.\n{replicas}\n"
    )
}
