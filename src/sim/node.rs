//! One start of one process: a role, its outbox, its timers, its receive buffers, its own clock.

use super::chance::Chance;
use super::check::evidence::Evidence;
use super::check::logs::Bond;
use super::check::retention::KeptVolume;
use super::clock::DriftingClock;
use super::disk::Disk;
use super::failure::{Failure, hold};
use super::levels::{self, LevelFilter};
use super::packets::{PacketId, Packets};
use super::stream::{Feed, Shape, Stream};
use core::net::{Ipv4Addr, SocketAddr};
use paxos_core::driver::roster::Roster;
use paxos_core::driver::{Driver, DriverOptions, Inlet, Receipt, ReceiveBuffers};
use paxos_core::journal::Journal;
use paxos_core::limits::PACKET_COST;
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Process, Setup, listens_to};
use wire::{Ballot, Key, Keys, Packet, ProcessId, Refusal, Role};

/// What a learner prints, and how.
#[derive(Clone, Copy, Debug, Default)]
pub struct LearnerView {
    pub format: ValueFormat,
    /// `None`: all that the acceptors keep.
    pub from: Option<Position>,
    /// It reports saved positions as a replica does.
    pub saves: bool,
}

/// The process itself.
pub enum Actor {
    Client(Box<Client>),
    Proposer(Box<Proposer>),
    Acceptor(Box<Acceptor>),
    Learner(Box<Learner>),
}

impl Actor {
    fn new(setup: Setup, memory: Memory, view: LearnerView) -> Actor {
        match setup.me.role {
            Role::Client => Actor::Client(Box::new(Client::new(setup))),
            Role::Proposer => Actor::Proposer(Box::new(Proposer::new(setup))),
            Role::Acceptor => Actor::Acceptor(Box::new(Acceptor::remembering(setup, memory))),
            Role::Learner => Actor::Learner(Box::new(Learner::new(setup, view.format, view.from))),
            Role::Observer => unreachable!("scripts name the roles of a cluster"),
        }
    }

    pub fn process(&mut self) -> &mut dyn Process {
        match self {
            Actor::Client(role) => &mut **role,
            Actor::Proposer(role) => &mut **role,
            Actor::Acceptor(role) => &mut **role,
            Actor::Learner(role) => &mut **role,
        }
    }

    /// The memory in which packets and values stand that the role sends and prints.
    pub fn send_buffer(&self) -> &[u8] {
        match self {
            Actor::Client(role) => role.send_buffer(),
            Actor::Proposer(role) => role.send_buffer(),
            Actor::Acceptor(role) => role.send_buffer(),
            Actor::Learner(role) => role.send_buffer(),
        }
    }
}

/// The port of the first address. Each start of a process takes the next one, and so does a process
/// that moves.
const PORT: u16 = 10_000;

/// The address of this number.
pub fn address(number: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, PORT + number as u16))
}

/// Where there is no multicast, the configuration lists proposers and acceptors with these ids.
pub const LISTED: core::ops::Range<u16> = 1..16;

/// The number of the address with which a process is listed, if it is.
pub fn listed(role: Role, id: u16) -> Option<usize> {
    let at = [Role::Acceptor, Role::Proposer].iter().position(|listed| *listed == role)?;
    LISTED.contains(&id).then_some(at * usize::from(LISTED.end) + usize::from(id))
}

/// The number of an address.
pub fn number(address: SocketAddr) -> usize {
    usize::from(address.port().wrapping_sub(PORT))
}

/// The key of every cluster that has one.
pub fn keys() -> Keys {
    Keys::parse(&Key::new(1, core::array::from_fn(|at| Chance::new(at as u64).draw() as u8)).line())
        .expect("a key reads its own line")
}

fn driver(setup: &Setup, roster: Roster, is_durable: bool) -> Driver {
    let options = DriverOptions {
        groups: if roster.is_unicast() { &[] } else { listens_to(setup.me.role) },
        keys: setup.layout.is_sealed().then(keys),
        // Packets take another way out if they are encrypted, so some processes do each.
        encrypts: setup.seed.is_multiple_of(2),
        is_durable,
        secret: setup.seed,
    };
    let mut driver = Driver::new(setup, roster, options);
    driver.set_loopback(!driver.roster().is_unicast());
    driver
}

/// A packet in a socket's receive buffer.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    /// The number of the sender's address.
    from: u16,
    packet: PacketId,
}

/// One socket's receive buffer.
#[derive(Default)]
struct Socket {
    inbox: Vec<Arrival>,
    /// Bytes taken, as the kernel counts.
    used: u64,
}

/// The most sockets that a process reads.
const SOCKETS: usize = 4;
/// How long a turn keeps its process busy, and how much longer with each packet, nanoseconds.
const TURN: Nanos = 2_000;
const PER_PACKET: Nanos = 500;

pub struct Node {
    pub me: ProcessId,
    /// Where it can be reached.
    pub address: SocketAddr,
    /// Which (role, id) it is, counted from 0.
    pub place: usize,
    pub actor: Actor,
    pub driver: Driver,
    /// Of an acceptor that keeps a log on a disk.
    pub journal: Option<Journal<Disk>>,
    pub clock: DriftingClock,
    sockets: [Socket; SOCKETS],
    /// Packets that a turn reads from a socket at most.
    read_max: usize,
    space: u32,
    drops: u32,
    drops_told: bool,
    /// Its first turn is still to come, or it left work undone.
    restless: bool,
    /// When its next turn is due.
    pub wake: Option<Nanos>,
    pub busy_until: Nanos,
    pub paused_until: Nanos,
    pub feed: Option<Feed>,
    /// Bytes that it printed, and those before it that it never will.
    pub printed: usize,
    /// It has printed something. Until then it may still begin with a later checkpoint.
    pub prints: bool,
    pub view: LearnerView,
    pub evidence: Evidence,
    pub kept: KeptVolume,
    /// An acceptor: the checker has seen what it holds for the instances below.
    pub checked_until: u64,
    /// An acceptor: the last life in which it was a member, as far as it remembers.
    pub life: u64,
    /// Which log it belongs to for good.
    pub bond: Bond,
    /// The order goes on in another cluster, and it waits for that one.
    pub leaves: bool,
    /// The packet that is being read. Receivers share the original, and decrypt in place.
    scratch: Vec<u8>,
    /// What it passes on for a leader, and to whom.
    pub passed_on: Vec<(SocketAddr, PacketId)>,
}

/// Everything that a process needs to start.
pub struct Birth {
    pub setup: Setup,
    pub place: usize,
    pub clock: DriftingClock,
    pub now: Nanos,
    /// Of each socket's receive buffer, bytes.
    pub space: u32,
    /// Packets that a turn reads from a socket at most.
    pub read_max: u64,
    /// What a client submits.
    pub feed: Option<Feed>,
    /// The log of an acceptor that keeps one.
    pub journal: Option<Journal<Disk>>,
    /// What it says.
    pub memory: Memory,
    pub view: LearnerView,
    pub roster: Roster,
    /// The highest protocol level of its release.
    pub level: u8,
}

impl Node {
    pub fn new(birth: Birth) -> Node {
        let Birth { setup, place, clock, now, space, read_max, feed, journal, memory, view, roster, level } =
            birth;
        let mut node = Node {
            me: setup.me,
            address: setup.address,
            place,
            driver: driver(&setup, roster, journal.is_some()),
            journal,
            view,
            evidence: Evidence::new(&setup.acceptors),
            kept: KeptVolume::new(setup.sizes.keep),
            checked_until: 0,
            life: memory.life(),
            actor: Actor::new(setup, memory, view),
            clock,
            sockets: Default::default(),
            read_max: read_max as usize,
            space,
            drops: 0,
            drops_told: false,
            restless: true,
            wake: None,
            busy_until: now,
            paused_until: now,
            feed,
            printed: 0,
            prints: false,
            bond: Bond::default(),
            leaves: false,
            scratch: Vec::new(),
            passed_on: Vec::new(),
        };
        node.driver.out.level = level;
        if let (Actor::Learner(learner), true) = (&mut node.actor, view.saves) {
            levels::save(learner);
        }
        node.driver.start(0, node.buffers(), node.actor.process());
        node
    }

    /// The acceptor, if this is one and it may vote.
    pub fn member(&self) -> Option<&Acceptor> {
        match &self.actor {
            Actor::Acceptor(acceptor) if acceptor.is_member() => Some(acceptor),
            _ => None,
        }
    }

    /// Goes on in another cluster, as the reactor does.
    pub fn go_over(&mut self, setup: Setup, roster: Roster, now: Nanos, packets: &mut Packets) {
        self.bury(packets);
        (self.me, self.address) = (setup.me, setup.address);
        self.driver = driver(&setup, roster, false);
        self.view.from = None;
        self.actor.process().go_over(setup);
        (self.printed, self.prints, self.bond) = (0, false, Bond::default());
        (self.leaves, self.restless, self.drops_told) = (false, true, false);
        let local = self.clock.local(now);
        self.driver.start(local, self.buffers(), self.actor.process());
    }

    fn buffers(&self) -> ReceiveBuffers {
        ReceiveBuffers { space: self.space as usize, drops: self.drops }
    }

    /// The index of the socket that gets direct packets.
    pub fn own_socket(&self) -> usize {
        if self.driver.roster().is_unicast() { 0 } else { listens_to(self.me.role).len() }
    }

    /// A packet of so many bytes reaches a socket. `false` when its buffer is full.
    pub fn arrive(&mut self, socket: usize, from: u16, packet: PacketId, length: usize) -> bool {
        let cost = length as u64 + PACKET_COST;
        let socket = &mut self.sockets[socket];
        if socket.used + cost > self.space.into() {
            self.drops += 1;
            self.drops_told = false;
            return false;
        }
        socket.used += cost;
        socket.inbox.push(Arrival { from, packet });
        true
    }

    /// One turn, as the reactor runs it. What it wants kept, sent and printed is in the outbox
    /// then.
    pub fn turn(
        &mut self,
        now: Nanos,
        packets: &mut Packets,
        streams: &mut [Stream],
        refused: &mut [u64; Refusal::COUNT],
    ) -> Result<(), Failure> {
        let local = self.clock.local(now);
        if !core::mem::replace(&mut self.drops_told, true) {
            self.driver.set_buffers(self.buffers(), self.actor.process());
        }
        self.driver.begin_turn(self.journal.as_mut(), self.actor.process());
        self.busy_until = now + TURN;
        for socket in 0..SOCKETS {
            self.read(socket, local, packets, refused)?;
        }
        match (&mut self.actor, &mut self.feed) {
            (Actor::Client(client), Some(feed)) => {
                self.driver.act(local, &mut **client, |client| Node::feed(client, feed, now, streams));
            }
            (Actor::Learner(learner), _) if self.view.saves && learner.is_save_wanted() => {
                self.driver.act(local, &mut **learner, levels::save);
            }
            (actor, _) => self.driver.act(local, actor.process(), |_| {}),
        }
        Ok(())
    }

    /// Ends a turn whose packets have left.
    pub fn end_turn(&mut self) {
        self.restless = self.driver.end_turn(self.journal.as_mut(), self.actor.process());
    }

    /// Reads one socket: no more than the reactor reads in one turn.
    fn read(
        &mut self,
        socket: usize,
        local: Nanos,
        packets: &mut Packets,
        refused: &mut [u64; Refusal::COUNT],
    ) -> Result<(), Failure> {
        let Node { sockets, actor, driver, read_max, passed_on, scratch, evidence, .. } = self;
        let Socket { inbox, used } = &mut sockets[socket];
        let count = inbox.len().min(*read_max);
        self.busy_until += PER_PACKET * count as u64;
        for Arrival { from, packet: id } in inbox.drain(..count) {
            let from = address(from.into());
            packets.bytes(id).clone_into(scratch);
            *used -= scratch.len() as u64 + PACKET_COST;
            if packets.may_be_passed_on(id) {
                let forwarded = driver.roster().forwarded(local, from, scratch, scratch.len());
                for to in forwarded.flat_map(|transmit| transmit.addresses()) {
                    packets.hold(id);
                    passed_on.push((to, id));
                }
            }
            let role = &mut LevelFilter(actor.process());
            let verdict = |receipt: &Receipt<'_>| receipt.packet.map(drop).map_err(|_| receipt.fault);
            match driver.receive(local, Inlet { from: &from, socket }, scratch, role, verdict) {
                Some(Ok(())) => {
                    let packet = Packet::parse_opened(scratch).expect("the role has seen it");
                    hold!(!packets.damaged(id), Bytes, "{packet}: it was damaged on the way");
                    match actor {
                        Actor::Proposer(proposer) => evidence.note(proposer.proposals().ballot(), &packet),
                        Actor::Acceptor(_) => evidence.note(Ballot::ZERO, &packet),
                        _ => {}
                    }
                }
                Some(Err(Some(refusal))) => refused[refusal.index()] += 1,
                _ => {}
            }
            packets.release(id);
        }
        Ok(())
    }

    /// Hands a client what its input has.
    fn feed(client: &mut Client, feed: &mut Feed, now: Nanos, streams: &mut [Stream]) {
        let stream = &mut streams[feed.stream];
        stream.session = client.session();
        if stream.start % 2 == 1 {
            client.begin_session(); // as one that resumes
        }
        let lines = stream.shape != Shape::Odd;
        let enough = if lines { 4096 } else { 1 };
        loop {
            if feed.taken < feed.length {
                let rest = &feed.pending[feed.taken..];
                feed.taken += if lines { client.offer(rest) } else { client.offer_value(rest) };
            }
            if feed.taken < feed.length {
                return;
            }
            feed.pending.clear();
            (feed.taken, feed.length) = (0, 0);
            let allowed = feed.allowed(now).min(stream.values);
            while stream.offered < allowed && feed.length < enough {
                stream.value(stream.offered, &mut feed.pending);
                feed.length = feed.pending.len() + 1;
                if lines {
                    feed.pending.push(b'\n');
                }
                stream.offered += 1;
            }
            if feed.length == 0 {
                if stream.offered == stream.values && !core::mem::replace(&mut feed.ended, true) {
                    client.end();
                }
                return;
            }
        }
    }

    /// When it wants its next turn, if nothing comes.
    pub fn next(&self, streams: &[Stream]) -> Option<Nanos> {
        let unread = self.sockets.iter().any(|socket| !socket.inbox.is_empty());
        let again = (self.restless || unread).then_some(self.busy_until);
        let timer = self.driver.deadline().map(|local| self.clock.world(local));
        let input = self.feed.as_ref().filter(|feed| !feed.ended && feed.length == 0);
        let input = input.and_then(|feed| feed.next(streams[feed.stream].offered));
        [again, timer, input].into_iter().flatten().min()
    }

    /// Gives back the packets that it has not read.
    pub fn bury(&mut self, packets: &mut Packets) {
        for arrival in self.sockets.iter_mut().flat_map(|socket| socket.inbox.drain(..)) {
            packets.release(arrival.packet);
        }
        for socket in &mut self.sockets {
            socket.used = 0;
        }
    }
}
