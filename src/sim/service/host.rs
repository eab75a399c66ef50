//! A machine that runs one replica, and its disk.

mod callers;
mod process;

use super::directory::SimulatedDirectory;
use super::model::{Model, State};
use super::network::Network;
use super::subject::Image;
pub use callers::Ask;
use paxos_core::protocol::Stop;
use paxos_core::replica::store::{SnapshotStore, StoredState};
pub use process::ReplicaProcess;

pub struct Host {
    pub id: u16,
    pub disk: ReplicaDisk,
    pub process: Option<ReplicaProcess>,
}

#[derive(Default)]
pub struct ReplicaDisk {
    pub directory: SimulatedDirectory,
    /// `Some`: the state machine commits each command here.
    database: Option<Image>,
    /// The replica has relied on this many commands being durable.
    pub promised: usize,
}

impl Host {
    pub fn new(id: u16, is_database: bool) -> Host {
        Host {
            id,
            disk: ReplicaDisk { database: is_database.then(Image::default), ..ReplicaDisk::default() },
            process: None,
        }
    }

    /// Starts the replica if it is down, and ends its troubles.
    pub fn heal(&mut self, cluster: u32, network: &mut Network, model: &Model) -> &mut ReplicaProcess {
        self.disk.directory.set_full(false);
        let process = self
            .process
            .get_or_insert_with(|| ReplicaProcess::start(self.id, cluster, &mut self.disk, network, model));
        process.is_cut_off = false;
        process
    }

    pub fn crash(&mut self, loses_power: bool, network: &mut Network) {
        if let Some(process) = self.process.take() {
            self.disk.directory.fail_after(Some(network.chance.below(9)));
            process.crash();
            self.disk.directory.fail_after(None);
        }
        if loses_power {
            self.disk.directory.lose_power(&mut network.chance);
        }
    }

    pub fn turn(&mut self, peers: &mut [Host], network: &mut Network, model: &mut Model) {
        let Some(process) = &mut self.process else { return };
        process.turn(&mut self.disk, peers, network, model);
        match self.process.take_if(|process| process.has_exited).and_then(|process| process.failure) {
            None => {}
            // No peer was there. The operator starts it again.
            Some(stop @ (Stop::Trimmed { .. } | Stop::Missed { .. })) => {
                network.note("no peer", (self.id, stop))
            }
            Some(stop @ Stop::Misplaced { .. }) if model.is_lost(&self.disk.state()) => {
                network.note("state refused", (self.id, stop));
                *self = Host::new(self.id, self.disk.database.is_some());
            }
            Some(stop) => panic!("replica {} with {:?} ends: {stop}", self.id, self.disk.state()),
        }
    }
}

impl ReplicaDisk {
    /// What a restart would find now.
    pub fn state(&self) -> State {
        self.load(&mut SnapshotStore::new(self.directory.copy())).1.state
    }

    fn load(&self, store: &mut SnapshotStore<SimulatedDirectory>) -> (StoredState, Image) {
        let mut image = self.database.clone().unwrap_or_default();
        let stored = store.load(image.state.last, |bookkeeping, from| {
            Image::read(bookkeeping, from).map(|read| image = read)
        });
        let state = image.state;
        assert!(state.count >= self.promised, "{} commands were saved, but {state:?} is left", self.promised);
        (stored.expect("the directory is readable"), image)
    }

    fn commit(&mut self, image: impl FnOnce() -> Image) {
        if let Some(database) = &mut self.database {
            *database = image();
            self.promised = database.state.count;
        }
    }
}
