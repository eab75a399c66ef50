//! Serves a replica's state to its peers, and fetches theirs. Each transfer has a thread.

use super::mailbox::{Mailbox, Message};
use super::shared::Shared;
use crate::embed::learner::Subscription;
use crate::embed::machine::callback;
use crate::embed::transfer::{self, Download, Secrets, Server, SharedSecrets, Uploads};
use crate::embed::{Config, Failure, FailureKind, lock, spawn};
use paxos_engine::logging as log;
use paxos_engine::signals::{ProgramCode, ProgramStream};
use paxos_engine::status::pulse::SharedPulse;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often to try a port that another program has.
const RETRY: Duration = Duration::from_secs(1);

pub struct Peers {
    mailbox: Mailbox,
    pub secrets: SharedSecrets,
    server: Option<Server>,
    /// Its threads may wait for the replica's thread, so the queue of messages must be dropped first.
    uploads: Uploads,
    /// The incarnation and the address of the learner for which the server listens.
    serves: Option<(u64, SocketAddr)>,
    /// When to try again to listen there.
    retry_at: Option<Instant>,
    pulse: Arc<SharedPulse>,
    /// The peer that was asked last.
    asked: Option<SocketAddr>,
    /// The connection to it. Shutting it down ends the transfer's thread.
    pub connection: Option<TcpStream>,
    restoring: Option<JoinHandle<()>>,
    /// Why each peer has supplied no state.
    pub refusals: BTreeMap<SocketAddr, String>,
}

impl Peers {
    pub fn new(config: &Config, mailbox: Mailbox, pulse: Arc<SharedPulse>) -> Result<Peers, Failure> {
        Ok(Peers {
            mailbox,
            secrets: Arc::new(Mutex::new(secrets(config)?)),
            server: None,
            uploads: Uploads::default(),
            serves: None,
            retry_at: None,
            pulse,
            asked: None,
            connection: None,
            restoring: None,
            refusals: BTreeMap::new(),
        })
    }

    /// Listens at the address from which the learner's packets come. A new learner, a migration or
    /// the host's network may have changed it.
    pub fn serve(&mut self, learner: &Subscription) -> Result<(), Failure> {
        let Some(address) = learner.address() else { return Ok(()) };
        let serves = (learner.incarnation(), address);
        if self.serves.replace(serves) == Some(serves) {
            if self.retry_at.is_some_and(|at| Instant::now() >= at) {
                self.listen(address);
            }
            return Ok(());
        }
        self.server = None;
        match secrets(&learner.config()) {
            Ok(secrets) => *lock(&self.secrets) = secrets,
            Err(failure) => {
                log::error!(target: "paxos", "{failure}; state transfers keep using the previous keys")
            }
        }
        self.listen(address);
        Ok(())
    }

    fn listen(&mut self, address: SocketAddr) {
        let mailbox = self.mailbox.clone();
        let snapshot = move || {
            let (asker, answer) = mpsc::channel();
            mailbox.send(Message::Asked(asker));
            answer.recv().ok().map(|(head, state)| (head.into(), state))
        };
        let started = TcpListener::bind(address)
            .and_then(|listener| Server::start(listener, Arc::clone(&self.secrets), &self.uploads, snapshot));
        let error = started.as_ref().err().map(|error| {
            format!("cannot listen on TCP port {} of {}: {error}", address.port(), address.ip())
        });
        (self.server, self.retry_at) = (started.ok(), error.is_some().then(|| Instant::now() + RETRY));
        let earlier = std::mem::replace(&mut self.pulse.lock().transfer_error, error.clone());
        match error {
            _ if error == earlier => {}
            Some(error) => log::warn!(
                target: "paxos",
                "{error}. New replicas and backups get no state from this replica until that port is free; trying again"
            ),
            None => log::info!(target: "paxos", "this replica now serves state transfers at {address}"),
        }
    }

    /// [`Message::Offered`] or [`Message::Transferred`] follows.
    pub fn fetch(&mut self, peer: SocketAddr, timeout: Duration) -> Result<(), Failure> {
        self.asked = Some(peer);
        let (mailbox, secrets) = (self.mailbox.clone(), lock(&self.secrets).clone());
        let fetch = move || {
            let download = transfer::connect(peer).and_then(|stream| {
                mailbox.send(Message::Connected(stream.try_clone()?));
                transfer::fetch(stream, &secrets, timeout)
            });
            mailbox.send(match download {
                Ok(download) => Message::Offered(Box::new(download)),
                Err(error) => Message::Transferred(Err(error)),
            });
        };
        spawn("fetch", fetch).map(drop)
    }

    /// [`Message::Transferred`] follows, or [`Message::RestoreFailed`].
    pub fn restore(&mut self, download: Download, shared: Arc<Shared>) -> Result<(), Failure> {
        if let Some(peer) = self.asked {
            log::info!(target: "paxos", "loading the state of the replica at {peer}");
        }
        let restore = move || {
            let restored = restore(download, &shared);
            shared.mailbox.send(restored.map_or_else(Message::RestoreFailed, Message::Transferred));
        };
        self.restoring = Some(spawn("restore", restore)?);
        Ok(())
    }

    /// Ends the transfer, and notes its result in case the search fails.
    pub fn finish(&mut self, result: &io::Result<()>) {
        self.disconnect();
        let Some(peer) = self.asked.take() else { return };
        let (level, reason) = match result {
            Ok(()) => (log::Level::Trace, "its state is too old".into()),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                (log::Level::Debug, "no replica accepts TCP connections there".into())
            }
            // It is no cause for alarm if a peer runs another service, is busy, or still lacks the state too.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::ResourceBusy | ErrorKind::NotFound
                ) =>
            {
                (log::Level::Info, error.to_string())
            }
            Err(error) => (log::Level::Warn, error.to_string()),
        };
        if result.is_err() && self.refusals.get(&peer) != Some(&reason) {
            log::log!(target: "paxos", level, "could not fetch the state of the replica at {peer}: {reason}");
        }
        self.refusals.insert(peer, reason);
    }

    fn disconnect(&mut self) {
        if let Some(connection) = self.connection.take() {
            let _ = connection.shutdown(Shutdown::Both); // the peer may have closed it
        }
        if let Some(thread) = self.restoring.take() {
            let _ = thread.join(); // it catches its panics
        }
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        self.disconnect();
    }
}

/// The outer error ends the replica. After the inner one it asks another peer.
fn restore(mut download: Download, shared: &Shared) -> Result<io::Result<()>, Failure> {
    let (mut state, position) = (shared.machine.lock(), download.position);
    state.is_whole = false;
    let _code = ProgramCode::enter();
    let loaded = callback::run("restore", || {
        let bookkeeping = std::mem::take(&mut download.bookkeeping);
        state.service.restore(&bookkeeping, &mut ProgramStream::enter(&mut download))?;
        download.finish()?;
        state.service.restored(position);
        Ok(())
    })?;
    if loaded.is_ok() {
        callback::end_batch(&mut state.service)?;
        shared.events.restore(state.service.events(), false);
        state.is_whole = true;
    }
    Ok(loaded)
}

fn secrets(config: &Config) -> Result<Secrets, Failure> {
    Secrets::of(&config.0).map_err(|sentence| Failure::new(FailureKind::Configuration, sentence))
}
