//! What an operator does with `paxos recover`, `backup` and `restore`.
//!
//! A recovered or restored log begins with instances that nobody has proposed in it, so packets cannot
//! show what it has chosen. From then on only the model of the service judges the run.

use super::World;
use crate::budget::Budget;
use crate::check::Checked;
use crate::disk::Disk;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, Program};
use crate::script::Requests;
use crate::service::subject::Image;
use paxos_core::journal::Journal;
use paxos_core::limits::{BACKUP_ATTEMPTS, MS};
use paxos_core::node::HostedRole;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::recovery::{Founding, Recovery, Restoration};
use paxos_core::protocol::safety::succession::Fork;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::replica::store::SnapshotStore;
use wire::{Batch, ProcessId, Role};

/// The id of the learner that copies the log, and how long it may take.
const COPIER: u16 = 60;
const COPY_TIME: Nanos = 60_000 * MS;

pub(super) struct Backup {
    cluster: u32,
    packet_length: usize,
    log_id: u32,
    batches: Vec<(u64, Vec<u8>)>,
    state: Option<(Position, Image)>,
}

impl World {
    /// Everything loses power. The log goes on from the disk of one acceptor, and the others are replaced.
    pub(crate) fn recover_from(&mut self, survivor: u16) -> Checked {
        self.stop_everything()?;
        let (mut journal, memory) = self.open_disk(survivor)?;
        let recovery = Recovery::plan(&memory, &mut journal);
        let Ok(recovery) = recovery else {
            return Err(Failure::Script(format!("acceptor {survivor} has no log")));
        };
        recovery.commit(&mut journal, self.founding(), &[]).expect("there is room");
        self.fork("recovered", (survivor, journal), recovery.shared_until());
        Ok(())
    }

    /// Copies the log, and the state of the first replica that offers one, while calls go on.
    pub(crate) fn back_up(&mut self) -> Checked {
        for _ in 0..BACKUP_ATTEMPTS {
            self.backup = self.try_backup()?;
            self.crash(Who { role: Role::Learner, id: Some(COPIER) }, false)?;
            if self.backup.is_some() {
                return Ok(());
            }
            self.count("backup overtaken");
        }
        Err(Failure::Unmet {
            expectation: "a backup".into(),
            text: "trimming overtakes every attempt".into(),
        })
    }

    /// `None`: the acceptors have trimmed what was to be copied next.
    fn try_backup(&mut self) -> Result<Option<Backup>, Failure> {
        let (start, visible) = (self.spawn(COPIER, &[Role::Learner])?, self.service.model.visible);
        self.service.copied.clear();
        self.with_process(start, |world, process| {
            let copier = |setup| HostedRole::Learner(Some(Box::new(Learner::copying(setup))));
            world.add_role(start, process, (Role::Learner, COPIER), copier).program = Program::Backup;
            Ok(())
        })?;
        self.wake(start, self.now);
        let Some((_, commands)) = self.copy_log(0)? else { return Ok(None) };
        hold!(commands >= visible, Acknowledged, "the backup lacks acknowledged commands");
        let to = Who { role: Role::Learner, id: None };
        self.send_requests(Requests { to, count: 3, calls_percent: 60 })?;
        let state = self.replica_hosts(to).into_iter().find_map(|start| self.replica_mut(start)?.offer());
        let copied = self.copy_log(state.as_ref().map_or(0, |(_, image)| image.state.count))?;
        Ok(copied.map(|(log_id, _)| Backup {
            cluster: self.cluster,
            packet_length: self.conditions.packet_length,
            log_id,
            batches: core::mem::take(&mut self.service.copied),
            state,
        }))
    }

    /// Waits until the copy is whole, and holds at least this many commands. Returns the id of the log
    /// and the number of commands, unless the copier has ended.
    fn copy_log(&mut self, commands: usize) -> Result<Option<(u32, usize)>, Failure> {
        let copied = |world: &World| {
            let role = world.alive().find(|role| role.program == Program::Backup)?;
            let Actor::Learner(copier) = role.actor else { return None };
            let count = world.service.model.count_before(world.cluster, copier.delivered_until());
            Some((copier.has_copied_all() && count >= commands).then_some((copier.log_id(), count)))
        };
        if self.until(self.now + COPY_TIME, |world| copied(world) != Some(None))? {
            return Ok(copied(self).flatten());
        }
        Err(Failure::Unmet { expectation: "a backup".into(), text: self.standing().join("\n  ") })
    }

    /// Everything loses power, and the last backup takes the place of all acceptors and of the first
    /// replica. The other replicas keep their disks, which may be ahead of it.
    pub(crate) fn restore(&mut self) -> Checked {
        let Some(backup) = self.backup.take() else {
            return Err(Failure::Script("there is no backup".into()));
        };
        self.stop_everything()?;
        (self.cluster, self.conditions.packet_length) = (backup.cluster, backup.packet_length);
        self.storage.replace();
        let (mut journal, _) = self.open_disk(1)?;
        let first = backup.batches.first().map_or(0, |(instance, _)| *instance);
        let until = first + backup.batches.len() as u64;
        let mut restoration = Restoration::new(first..until, self.founding());
        for (_, batch) in &backup.batches {
            restoration
                .push(&mut journal, Batch::parse(batch).expect("it is a copy"))
                .expect("there is room");
        }
        restoration.finish(&mut journal, Fork::new(backup.log_id, until), &[]).expect("there is room");
        if let Some((position, image)) = backup.state {
            self.replace_replica_disk(1);
            let disk = self.service.disk(1);
            let mut store = SnapshotStore::new(disk.directory.clone());
            store.install(image.head(position), |to| image.write(to)).expect("the directory is empty");
            disk.promised = image.state.count;
        }
        self.fork("restored", (1, journal), until);
        Ok(())
    }

    fn stop_everything(&mut self) -> Checked {
        if self.migration.is_some() || !self.storage.durable || self.service.replicas == 0 {
            return Err(Failure::Script("that needs durable acceptors, replicas, and no migration".into()));
        }
        (0..self.processes.len()).try_for_each(|start| self.bury(start, true))
    }

    fn open_disk(&mut self, id: u16) -> Result<(Journal<Disk>, Memory), Failure> {
        self.open(ProcessId { role: Role::Acceptor, id, incarnation: 0 }, self.cluster)
    }

    fn founding(&mut self) -> Founding {
        Founding { log_id: self.chance.draw() as u32 | 1, acceptors: self.acceptors.len() }
    }

    /// A new log takes over the instances below `shared_until`. Only this acceptor has it so far.
    fn fork(&mut self, event: &'static str, (id, journal): (u16, Journal<Disk>), shared_until: u64) {
        let kept = self.service.model.count_before(self.cluster, shared_until);
        self.note(event, format_args!("{kept} commands, below instance {shared_until}"));
        self.service.model.fork(kept);
        self.service.trimmed = (self.cluster, 0);
        self.backup = None;
        self.storage.keep_only(id, journal.into_medium());
        self.budget = Budget::new(self.acceptors.len(), false);
        self.checker.suspend();
    }
}
