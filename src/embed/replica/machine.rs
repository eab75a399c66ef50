//! The program's state machine, and the lock around it.

use crate::embed::{Position, Value, lock};
use std::io::{self, Read, Write};
use std::ops::{Deref, DerefMut};
use std::sync::{Mutex, MutexGuard};
use std::thread::{self, ThreadId};

/// What a service does with the values of the cluster.
///
/// All replicas apply the same commands in the same order. So `apply` must depend on nothing but the
/// state and the command: not on the time, on random numbers, or on the order of a hash map.
pub trait StateMachine: Send + 'static {
    /// Applies the next command. `reply` is empty. What is put there is what [`super::Replica::call`] returns
    /// in the process that has submitted the command.
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>);

    /// Returns a view of the state as it is now, for a snapshot. Another thread writes it while `apply`
    /// goes on, so this should take little time. `None`: no snapshot now.
    ///
    /// A new replica asks at its start, to learn whether the acceptors should keep the log for it.
    fn snapshot(&self) -> Option<Snapshot> {
        None
    }

    /// Puts the state of a snapshot in the place of this one.
    ///
    /// # Errors
    /// When the bytes cannot be read, or are no state.
    fn restore(&mut self, _from: &mut dyn Read) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The position of the last command that this state holds. Only a state machine that keeps it
    /// itself, as a database does in the transaction of the command, has an answer. It needs no
    /// snapshots to go on after a restart. The position must be durable: acceptors trim up to it.
    fn position(&self) -> Option<Position> {
        None
    }

    /// Whether `apply` and `snapshot` never wait, and may run in any thread. This only permits the
    /// library to run them elsewhere. At present it runs both in the replica's thread.
    fn is_nonblocking(&self) -> bool {
        false
    }
}

/// Writes a state to a snapshot.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A mutex that knows its holder, so that a nested use of the replica fails instead of deadlocking.
pub struct MachineLock<M> {
    state: Mutex<MachineState<M>>,
    holder: Mutex<Option<ThreadId>>,
}

pub struct MachineState<M> {
    pub machine: M,
    /// False after a failed `restore` or `apply`. Nobody may see half a state.
    pub is_whole: bool,
}

pub struct MachineGuard<'a, M> {
    state: MutexGuard<'a, MachineState<M>>,
    holder: &'a Mutex<Option<ThreadId>>,
}

impl<M> MachineLock<M> {
    pub fn new(machine: M) -> MachineLock<M> {
        MachineLock { state: Mutex::new(MachineState { machine, is_whole: true }), holder: Mutex::new(None) }
    }

    /// Ignores poisoning: a reader's panic changes nothing, and writers maintain `is_whole`.
    pub fn lock(&self) -> MachineGuard<'_, M> {
        let state = lock(&self.state);
        *lock(&self.holder) = Some(thread::current().id());
        MachineGuard { state, holder: &self.holder }
    }

    pub fn is_held_here(&self) -> bool {
        lock(&self.holder).is_some_and(|holder| holder == thread::current().id())
    }
}

impl<M> Drop for MachineGuard<'_, M> {
    fn drop(&mut self) {
        *lock(self.holder) = None;
    }
}

impl<M> Deref for MachineGuard<'_, M> {
    type Target = MachineState<M>;

    fn deref(&self) -> &MachineState<M> {
        &self.state
    }
}

impl<M> DerefMut for MachineGuard<'_, M> {
    fn deref_mut(&mut self) -> &mut MachineState<M> {
        &mut self.state
    }
}
