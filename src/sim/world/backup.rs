//! `paxos backup`. It does for the core what the command's sockets and threads do, and judges the file.

use super::World;
use super::archive::{ARCHIVER, ARCHIVER_ID, ArchiveHost};
use super::procedures::StoredBackup;
use super::tool_disks::Inspected;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Process, Program, learner_of};
use crate::service::subject::Image;
use core::net::SocketAddr;
use paxos_admin::procedures::backup::contents::{Contents, pack_state, service_of, unpack_head};
use paxos_admin::procedures::backup::file::{BackupReader, Sink};
use paxos_admin::procedures::backup::{
    Action, Backup, BackupError, BackupOptions, TransferEvent, TransferId, Warning,
};
use paxos_admin::procedures::restore::verify;
use paxos_admin::procedures::stopped::{StoppedLog, StoredSnapshot};
use paxos_core::journal::Owner;
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::{Nanos, Stop};
use paxos_replica::snapshot::{SnapshotReader, SnapshotWriter};
use paxos_replica::store::{CURRENT, Directory, EARLY, PREVIOUS};
use std::io::{self, Read, Write};
use wire::Role;

/// The id of the learner that copies the log.
const COPIER: Who = Who { role: Role::Learner, id: Some(60) };
/// How long a backup of a healthy cluster may take.
const TIME_MAX: Nanos = 90_000 * MS;
/// When the command gives up on a peer that sends nothing. The real one waits even longer.
const SILENCE: Nanos = TIME_MAX + 10_000 * MS;

/// What the operator has of backups.
#[derive(Default)]
pub(crate) struct Backups {
    running: Option<RunningBackup>,
    /// The latest one that has succeeded.
    pub(super) stored: Option<StoredBackup>,
    /// Why the latest one has failed, if it has.
    failure: Option<String>,
    /// The first replica that the next backup asks never answers.
    pub has_stuck_replica: bool,
    pub(super) archive: ArchiveHost,
}

struct RunningBackup {
    core: Backup<Output>,
    transfers: Transfers,
    /// So many commands were acknowledged when it began.
    visible: usize,
    is_overtaken: bool,
    /// One transfer may break. More would leave no replica that counts as healthy.
    may_break: bool,
    outcome: Option<Result<Contents, BackupError>>,
}

/// The requests of a backup or an archiver for states.
#[derive(Default)]
pub(super) struct Transfers {
    /// The peers that have deferred their offers.
    deferred: Vec<(TransferId, SocketAddr)>,
    /// What the other transfers will bring, and when.
    events: Vec<(Nanos, TransferId, TransferEvent)>,
}

impl Transfers {
    pub fn cancel(&mut self, over: TransferId) {
        self.deferred.retain(|(transfer, _)| *transfer != over);
        self.events.retain(|(_, transfer, _)| *transfer != over);
    }
}

struct Output {
    bytes: Vec<u8>,
    is_pipe: bool,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Sink for Output {
    fn clear(&mut self) -> io::Result<bool> {
        if self.is_pipe { Ok(false) } else { Sink::clear(&mut self.bytes) }
    }
}

impl World {
    /// Starts a backup, unless one runs. It goes on while other things happen, and may fail.
    pub(crate) fn begin_backup(&mut self) -> Checked {
        if self.service.replicas == 0 {
            return Err(Failure::Script("a backup needs replicas".into()));
        }
        if self.backups.running.is_some() {
            return Ok(());
        }
        let output = Output { bytes: Vec::new(), is_pipe: self.chance.once_in(3) };
        self.backups.running = Some(RunningBackup {
            core: Backup::new(self.backup_options(), output).expect("memory has room"),
            transfers: Transfers::default(),
            visible: self.service.model.visible,
            is_overtaken: false,
            may_break: true,
            outcome: None,
        });
        self.backups.failure = Some("it was killed".into());
        self.start_copier()
    }

    /// Waits for the backup that runs. If none has succeeded, the next one must.
    pub(crate) fn back_up(&mut self) -> Checked {
        let has_ended = |world: &World| world.backups.running.is_none();
        if self.until(self.now + TIME_MAX, has_ended)? && self.backups.stored.is_none() {
            self.begin_backup()?;
            self.until(self.now + TIME_MAX, has_ended)?;
        }
        // Promises may use up the reserve of a full disk. The error then advises to read a stopped node's disk.
        let is_stopped = |id: &u16| !self.is_running(Role::Acceptor, Some(*id));
        let stopped: Vec<u16> = self.acceptors.iter().copied().filter(is_stopped).collect();
        let is_down = |ids: &Vec<u16>| ids.iter().all(|id| self.is_node(*id) && stopped.contains(id));
        let is_hopeless = 2 * stopped.len() >= self.acceptors.len() || self.services().iter().any(is_down);
        if self.backups.stored.is_none() && is_hopeless {
            return self.back_up_disk(stopped[0]);
        }
        let reason = match &self.backups {
            Backups { running: None, stored: Some(_), .. } => return Ok(()),
            Backups { running: None, failure: Some(failure), .. } => failure,
            _ => "it still runs",
        };
        let text = format!("{reason}\n  {}", self.standing().join("\n  "));
        Err(Failure::Unmet { expectation: "a backup".into(), text })
    }

    pub(crate) fn has_backup(&self) -> bool {
        self.backups.stored.is_some()
    }

    pub(crate) fn kill_backup(&mut self) -> Checked {
        self.crash(COPIER, false)
    }

    /// Stops an acceptor, and backs up its disk and that of the replica with its id. That may be refused.
    pub(crate) fn back_up_disk(&mut self, id: u16) -> Checked {
        self.choose_code_for_restore(id);
        self.crash(Who { role: Role::Acceptor, id: Some(id) }, true)?;
        let owner = Owner { cluster: self.cluster, acceptor: id };
        let mut snapshots = Vec::new();
        if let Some(mut directory) = self.service.disks.get(&id).map(|disk| disk.directory.copy()) {
            let open = |name: &str| {
                let reader = directory.open(name).and_then(SnapshotReader::new).ok()?;
                Some(StoredSnapshot { path: name.into(), reader })
            };
            snapshots.extend([CURRENT, PREVIOUS, EARLY].into_iter().filter_map(open));
        }
        let options = self.backup_options();
        let backup = StoppedLog::open(Inspected(self.storage.shelved(id)?), owner).and_then(|mut log| {
            let survey = log.survey()?;
            Ok(log.back_up(&survey, snapshots, (&options, Vec::new())))
        });
        match backup {
            Ok(Ok(backup)) => {
                self.count("backup of a disk");
                return self.store_backup(backup.sink, 0);
            }
            Ok(Err(error)) => self.note("backup of a disk refused", error),
            Err(error) => self.note("backup of a disk refused", error),
        }
        Ok(())
    }

    pub(super) fn backup_options(&self) -> BackupOptions {
        let suspect = self.conditions.suspect;
        BackupOptions { heartbeat: suspect * 2 / 5, suspect, ..BackupOptions::default() }
    }

    fn start_copier(&mut self) -> Checked {
        let id = COPIER.id.expect("it has one");
        let start = self.spawn(id, &[Role::Learner])?;
        self.with_process(start, |world, process| {
            let copier = |setup| HostedRole::Learner(Some(Box::new(Learner::copying(setup))));
            world.add_role(start, process, (Role::Learner, id), copier).program = Program::Backup;
            Ok(())
        })?;
        self.wake(start, self.now);
        Ok(())
    }

    /// What the command does after a turn of its learner.
    pub(super) fn run_backup(&mut self, process: &mut Process) {
        if process.hosts(ARCHIVER) {
            return self.run_archiver(process);
        }
        let Some(mut backup) = self.backups.running.take_if(|backup| backup.outcome.is_none()) else {
            return;
        };
        backup.outcome = self.poll_backup(&mut backup, process).transpose();
        self.backups.running = Some(backup);
    }

    fn poll_backup(
        &mut self,
        backup: &mut RunningBackup,
        process: &mut Process,
    ) -> Result<Option<Contents>, BackupError> {
        let local = process.clock.local(self.now);
        for (_, transfer, event) in self.due_events(&mut backup.transfers, &mut backup.may_break) {
            backup.core.transferred(local, transfer, event)?;
        }
        while let Some(action) = backup.core.poll(local, learner_of(&mut process.node))? {
            match action {
                Action::Fetch { transfer, peer } => {
                    self.request_state(&mut backup.transfers, (transfer, peer), &mut backup.may_break)
                }
                Action::Cancel(over) => backup.transfers.cancel(over),
                Action::Warn(Warning::Undecided(instances)) => {
                    self.note("backup without a leader", instances);
                    backup.visible *= usize::from(instances == 0);
                }
                Action::Warn(warning) => self.note("backup warns", warning),
                Action::Finish(contents) => return Ok(Some(contents)),
            }
        }
        Ok(None)
    }

    pub(super) fn request_state(
        &mut self,
        transfers: &mut Transfers,
        (id, peer): (TransferId, SocketAddr),
        may_break: &mut bool,
    ) {
        if self.defers_offer_at(peer) {
            transfers.deferred.push((id, peer));
        } else {
            let events = self.transfer(peer, may_break);
            transfers.events.extend(events.into_iter().map(|(at, event)| (at, id, event)));
        }
    }

    /// Repeats the deferred requests, and takes the events that are due.
    pub(super) fn due_events(
        &mut self,
        transfers: &mut Transfers,
        may_break: &mut bool,
    ) -> Vec<(Nanos, TransferId, TransferEvent)> {
        for request in core::mem::take(&mut transfers.deferred) {
            self.request_state(transfers, request, may_break);
        }
        transfers.events.extract_if(.., |(at, ..)| *at <= self.now).collect()
    }

    /// What comes of asking a peer, and when. Some transfers are slow enough for replicas to save meanwhile.
    fn transfer(&mut self, peer: SocketAddr, may_break: &mut bool) -> Vec<(Nanos, TransferEvent)> {
        let Some((position, image)) = self.offer_at(peer) else {
            return vec![(self.now, TransferEvent::Nothing)];
        };
        let failed = |reason: &str| TransferEvent::Failed(reason.into());
        if core::mem::take(&mut self.backups.has_stuck_replica) {
            self.count("backup meets a stuck replica");
            return vec![(self.now + SILENCE, failed("it was silent for too long"))];
        }
        let mut writer = SnapshotWriter::new(Vec::new(), image.head(position)).expect("memory has room");
        let sent = image.write(&mut writer).and_then(|()| writer.finish()).expect("memory has room");
        let (snapshot, mut front) = (SnapshotReader::new(&sent[..]).expect("it is whole"), Vec::new());
        let offer = TransferEvent::Offered(service_of(&snapshot), position);
        pack_state(snapshot).read_to_end(&mut front).expect("it is whole");
        let back = front.split_off(front.len() / 2);
        let end = self.now + self.chance.pick(&[0, 5, 200, 1_000, 2_000]) * MS;
        let mut events = vec![(self.now, offer), (self.now, TransferEvent::Bytes(front))];
        if self.chance.once_in(6) && core::mem::take(may_break) {
            events.push((end, failed("the connection broke")));
        } else {
            events.extend([(end, TransferEvent::Bytes(back)), (end, TransferEvent::Complete)]);
        }
        events
    }

    /// The learner of the backup ends by itself.
    pub(super) fn copier_stopped(&mut self, id: u16, stop: Stop) -> Checked {
        if id == ARCHIVER_ID {
            return self.archiver_stopped(stop);
        }
        hold!(matches!(stop, Stop::Trimmed { .. }), TotalOrder, "the backup ends: {stop:?}");
        if let Some(backup) = self.backups.running.as_mut().filter(|backup| backup.outcome.is_none()) {
            backup.outcome = backup.core.overtaken().err().map(Err);
            backup.is_overtaken = true;
            self.count("backup overtaken");
        }
        Ok(())
    }

    /// Ends a backup that is over, or gives it a new learner.
    pub(super) fn advance_backup(&mut self) -> Checked {
        let Some(backup) = &self.backups.running else { return Ok(()) };
        if backup.outcome.is_none() && !self.hosts_of(COPIER).is_empty() {
            return Ok(());
        }
        let mut backup = self.backups.running.take().expect("it runs");
        self.end(COPIER)?;
        match backup.outcome.take() {
            None if core::mem::take(&mut backup.is_overtaken) => {
                self.backups.running = Some(backup);
                return self.start_copier();
            }
            None => self.count("backup killed"),
            Some(Err(error)) => {
                self.backups.failure = Some(error.to_string());
                self.note("backup failed", error);
            }
            Some(Ok(_)) => return self.store_backup(backup.core.into_sink().bytes, backup.visible),
        }
        Ok(())
    }

    /// Invariant 16: a backup that has succeeded verifies, and holds all that was acknowledged before it.
    pub(super) fn store_backup(&mut self, bytes: Vec<u8>, visible: usize) -> Checked {
        let mut backup = StoredBackup {
            cluster: self.cluster,
            packet_length: self.conditions.packet_length,
            bytes,
            states: Vec::new(),
        };
        let contents = verify(&mut backup).map(|verified| verified.contents);
        hold!(contents.is_ok(), Procedures, "the backup does not verify: {contents:?}");
        let (contents, model) = (contents.expect("it does"), &self.service.model);
        let commands = model.count_before(self.cluster, contents.instances.end);
        hold!(
            commands >= visible,
            Acknowledged,
            "the backup has {commands} of {visible} acknowledged commands"
        );
        for stored in &contents.states {
            let mut state =
                BackupReader::new(&backup.bytes[..]).expect("it verifies").into_state(stored.stream);
            let head = unpack_head(stored, &mut state).expect("it verifies");
            let image = Image::read(&head.bookkeeping, &mut state).expect("it verifies");
            model.check(&image.state);
            backup.states.push((stored.name, image.state));
        }
        hold!(
            contents.is_whole || backup.states.len() == self.services().len(),
            Procedures,
            "the backup cannot start a replica: {contents:?}"
        );
        self.note("backed up", contents);
        self.backups.stored = Some(backup);
        Ok(())
    }
}
