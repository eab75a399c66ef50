//! A node with a replica, whose state machine replies with the number of each command in its session.

use crate::embed::calls::PendingCall;
use crate::embed::hub::HubOwner;
use crate::embed::replica::handle::Handle;
use crate::embed::{Binding, Failure, FailureKind, Hosted, StateMachine, Value};
use crate::stand_ins::Config;
use crate::sync;
use paxos_engine::reactor::{Conf, Reactor, ReactorOwner};
use shuttle::thread::{self, ThreadId};
use std::cell::Cell;
use std::io;
use std::sync::Arc;

/// `apply` blocks on this command while [`IS_BLOCKED`] holds.
pub const SLOW: &[u8] = b"slow";

/// The state machines that the library treats differently.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Plain,
    Nonblocking,
    /// As in C.
    Callbacks,
    /// It has `on_batch_end`.
    Database,
}

std::thread_local! {
    pub static KIND: Cell<Kind> = const { Cell::new(Kind::Plain) };
    pub static IS_BLOCKED: Cell<bool> = const { Cell::new(false) };
    /// The number of the last command whose effect is complete.
    pub static COMMITTED: Cell<u64> = const { Cell::new(0) };
    pub static REPLICA_THREAD: Cell<Option<ThreadId>> = const { Cell::new(None) };
}

pub struct Service {
    pub replica: Handle,
    node: Arc<HubOwner>,
}

pub struct Machine {
    applied: u64,
}

pub type Call = PendingCall<Machine, Vec<u8>>;

impl Service {
    pub fn start(kind: Kind, has_group_commit: bool) -> Arc<Service> {
        sync::reset();
        KIND.set(kind);
        COMMITTED.set(0);
        let reactor = Reactor::open(1, ReactorOwner::Embedder).expect("it needs no system");
        let node = HubOwner::start("node", reactor).expect("it needs no system");
        let config = Config(Conf { keep: u64::MAX, is_durable: has_group_commit });
        let replica = Handle::open(Some(&node), &config, 1, "".as_ref(), Hosted::new(Machine { applied: 0 }));
        Arc::new(Service { replica: replica.expect("it needs no system"), node })
    }

    pub fn call(&self) -> Call {
        self.replica.call(None, b"x")
    }

    /// Ends the threads, and returns how many commands were submitted.
    pub fn stop(&self) -> u64 {
        let progress =
            self.node.lock().running().expect("the node runs").client().map(|client| client.progress());
        self.replica.close().expect("there is nothing to save");
        // The replica's thread catches panics, also those of the assertions here.
        assert_eq!(self.replica.shared.failure.get().map(Failure::kind), Some(FailureKind::Closed));
        self.node.close();
        progress.expect("the client runs").offered
    }
}

impl StateMachine for Machine {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        while command.bytes == SLOW && IS_BLOCKED.get() {
            sync::pause();
        }
        assert_eq!(command.sequence, self.applied, "each command is applied once");
        self.applied += 1;
        reply.extend(self.applied.to_be_bytes());
        if KIND.get() != Kind::Database {
            COMMITTED.set(self.applied);
        }
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        if KIND.get() != Kind::Database {
            return Err(io::ErrorKind::Unsupported.into());
        }
        thread::yield_now();
        COMMITTED.set(self.applied);
        Ok(())
    }

    fn is_nonblocking(&self) -> bool {
        KIND.get() == Kind::Nonblocking
    }

    fn language_binding(&self) -> Binding {
        Binding {
            run_thread: |work| {
                REPLICA_THREAD.set(Some(thread::current().id()));
                work();
            },
            has_callbacks: KIND.get() == Kind::Callbacks,
            // Without a name, the replica does not look for a peer first.
            ..Binding::direct(None)
        }
    }
}
