//! `paxos restore`: starts a new cluster from a backup.

pub mod owner;
mod settings;

use super::backup::archive::{PointArgs, PointBackup};
use super::backup::{describe, file_error};
use super::node_name::{load_node, read_id, refuse_usage};
use super::recover::new_cluster::next_steps;
use super::recover::stopped::StoppedAcceptor;
use super::{CommandError, complain, print};
use clap::Args;
use owner::{FileOwner, hand_over, make_directory};
use paxos_admin::procedures::archive::Point;
use paxos_admin::procedures::restore::{
    RestoreError, RestoreOptions, RestoreTarget, restore_verified, verify,
};
use paxos_broadcast::internal::state::SnapshotDirectory;
use paxos_core::journal::Journal;
use paxos_core::protocol::safety::memory::Memory;
use paxos_engine::conf::{Conf, description};
use paxos_engine::disk::files::{Files, create_private};
use paxos_engine::disk::markers::UNFINISHED_RESTORE;
use paxos_engine::disk::stamps::mark_chosen;
use paxos_engine::stdio::output_file::sync_parent;
use rustix::fs::{FlockOperation, flock};
use settings::{SettingsArgs, former_cluster, members_warning, with_last_voters};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{self, Component, Path, PathBuf};
use std::process::ExitCode;
use wire::ServiceName;

#[derive(Args, Debug)]
#[command(
    override_usage = "paxos restore [OPTIONS] <DIR> <FILE>\n       paxos restore [OPTIONS] <ID> <CONF> <FILE>"
)]
pub struct RestoreArgs {
    /// Empty data directory of the one node that gets the log, or its id; the others start empty and copy it
    #[arg(value_name = "DIR|ID")]
    node: PathBuf,
    /// After a directory: the backup or archive. After an id: the configuration file of the new cluster
    #[arg(value_name = "FILE|CONF")]
    second: PathBuf,
    /// File or archive that `paxos backup` wrote, or - for stdin
    file: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingsArgs,
    /// Make this node a cluster of one, which serves at once and grows with `paxos member add`
    #[arg(long, conflicts_with = "file")]
    alone: bool,
    /// After an id: the data directory, as in `paxos acceptor --data`; it must be empty or missing
    #[arg(long, value_name = "DIR", requires = "file")]
    data: Option<PathBuf>,
    /// Put the replica's state into this empty snapshot directory; may be repeated [default: DIR/replica]
    ///
    /// The default applies to a backup with one state. If it has several, give each a directory, and write
    /// NAME=DIR for each service that has a name.
    #[arg(long, value_name = "[NAME=]DIR")]
    state: Vec<PathBuf>,
    /// Leave out the states for which --state names no directory
    #[arg(long)]
    log_only: bool,
    #[command(flatten)]
    end: PointArgs,
    /// As root: give the files to this user [default: the owner of the directory, or of the key file]
    #[arg(long, value_name = "USER")]
    owner: Option<FileOwner>,
}

/// The real directories of a restore.
struct Target<'a> {
    acceptor: StoppedAcceptor<'a>,
    states: Vec<PathBuf>,
    owner: Option<FileOwner>,
    /// Locked while the restore runs.
    marker: Option<File>,
}

pub fn run(args: &RestoreArgs) -> Result<ExitCode, CommandError> {
    let named = args.file.as_ref().map(|_| load_node(&args.node, Some(&args.second))).transpose()?;
    let (path, data) = match (&args.file, &named) {
        (Some(file), Some((id, conf))) => {
            (file, StoppedAcceptor::find(conf, *id, args.data.as_deref())?.data)
        }
        _ if read_id(&args.node).is_some() => refuse_usage(
            "an id needs <CONF> and <FILE> after it; write a directory with such a name as ./NAME",
        ),
        _ => (&args.second, args.node.clone()),
    };
    let directory = path::absolute(&data).map_err(file_error(&data))?;
    let spool = directory.ancestors().find(|path| path.is_dir()).unwrap_or(&directory);
    let PointBackup { mut file, description, members } = args.end.backup(path, spool)?;
    let verified = verify(&mut file).map_err(file_error(path))?;
    let former = former_cluster(&verified, path);
    let former_ids = former.as_ref().map(|conf| conf.acceptor_ids.clone()).unwrap_or_default();
    // Going back in the order does not bring back the hosts that have left since.
    let former = former.map(|conf| with_last_voters(conf, members.as_ref()));
    let both = former.as_ref().ok().zip(named.as_ref());
    let warning = both.and_then(|(former, (_, file))| members_warning(former, file, &data));
    let (id, conf) = named.map_or_else(|| args.settings.apply(former?, &data, args.alone), Ok)?;
    let acceptor = StoppedAcceptor::find(&conf, id, Some(&data))?;
    acceptor.warn_of_absent_volume();
    let (mut services, mut states): (Vec<_>, Vec<_>) =
        args.state.iter().map(|state| split_service(state)).unzip();
    // A `=` is part of the path if no service has a name, as in all backups of earlier releases.
    if services.iter().any(Option::is_some)
        && verified.contents.states.iter().all(|state| !state.name.is_named())
    {
        (services, states) = (vec![None; services.len()], args.state.clone());
    }
    if states.is_empty() && !args.log_only && verified.contents.states.len() == 1 {
        (services, states) = (vec![None], vec![data.join("replica")]);
    }
    check_state_directories(&states, &conf, &acceptor.directory)?;
    let (batch_room, founding) = (conf.layout().batch_room(), acceptor.founding(&former_ids));
    let options =
        RestoreOptions { states: services, log_only: args.log_only, batch_room, founding: founding.clone() };
    let owner = args.owner.or_else(|| FileOwner::guess(&directory, &conf));
    let mut target = Target { acceptor, states, owner, marker: None };
    let backup = restore_verified(verified, &mut file, &mut target, &options)
        .map_err(|error| target.explain(error, path))?;
    let mut text = description.unwrap_or_else(|| describe(&backup.contents));
    if backup.log.ending.is_some() {
        text += "\nThe order had migrated from this log to another cluster. The restored copy is separate, and \
             does not\nredirect clients there.\n";
    }
    for state in target.states.iter().filter(|_| !backup.contents.states.is_empty()) {
        text += &format!("restored   a state into {}\n", state.display());
    }
    if args.file.is_none() && conf.uses_interface() {
        text += &format!(
            "\nNothing leaves this host until you add an `interface` line to {}.\n",
            conf.path.display()
        );
    }
    // Whoever names a point wants to lose the later values.
    if former_ids.len().max(conf.acceptor_ids.len()) > 1 && args.end.point() == Point::End {
        text += &format!(
            "\nIf the other nodes still have the log, they hold values that the backup lacks. To lose none, move\n\
             {} aside, and start this node with an empty directory, so that it rejoins. Otherwise go on below.\n",
            data.display()
        );
    }
    print(format!("{text}\nDone. {}", next_steps(&target.acceptor, founding.log_id)).as_bytes())?;
    if let Some(warning) = warning {
        complain(&warning);
    }
    Ok(ExitCode::SUCCESS)
}

/// Splits `NAME=DIR`. A directory with such a name is written `./NAME=DIR`.
fn split_service(state: &Path) -> (Option<ServiceName>, PathBuf) {
    let named = state.to_str().and_then(|text| text.split_once('='));
    let named = named.and_then(|(name, directory)| Some((Some(name.parse().ok()?), directory.into())));
    named.unwrap_or((None, state.into()))
}

/// A node would not find a state in its data directory itself, and start without one.
fn check_state_directories(states: &[PathBuf], conf: &Conf, own: &Path) -> Result<(), CommandError> {
    let data = conf.acceptor_ids.iter().filter_map(|id| conf.data_of(*id)).chain([own.to_owned()]);
    let data: Vec<PathBuf> = data.filter_map(|directory| resolved(&directory)).collect();
    let is_data = |state: &&PathBuf| resolved(state).is_some_and(|state| data.contains(&state));
    states.iter().find(is_data).map_or(Ok(()), |state| {
        Err(CommandError::configuration(format!(
            "{} is an acceptor's data directory. A node keeps its snapshots in {}: name that with --state",
            state.display(),
            state.join("replica").display()
        )))
    })
}

/// Like [`fs::canonicalize`], also for a directory that does not exist yet.
fn resolved(directory: &Path) -> Option<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in path::absolute(directory).ok()?.components() {
        match component {
            Component::ParentDir => _ = resolved.pop(),
            _ => resolved.push(component),
        }
        resolved = fs::canonicalize(&resolved).unwrap_or(resolved);
    }
    Some(resolved)
}

impl Target<'_> {
    fn marker_path(&self) -> PathBuf {
        self.acceptor.directory.join(UNFINISHED_RESTORE)
    }

    /// A separate replica may have a user of its own.
    fn owner_of_state(&self, index: usize) -> Option<FileOwner> {
        FileOwner::of(&self.states[index]).or(self.owner)
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(&self.acceptor.directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        Ok(paths.into_iter().filter(|path| !path.is_dir() && !path.ends_with(description::FILE)).collect())
    }

    fn explain(&self, error: RestoreError, backup: &Path) -> CommandError {
        let directory = &self.acceptor.directory;
        match error {
            RestoreError::Backup(error) => file_error(backup)(error),
            RestoreError::Data(error) => file_error(directory)(error),
            RestoreError::State(index, error) => file_error(&self.states[index])(error),
            RestoreError::Misfit(misfit) => CommandError::configuration(format!("{}: {misfit}", backup.display())),
            RestoreError::NotEmpty => format!(
                "{}: this directory is not empty. If it holds a log or was restored already, start its acceptor. To \
                 restore anyway, move it aside and keep it: it may hold values that the backup lacks",
                directory.display()
            )
            .into(),
        }
    }
}

impl RestoreTarget for Target<'_> {
    type Medium = Files;
    type Directory = SnapshotDirectory;

    fn is_in_use(&mut self) -> io::Result<bool> {
        self.files().map(|files| !files.is_empty() && !files.contains(&self.marker_path()))
    }

    fn mark(&mut self) -> io::Result<()> {
        make_directory(&self.acceptor.directory, self.owner)?;
        let marker = create_private(&self.marker_path())?;
        flock(&marker, FlockOperation::NonBlockingLockExclusive)
            .map_err(|_| io::Error::other("another restore is running here"))?;
        self.marker = Some(marker);
        sync_parent(&self.marker_path())
    }

    fn new_journal(&mut self) -> io::Result<Journal<Files>> {
        let is_segment =
            |file: &PathBuf| file.file_name().and_then(paxos_engine::disk::segment_names::number).is_some();
        self.files()?.into_iter().filter(is_segment).try_for_each(fs::remove_file)?;
        sync_parent(&self.marker_path())?;
        self.acceptor.open(&mut Memory::default()).map_err(io::Error::other)
    }

    fn state_directory(&mut self, index: usize) -> io::Result<SnapshotDirectory> {
        make_directory(&self.states[index], self.owner_of_state(index))?;
        SnapshotDirectory::lock(&self.states[index])
    }

    fn unmark(&mut self) -> io::Result<()> {
        for (index, state) in self.states.iter().enumerate().filter(|(_, state)| state.exists()) {
            hand_over(state, self.owner_of_state(index))?;
        }
        self.acceptor.describe()?;
        mark_chosen(&self.acceptor.data)?;
        hand_over(&self.acceptor.data, self.owner)?;
        hand_over(&self.acceptor.directory, self.owner)?;
        fs::remove_file(self.marker_path())?;
        sync_parent(&self.marker_path())
    }
}
