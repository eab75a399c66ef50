//! The program's state machine, and the lock around it.

use crate::embed::{Position, Recorded, Shape, Value, typed};
use parking_lot::{Mutex, MutexGuard};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_core::replica::envelope::Envelope;
use paxos_core::replica::events::Emission;
use paxos_core::replica::service::{CommandRules, FIRST_VERSION, Machine};
use paxos_core::replica::snapshot::SnapshotHead;
use paxos_core::replica::{Service, Timers};
use std::borrow::Cow;
use std::io::{self, Read, Write};
use std::ops::{Deref, DerefMut, RangeInclusive};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// What a service does with the values of the cluster.
///
/// All replicas apply the same commands in the same order. So `apply` must depend on nothing but the
/// state and the command: not on the host's clock, on random numbers, or on the order of a hash map.
/// [`StateMachine::timers`] supplies a time that is the same everywhere.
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
    ///
    /// For timers, request ids and versions, such a state machine also needs [`StateMachine::store_record`].
    fn position(&self) -> Option<Position> {
        None
    }

    /// Lets a database keep the library's timers, replies and version. It runs after every value, and after
    /// `restore`. Append the record to the earlier ones, or drop those if it `replaces` them. Store the position,
    /// and commit. No other method may commit, so that a crash keeps all of a value's effects or none.
    fn store_record(&mut self, _position: Position, _record: &[u8], _replaces: bool) {}

    /// Returns the stored records, joined in their order, or no bytes in a new database. It runs once, at the
    /// start. `Some` turns [`StateMachine::store_record`] on.
    fn load_records(&mut self) -> Option<Vec<u8>> {
        None
    }

    /// Names the service, with up to 32 ASCII letters, digits, `-`, `_` or `.`. Services with different names
    /// can share one order, and never a state. Each gets all commands. It needs protocol level 3.
    fn service_name(&self) -> Option<&str> {
        None
    }

    /// The versions of the service that this code can apply. Add one whenever `apply`, `on_timer` or the
    /// format of snapshots changes, and keep the former behaviour until [`super::Replica::upgrade`] has
    /// switched the service. A new service begins with the lowest.
    fn service_versions(&self) -> RangeInclusive<u32> {
        FIRST_VERSION..=FIRST_VERSION
    }

    /// Tells the active version: at the start, around each `restore`, and after an upgrade. Keep it in a field
    /// for the other methods, and change nothing else.
    fn set_service_version(&mut self, _version: u32) {}

    /// The service switches to this version, and may convert its state. This runs once, at the same place in the
    /// order on every replica, before [`StateMachine::set_service_version`].
    fn on_upgrade(&mut self, _version: u32) {}

    /// An empty replica of an unnamed service prefers the state of a peer whose state machine has the same type.
    #[doc(hidden)]
    fn machine_type_name(&self) -> Option<&str> {
        Some(std::any::type_name::<Self>())
    }

    /// Turns on cluster time and timers: return a field of the state machine, always the same. The
    /// library saves and restores that field, so `snapshot` and `restore` leave it out.
    fn timers(&mut self) -> Option<&mut Timers> {
        None
    }

    /// A timer has fired. Like `apply`, this runs at the same place in the order on every replica.
    fn on_timer(&mut self, _key: &[u8]) {}

    /// A hash of the state, which must be equal wherever the states are. Replicas compare it about once
    /// a second, and one that differs from a majority stops. It should take little time.
    fn digest(&self) -> Option<u64> {
        None
    }

    /// Copies the state, so that another thread computes the digest. `None`: ask [`StateMachine::digest`].
    #[doc(hidden)]
    fn digest_job(&self) -> Option<DigestJob> {
        None
    }

    /// Once a shape is recorded, only digests of the same scheme are compared. The scheme may change only in
    /// [`StateMachine::set_recorded_shape`].
    #[doc(hidden)]
    fn digest_scheme(&self) -> u64 {
        0
    }

    /// `Some`: this is a typed service, whose commands and replies have the common JSON format.
    #[doc(hidden)]
    fn command_shape(&self) -> Option<Arc<Shape>> {
        None
    }

    /// Applies a typed command that a door has judged, without the program's validators.
    #[doc(hidden)]
    fn apply_judged(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.apply(command, reply);
    }

    /// Tells a typed service the active version's shape, before each `restore` and whenever it changes.
    #[doc(hidden)]
    fn set_recorded_shape(&mut self, _recorded: Recorded<'_>) -> Result<(), String> {
        Ok(())
    }

    /// `Some`: this typed service emits events, and replicas keep this many bytes of them.
    #[doc(hidden)]
    fn event_bytes_kept(&self) -> Option<usize> {
        None
    }

    /// Returns the events since the last call. The first call comes before any command.
    #[doc(hidden)]
    fn take_emitted(&mut self) -> Vec<Emission> {
        Vec::new()
    }

    /// Surrounds each run of commands, so that a binding takes its interpreter's lock only once.
    #[doc(hidden)]
    fn run_batch(batch: &mut dyn FnMut())
    where
        Self: Sized,
    {
        batch();
    }

    /// Surrounds all work of the replica's thread, so that a binding registers that thread only once.
    #[doc(hidden)]
    fn run_thread(work: impl FnOnce() + Send)
    where
        Self: Sized,
    {
        work();
    }

    /// Whether the wakers of calls run a program's callbacks. Then only the replica's thread hands out replies,
    /// each before the next command, so that the callbacks neither overlap nor pass each other.
    #[doc(hidden)]
    fn has_callbacks() -> bool
    where
        Self: Sized,
    {
        false
    }

    /// Whether `apply`, `on_timer` and `digest` never wait, and may run in any thread. A [node](crate::Node)
    /// then runs them in its reactor, which makes calls quicker. While they run, the node does not vote.
    /// They must not use the node or its client, which return [`crate::Error::Reentrant`].
    fn is_nonblocking(&self) -> bool {
        false
    }
}

/// Writes a state to a snapshot.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// Computes the digest of a copy of a state. It fails if the state cannot be encoded.
pub type DigestJob = Box<dyn FnOnce() -> io::Result<u64> + Send>;

impl<'a> Value<'a> {
    /// What a state machine would get of this value. A replica wraps a command that has a request id or
    /// a time stamp, and [`Value::bytes`] of a plain learner shows that. `None`: it only tells the time,
    /// or the shape of a typed service.
    ///
    /// A learner sees every try of a command with a request id, also those that replicas skip.
    /// [`Codec::json_of`](crate::Codec::json_of) makes a binary command readable.
    pub fn command(&self) -> Option<&'a [u8]> {
        match Envelope::open(self.session, self.sequence, self.bytes) {
            Some(envelope) => envelope.tick.is_none().then_some(envelope.command),
            None => Some(self.bytes),
        }
    }
}

/// A program's state machine as the core sees it.
pub struct Hosted<M>(pub M);

impl<M: StateMachine> Machine for Hosted<M> {
    #[inline]
    fn apply(&mut self, origin: &ValueOrigin, bytes: &[u8], reply: &mut Vec<u8>) {
        let ValueOrigin { position, client, session, sequence } = *origin;
        self.0.apply(&Value { position, client, session, sequence, bytes }, reply);
    }

    fn apply_judged(&mut self, origin: &ValueOrigin, bytes: &[u8], reply: &mut Vec<u8>) {
        let ValueOrigin { position, client, session, sequence } = *origin;
        self.0.apply_judged(&Value { position, client, session, sequence, bytes }, reply);
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.0.timers()
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.0.on_timer(key);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.0.restore(from)
    }

    fn position(&self) -> Option<Position> {
        self.0.position()
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        self.0.load_records()
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        self.0.store_record(position, record, replaces);
    }

    fn service_name(&self) -> Option<&str> {
        self.0.service_name()
    }

    fn type_name(&self) -> Option<&str> {
        self.0.machine_type_name()
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        self.0.service_versions()
    }

    fn set_service_version(&mut self, version: u32) {
        self.0.set_service_version(version);
    }

    fn on_upgrade(&mut self, version: u32) {
        self.0.on_upgrade(version);
    }

    #[inline]
    fn event_bytes_kept(&self) -> Option<usize> {
        self.0.event_bytes_kept()
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        self.0.take_emitted()
    }

    fn shape(&self) -> Option<Arc<[u8]>> {
        self.0.command_shape().map(|shape| shape.text().as_bytes().into())
    }

    fn types_hash(&self) -> Option<u64> {
        self.0.command_shape().map(|shape| shape.types_hash())
    }

    fn base_form(command: &[u8]) -> Cow<'_, [u8]> {
        typed::Codec::json_of(command)
    }

    fn adopt_shape(&mut self, recorded: Option<&[u8]>) -> Result<Option<Box<dyn CommandRules>>, String> {
        typed::adopt(&mut self.0, recorded)
    }
}

/// A mutex that knows its holder, so that a nested use of the replica fails instead of deadlocking.
/// It is eventually fair, so readers cannot starve the commands.
pub struct MachineLock<M> {
    /// A reader's panic changes nothing, and writers maintain `is_whole`.
    state: AssertUnwindSafe<Mutex<MachineState<M>>>,
    /// See [`this_thread`]; 0 for nobody. A thread only asks whether it wrote this itself, so any order will do.
    holder: AtomicUsize,
}

pub struct MachineState<M> {
    pub service: Service<Hosted<M>>,
    /// False after a failed `restore` or `apply`. Nobody may see half a state.
    pub is_whole: bool,
}

pub struct MachineGuard<'a, M> {
    state: MutexGuard<'a, MachineState<M>>,
    holder: &'a AtomicUsize,
}

impl<M> MachineState<M> {
    pub fn machine(&self) -> &M {
        &self.service.machine.0
    }
}

impl<M: StateMachine> MachineState<M> {
    /// The rest of a snapshot that is taken now, after the command at this position.
    pub fn head(&mut self, position: Position) -> SnapshotHead {
        SnapshotHead { position, bookkeeping: self.service.bookkeeping() }
    }

    /// Runs a read, in which timers count from the `present` cluster time.
    pub fn look<T>(&mut self, present: impl FnOnce() -> Option<Nanos>, look: impl FnOnce(&M) -> T) -> T {
        /// Also after a panic, because the next digest must not depend on the read.
        struct Reset<'a, M: StateMachine>(&'a mut MachineState<M>);
        impl<M: StateMachine> Drop for Reset<'_, M> {
            fn drop(&mut self) {
                self.0.service.set_present(None);
            }
        }
        if self.service.machine.timers().is_some() {
            self.service.set_present(present());
        }
        look(Reset(self).0.machine())
    }
}

impl<M> MachineLock<M> {
    pub fn new(service: Service<Hosted<M>>) -> MachineLock<M> {
        MachineLock {
            state: AssertUnwindSafe(Mutex::new(MachineState { service, is_whole: true })),
            holder: AtomicUsize::new(0),
        }
    }

    pub fn lock(&self) -> MachineGuard<'_, M> {
        self.guard(self.state.lock())
    }

    pub fn lock_within(&self, timeout: Duration) -> Option<MachineGuard<'_, M>> {
        self.state.try_lock_for(timeout).map(|state| self.guard(state))
    }

    /// Like [`MachineLock::lock`], if nobody holds it and the state is whole.
    pub fn try_lock(&self) -> Option<MachineGuard<'_, M>> {
        let state = self.state.try_lock()?;
        state.is_whole.then(|| self.guard(state))
    }

    fn guard<'a>(&'a self, state: MutexGuard<'a, MachineState<M>>) -> MachineGuard<'a, M> {
        self.holder.store(this_thread(), Relaxed);
        MachineGuard { state, holder: &self.holder }
    }

    pub fn is_held_here(&self) -> bool {
        self.holder.load(Relaxed) == this_thread()
    }
}

/// A number that no other running thread has.
#[inline]
fn this_thread() -> usize {
    thread_local!(static MARK: u8 = const { 0 });
    MARK.with(|mark| std::ptr::from_ref(mark).addr())
}

impl<M> Drop for MachineGuard<'_, M> {
    fn drop(&mut self) {
        self.holder.store(0, Relaxed);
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
