//! OmniPaxos over TCP, as fast as we could make it.
//!
//! One thread does everything. That includes the load, unless callers come through [`front`]. Each turn
//! proposes one batch, writes once to each connection, and syncs at most once. The leader sends
//! before it syncs. On request, further threads let the syncs [`overlap`].

mod front;
mod link;
mod overlap;
mod storage;

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use link::Link;
use member::{Load, LogFile, Machine, Request, Setup, Status};
use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use overlap::Lanes;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};
use std::io;
use std::time::{Duration, Instant};
use storage::{Log, Unsynced};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TICK: Duration = Duration::from_millis(100);
/// The leader trims after this many entries, which keeps the log in the processor's cache.
const TRIM_EVERY: usize = 8192;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Command(Bytes);

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

struct Server {
    id: u64,
    paxos: OmniPaxos<Command, Log>,
    links: Vec<Link>,
    outgoing: Vec<Message<Command>>,
    disk: Option<(LogFile, Unsynced)>,
    lanes: Option<Lanes>,
    machine: Machine,
    load: Option<Load>,
    next_tick: Instant,
    callers: std::collections::VecDeque<front::Caller>,
}

fn main() -> Result<()> {
    let mut server = Server::start(&Setup::from_argument()?)?;
    loop {
        server.propose();
        server.send_and_sync()?;
        let has_request = server.receive()?;
        if has_request {
            match member::next_request()? {
                Some(Request::Status) => {
                    member::answer(Status { leads: server.leads(), machine: server.machine })?;
                }
                Some(Request::Call(shape)) => server.load = Some(Load::new(shape)),
                Some(Request::Drive(style, shape)) => {
                    std::thread::spawn(move || {
                        member::answer(member::callers::drive(&*front::FRONT, style, shape)?)
                    });
                }
                Some(request) => bail!("{request:?} is not for OmniPaxos"),
                None => return Ok(()),
            }
        }
    }
}

impl Server {
    fn start(setup: &Setup) -> Result<Server> {
        let id = u64::from(setup.id);
        let disk = setup.log_file()?.map(|file| (file, Unsynced::default()));
        let log = Log::new(disk.as_ref().map(|(_, unsynced)| unsynced.clone()));
        let cluster = ClusterConfig {
            configuration_id: 1,
            nodes: setup.ids().map(u64::from).collect(),
            flexible_quorum: None,
        };
        // A `batch_size` above 1 would make calls wait for a timer. `propose` batches without one.
        let server = ServerConfig {
            pid: id,
            election_tick_timeout: 10,
            leader_priority: u32::from(id == 1),
            ..ServerConfig::default()
        };
        Ok(Server {
            id,
            paxos: cluster.build_for_server(server, log).map_err(|error| anyhow!("{error}"))?,
            links: link::connect_all(setup)?,
            outgoing: Vec::new(),
            disk,
            lanes: setup.lanes.map(|count| Lanes::start(setup, count)).transpose()?,
            machine: Machine::default(),
            load: None,
            callers: Default::default(),
            next_tick: Instant::now(),
        })
    }

    fn leads(&self) -> bool {
        self.paxos.get_current_leader() == Some((self.id, true))
    }

    /// `append` takes one entry at a time. A forwarded proposal takes a batch, also at a follower.
    fn propose(&mut self) {
        if self.lanes.as_ref().is_some_and(|lanes| !lanes.has_room()) {
            return; // A later batch takes these calls too, and is durable just as soon.
        }
        let batch: Vec<Command> = match &mut self.load {
            Some(load) => {
                std::iter::from_fn(|| load.start().map(|bytes| Command(Bytes::copy_from_slice(bytes))))
                    .collect()
            }
            None => front::FRONT.take(&mut self.callers),
        };
        if !batch.is_empty() {
            let message = PaxosMessage { from: self.id, to: self.id, msg: PaxosMsg::ProposalForward(batch) };
            self.paxos.handle_incoming(Message::SequencePaxos(message));
        }
    }

    /// The leader counts its own vote only when another one arrives, which is after this sync.
    fn send_and_sync(&mut self) -> Result<()> {
        if !self.leads() {
            self.sync()?;
        }
        self.paxos.take_outgoing_messages(&mut self.outgoing);
        if !self.leads()
            && let (Some(lanes), Some((_, unsynced))) = (&mut self.lanes, &self.disk)
        {
            lanes.hold_back(&mut self.outgoing, !unsynced.borrow().is_empty());
        }
        for message in self.outgoing.drain(..) {
            let link = self.links.iter_mut().find(|link| link.peer == message.get_receiver());
            link.expect("the mesh is full").queue(&message)?;
        }
        self.links.iter_mut().try_for_each(Link::flush)?;
        self.sync()
    }

    fn sync(&mut self) -> Result<()> {
        if let Some((file, unsynced)) = &mut self.disk
            && !unsynced.borrow().is_empty()
            && self.lanes.as_ref().is_none_or(Lanes::has_room)
        {
            if member::FEATURES.is_checked {
                let check = twox_hash::XxHash3_64::oneshot(&unsynced.borrow());
                unsynced.borrow_mut().extend(check.to_le_bytes());
            }
            match &mut self.lanes {
                Some(lanes) => lanes.write(&mut unsynced.borrow_mut(), self.paxos.get_accepted_idx())?,
                None => file.append(&unsynced.borrow())?,
            }
            unsynced.borrow_mut().clear();
        }
        Ok(())
    }

    /// Waits for messages and handles them. Returns whether stdin is readable.
    fn receive(&mut self) -> Result<bool> {
        let timeout = Timespec::try_from(self.next_tick.saturating_duration_since(Instant::now()))?;
        let stdin = io::stdin();
        let mut polled = vec![PollFd::new(&stdin, PollFlags::IN), front::FRONT.poll_fd()];
        polled.extend(self.links.iter().map(Link::poll_fd));
        poll(&mut polled, Some(&timeout))?;
        let is_readable: Vec<bool> =
            polled.iter().map(|polled| !polled.revents().difference(PollFlags::OUT).is_empty()).collect();
        if is_readable[1] {
            front::FRONT.silence();
        }
        for at in (0..self.links.len()).filter(|at| is_readable[2 + at]) {
            self.links[at].fill()?;
            while let Some(message) = self.links[at].next_message()? {
                // The library would trim entries that are decided but not applied.
                if let Message::SequencePaxos(PaxosMessage { msg: PaxosMsg::Compaction(_), .. }) = message {
                    self.apply()?;
                }
                let message = match &mut self.lanes {
                    Some(lanes) => lanes.admit(message),
                    None => Some(message),
                };
                message.into_iter().for_each(|message| self.paxos.handle_incoming(message));
            }
        }
        if let Some(lanes) = &mut self.lanes {
            lanes.collect()?;
            lanes.take_votes().for_each(|vote| self.paxos.handle_incoming(vote));
        }
        self.apply()?;
        let applied = self.machine.count as usize;
        if self.leads() && applied >= self.paxos.get_compacted_idx() + TRIM_EVERY {
            // It refuses while a follower lags, and the next turn tries again.
            let _ = self.paxos.trim(Some(applied - TRIM_EVERY / 2));
        }
        if Instant::now() >= self.next_tick {
            self.paxos.tick();
            self.next_tick = Instant::now() + TICK;
        }
        Ok(is_readable[0])
    }

    /// Only one server has a load at a time, so all commands are its own then.
    fn apply(&mut self) -> Result<()> {
        for entry in self.paxos.read_decided_suffix(self.machine.count as usize).unwrap_or_default() {
            let LogEntry::Decided(Command(command)) = entry else { bail!("cannot apply {entry:?}") };
            let reply = front::apply(&mut self.machine, &command, self.callers.pop_front())?;
            self.load.as_mut().map_or(Ok(()), |load| load.complete(reply))?;
        }
        if let Some(report) = self.load.as_ref().and_then(Load::report) {
            self.load = None;
            member::answer(report)?;
        }
        Ok(())
    }
}
