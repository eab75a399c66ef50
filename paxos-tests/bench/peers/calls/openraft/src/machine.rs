//! The common state machine behind openraft's traits. Its snapshots stay in memory.

use crate::Types;
use futures_util::{Stream, TryStreamExt};
use member::{Machine, Reply};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, RaftSnapshotBuilder, Snapshot, StoredMembership};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Clone, Default)]
pub struct Store(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    machine: Machine,
    applied: SnapshotMetaOf<Types>,
    snapshot: Option<SnapshotOf<Types, Machine>>,
}

impl Store {
    pub fn machine(&self) -> Machine {
        self.state().machine
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    type SnapshotData = Machine;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Machine>> {
        let mut state = self.state();
        let snapshot = Snapshot { meta: state.applied.clone(), snapshot: state.machine };
        Ok(state.snapshot.insert(snapshot).clone())
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotData = Machine;
    type SnapshotBuilder = Store;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = self.state().applied.clone();
        Ok((applied.last_log_id, applied.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = self.state();
            state.applied.last_log_id = Some(entry.log_id);
            let mut reply = Reply::default();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => reply = state.machine.apply(&command.0),
                EntryPayload::Membership(members) => {
                    state.applied.last_membership = StoredMembership::new(Some(entry.log_id), members);
                }
            }
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Store {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, machine: Machine) -> io::Result<()> {
        let snapshot = Some(Snapshot { meta: meta.clone(), snapshot: machine });
        *self.state() = State { machine, applied: meta.clone(), snapshot };
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Machine>>> {
        Ok(self.state().snapshot.clone())
    }
}
