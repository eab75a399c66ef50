//! Finds a replica among the learners, and fetches its state while the log is being copied.

use super::file::FRAME;
use paxos_broadcast::Position;
use paxos_broadcast::embed::state::fetch_state;
use paxos_engine::conf::Conf;
use paxos_engine::poller::Poller;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Chunks that may wait for the file.
const CHUNKS: usize = 4;

/// What comes of asking a learner for a state.
pub enum StateEvent {
    Bytes(Vec<u8>),
    /// The state is complete, and includes the command at this position.
    Complete(Position),
    /// The learner has no state.
    Nothing,
    Failed(SocketAddr, io::Error),
}

/// Asks one learner at a time, each once.
pub struct StateSearch {
    conf: Conf,
    poller: Arc<Poller>,
    asked: Vec<SocketAddr>,
    events: Option<Receiver<StateEvent>>,
}

impl StateSearch {
    /// Each event wakes `poller`.
    pub fn new(conf: &Conf, poller: Arc<Poller>) -> StateSearch {
        StateSearch { conf: conf.clone(), poller, asked: Vec::new(), events: None }
    }

    /// Asks the next of these learners, unless one is being asked. Returns false if none is left.
    pub fn ask(&mut self, peers: &[SocketAddr]) -> bool {
        if self.events.is_none()
            && let Some(&peer) = peers.iter().find(|peer| !self.asked.contains(peer))
        {
            let (conf, poller, (sender, events)) =
                (self.conf.clone(), Arc::clone(&self.poller), sync_channel(CHUNKS));
            self.asked.push(peer);
            self.events = Some(events);
            std::thread::spawn(move || {
                let last = fetch(&conf, peer, &sender, &poller)
                    .unwrap_or_else(|error| StateEvent::Failed(peer, error));
                let _ = sender.send(last); // the backup may have failed meanwhile
            });
        }
        self.events.is_some()
    }

    /// The events that wait, but never so many that the log would be neglected.
    pub fn take_events(&mut self) -> Vec<StateEvent> {
        let events: Vec<_> = self.events.iter().flat_map(Receiver::try_iter).take(CHUNKS).collect();
        if events.last().is_some_and(|event| !matches!(event, StateEvent::Bytes(_))) {
            self.events = None;
        }
        events
    }
}

fn fetch(
    conf: &Conf,
    peer: SocketAddr,
    sender: &SyncSender<StateEvent>,
    poller: &Poller,
) -> io::Result<StateEvent> {
    let Some((position, mut state)) = fetch_state(conf, peer)? else { return Ok(StateEvent::Nothing) };
    loop {
        let mut chunk = Vec::with_capacity(FRAME);
        if state.by_ref().take(FRAME as u64).read_to_end(&mut chunk)? == 0 {
            return Ok(StateEvent::Complete(position));
        }
        sender.send(StateEvent::Bytes(chunk)).map_err(io::Error::other)?;
        poller.notify()?;
    }
}
