//! `paxos recover` and `paxos restore`. Both are killed at random steps, and then run again.

use super::World;
use super::tool_disks::{Inspected, SharedDisk};
use crate::address;
use crate::check::Checked;
use crate::check::forks::ForkedLog;
use crate::disk::Disk;
use crate::failure::{Failure, hold};
use crate::service::directory::SimulatedDirectory;
use crate::service::model::State;
use crate::service::subject::{Image, Live};
use paxos_admin::procedures::recover::{RecoverError, RecoveryRun, Survey};
use paxos_admin::procedures::restore::{
    BackupSource, RestoreError, RestoreOptions, RestoreTarget, restore, verify,
};
use paxos_admin::procedures::stopped::StoppedLog;
use paxos_core::journal::{Journal, Owner};
use paxos_core::limits::MS;
use paxos_core::protocol::acceptor::Supersession;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::recovery::{Founding, NoRecovery, Recovery, Restoration};
use paxos_core::protocol::safety::succession::Fork;
use paxos_replica::store::{Directory, SnapshotStore};
use std::io::{self, Cursor};
use std::net::SocketAddr;
use wire::{Batch, Layout, ListedNode, Role, ServiceName, TRAILER_LEN};

const MARKER: &str = "unfinished-restore";
/// How often a command is killed at most.
const KILLS_MAX: u64 = 3;

pub(super) struct StoredBackup {
    pub cluster: u32,
    pub packet_length: usize,
    pub bytes: Vec<u8>,
    pub states: Vec<(ServiceName, State)>,
}

impl BackupSource for StoredBackup {
    type Reader = Cursor<Vec<u8>>;

    fn open(&mut self, _: &'static str) -> io::Result<Cursor<Vec<u8>>> {
        Ok(Cursor::new(self.bytes.clone()))
    }
}

/// The directories of a restore.
struct Target {
    owner: Owner,
    epoch: u64,
    disk: SharedDisk,
    /// Holds the marker.
    data: SimulatedDirectory,
    /// One for each state in the backup.
    states: Vec<SimulatedDirectory>,
}

impl World {
    /// Everything loses power. The log goes on from the disk of one acceptor, and the others are replaced.
    /// So are the disks of all replicas but one, if the state can survive that.
    pub(crate) fn recover_from(&mut self, survivor: u16) -> Checked {
        self.recover_among(survivor, &self.current_file()).map(drop)
    }

    /// The same, if the old log had these nodes. Returns whether the new one records the recovery.
    pub(super) fn recover_among(&mut self, survivor: u16, nodes: &[ListedNode]) -> Result<bool, Failure> {
        self.stop_everything()?;
        let (run, mut is_recorded) = (RecoveryRun { survivor, time: self.recovery_time() + 1, nodes }, false);
        let owner = Owner { cluster: self.cluster, acceptor: survivor };
        let disk = self.storage.shelved(survivor)?;
        let promised = StoppedLog::open(Inspected(disk), owner).and_then(|mut log| log.survey());
        let Ok(Survey { recovery, .. }) = promised else {
            return Err(Failure::Script(format!("acceptor {survivor} has no log")));
        };
        let disk = SharedDisk::new(disk.clone());
        disk.0.borrow_mut().full = false;
        for kills in (0..=self.chance.below(KILLS_MAX)).rev() {
            disk.0.borrow_mut().fails_after = (kills > 0).then(|| self.chance.below(4));
            let mut memory = Memory::default();
            let opened = Journal::open(disk.clone(), owner, self.chance.draw(), &mut memory);
            let done = opened.map_err(RecoverError::Open).and_then(|(mut journal, _)| {
                let mut survey = Survey::of(&memory, &mut journal)?;
                assert_eq!(survey.recovery.remains, recovery.remains, "the dry run has told otherwise");
                let founding = self.founding();
                is_recorded = survey.record(&founding, run, locate);
                survey.commit(&mut journal, founding).map_err(|error| RecoverError::Open(error.into()))
            });
            match done {
                Ok(()) | Err(RecoverError::Nothing(NoRecovery::Done { .. })) => break,
                Err(error) => hold!(kills > 0, Procedures, "the recovery fails: {error:?}"),
            }
            self.count("recovery killed");
            disk.kill(&mut self.chance);
        }
        let gone = self.service.model.count_before(self.cluster, recovery.first);
        self.fork("recovered", (survivor, disk), recovery.shared_until())?;
        for ids in self.services() {
            let host = if ids.contains(&survivor) { survivor } else { ids[0] };
            if self.fitting_state(host, gone).is_some() && !self.chance.once_in(3) {
                self.count("one state survives");
                self.lose_other_states(host);
            } else if gone > 0 && ids.iter().all(|id| self.fitting_state(*id, gone).is_none()) {
                self.count("no state fits");
                self.supply_state(host);
            }
        }
        Ok(is_recorded)
    }

    fn recovery_time(&self) -> u32 {
        (self.now / (1000 * MS)) as u32 + 1
    }

    /// Restores a backup that was taken at a random point of the log, as a cluster of this one node.
    pub(super) fn restore_alone(&mut self, node: ListedNode) -> Result<Disk, Failure> {
        self.count("restore rehearsed");
        let (owner, epoch) = (Owner { cluster: self.cluster, acceptor: node.id }, self.chance.draw());
        let founding = Founding { nodes: vec![node], have_changed: true, ..self.founding() };
        let until = self.chance.below(self.frontier() + 1);
        let (log, disk) = (self.checker.current(), Disk::new(self.storage.segment_len));
        let (mut journal, _) =
            Journal::open(disk, owner, epoch, &mut Memory::default()).expect("it is empty");
        let mut restoration = Restoration::new(0..until, founding);
        let mut batches = (0..until).map_while(|instance| Batch::parse(log.batches.chosen(instance)?));
        let written = batches.try_for_each(|batch| restoration.push(&mut journal, batch));
        let done = written.and_then(|()| restoration.finish(&mut journal, Fork::new(log.id, until), &[]));
        hold!(done.is_ok(), Procedures, "a restore onto an empty disk fails: {done:?}");
        Ok(journal.medium)
    }

    /// Recovers a copy of a stopped acceptor's disk, as a cluster of this one node. Returns the disk, and the
    /// marker that the command leaves there.
    pub(super) fn fork_alone(
        &mut self,
        node: ListedNode,
        former: &[ListedNode],
    ) -> Result<(Disk, Option<Supersession>), Failure> {
        let (id, time) = (node.id, self.recovery_time());
        let (owner, mut disk) =
            (Owner { cluster: self.cluster, acceptor: id }, self.storage.shelved(id)?.clone());
        disk.full = false;
        let founding = Founding { nodes: vec![node], have_changed: true, ..self.founding() };
        let (mut memory, new) = (Memory::default(), founding.log_id);
        let forked =
            Journal::open(disk, owner, self.chance.draw(), &mut memory).ok().and_then(|(mut journal, _)| {
                let mut survey = Survey::of(&memory, &mut journal).ok()?;
                let run = RecoveryRun { survivor: id, time, nodes: former };
                let needs_marker = !survey.record(&founding, run, locate);
                survey.commit(&mut journal, founding).ok()?;
                Some((journal.medium, needs_marker.then_some(Supersession { old: memory.log_id(), new })))
            });
        forked.ok_or_else(|| Failure::Script(format!("acceptor {id} has no log to copy")))
    }

    /// Everything loses power, and the last backup takes the place of all acceptors and of the first
    /// replica of each service. The other replicas lose their disks too, or keep them although they may be ahead.
    pub(crate) fn restore(&mut self) -> Checked {
        let Some(mut backup) = self.backups.stored.take() else {
            return Err(Failure::Script("there is no backup".into()));
        };
        self.stop_everything()?;
        (self.cluster, self.conditions.packet_length) = (backup.cluster, backup.packet_length);
        let firsts: Vec<u16> = self.services().iter().map(|ids| ids[0]).collect();
        firsts.iter().for_each(|id| self.replace_replica_disk(*id));
        let host = |name| firsts.iter().copied().find(|id| self.release_of(*id, 1).name == name).unwrap_or(1);
        let hosts: Vec<u16> = backup.states.iter().map(|(name, _)| host(*name)).collect();
        let id = self.chance.pick(&self.acceptors);
        let mut target = Target {
            owner: Owner { cluster: self.cluster, acceptor: id },
            epoch: self.chance.draw(),
            disk: SharedDisk::new(Disk::new(self.storage.segment_len)),
            data: SimulatedDirectory::default(),
            states: hosts.iter().map(|id| self.service.disks[id].directory.clone()).collect(),
        };
        let trailer = if self.opener.is_some() { TRAILER_LEN } else { 0 };
        let batch_room = Layout { packet: backup.packet_length, cluster: self.cluster, trailer }.batch_room();
        let options = RestoreOptions {
            states: backup.states.iter().map(|(name, _)| Some(*name)).collect(),
            log_only: false,
            batch_room,
            founding: self.founding(),
        };
        for kills in (0..=self.chance.below(KILLS_MAX)).rev() {
            target.doom(self, kills > 0);
            match restore(&mut backup, &mut target, &options) {
                // An attempt was killed after it had removed the marker, so its acceptor may start.
                Ok(_) | Err(RestoreError::NotEmpty) => break,
                Err(error) => {
                    hold!(kills > 0, Procedures, "a backup that verifies does not restore: {error:?}")
                }
            }
            self.count("restore killed");
            target.disk.kill(&mut self.chance);
            if self.chance.once_in(2) {
                target.data.lose_power(&mut self.chance);
                target.states.iter().for_each(|state| state.lose_power(&mut self.chance));
            }
        }
        target.doom(self, false);
        target.disk.0.borrow_mut().lose_power(&mut self.chance);
        target.states.iter().for_each(|state| state.lose_power(&mut self.chance));
        for (id, (_, state)) in hosts.into_iter().zip(&backup.states) {
            self.service.disk(id).promised = state.count;
        }
        let verified = verify(&mut backup).expect("it did before");
        self.fork("restored", (id, target.disk), verified.contents.decided_until)?;
        if !self.chance.once_in(3) {
            firsts.into_iter().for_each(|id| self.lose_other_states(id));
        }
        Ok(())
    }

    /// The newest state on a replica's disk that the log continues, which has trimmed `gone` commands.
    pub(super) fn fitting_state(&self, id: u16, gone: usize) -> Option<State> {
        let fits = |state: &State| state.count >= gone.max(1) && !self.service.model.is_lost(state);
        self.service.disks[&id].states().into_iter().find(fits)
    }

    fn lose_other_states(&mut self, survivor: u16) {
        let peers = self.services().swap_remove(self.service_of(survivor));
        peers.into_iter().filter(|id| *id != survivor).for_each(|id| self.replace_replica_disk(id));
    }

    /// With a log of a few KiB, every snapshot may be ahead of it or behind it. Only a backup helps then.
    pub(super) fn supply_state(&mut self, id: u16) {
        self.replace_replica_disk(id);
        let (release, model) = (self.release_of(id, self.service.evolution.newest), &mut self.service.model);
        let mut live = Live::start(model, release, &Image::default(), false).expect("it is empty");
        let state = model.state_after(model.len());
        model.replay_all(&mut live);
        let (image, disk) = (live.image(state), self.service.disk(id));
        let head = image.head(state.last.expect("commands are trimmed"));
        SnapshotStore::new(disk.directory.clone())
            .install(head, |to| image.write(to))
            .expect("the directory is empty");
        disk.promised = state.count;
    }

    pub(super) fn stop_everything(&mut self) -> Checked {
        if self.migration.is_some() || !self.storage.durable || self.service.replicas == 0 {
            return Err(Failure::Script("that needs durable acceptors, replicas, and no migration".into()));
        }
        self.backups = Default::default();
        (0..self.processes.len()).try_for_each(|start| self.bury(start, true))
    }

    fn founding(&mut self) -> Founding {
        Founding {
            log_id: self.chance.draw() as u32 | 1,
            nodes: self.current_file(),
            have_changed: self.have_members_changed(),
            retired: Vec::new(),
        }
    }

    /// A new log takes over the instances below `shared_until`. Only this acceptor has it so far.
    fn fork(&mut self, event: &'static str, (id, disk): (u16, SharedDisk), shared_until: u64) -> Checked {
        let kept = self.service.model.count_before(self.cluster, shared_until);
        self.note(event, format_args!("{kept} commands, below instance {shared_until}"));
        self.service.model.fork(kept);
        self.service.trimmed = (self.cluster, 0);
        self.storage.keep_only(id, disk.0.borrow().clone());
        self.budget.fork();
        self.hand_out_files();
        let forked = self.read_fork(id, disk.0.borrow().clone());
        let checked = self.checker.fork(forked, &self.streams);
        self.found(checked)
    }

    fn read_fork(&self, acceptor: u16, mut disk: Disk) -> ForkedLog {
        disk.fails_after = None;
        let (mut memory, cluster) = (Memory::default(), self.cluster);
        let opened = Journal::open(disk, Owner { cluster, acceptor }, 0, &mut memory);
        let (mut journal, _) = opened.expect("the tool has just written it");
        let Err(NoRecovery::Done { log_id: id, until }) = Recovery::plan(&memory, &mut journal) else {
            panic!("the tool has succeeded, and the disk holds no new log");
        };
        let on_disk = memory.only_on_disk();
        let read = |instance| {
            let held = match on_disk.contains(instance) {
                true => journal.read(wire::Range::new(instance, instance + 1)).get(instance),
                false => memory.held(instance),
            };
            held.map(|(ballot, bytes)| (ballot, bytes.to_vec())).expect("a new log has no gaps")
        };
        ForkedLog { cluster, id, first: on_disk.first, batches: (on_disk.first..until).map(read).collect() }
    }
}

fn locate(node: &ListedNode) -> Option<SocketAddr> {
    address::on_host(&node.host, Role::Acceptor).map(address::numbered)
}

impl Target {
    /// Makes one of the next steps fail, or none.
    fn doom(&self, world: &mut World, is_doomed: bool) {
        let (part, steps) = (world.chance.below(3), world.chance.below(8));
        let steps = |own| (is_doomed && part == own).then_some(steps);
        self.disk.0.borrow_mut().fails_after = steps(0);
        self.data.fail_after(steps(1).map(|steps| steps / 2));
        self.states.iter().for_each(|state| state.fail_after(steps(2)));
    }
}

impl RestoreTarget for Target {
    type Medium = SharedDisk;
    type Directory = SimulatedDirectory;

    fn is_in_use(&mut self) -> io::Result<bool> {
        Ok(!self.disk.0.borrow().is_empty() && self.data.open(MARKER).is_err())
    }

    fn mark(&mut self) -> io::Result<()> {
        self.data.create(MARKER).and_then(|_| self.data.sync())
    }

    fn new_journal(&mut self) -> io::Result<Journal<SharedDisk>> {
        self.disk.0.replace_with(|old| {
            let mut empty = old.replaced();
            empty.fails_after = old.fails_after;
            empty
        });
        let opened = Journal::open(self.disk.clone(), self.owner, self.epoch, &mut Memory::default());
        opened.map(|(journal, _)| journal).map_err(|error| io::Error::other(error.to_string()))
    }

    fn state_directory(&mut self, index: usize) -> io::Result<SimulatedDirectory> {
        Ok(self.states[index].clone())
    }

    fn unmark(&mut self) -> io::Result<()> {
        self.data.remove(MARKER).and_then(|()| self.data.sync())
    }
}
