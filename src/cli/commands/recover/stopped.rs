//! The directories of a stopped node or acceptor, for `backup --data`, `recover` and `restore`.

use crate::commands::acceptor::option_directory;
use crate::commands::error::CommandError;
use paxos_admin::procedures::recover::{RecoverError, SavedState, Survey};
use paxos_admin::procedures::stopped::{StoppedLog, StoredSnapshot};
use paxos_core::journal::{Journal, OpenError, Owner};
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::recovery::{Founding, NoRecovery};
use paxos_engine::clock::random;
use paxos_engine::conf::Conf;
use paxos_engine::disk::acceptor_start::log_directory;
use paxos_engine::disk::files::{Files, Segments};
use paxos_engine::disk::markers::check_finished;
use paxos_engine::disk::stopped::StoppedSegments;
use paxos_engine::disk::storage;
use paxos_engine::disk::volume::DataVolume;
use paxos_replica::snapshot::SnapshotReader;
use paxos_replica::store::{CURRENT, DIVERGED, EARLY, PREVIOUS};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use wire::syntax::shell::quoted;

const WITHOUT_LOG: &str = "If a majority still has the log, start this node, which then rejoins and loses \
     nothing. Otherwise use the directory of another acceptor, or restore a backup. With an intact snapshot, \
     `paxos recover --from state` needs no log";

pub struct StoppedAcceptor<'a> {
    pub conf: &'a Conf,
    pub id: u16,
    /// Holds the folder `replica`, and the log or a folder with it.
    pub data: PathBuf,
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
        // Damage may have taken every header.
        let described =
            || Conf::load(data).ok().filter(|own| own.agreed() == conf.agreed())?.home().map(|(id, _)| id);
        let id = owner(&directory)
            .or_else(described)
            .ok_or_else(|| format!("{}: there is no log here", directory.display()))?;
        let acceptor = StoppedAcceptor { conf, id, data: data.into(), directory };
        acceptor.warn_of_absent_volume();
        Ok(acceptor)
    }

    /// The same directories, for a configuration with other nodes.
    pub fn with_conf<'b>(&self, conf: &'b Conf) -> StoppedAcceptor<'b> {
        StoppedAcceptor { conf, id: self.id, data: self.data.clone(), directory: self.directory.clone() }
    }

    /// The volume may be gone for good, so this is no reason to refuse a command.
    pub fn warn_of_absent_volume(&self) {
        if let Err(absent) = DataVolume::of(self.conf, self.id, &self.data).check() {
            crate::commands::complain(&format!(
                "warning: the volume that acceptor {} used last is not mounted at {}, so this command works on the \
                 disk beneath. If that volume still exists, mount it and use its data instead",
                self.id,
                absent.point.display()
            ));
        }
    }

    /// Locks the log against its acceptor, without changing anything.
    pub fn segments(&self) -> Result<StoppedSegments, CommandError> {
        check_finished(&self.directory).map_err(|error| CommandError::configuration(error.to_string()))?;
        StoppedSegments::open(&self.directory).map_err(|error| self.explain(error.into()))
    }

    /// Reads what a recovery would keep. A lost log is no error if one of `states` can take its place.
    pub fn survey(
        &self,
        states: &[SavedState],
    ) -> Result<(StoppedLog<StoppedSegments>, Survey), CommandError> {
        let open = if states.is_empty() { StoppedLog::open } else { StoppedLog::open_or_empty };
        let mut log = open(self.segments()?, self.owner()).map_err(|error| self.explain(error))?;
        let survey = log.survey().or_else(|error| match error {
            RecoverError::Nothing(NoRecovery::NoLog) => {
                Survey::of_states(states, &log.memory, &mut log.journal).ok_or(error)
            }
            _ => Err(error),
        });
        Ok((log, survey.map_err(|error| self.explain(error))?))
    }

    /// Why `--from state` fails with states that belong to another log than this one.
    pub fn refuse_states(&self, log: u32) -> CommandError {
        CommandError::configuration(format!(
            "{}: nothing was recovered, because no intact snapshot belongs to log {log:08x}. To keep that log, use \
             --from log. To give it up and continue from a snapshot, move the files *.seg and *.log out of this directory, and run the command again",
            self.directory.display()
        ))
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
        for path in trusted.flat_map(|directory| [CURRENT, PREVIOUS, EARLY].map(|name| directory.join(name)))
        {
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

    /// The paths and the states of those snapshots that are intact.
    pub fn states(&self, more: &[PathBuf]) -> Result<(Vec<String>, Vec<SavedState>), CommandError> {
        let verify = |StoredSnapshot { path, reader }| {
            let warn = |error: &_| log::warn!(target: "paxos", "{path} is unusable: {error}");
            SavedState::verify(reader).inspect_err(warn).ok().map(|state| (path, state))
        };
        Ok(self.snapshots(more)?.into_iter().filter_map(verify).unzip())
    }

    /// Bytes of a new batch.
    pub fn batch_room(&self) -> usize {
        self.conf.layout().batch_room() - self.conf.headroom()
    }

    /// Lets the directory describe its node, as a member of the new log.
    pub fn describe(&self) -> io::Result<()> {
        match self.conf.is_from(&self.data) {
            true => self.conf.save_nodes().map(drop),
            false => self.conf.describe((self.id, &self.data), None, ""),
        }
    }

    /// Draws the id of the new log. `former` has the ids of the nodes of the old one.
    pub fn founding(&self, former: &[u16]) -> Founding {
        Founding {
            log_id: random() as u32 | 1,
            nodes: self.conf.nodes(),
            have_changed: !self.conf.founders.is_empty(),
            retired: former.iter().copied().filter(|id| !self.conf.is_acceptor(*id)).collect(),
        }
    }

    pub fn owner(&self) -> Owner {
        Owner { cluster: self.conf.layout().cluster, acceptor: self.id }
    }

    pub fn explain_io(&self, error: io::Error) -> CommandError {
        format!("{}: {error}", self.directory.display()).into()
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
                 was changed. {WITHOUT_LOG}",
                quoted(&directory)
            ),
            RecoverError::Nothing(NoRecovery::NoLog) => {
                format!("acceptor {id} remembers no log. {WITHOUT_LOG}")
            }
            RecoverError::Nothing(NoRecovery::Done { .. }) => {
                format!(
                    "acceptor {id} was recovered or restored, and has not begun its new log; start it first"
                )
            }
        };
        format!("{directory}: {reason}").into()
    }
}
