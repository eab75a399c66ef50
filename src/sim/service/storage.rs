//! What a replica keeps between two runs.

use super::directory::SimulatedDirectory;
use super::model::State;
use super::subject::Image;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::replica::store::{Directory, EARLY, SnapshotStore, StoredState};

pub struct ReplicaDisk {
    pub directory: SimulatedDirectory,
    /// `Some`: the state machine commits each batch here.
    database: Option<Image>,
    /// That database also stores the library's records.
    pub has_records: bool,
    /// The replica has relied on this many commands being durable.
    pub promised: usize,
    /// A save has failed in the replica's last run.
    pub has_failed: bool,
}

impl ReplicaDisk {
    pub fn new(is_database: bool, has_records: bool) -> ReplicaDisk {
        let database = is_database.then(Image::default);
        ReplicaDisk {
            directory: SimulatedDirectory::default(),
            database,
            has_records: is_database && has_records,
            promised: 0,
            has_failed: false,
        }
    }

    pub fn is_database(&self) -> bool {
        self.database.is_some()
    }

    /// The last command in the database.
    pub fn committed(&self) -> Option<Position> {
        self.database.as_ref()?.state.last
    }

    /// What a restart would find now.
    pub fn state(&self) -> State {
        self.load(&mut SnapshotStore::new(self.directory.copy())).1.state
    }

    /// The same for release 0.7, which ignores early saves. So the log must be kept for that state.
    pub fn regular_state(&self) -> State {
        let mut directory = self.directory.copy();
        let _ = directory.remove(EARLY); // there may be none
        self.load(&mut SnapshotStore::new(directory)).1.state
    }

    /// See [`Image::rewritten`].
    pub fn rewritten(&self) -> u64 {
        self.load(&mut SnapshotStore::new(self.directory.copy())).1.rewritten
    }

    /// The states from which a replica could continue, the newest first.
    pub fn states(&self) -> Vec<State> {
        let mut store = SnapshotStore::new(self.directory.copy());
        let mut states = vec![self.load(&mut store).1.state];
        let mut read = |bookkeeping: &[u8], from: &mut dyn std::io::Read| {
            Image::read(bookkeeping, from).map(|read| states.push(read.state))
        };
        while store.load_older(&mut read).expect("the directory is readable").is_some() {}
        states
    }

    pub fn load(&self, store: &mut SnapshotStore<SimulatedDirectory>) -> (StoredState, Image) {
        let mut image = self.database.clone().unwrap_or_default();
        let stored = store.load(image.state.last, |bookkeeping, from| {
            Image::read(bookkeeping, from).map(|read| image = read)
        });
        let state = image.state;
        assert!(state.count >= self.promised, "{} commands were saved, but {state:?} is left", self.promised);
        (stored.expect("the directory is readable"), image)
    }

    pub fn commit(&mut self, image: impl FnOnce() -> Image) {
        if let Some(database) = &mut self.database {
            *database = image();
            self.promised = database.state.count;
        }
    }
}
