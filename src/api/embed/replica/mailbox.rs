//! How other threads reach the replica's thread.

use crate::embed::sync::mpsc::{self, Receiver, Sender};
use crate::embed::sync::{Mutex, lock};
use crate::embed::transfer::Download;
use crate::embed::{ComparisonJob, Error, Failure, Snapshot};
use paxos_replica::service::PendingHead;
use paxos_replica::{StateDigests, UpgradeRefusal};
use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::task::Waker;

/// The thread that sends a state to a peer.
pub type Asker = Sender<(PendingHead, Snapshot)>;

/// What other threads tell the replica's thread.
pub enum Message {
    Close,
    Save(Sender<Result<(), Error>>),
    /// See [`paxos_replica::Replica::request_early_save`].
    SaveEarly(Sender<Result<(), Error>>),
    /// See [`paxos_replica::Replica::upgrade`].
    Upgrade(u32, Sender<Result<bool, UpgradeRefusal>>),
    ReloadKeys(Sender<Result<(), Error>>),
    /// The client has a new spin time, which the learner should have too.
    SpinChanged,
    Written(io::Result<u64>),
    /// The state was copied for a digest, which the saver should compute.
    Copied(ComparisonJob),
    Digested(Option<StateDigests>),
    /// A peer wants the state.
    Asked(Asker),
    Connected(TcpStream),
    Offered(Box<Download>),
    Transferred(io::Result<()>),
    /// The state machine has failed while it took a peer's state.
    RestoreFailed(Failure),
}

#[derive(Clone)]
pub struct Mailbox {
    messages: Sender<Message>,
    /// That of the present learner, for which the thread waits.
    bell: Arc<Mutex<Option<Waker>>>,
}

impl Mailbox {
    pub fn new() -> (Mailbox, Receiver<Message>) {
        let (messages, receiver) = mpsc::channel();
        (Mailbox { messages, bell: Arc::default() }, receiver)
    }

    pub fn set_bell(&self, bell: Waker) {
        *lock(&self.bell) = Some(bell);
    }

    /// Drops the message if the thread has ended.
    pub fn send(&self, message: Message) {
        let _ = self.messages.send(message);
        self.wake();
    }

    pub fn wake(&self) {
        lock(&self.bell).iter().for_each(Waker::wake_by_ref);
    }
}
