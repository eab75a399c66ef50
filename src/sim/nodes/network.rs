//! The network between nodes, the judge of all packets, and the present faults.

use crate::check::durable::Shadow;
use crate::service::Tally;
use crate::{Chance, Story, node};
use paxos_core::driver::roster::{Roster, is_proposal};
use paxos_core::driver::{Directory, Driver, DriverOptions, ListedMember, Transmit};
use paxos_core::limits::{MS, US};
use paxos_core::protocol::{LogSizes, Nanos, Setup, To, listens_to};
use std::cell::RefCell;
use std::fmt;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use wire::judge::{Judge, Place};
use wire::sealing::Opener;
use wire::{Layout, Packet, ProcessId, Role, TRAILER_LEN};

const HEARTBEAT: Nanos = 50 * MS;
const SUSPECT: Nanos = 200 * MS;

pub struct Network {
    pub now: Nanos,
    pub chance: Chance,
    pub tally: Tally,
    pub ids: Vec<u16>,
    pub is_unicast: bool,
    /// Otherwise a leader without multicast may use relays.
    pub is_loopback: bool,
    /// Of each receive buffer and inbox, in bytes.
    pub space: usize,
    pub is_writing: bool,
    pub loss_percent: u64,
    /// The hosts with these faults.
    pub cut_off: Option<u16>,
    pub slow_disk: Option<u16>,
    pub slow_application: Option<u16>,
    /// The most copies of a proposal that have left a leader.
    pub most_copies: usize,
    pub story: Story,
    opener: Option<Opener>,
    encrypts: bool,
    judge: Judge,
    judged: u64,
    sockets: Vec<Socket>,
    serial: u16,
}

pub type Mailbox = RefCell<Vec<Arrival>>;

struct Socket {
    address: SocketAddr,
    host: u16,
    owner: (Role, Option<Role>),
    mailbox: Weak<Mailbox>,
}

pub struct Arrival {
    pub at: Nanos,
    /// The role that has the socket, and the socket's group.
    pub socket: (Role, Option<Role>),
    pub from: SocketAddr,
    pub bytes: Vec<u8>,
}

impl Network {
    pub fn draw(mut chance: Chance, story: Story, hosts: u16) -> Network {
        Network {
            now: 0,
            tally: Tally::new(),
            ids: (1..=hosts).collect(),
            is_unicast: chance.once_in(2),
            is_loopback: chance.once_in(2),
            space: chance.pick(&[16 << 10, 200 << 10]),
            is_writing: false,
            loss_percent: 0,
            cut_off: None,
            slow_disk: None,
            slow_application: None,
            most_copies: 0,
            story,
            opener: chance.once_in(3).then(|| Opener::new(node::keys())),
            encrypts: chance.once_in(2),
            judge: Judge::exact(),
            judged: 0,
            sockets: Vec::new(),
            serial: 100,
            chance,
        }
    }

    pub fn heal(&mut self) {
        (self.loss_percent, self.cut_off, self.slow_disk, self.slow_application) = (0, None, None, None);
    }

    /// Counts an event, and adds it to the story.
    pub fn note(&mut self, event: &'static str, details: impl fmt::Debug) {
        *self.tally.entry(event).or_default() += 1;
        self.story.tell(self.now, format_args!("{event}: {details:?}"));
    }

    /// An incarnation above all earlier ones.
    pub fn incarnation(&mut self) -> u64 {
        self.serial += 1;
        (1_000_000 + 2 * u64::from(self.serial)) << 22 | self.chance.below(1 << 22)
    }

    /// Opens the sockets of a role. `shares_groups`: a proposer of the same process reads its groups.
    pub fn attach(&mut self, me: ProcessId, shares_groups: bool, mailbox: &Rc<Mailbox>) -> (Setup, Driver) {
        let setup = Setup {
            me,
            layout: Layout {
                packet: 1472,
                cluster: 5,
                trailer: if self.opener.is_some() { TRAILER_LEN } else { 0 },
            },
            address: listed(me.role, me.id).unwrap_or(([10, 0, 0, me.id as u8], self.serial).into()),
            acceptors: self.ids.clone(),
            heartbeat: HEARTBEAT,
            suspect: SUSPECT,
            seed: self.chance.draw(),
            sizes: LogSizes { interval: 64, cache: 16 << 10, pipeline: 64, ..LogSizes::default() },
        };
        let members = [Role::Acceptor, Role::Proposer].into_iter().filter(|_| self.is_unicast);
        let members = members
            .flat_map(|role| self.ids.iter().map(move |id| ListedMember::new(role, *id, listed(role, *id))));
        let directory = Directory {
            is_named: false,
            multicast: Role::GROUPS.map(|role| (!self.is_unicast).then(|| group(role))),
            members: members.collect(),
            heartbeat: HEARTBEAT,
            suspect: SUSPECT,
        };
        let groups = if self.is_unicast { &[] } else { listens_to(me.role) };
        let options = DriverOptions {
            groups,
            keys: self.opener.is_some().then(node::keys),
            encrypts: self.encrypts,
            is_durable: me.role == Role::Acceptor,
            secret: setup.seed,
        };
        let mut driver = Driver::new(&setup, Roster::new(&directory, me), options);
        driver.set_loopback(self.is_loopback);
        self.sockets.retain(|socket| socket.mailbox.strong_count() > 0);
        let read = groups.iter().filter(|_| !shares_groups).map(|role| (group(*role), Some(*role)));
        for (address, group) in read.chain([(setup.address, None)]) {
            self.sockets.push(Socket {
                address,
                host: me.id,
                owner: (me.role, group),
                mailbox: Rc::downgrade(mailbox),
            });
        }
        (setup, driver)
    }

    /// Judges packets that a role has released. `shadow`: the disk of its host.
    pub fn judge(&mut self, transmit: &Transmit<'_>, shadow: &Shadow) {
        for bytes in transmit.bytes.chunks(transmit.segment) {
            let mut plain = Vec::new();
            match &mut self.opener {
                Some(opener) => opener.unseal(bytes, &mut plain),
                None => plain.extend_from_slice(bytes),
            }
            let packet = Packet::parse(&plain).expect("a role sends what others can read");
            check_durable(&packet, shadow);
            self.judged += 1;
            self.judge.packet(
                Place { ordinal: self.judged, time_ns: self.now as i64, frame: 0, input: 0, part: 0 },
                &packet,
            );
            if let Some(breach) = self.judge.breach() {
                panic!("{packet}: {}", breach.text);
            }
        }
    }

    /// Carries packets to every socket at their addresses, those of the sender included.
    pub fn carry(&mut self, (host, from): (u16, SocketAddr), transmit: &Transmit<'_>) {
        if transmit.to == To::Group(Role::Acceptor) && is_proposal(transmit.bytes) {
            self.most_copies = self.most_copies.max(transmit.addresses().count());
        }
        for to in transmit.addresses() {
            for socket in self.sockets.iter().filter(|socket| socket.address == to) {
                let is_cut = socket.host != host && [Some(host), Some(socket.host)].contains(&self.cut_off);
                let Some(mailbox) = socket.mailbox.upgrade().filter(|_| !is_cut) else { continue };
                for bytes in transmit.bytes.chunks(transmit.segment) {
                    if !self.chance.percent(self.loss_percent) {
                        let is_late = self.chance.percent(self.loss_percent);
                        let at = self.now + if is_late { self.chance.below(20 * MS) } else { 100 * US };
                        mailbox.borrow_mut().push(Arrival {
                            at,
                            socket: socket.owner,
                            from,
                            bytes: bytes.into(),
                        });
                    }
                }
            }
        }
    }
}

/// Invariant 4, for a packet from the host with this disk.
pub fn check_durable(packet: &Packet<'_>, shadow: &Shadow) {
    if let (Role::Acceptor, Err(failure)) = (packet.sender.role, shadow.covers(packet)) {
        panic!("{failure}");
    }
}

fn group(role: Role) -> SocketAddr {
    ([239, 0, 0, role as u8], 5).into()
}

fn listed(role: Role, id: u16) -> Option<SocketAddr> {
    matches!(role, Role::Acceptor | Role::Proposer).then(|| ([10, 0, 0, id as u8], role as u16).into())
}
