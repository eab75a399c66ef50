//! A member of the cluster inside a program.

mod shared;
mod waits;

pub use shared::SharedNode;

use super::fork::ProcessBound;
use super::hub::HubOwner;
use super::learner::Subscription;
use super::transfer::SharedSecrets;
use super::{Client, Config, Error, Failure, FailureKind, Learner, Position, Replica, StateMachine, lock};
use paxos_engine::conf::Conf;
use paxos_engine::conf::single_node::SingleNode;
use paxos_engine::disk::storage::Unopened;
use paxos_engine::logging as log;
use paxos_engine::reactor::{Reactor, ReactorOwner};
use std::fmt;
use std::path::{self, Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// An acceptor and a proposer in this process, and with them a replica, or a client and a learner.
///
/// A service needs nothing but its nodes. One thread runs all roles of a node, and another one writes
/// its log. Nodes and separate processes can share a cluster. The node runs until it is
/// [closed](Node::close), or until it and all its handles are dropped.
///
/// ```no_run
/// # use paxos_broadcast as paxos;
/// # struct Store;
/// # impl paxos::StateMachine for Store { fn apply(&mut self, _: &paxos::Value<'_>, _: &mut Vec<u8>) {} }
/// let node = paxos::Node::open(&paxos::Config::single_node(), 1, "data-1")?;
/// let store = node.replica(Store)?;
/// let reply = store.call(b"a command", std::time::Duration::from_secs(10))?;
/// # Ok::<(), paxos::Error>(())
/// ```
///
/// # In your process
///
/// These rules also hold for clients, learners and replicas without a node.
///
/// - **Callbacks** have the stack of `ulimit -s`, and at least 8 MiB. None runs after `close` has returned.
/// - **Fork.** Inherited handles fail in a child. The child holds the parent's ports until it exits or
///   execs.
/// - **Signals.** Callbacks, wakers and log handlers run with the signal mask of the thread that opened the
///   replica, node or client. Threads and processes that they start inherit it. At other times the
///   library's threads block signals, except between callbacks that follow each other closely.
/// - **Block signals before you open**, if you take them with `sigwait`, `ppoll` or a `signalfd`. Your
///   callbacks then have them blocked too, so unblock them in each child process that you start there.
/// - **A later block** in the opening thread is followed on Linux, within a quarter of a second, or a
///   second if you block all signals. That needs `/proc`, and a running callback keeps its mask until it
///   returns. While that thread waits in `sigsuspend`, or in `ppoll` with a mask, callbacks block every
///   signal that has a handler. After `setuid` the library cannot see such a `ppoll`, and callbacks block
///   all signals during a `sigwait`.
pub struct Node {
    hub: ProcessBound<Arc<HubOwner>>,
    config: Config,
    id: u16,
    directory: PathBuf,
    /// Those of the latest replica, whose state transfers use the keys too.
    secrets: Mutex<Option<SharedSecrets>>,
}

impl Node {
    /// Starts the acceptor and the proposer with this id. The acceptor keeps its log in `directory`,
    /// as `paxos acceptor --data` does, unless the configuration says `data none`. The node also keeps its
    /// configuration there, so commands such as `paxos status` take the directory in place of a file.
    ///
    /// # Errors
    /// [`Error::Configuration`] when the configuration lists no such acceptor, or the directory belongs
    /// to another one. [`Error::Ended`] when the directory is in use, or the system refuses a socket.
    pub fn open(config: &Config, id: u16, directory: impl AsRef<Path>) -> Result<Node, Error> {
        Node::try_open(config, id, directory).map_err(Failure::into_error)
    }

    /// Like [`Node::open`], but the error tells its [kind](Failure::kind).
    ///
    /// # Errors
    /// As [`Node::open`].
    pub fn try_open(config: &Config, id: u16, directory: impl AsRef<Path>) -> Result<Node, Failure> {
        // The program may change its working directory.
        let directory = directory.as_ref();
        let directory = &path::absolute(directory).unwrap_or_else(|_| directory.into());
        let single = SingleNode::of(&config.0, id, directory);
        let config = &Config(single.as_ref().map_or(&config.0, |single| &single.conf).anchored());
        let conf = &config.0;
        if !conf.is_acceptor(id) {
            let ids: Vec<_> = conf.acceptor_ids.iter().map(u16::to_string).collect();
            let sentence = format!(
                "{}: there is no node {id}; use one of the ids {}",
                conf.path.display(),
                ids.join(", ")
            );
            return Err(Failure::new(FailureKind::Configuration, sentence));
        }
        let mut reactor = Reactor::open(id, ReactorOwner::Embedder).map_err(Failure::of_start)?;
        let own = directory.to_path_buf();
        let data = move |conf: &Conf| conf.data.is_some().then(|| own.clone());
        let start = reactor.recover(conf, Box::new(data)).map_err(|Unopened { sentence, for_good }| {
            Failure::new(if for_good { FailureKind::Configuration } else { FailureKind::Storage }, sentence)
        })?;
        single.iter().try_for_each(SingleNode::provide_key).map_err(|error| {
            let sentence = format!("{}: cannot store the node's key: {error}", directory.display());
            Failure::new(FailureKind::Storage, sentence)
        })?;
        reactor.start_members(start).map_err(Failure::of_start)?;
        if let Err(error) = single.iter().try_for_each(SingleNode::publish) {
            log::info!(
                target: "paxos",
                "the node cannot leave its key for other programs of this user ({error}), so they must load \
                 their configuration from {}",
                directory.display()
            );
        }
        let hub = ProcessBound::new(HubOwner::start(&format!("node {id}"), reactor)?);
        Ok(Node { hub, config: config.clone(), id, directory: directory.into(), secrets: Mutex::default() })
    }

    /// Starts the node's replica, with its snapshots in `replica` within the node's directory. It takes
    /// the places of the node's client and learner. See [`Replica::open`].
    ///
    /// # Errors
    /// As [`Replica::open`], and when the node has ended, or has a replica, a client or a learner.
    pub fn replica<M: StateMachine>(&self, machine: M) -> Result<Replica<M>, Error> {
        self.try_replica(machine).map_err(Failure::into_error)
    }

    /// Like [`Node::replica`], but the error tells its [kind](Failure::kind).
    ///
    /// # Errors
    /// As [`Node::replica`].
    pub fn try_replica<M: StateMachine>(&self, machine: M) -> Result<Replica<M>, Failure> {
        let directory = self.directory.join("replica");
        let replica = Replica::start(Some(self.hub()?), &self.config, self.id, &directory, machine)?;
        *lock(&self.secrets) = replica.secrets();
        Ok(replica)
    }

    /// Starts the node's client. See [`Client::open`].
    ///
    /// # Errors
    /// When the node has ended, or has a client or a replica.
    pub fn client(&self) -> Result<Client, Error> {
        Client::refuse_reserved(self.id)
            .and_then(|()| Client::join(self.hub()?, &self.config))
            .map_err(Failure::into_error)
    }

    /// Starts the node's learner, which gets all values from this position on. See [`Learner::open`].
    ///
    /// # Errors
    /// When the node has ended, or has a learner or a replica.
    pub fn learner(&self, from: Position) -> Result<Learner, Error> {
        let joined = self.hub().and_then(|hub| Subscription::join(hub, &self.config, Some(from)));
        joined.map(Learner::of).map_err(Failure::into_error)
    }

    /// Lists and changes the nodes of this node's cluster.
    pub fn members(&self) -> super::Members {
        super::Members::new(&self.config)
    }

    /// Whether this node leads at the moment. Every node takes calls, but the leader's are quickest.
    /// Within a [non-blocking](StateMachine::is_nonblocking) `apply` it may say false.
    pub fn is_leader(&self) -> bool {
        self.hub().is_ok_and(|hub| hub.lock().reactor.as_ref().is_ok_and(|reactor| reactor.is_leader()))
    }

    /// Whether the cluster has grown beyond this node's configuration, which could therefore begin a second
    /// log after the loss of the node's volume. The node also logs a warning then. Add the ids of the first
    /// nodes to the configuration, as in `.set("founders", "1")`.
    pub fn could_found_again(&self) -> bool {
        self.hub()
            .is_ok_and(|hub| hub.lock().reactor.as_ref().is_ok_and(|reactor| reactor.could_found_again()))
    }

    /// Why the node has ended, if it has. Its handles end with it.
    pub fn failure(&self) -> Option<Failure> {
        self.hub
            .get()
            .map_or_else(Some, |hub| hub.refuse_reentry().ok().and_then(|()| hub.lock().running().err()))
    }

    /// Reads the key file again, for all roles of the node.
    ///
    /// # Errors
    /// [`Error::Configuration`] when the file is wrong. The keys from before stay in use.
    pub fn reload_keys(&self) -> Result<(), Error> {
        self.hub.get().map_err(Failure::into_error)?.reload_keys()?;
        lock(&self.secrets)
            .iter()
            .try_for_each(|secrets| lock(secrets).reload())
            .map_err(Error::Configuration)
    }

    /// Lets the busy node poll for up to this long before it sleeps, for all its roles. That speeds up durable
    /// calls, but can take a whole core, and can slow volatile calls down. Try 300 µs. Zero turns it off, which is
    /// the default. The setting is never stored.
    ///
    /// The node spins only while its packets come less than 2 ms apart. It pauses for a second when other
    /// programs keep its processor busy.
    ///
    /// # Errors
    /// [`Error::Configuration`] when the time is longer than 1 ms. The earlier time stays in use.
    pub fn set_spin(&self, time: Duration) -> Result<(), Error> {
        self.hub.get().map_err(Failure::into_error)?.set_spin(time)
    }

    /// Hands the lead over, ends all roles, and releases the ports and the log. Close a replica first,
    /// so that the cluster hears of its last snapshot. Within a non-blocking `apply` it may do nothing.
    pub fn close(&self) {
        if let Ok(hub) = self.hub() {
            hub.close();
        }
    }

    fn hub(&self) -> Result<&Arc<HubOwner>, Failure> {
        let hub = self.hub.get()?;
        hub.refuse_reentry().map_err(|error| Failure::new(FailureKind::StateMachine, error.to_string()))?;
        Ok(hub)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id).finish_non_exhaustive()
    }
}
