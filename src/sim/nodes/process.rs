//! One start of a node, with its application and its journal thread. A process with a single role is
//! a node too.

use super::network::{Mailbox, Network, check_durable};
use super::order::{self, Order};
use crate::check::durable::Shadow;
use crate::disk::Disk;
use paxos_core::driver::{Receipt, ReceiveBuffers, Transmit};
use paxos_core::journal::{Journal, Owner};
use paxos_core::limits::{MS, US};
use paxos_core::node::{DiskJob, Environment, HostedRole, Node, NodeTag};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::value_list::{Position, ValueCursor};
use paxos_core::protocol::{self, Nanos, Outbox};
use std::net::SocketAddr;
use std::rc::Rc;
use wire::{ProcessId, Role};

pub struct Process {
    node: Node<Disk>,
    io: ProcessIo,
    mailbox: Rc<Mailbox>,
    /// The learner, while the application consumes its values, and until when.
    lent: Option<(Box<Learner>, Nanos)>,
    delivered: usize,
}

struct ProcessIo {
    id: u16,
    roles: Vec<(ProcessId, SocketAddr)>,
    job: Option<PendingJob>,
}

struct PendingJob {
    job: DiskJob<Disk>,
    /// When the disk has done it. `None`: it has.
    runs_at: Option<Nanos>,
    /// When the reactor hears of that.
    returns_at: Nanos,
}

struct Surroundings<'a> {
    io: &'a mut ProcessIo,
    network: &'a mut Network,
    shadow: &'a Shadow,
}

impl Process {
    /// `disk`: that of the acceptor, if it is among the roles.
    pub fn start(
        id: u16,
        roles: &[Role],
        disk: Option<Disk>,
        network: &mut Network,
        shadow: &mut Shadow,
    ) -> Process {
        let (mut node, mailbox, mut memory) = (Node::default(), Rc::default(), Memory::default());
        let mut io = ProcessIo { id, roles: Vec::new(), job: None };
        let mut journal = disk.map(|disk| {
            let opened =
                Journal::open(disk, Owner { cluster: 5, acceptor: id }, network.chance.draw(), &mut memory);
            let (mut journal, _) =
                opened.unwrap_or_else(|error| panic!("acceptor {id} cannot open its log: {error}"));
            shadow.open(journal.epoch);
            journal.medium.take_synced(|_, bytes| shadow.synced(bytes));
            let recalled = shadow.recalled(ProcessId { role: Role::Acceptor, id, incarnation: 0 }, &memory);
            recalled.unwrap_or_else(|failure| panic!("{failure}"));
            journal
        });
        let mut tag = NodeTag::new(network.incarnation());
        for &role in roles {
            let me = ProcessId { role, id, incarnation: tag.stamp(network.incarnation()) };
            let (setup, driver) =
                network.attach(me, role != Role::Client && node.has(Role::Proposer), &mailbox);
            let address = setup.address;
            let hosted = match role {
                Role::Proposer => HostedRole::Proposer(Box::new(Proposer::new(setup))),
                Role::Acceptor => {
                    HostedRole::Acceptor(Box::new(Acceptor::remembering(setup, std::mem::take(&mut memory))))
                }
                Role::Client => HostedRole::Client(Box::new(Client::new(setup))),
                _ => HostedRole::Learner(Some(Box::new(Learner::new(
                    setup,
                    ValueFormat::List,
                    Some(Position::START),
                )))),
            };
            node.add(network.now, hosted, driver, address, ReceiveBuffers { space: network.space, drops: 0 });
            io.roles.push((me, address));
            if let Some(journal) = journal.take_if(|_| role == Role::Acceptor) {
                node.set_journal(journal);
            }
        }
        Process { node, io, mailbox, lent: None, delivered: 0 }
    }

    /// How many values of its client are decided, if it has one.
    pub fn decided(&self) -> Option<u64> {
        self.node.client().map(|client| client.progress().decided)
    }

    /// Whether its client waits for nothing, and its learner has the whole order.
    pub fn is_done(&self, order: &Order) -> bool {
        self.node.client().is_none_or(|client| client.progress().decided == client.progress().offered)
            && (!self.node.has(Role::Learner) || self.delivered == order.len())
    }

    pub fn turn(&mut self, network: &mut Network, shadow: &mut Shadow, order: &mut Order) {
        let now = network.now;
        if let Some(pending) = &mut self.io.job
            && pending.runs_at.take_if(|at| *at <= now).is_some()
        {
            pending.run(shadow);
        }
        self.run_application(network, order);
        let finished = self.io.job.take_if(|pending| pending.returns_at <= now);
        let arrivals: Vec<_> =
            self.mailbox.borrow_mut().extract_if(.., |arrival| arrival.at <= now).collect();
        let env = &mut Surroundings { io: &mut self.io, network, shadow };
        if let Some(PendingJob { job, .. }) = finished {
            self.node.job_done(now, job, env).expect("the disk has room");
        }
        for mut arrival in arrivals {
            if let Some(driver) = self.node.driver(arrival.socket.0) {
                for transmit in
                    driver.roster().forwarded(now, arrival.from, &arrival.bytes, arrival.bytes.len())
                {
                    env.network.note("relayed", env.io.id);
                    env.network.carry((env.io.id, env.io.address(arrival.socket.0)), &transmit);
                }
            }
            self.node.receive(now, arrival.socket, &arrival.from, &mut arrival.bytes, env, |_, _| ());
        }
        self.node.run(now, env);
    }

    /// Submits values, and consumes those of the learner, which may take a while.
    fn run_application(&mut self, network: &mut Network, order: &mut Order) {
        if let Some(me) = self.node.driver(Role::Client).map(|driver| driver.me()) {
            let client = self.node.client_mut().expect("a driver has a role");
            order.acknowledge(me, client.progress().decided);
            if network.is_writing && network.chance.once_in(40) {
                for _ in 0..network.chance.pick(&[1, 1, 1, 3, 20]) {
                    let value =
                        order::value(me, client.progress().offered, network.chance.pick(&[0, 50, 700, 3000]));
                    if client.has_room_for(value.len()) {
                        client.offer_value(&value);
                    }
                }
                self.node.request_turn(Role::Client);
            }
        }
        let Some(place) = self.node.learner_mut() else { return };
        if let Some(learner) = place.take_if(|learner| learner.values().0.has_next(&ValueCursor::default())) {
            let most = if network.slow_application == Some(self.io.id) { 300 * MS } else { 300 * US };
            self.lent = Some((learner, network.now + network.chance.below(most)));
        }
        if let Some((mut learner, _)) = self.lent.take_if(|(_, until)| *until <= network.now) {
            let ((values, held), mut cursor) = (learner.values(), ValueCursor::default());
            while let Some((_, value)) = values.next(&mut cursor, held) {
                order.deliver(self.delivered, value);
                self.delivered += 1;
            }
            learner.clear_values();
            *place = Some(learner);
            self.node.request_turn(Role::Learner);
        }
    }

    pub fn say_farewell(&mut self, network: &mut Network, shadow: &Shadow) {
        for role in [Role::Client, Role::Learner, Role::Proposer, Role::Acceptor] {
            self.node.remove(network.now, role, &mut Surroundings { io: &mut self.io, network, shadow });
        }
    }

    /// Ends at once, wherever its write is. Returns the acceptor's disk.
    pub fn crash(self, network: &mut Network, shadow: &mut Shadow) -> Option<Disk> {
        let Some(mut pending) = self.io.job else {
            return self.node.into_journal().map(Journal::into_medium);
        };
        match pending.runs_at {
            _ if !pending.job.is_write() => {}
            None => network.note("write unanswered", self.io.id),
            Some(_) if network.chance.once_in(2) => network.note("write lost", self.io.id),
            Some(_) => {
                network.note("write torn", self.io.id);
                pending.job.medium().dies_before_sync = true;
                pending.run(shadow);
            }
        }
        Some(pending.job.into_journal().into_medium())
    }
}

impl PendingJob {
    fn run(&mut self, shadow: &mut Shadow) {
        self.job.run();
        self.job.medium().take_synced(|_, bytes| shadow.synced(bytes));
    }
}

impl ProcessIo {
    fn address(&self, role: Role) -> SocketAddr {
        self.roles.iter().find(|(me, _)| me.role == role).expect("the process has this role").1
    }
}

impl Environment<Disk> for Surroundings<'_> {
    fn received(&mut self, role: Role, _: Option<Role>, receipt: &Receipt<'_>) {
        match receipt.packet {
            Ok(packet) if self.io.roles.iter().any(|(me, _)| *me == packet.sender) => {
                check_durable(packet, self.shadow)
            }
            Ok(_) => {}
            Err(refusal) if receipt.fault.is_some() => {
                self.network.note("refused", (role, self.io.id, refusal))
            }
            Err(_) => {}
        }
    }

    fn acted(&mut self, role: Role, _: &dyn protocol::Process, out: &mut Outbox) {
        assert_eq!(out.stopping(), None, "{role} {} stops", self.io.id);
        for notice in out.take_notices() {
            self.network.story.tell(self.network.now, format_args!("    {role} {}: {notice}", self.io.id));
        }
    }

    fn send<'a>(&mut self, role: Role, transmits: impl Iterator<Item = Transmit<'a>>) {
        for transmit in transmits.filter(|transmit| transmit.addresses().next().is_some()) {
            self.network.judge(&transmit, self.shadow);
            self.network.carry((self.io.id, self.io.address(role)), &transmit);
        }
    }

    fn passed(&mut self, _: Role, _: SocketAddr, transmit: &Transmit<'_>) {
        self.network.judge(transmit, self.shadow);
    }

    fn start_job(&mut self, job: DiskJob<Disk>) {
        let Network { now, chance, slow_disk, .. } = &mut *self.network;
        let runs_at = *now + chance.below(if *slow_disk == Some(self.io.id) { 60 * MS } else { 2 * MS });
        let pending = PendingJob { runs_at: Some(runs_at), returns_at: runs_at + chance.below(MS), job };
        if !pending.job.is_write() {
            self.network.note("disk read", self.io.id);
        }
        assert!(self.io.job.replace(pending).is_none(), "an acceptor has two jobs");
    }
}
