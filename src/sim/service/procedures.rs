//! What an operator does with `paxos migrate`, `recover`, `backup`, `restore` and `upgrade`.

use super::Service;
use super::cluster::Cluster;
use super::network::{ACCEPTORS, Endpoint};
use super::programs::{Producer, start_learner};
use super::subject::Image;
use paxos_core::limits::BACKUP_ATTEMPTS;
use paxos_core::protocol::Stop;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::{Lack, Learner};
use paxos_core::protocol::safety::migration::{MigrationLog, MigrationStep, next_step};
use paxos_core::protocol::safety::recovery::{Founding, Recovery, Restoration};
use paxos_core::protocol::safety::succession::Command;
use paxos_core::protocol::safety::value_list::{HEAD, Position};
use paxos_core::replica::store::SnapshotStore;
use wire::{Batch, Control, MIGRATION, Role, level};

pub struct Backup {
    cluster: u32,
    log_id: u32,
    level: u8,
    batches: Vec<(u64, Vec<u8>)>,
    state: Option<(Position, Image)>,
}

impl Service {
    /// Replicas that are down or cut off miss the migration. The old cluster stops once one has saved.
    pub(super) fn migrate(&mut self) {
        self.heal_cluster();
        let best = self.best_host();
        self.hosts[best].heal(self.cluster.number, &mut self.network, &self.model);
        let other = self.other.insert(Cluster::new(&mut self.network));
        other.heal(&mut self.network);
        let (old, new) = (self.cluster.number, other.number);
        while self.take_migration_step(old, new) {
            self.ask(60, 4);
        }
        self.expect("a replica has saved in the new cluster", |service| {
            let count = service.model.count_before(new, 0);
            let host = &mut service.hosts[best];
            host.heal(old, &mut service.network, &service.model).is_in(new) && host.disk.promised >= count
        });
        self.cluster = self.other.take().expect("it was started above");
        for host in self
            .hosts
            .iter_mut()
            .filter(|host| host.process.as_ref().is_some_and(|process| !process.is_in(new)))
        {
            host.crash(false, &mut self.network);
        }
        self.consumer.learner.take_if(|learner| learner.cluster() != new);
        self.producer = Producer::default();
        self.network.note("migrated", new);
    }

    /// Each step has new processes, as if the command was interrupted. Returns whether it took one.
    fn take_migration_step(&mut self, old: u32, new: u32) -> bool {
        let (mut here, there) = (self.read_to_end(old), self.read_to_end(new));
        let [from, to] = [&here.role, &there.role]
            .map(|learner| MigrationLog { log_id: learner.log_id(), state: learner.sessions() });
        let step = next_step(from, to, |_| true, false).expect("the migration is sound");
        self.network.note("migration step", step);
        let (cluster, value) = match step {
            MigrationStep::Reserve => (new, Command::Reserve.to_value()),
            MigrationStep::End => (old, Command::End { successor: &new.to_string() }.to_value()),
            MigrationStep::Begin => {
                let ((origin, state), mut bytes) = (here.role.take_state(), Vec::new());
                state.copy_to(&mut bytes);
                (new, Command::Begin { origin, state: &bytes }.to_value())
            }
            MigrationStep::Done => return false,
        };
        drop((here, there));
        let (mut client, mut taken) = (self.network.start(cluster, Role::Client, MIGRATION, Client::new), 0);
        self.expect("the migration's command is decided", |service| {
            if taken <= value.len() {
                taken += client.role.offer_value(&value[taken..]);
            }
            client.turn(&mut service.network);
            client.role.progress().decided == 1
        });
        true
    }

    fn read_to_end(&mut self, cluster: u32) -> Endpoint<Learner> {
        let mut reader = start_learner(&mut self.network, cluster, MIGRATION, HEAD);
        let level = self.network.level;
        reader.migrates = false;
        reader.role.request(Control::Raise { level });
        self.expect("the log is read", |service| {
            reader.turn(&mut service.network);
            reader.stop == Some(Stop::Moved)
                || reader.role.lacks() == Lack::Nothing && reader.role.sessions().level == level
        });
        reader
    }

    /// One acceptor survives, and it is behind. So is one replica. The states of the others may be lost.
    pub(super) fn recover(&mut self) {
        self.settle();
        let (survivor, witness) = (self.any(ACCEPTORS.len()), self.any(self.hosts.len()));
        self.close(witness);
        // An acceptor writes down a decision with its next vote.
        for _ in 0..2 {
            self.expect("the acceptors are in step", |service| service.cluster.is_in_step());
            self.producer.write(1, self.cluster.number, &mut self.network);
            self.expect("the value is decided", |service| service.producer.is_done());
        }
        self.ask(60, 3);
        self.cluster.cut_power(survivor, &mut self.network);
        self.ask(60, 10);
        self.cut_all_power();

        let (mut journal, memory) = self.cluster.open_journal(survivor, &mut self.network);
        let recovery = Recovery::plan(&memory, &mut journal).expect("it has a log");
        recovery.commit(&mut journal, self.founding()).expect("there is room");
        self.cluster = Cluster::empty(self.cluster.number);
        self.cluster.disks[survivor] = Some(journal.medium);
        self.resume_after_fork("recovered", recovery.shared_until());
    }

    pub(super) fn back_up_or_restore(&mut self) {
        let is_new = self.backup.is_none();
        if is_new {
            self.settle();
        }
        let backup = self.backup.take().unwrap_or_else(|| {
            (0..BACKUP_ATTEMPTS).find_map(|_| self.back_up()).expect("trimming overtakes every backup")
        });
        if is_new && !self.network.chance.once_in(4) {
            self.backup = Some(backup);
            return;
        }
        self.cut_all_power();
        (self.cluster, self.network.level) = (Cluster::empty(backup.cluster), backup.level);
        let first = backup.batches[0].0;
        let until = first + backup.batches.len() as u64;
        let (mut journal, _) = self.cluster.open_journal(0, &mut self.network);
        let mut restoration = Restoration::new(first..until, self.founding());
        for (_, batch) in &backup.batches {
            restoration
                .push(&mut journal, Batch::parse(batch).expect("it is a copy"))
                .expect("there is room");
        }
        restoration.finish(&mut journal, backup.log_id).expect("there is room");
        self.cluster.disks[0] = Some(journal.medium);
        // The other replicas come back with their old disks, which may be ahead of the backup.
        self.hosts[0] = self.new_host(self.hosts[0].id);
        if let Some((position, image)) = backup.state {
            let mut store = SnapshotStore::new(self.hosts[0].disk.directory.clone());
            store.install(image.head(position), |to| image.write(to)).expect("the directory is empty");
        }
        self.resume_after_fork("restored", until);
    }

    /// `None`: the acceptors have trimmed what was to be copied next.
    fn back_up(&mut self) -> Option<Backup> {
        let (cluster, mut batches) = (self.cluster.number, Vec::new());
        let mut reader = self.network.start(cluster, Role::Learner, MIGRATION, Learner::copying);
        let mut copy_log = |service: &mut Service, commands: usize| {
            service.expect("the log is copied", |service| {
                reader.turn(&mut service.network);
                batches.extend(
                    reader.role.take_batches().map(|(instance, batch)| (instance, batch.as_bytes().to_vec())),
                );
                reader.stop.is_some()
                    || reader.role.has_copied_all()
                        && service.model.count_before(cluster, reader.role.delivered_until()) >= commands
            });
            if let Some(stop) = reader.stop {
                assert!(matches!(stop, Stop::Trimmed { .. }), "the backup stops: {stop}");
                service.network.note("backup overtaken", stop);
                return None;
            }
            Some(service.model.count_before(cluster, reader.role.delivered_until()))
        };
        let visible = self.model.visible;
        assert!(copy_log(self, 0)? >= visible, "the backup lacks acknowledged commands");
        self.ask(60, 3);
        let state = self.hosts[0].process.as_mut().and_then(|process| process.offer());
        copy_log(self, state.as_ref().map_or(0, |(_, image)| image.state.count))?;
        Some(Backup { cluster, log_id: reader.role.log_id(), level: self.network.level, batches, state })
    }

    fn founding(&mut self) -> Founding {
        Founding { log_id: self.network.chance.draw() as u32 | 1, acceptors: ACCEPTORS.len() }
    }

    fn resume_after_fork(&mut self, event: &'static str, shared_until: u64) {
        let kept = self.model.count_before(self.cluster.number, shared_until);
        self.network.note(event, format_args!("{kept} commands, below instance {shared_until}"));
        self.model.fork(kept);
        self.backup = None;
        self.settle();
    }

    /// Restarts everything with the new release, and raises the level while calls are in flight.
    pub(super) fn upgrade(&mut self) {
        if self.network.level == level::HIGHEST {
            return;
        }
        self.cut_all_power();
        self.network.level = level::HIGHEST;
        self.settle();
        let mut tool = start_learner(&mut self.network, self.cluster.number, MIGRATION, HEAD);
        tool.role.request(Control::Raise { level: level::HIGHEST });
        self.ask(60, 5);
        self.expect("the log records saved positions", |service| {
            tool.turn(&mut service.network);
            tool.role.sessions().saved.iter().len() > 0
        });
        self.network.note("upgraded", level::HIGHEST);
    }
}
