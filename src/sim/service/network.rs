//! Roles on a lossy network, in lockstep.

use super::Tally;
use crate::disk::Disk;
use crate::{Chance, Story, node};
use paxos_core::driver::roster::Roster;
use paxos_core::driver::{Directory, Driver, DriverOptions, Inlet, ListedMember, ReceiveBuffers};
use paxos_core::journal::{Frame, Journal};
use paxos_core::limits::MS;
use paxos_core::protocol::{LogSizes, Nanos, Process, Setup, Stop, listens_to};
use std::cell::RefCell;
use std::fmt;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use wire::{Layout, ProcessId, Role, TRAILER_LEN, level};

pub const TICK: Nanos = MS;
const HEARTBEAT: Nanos = 50 * MS;
pub const SUSPECT: Nanos = 150 * MS;
pub const ACCEPTORS: [u16; 3] = [1, 2, 3];
pub const PROPOSERS: [u16; 2] = [1, 2];
/// So small that a few dozen commands make the acceptors trim.
pub const KEEP: u64 = 16 << 10;
pub const HOUR: Nanos = 3_600_000 * MS;

pub struct Network {
    pub now: Nanos,
    /// The true time when `now` was 0.
    pub epoch: Nanos,
    /// The acceptor whose clock is wrong, if there is one with this id, and by how much.
    wrong_clock: (u16, i64),
    pub chance: Chance,
    pub loss_percent: u64,
    /// The protocol level of the processes that start from now on.
    pub level: u8,
    pub had_level_1: bool,
    pub tally: Tally,
    story: Story,
    is_unicast: bool,
    is_sealed: bool,
    sockets: Vec<Socket>,
    serial: u16,
}

type Inbox = RefCell<Vec<Arrival>>;

struct Socket {
    address: SocketAddr,
    index: usize,
    inbox: Weak<Inbox>,
}

struct Arrival {
    at: Nanos,
    from: SocketAddr,
    socket: usize,
    bytes: Vec<u8>,
}

/// One start of a role. Dropping it is a crash.
pub struct Endpoint<R> {
    pub role: Box<R>,
    pub setup: Setup,
    pub journal: Option<Box<Journal<Disk>>>,
    pub stop: Option<Stop>,
    /// Its next turn is due at once.
    pub is_due: bool,
    /// It goes on to the successor of its cluster.
    pub migrates: bool,
    driver: Box<Driver>,
    inbox: Rc<Inbox>,
}

impl Network {
    pub fn new(mut chance: Chance, may_be_old: bool, story: Story) -> Network {
        let had_level_1 = may_be_old && chance.once_in(4);
        Network {
            now: 0,
            epoch: 500_000 * HOUR,
            wrong_clock: (chance.below(4) as u16, chance.pick(&[-1, 1]) * HOUR as i64),
            loss_percent: 0,
            level: if had_level_1 { 1 } else { level::HIGHEST },
            had_level_1,
            tally: Tally::new(),
            story,
            is_unicast: chance.once_in(4),
            is_sealed: chance.once_in(8),
            sockets: Vec::new(),
            serial: 100,
            chance,
        }
    }

    pub fn true_time(&self) -> Nanos {
        self.epoch + self.now
    }

    /// Counts an event, and adds it to the story.
    pub fn note(&mut self, event: &'static str, details: impl fmt::Debug) {
        *self.tally.entry(event).or_default() += 1;
        self.story.tell(self.now, format_args!("{event}: {details:?}"));
    }

    /// A number above all earlier ones, for clusters, ports and ids.
    pub fn next_serial(&mut self) -> u16 {
        self.serial += 1;
        self.serial
    }

    pub fn start<R: Process>(
        &mut self,
        cluster: u32,
        role: Role,
        id: u16,
        new: impl FnOnce(Setup) -> R,
    ) -> Endpoint<R> {
        let setup = self.setup(cluster, role, id);
        let mut role = Box::new(new(setup.clone()));
        let (driver, inbox) = self.attach(&setup, &mut *role);
        Endpoint { role, setup, journal: None, stop: None, is_due: true, migrates: true, driver, inbox }
    }

    fn setup(&mut self, cluster: u32, role: Role, id: u16) -> Setup {
        let serial = self.next_serial();
        Setup {
            me: ProcessId { role, id, incarnation: (1_000_000 + u64::from(serial)) << 22 },
            layout: Layout { packet: 1472, cluster, trailer: if self.is_sealed { TRAILER_LEN } else { 0 } },
            address: listed(cluster, role, id).unwrap_or(([10, 0, 0, 1], serial).into()),
            acceptors: ACCEPTORS.into(),
            heartbeat: HEARTBEAT,
            suspect: SUSPECT,
            seed: self.chance.draw(),
            sizes: LogSizes { interval: 8, keep: KEEP, cache: 16 << 10, pipeline: 32, ..LogSizes::default() },
        }
    }

    fn attach(&mut self, setup: &Setup, role: &mut impl Process) -> (Box<Driver>, Rc<Inbox>) {
        let cluster = setup.layout.cluster;
        let group = |role: Role| SocketAddr::from(([239, 0, 0, role as u8], cluster as u16));
        let members = ACCEPTORS
            .map(|id| (Role::Acceptor, id))
            .into_iter()
            .chain(PROPOSERS.map(|id| (Role::Proposer, id)));
        let members = members.map(|(role, id)| ListedMember::new(role, id, listed(cluster, role, id)));
        let directory = Directory {
            is_named: false,
            multicast: Role::GROUPS.map(|role| (!self.is_unicast).then(|| group(role))),
            members: members.filter(|_| self.is_unicast).collect(),
            heartbeat: HEARTBEAT,
            suspect: SUSPECT,
        };
        let groups = if self.is_unicast { &[] } else { listens_to(setup.me.role) };
        let options = DriverOptions {
            groups,
            keys: self.is_sealed.then(node::keys),
            encrypts: true,
            is_durable: setup.me.role == Role::Acceptor,
            secret: setup.seed,
        };
        let mut driver = Driver::new(setup, Roster::new(&directory, setup.me), options);
        driver.out.level = self.level;
        driver.start(self.now, ReceiveBuffers { space: 1 << 20, drops: 0 }, role);

        let inbox = Rc::default();
        self.sockets.retain(|socket| socket.inbox.strong_count() > 0);
        for (index, address) in groups.iter().copied().map(group).chain([setup.address]).enumerate() {
            self.sockets.push(Socket { address, index, inbox: Rc::downgrade(&inbox) });
        }
        (Box::new(driver), inbox)
    }

    fn send(&mut self, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        for socket in self.sockets.iter().filter(|socket| socket.address == to) {
            let Some(inbox) = socket.inbox.upgrade() else { continue };
            if !self.chance.percent(self.loss_percent) {
                let delay =
                    if self.chance.percent(self.loss_percent) { self.chance.below(20 * MS) } else { 0 };
                let (at, socket) = (self.now + delay, socket.index);
                inbox.borrow_mut().push(Arrival { at, from, socket, bytes: bytes.into() });
            }
        }
    }
}

fn listed(cluster: u32, role: Role, id: u16) -> Option<SocketAddr> {
    matches!(role, Role::Acceptor | Role::Proposer)
        .then(|| ([10, 1, role as u8, id as u8], cluster as u16).into())
}

impl<R: Process> Endpoint<R> {
    pub fn cluster(&self) -> u32 {
        self.setup.layout.cluster
    }

    /// Loses what has arrived, as behind a partition.
    pub fn drop_packets(&mut self) {
        self.inbox.borrow_mut().clear();
    }

    /// Takes a turn if one is due.
    pub fn turn(&mut self, network: &mut Network) {
        let now = network.now;
        if self.stop.is_some() {
            return self.drop_packets();
        }
        if self.driver.out.stopping() == Some(Stop::Moved) {
            return self.go_over(network);
        }
        let Endpoint { role, driver, journal, setup, .. } = self;
        let role = &mut **role;
        if !self.is_due
            && self.inbox.borrow().is_empty()
            && driver.deadline().is_none_or(|deadline| now < deadline)
        {
            return;
        }
        let (wrong, error) = network.wrong_clock;
        driver.out.epoch = network.epoch.saturating_add_signed(if setup.me.id == wrong { error } else { 0 });
        driver.begin_turn(journal.as_deref_mut(), role);
        for mut arrival in self.inbox.borrow_mut().extract_if(.., |arrival| arrival.at <= now) {
            let inlet = Inlet { from: &arrival.from, socket: arrival.socket };
            driver.receive(now, inlet, &mut arrival.bytes, role, |_| ());
        }
        driver.act(now, role, |_| ());
        for notice in driver.out.take_notices() {
            network.story.tell(now, format_args!("    {} of {}: {notice}", setup.me, setup.layout.cluster));
        }
        let persist = |frame: &mut Frame| journal.as_mut().expect("only acceptors persist").commit(frame);
        let sent = driver.persist_then_send(now, role.send_buffer(), persist, |outgoing| {
            for transmit in outgoing.transmits() {
                for packet in transmit.bytes.chunks(transmit.segment) {
                    transmit.addresses().for_each(|to| network.send(setup.address, to, packet));
                }
            }
        });
        self.is_due = driver.end_turn(journal.as_deref_mut(), role);
        self.stop = match sent {
            Ok(()) => driver.out.stopping().filter(|stop| *stop != Stop::Moved || !self.migrates),
            Err(_) => Some(Stop::Done), // an acceptor exits when not even a promise fits its disk
        };
    }

    fn go_over(&mut self, network: &mut Network) {
        let cluster = self.role.successor().and_then(|text| text.parse().ok()).expect("a cluster's number");
        self.setup = network.setup(cluster, self.setup.me.role, self.setup.me.id);
        self.role.go_over(self.setup.clone());
        (self.driver, self.inbox) = network.attach(&self.setup, &mut *self.role);
        self.is_due = true;
    }
}
