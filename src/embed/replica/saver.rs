//! Loads a replica's snapshot, and writes new ones in a thread of their own.

use super::worker::{Event, Mailbox};
use super::{Snapshot, StateMachine};
use crate::embed::directory::SnapshotDirectory;
use crate::embed::{Failure, FailureKind, Position, spawn};
use paxos_core::replica::store::{SnapshotStore, StoredState};
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;

pub struct Saver {
    pub path: PathBuf,
    /// What was wrong with the snapshots at the start.
    pub damage: Vec<String>,
    /// `None` ends the thread.
    jobs: Sender<Option<(Position, Snapshot)>>,
    thread: Option<JoinHandle<()>>,
}

impl Saver {
    /// Locks the directory, and restores the state machine from it.
    pub fn open(
        path: &Path,
        machine: &mut impl StateMachine,
        mailbox: Mailbox,
    ) -> Result<(Saver, StoredState), Failure> {
        let failed = |error| Failure::new(FailureKind::Storage, format!("{}: {error}", path.display()));
        let mut store = SnapshotStore::new(SnapshotDirectory::lock(path).map_err(failed)?);
        let stored = store.load(machine.position(), |from| machine.restore(from)).map_err(failed)?;
        let damage: Vec<String> = store.damage().collect();
        for damage in &damage {
            log::warn!(target: "paxos", "{}: {damage}; the replica starts without that file", path.display());
        }
        let (jobs, queue) = mpsc::channel();
        let thread = spawn("snapshot", move || {
            while let Ok(Some((position, snapshot))) = queue.recv() {
                mailbox.send(Event::Written(store.save(position, |to| write(snapshot, to))));
            }
        })?;
        Ok((Saver { path: path.into(), damage, jobs, thread: Some(thread) }, stored))
    }

    /// [`Event::Written`] follows.
    pub fn write(&self, position: Position, snapshot: Snapshot) {
        self.jobs.send(Some((position, snapshot))).expect("the thread runs until this is dropped");
    }
}

impl Drop for Saver {
    fn drop(&mut self) {
        let _ = self.jobs.send(None);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // which releases the directory
        }
    }
}

fn write(snapshot: Snapshot, to: &mut dyn Write) -> io::Result<()> {
    let written = panic::catch_unwind(AssertUnwindSafe(|| snapshot(to)));
    written.unwrap_or_else(|_| Err(io::Error::other("the snapshot's closure panicked")))
}
