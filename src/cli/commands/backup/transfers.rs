//! Fetches the states of replicas, each in a thread of its own, while the log is being copied.

use paxos_admin::procedures::backup::contents::{pack_state, service_of};
use paxos_admin::procedures::backup::file::FRAME;
use paxos_admin::procedures::backup::{TransferEvent, TransferId};
use paxos_broadcast::internal::state::fetch_state;
use paxos_engine::conf::Conf;
use paxos_engine::poller::Poller;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};

/// Events of one transfer that may wait for the file.
const WAITING_MAX: usize = 4;
/// Bytes that are passed on at once. On a slow link they show in time that the peer is not stuck.
const CHUNK: u64 = FRAME as u64 / 2;

pub struct Transfers {
    conf: Conf,
    running: BTreeMap<TransferId, Receiver<TransferEvent>>,
}

impl Transfers {
    pub fn new(conf: &Conf) -> Transfers {
        Transfers { conf: conf.clone(), running: BTreeMap::new() }
    }

    /// Each event wakes `poller`.
    pub fn fetch(&mut self, id: TransferId, peer: SocketAddr, poller: Arc<Poller>) {
        let (conf, (sender, events)) = (self.conf.clone(), sync_channel(WAITING_MAX));
        self.running.insert(id, events);
        std::thread::spawn(move || {
            let tell = |event| {
                sender.send(event).map_err(|_| io::Error::other("cancelled")).and_then(|()| poller.notify())
            };
            let last =
                fetch(&conf, peer, tell).unwrap_or_else(|error| TransferEvent::Failed(error.to_string()));
            let _ = tell(last); // it may be cancelled
        });
    }

    /// The thread ends with its next event.
    pub fn cancel(&mut self, id: TransferId) {
        self.running.remove(&id);
    }

    pub fn cancel_all(&mut self) {
        self.running.clear();
    }

    /// The events that wait, but never so many that the log would be neglected.
    pub fn take_events(&self) -> impl Iterator<Item = (TransferId, TransferEvent)> {
        self.running
            .iter()
            .flat_map(|(id, events)| events.try_iter().take(WAITING_MAX).map(|event| (*id, event)))
    }
}

/// Returns the last event.
fn fetch(
    conf: &Conf,
    peer: SocketAddr,
    tell: impl Fn(TransferEvent) -> io::Result<()>,
) -> io::Result<TransferEvent> {
    let Some(snapshot) = fetch_state(conf, peer)? else { return Ok(TransferEvent::Nothing) };
    tell(TransferEvent::Offered(service_of(&snapshot), snapshot.position))?;
    let mut state = pack_state(snapshot);
    loop {
        let mut chunk = Vec::with_capacity(CHUNK as usize);
        if state.by_ref().take(CHUNK).read_to_end(&mut chunk)? == 0 {
            return Ok(TransferEvent::Complete);
        }
        tell(TransferEvent::Bytes(chunk))?;
    }
}
